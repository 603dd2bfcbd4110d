//! Reads numbers in network byte order. `Buf::try_get_u8` and its kin would need bytes 1.10.

/// Removes a number from the start of a slice. Each method returns `None` if the slice is too short.
pub(crate) trait Take {
    fn take_array<const N: usize>(&mut self) -> Option<[u8; N]>;

    fn take_u8(&mut self) -> Option<u8> {
        self.take_array().map(u8::from_be_bytes)
    }

    fn take_u16(&mut self) -> Option<u16> {
        self.take_array().map(u16::from_be_bytes)
    }

    fn take_u32(&mut self) -> Option<u32> {
        self.take_array().map(u32::from_be_bytes)
    }

    fn take_u64(&mut self) -> Option<u64> {
        self.take_array().map(u64::from_be_bytes)
    }

    fn take_i64(&mut self) -> Option<i64> {
        self.take_array().map(i64::from_be_bytes)
    }
}

impl Take for &[u8] {
    fn take_array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (first, rest) = self.split_first_chunk()?;
        *self = rest;
        Some(*first)
    }
}
