//! A smoltcp device for the board's LAN9118, with the register names of its data sheet.
//!
//! It does only what QEMU's model needs. On a real board, use the device that the chip's HAL provides.

use smoltcp::{
    phy::{self, Device, DeviceCapabilities, Medium},
    time::Instant,
    wire::EthernetAddress,
};

const BASE: usize = 0x4020_0000;

#[derive(Clone, Copy)]
enum Register {
    RxData = 0x00,
    TxData = 0x20,
    RxStatus = 0x40,
    TxCfg = 0x70,
    RxFifoInf = 0x7c,
    TxFifoInf = 0x80,
    MacCsrCmd = 0xa4,
    MacCsrData = 0xa8,
}

/// The registers that are reached through `MacCsrCmd`.
#[derive(Clone, Copy)]
enum MacRegister {
    Control = 1,
    AddrH = 2,
    AddrL = 3,
}

const TX_CFG_ON: u32 = 1 << 1;
/// Sending continues when the queue of statuses is full, so they need not be read.
const TX_CFG_STATUS_OVERRUN: u32 = 1 << 2;
const TX_FIRST_AND_LAST_SEGMENT: u32 = 1 << 13 | 1 << 12;
const RX_STATUS_ERROR: u32 = 1 << 15;
const MAC_CSR_BUSY: u32 = 1 << 31;
const MAC_CSR_READ: u32 = 1 << 30;
const MAC_CONTROL_RX_AND_TX: u32 = 1 << 2 | 1 << 3;

/// The longest frame, without the checksum that the chip adds to a frame in either direction.
const MAX_FRAME: usize = 1514;
const CHECKSUM: usize = 4;
/// Two words precede each frame in the transmit queue.
const TX_COMMANDS: usize = 8;

pub struct Ethernet {
    received: [u8; MAX_FRAME],
}

impl Ethernet {
    /// Enables the receiver and the transmitter.
    ///
    /// # Safety
    /// No other code uses the chip.
    pub unsafe fn start() -> Self {
        Register::TxCfg.write(TX_CFG_ON | TX_CFG_STATUS_OVERRUN);
        MacRegister::Control.write(MAC_CONTROL_RX_AND_TX);
        Self { received: [0; _] }
    }

    /// Returns the address that the chip has loaded from its EEPROM.
    pub fn address(&self) -> EthernetAddress {
        let address = u64::from(MacRegister::AddrH.read()) << 32 | u64::from(MacRegister::AddrL.read());
        EthernetAddress::from_bytes(&address.to_le_bytes()[..6])
    }

    /// Takes the next frame from the chip. Returns `None` if there is none, or if it was damaged or too long.
    fn read_frame(&mut self) -> Option<&[u8]> {
        let waiting = (Register::RxFifoInf.read() >> 16) & 0xff;
        if waiting == 0 {
            return None;
        }
        let status = Register::RxStatus.read();
        let len = ((status >> 16) & 0x3fff) as usize;

        // Every word must be read, even if the frame is dropped.
        let mut chunks = self.received.chunks_mut(4);
        for _ in 0..len.div_ceil(4) {
            let word = Register::RxData.read().to_le_bytes();
            if let Some(chunk) = chunks.next() {
                chunk.copy_from_slice(&word[..chunk.len()]);
            }
        }

        if status & RX_STATUS_ERROR != 0 {
            return None;
        }
        self.received.get(..len.checked_sub(CHECKSUM)?)
    }
}

impl Device for Ethernet {
    type RxToken<'a> = RxToken<'a>;
    type TxToken<'a> = TxToken;

    fn receive(&mut self, now: Instant) -> Option<(RxToken<'_>, TxToken)> {
        let reply = self.transmit(now)?;
        Some((RxToken(self.read_frame()?), reply))
    }

    fn transmit(&mut self, _: Instant) -> Option<TxToken> {
        let free = (Register::TxFifoInf.read() & 0xffff) as usize;
        (free >= TX_COMMANDS + MAX_FRAME.next_multiple_of(4)).then_some(TxToken)
    }

    fn capabilities(&self) -> DeviceCapabilities {
        let mut capabilities = DeviceCapabilities::default();
        capabilities.medium = Medium::Ethernet;
        capabilities.max_transmission_unit = MAX_FRAME;
        capabilities
    }
}

pub struct RxToken<'a>(&'a [u8]);

impl phy::RxToken for RxToken<'_> {
    fn consume<R, F: FnOnce(&[u8]) -> R>(self, read: F) -> R {
        read(self.0)
    }
}

pub struct TxToken;

impl phy::TxToken for TxToken {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, len: usize, fill: F) -> R {
        let mut frame = [0; MAX_FRAME.next_multiple_of(4)];
        let result = fill(&mut frame[..len]);

        Register::TxData.write(TX_FIRST_AND_LAST_SEGMENT | len as u32);
        Register::TxData.write(len as u32);
        let (words, _) = frame.as_chunks();
        for word in &words[..len.div_ceil(4)] {
            Register::TxData.write(u32::from_le_bytes(*word));
        }
        result
    }
}

impl Register {
    fn read(self) -> u32 {
        // SAFETY: the address is that of a register of the chip, which has no access to memory.
        unsafe { self.address().read_volatile() }
    }

    fn write(self, value: u32) {
        // SAFETY: as for `read`.
        unsafe { self.address().write_volatile(value) }
    }

    fn address(self) -> *mut u32 {
        (BASE + self as usize) as *mut u32
    }
}

impl MacRegister {
    fn read(self) -> u32 {
        self.command(MAC_CSR_READ);
        Register::MacCsrData.read()
    }

    fn write(self, value: u32) {
        Register::MacCsrData.write(value);
        self.command(0);
    }

    fn command(self, flags: u32) {
        Register::MacCsrCmd.write(MAC_CSR_BUSY | flags | self as u32);
        while Register::MacCsrCmd.read() & MAC_CSR_BUSY != 0 {}
    }
}
