//! Decodes the calls on real descriptors: the standard streams, real files, and those from before the run.

use std::{mem, os::fd::RawFd};

use libc::{STDERR_FILENO, STDIN_FILENO, STDOUT_FILENO};

use crate::{
    abi::{Answer, Errno, Syscall, address_of, gather, is_virtual, scatter},
    kernel::{Kernel, Machine},
};

/// The numbers of `/dev/random` and `/dev/urandom`.
const RANDOM_DEVICES: [libc::dev_t; 2] = [libc::makedev(1, 8), libc::makedev(1, 9)];

/// What a real descriptor refers to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The standard output or error, or a duplicate.
    Output,
    File,
    /// `/dev/random` or `/dev/urandom`.
    Random,
    Device,
    /// A socket, a pipe or the like. Its other end is outside the simulation.
    Channel,
}

/// # Safety
/// The call must be valid.
pub(super) unsafe fn decode(kernel: &dyn Kernel, machine: &dyn Machine, call: &Syscall) -> Option<Answer> {
    // SAFETY: the call is valid.
    Some(unsafe {
        match call.number {
            libc::SYS_read | libc::SYS_readv => read(kernel, machine, call),
            libc::SYS_write | libc::SYS_writev => write(kernel, machine, call),
            // Without an offset, these two also work on sockets and pipes.
            libc::SYS_preadv2 if call.long(3) == -1 => read(kernel, machine, call),
            libc::SYS_pwritev2 if call.long(3) == -1 => write(kernel, machine, call),
            // After this error the caller reads and writes, so that the rules above apply.
            libc::SYS_splice | libc::SYS_copy_file_range if !are_files([call.int(0), call.int(2)]) => {
                Err(Errno(libc::EINVAL))
            }
            #[cfg(target_arch = "x86_64")]
            libc::SYS_sendfile if !are_files([call.int(0), call.int(1)]) => Err(Errno(libc::EINVAL)),
            libc::SYS_close if machine.is_of_simulator(call.int(0)) => {
                Err(machine
                    .refuse("closed a descriptor of the simulator. Close only those that the program has opened"))
            }
            // The other hosts still need the standard streams.
            libc::SYS_close if is_standard(call.int(0)) => Ok(0),
            libc::SYS_close if !machine.release_real(call.int(0)) => Err(Errno(libc::EBADF)),
            libc::SYS_dup3 if is_replaceable(machine, call.int(1)) => call.real(),
            #[cfg(target_arch = "x86_64")]
            libc::SYS_dup2 if is_replaceable(machine, call.int(1)) => call.real(),
            _ => return None,
        }
    })
}

/// Tells the machine if the result of a call is a new real descriptor.
pub(crate) fn claim_result(machine: &dyn Machine, call: &Syscall, result: usize) {
    let opens = match call.number {
        libc::SYS_openat | libc::SYS_openat2 | libc::SYS_memfd_create | libc::SYS_dup | libc::SYS_dup3 => true,
        #[cfg(target_arch = "x86_64")]
        libc::SYS_open | libc::SYS_creat | libc::SYS_dup2 => true,
        libc::SYS_fcntl => matches!(call.int(1), libc::F_DUPFD | libc::F_DUPFD_CLOEXEC),
        _ => false,
    };
    if opens && !is_virtual(result as RawFd) {
        machine.claim_real(result as RawFd);
    }
}

fn is_standard(fd: RawFd) -> bool {
    matches!(fd, STDIN_FILENO | STDOUT_FILENO | STDERR_FILENO)
}

fn is_replaceable(machine: &dyn Machine, fd: RawFd) -> bool {
    !is_standard(fd) && !is_virtual(fd) && !machine.is_of_simulator(fd)
}

fn are_files(descriptors: [RawFd; 2]) -> bool {
    // Linux rejects a descriptor that is not open, and std probes for calls with one.
    descriptors.into_iter().all(|fd| matches!(kind_of(fd), Ok(Kind::File) | Err(_)))
}

/// # Safety
/// The call must be a valid `read`, or a vectored one.
unsafe fn read(kernel: &dyn Kernel, machine: &dyn Machine, call: &Syscall) -> Answer {
    let draw = |buffer: &mut [u8]| {
        kernel.fill_random(buffer);
        Ok(buffer.len())
    };
    // SAFETY: see above.
    unsafe {
        match usable_kind(machine, "read", call.int(0))? {
            Kind::Random if call.number == libc::SYS_read => draw(call.buffer(1, 2)?),
            Kind::Random => scatter(call.pointer(1), call.int(2) as usize, draw),
            _ => call.real(),
        }
    }
}

/// # Safety
/// The call must be a valid `write`, or a vectored one.
unsafe fn write(kernel: &dyn Kernel, machine: &dyn Machine, call: &Syscall) -> Answer {
    let print = |bytes: &[u8]| {
        kernel.write(if call.int(0) == STDERR_FILENO { STDERR_FILENO } else { STDOUT_FILENO }, bytes);
        Ok(bytes.len())
    };
    // SAFETY: see above.
    unsafe {
        match usable_kind(machine, "write", call.int(0))? {
            Kind::Output if call.number == libc::SYS_write => print(call.bytes(1, 2)?),
            Kind::Output => print(&gather(call.pointer(1), call.int(2) as usize)?),
            Kind::File if !machine.can_write_real_file(call.int(0)) => Err(Errno(libc::EPERM)),
            _ => call.real(),
        }
    }
}

/// Returns the kind of a descriptor, and refuses a channel.
pub(super) fn usable_kind(machine: &dyn Machine, call: &str, fd: RawFd) -> Answer<Kind> {
    match kind_of(fd)? {
        Kind::Channel => Err(refuse_channel(machine, call)),
        kind => Ok(kind),
    }
}

pub(super) fn refuse_channel(machine: &dyn Machine, call: &str) -> Errno {
    machine.refuse(&format!(
        "called `{call}` on a real socket, pipe or event loop. Create it within the host, not before the run"
    ))
}

pub(super) fn kind_of(fd: RawFd) -> Answer<Kind> {
    if matches!(fd, STDOUT_FILENO | STDERR_FILENO) {
        return Ok(Kind::Output);
    }
    let file = status_of(fd)?;
    let output = status_of(STDOUT_FILENO)?;
    Ok(match file.st_mode & libc::S_IFMT {
        _ if file.st_dev == output.st_dev && file.st_ino == output.st_ino => Kind::Output,
        libc::S_IFREG | libc::S_IFDIR | libc::S_IFBLK => Kind::File,
        libc::S_IFCHR if RANDOM_DEVICES.contains(&file.st_rdev) => Kind::Random,
        libc::S_IFCHR => Kind::Device,
        _ => Kind::Channel,
    })
}

/// Whether a descriptor is a Unix socket whose peer has no name.
pub(super) fn is_socket_pair(fd: RawFd) -> bool {
    let mut family: libc::sa_family_t = 0;
    let mut len = size_of_val(&family) as libc::socklen_t;
    let call = Syscall::new(libc::SYS_getpeername, &[fd as usize, address_of(&mut family), address_of(&mut len)]);
    // SAFETY: Linux writes at most `len` bytes of the address, and then its full length.
    unsafe { call.real() }.is_ok() && i32::from(family) == libc::AF_UNIX && len as usize == size_of_val(&family)
}

fn status_of(fd: RawFd) -> Answer<libc::stat> {
    // SAFETY: the struct holds only integers, and it is the one that the call fills.
    unsafe {
        let mut status: libc::stat = mem::zeroed();
        Syscall::new(libc::SYS_fstat, &[fd as usize, address_of(&mut status)]).real()?;
        Ok(status)
    }
}
