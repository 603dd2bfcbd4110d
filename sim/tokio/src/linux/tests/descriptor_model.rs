//! Generated calls on epoll, eventfds, pipes and socket pairs have the same results as on Linux.

use std::os::fd::OwnedFd;

use rustix::{
    buffer::spare_capacity,
    event::{
        EventfdFlags, PollFd, PollFlags, Timespec,
        epoll::{self, CreateFlags, EventData, EventFlags},
        eventfd, poll,
    },
    fs::fcntl_getfl,
    io::{self, IoSlice, IoSliceMut},
    net::{AddressFamily, SocketFlags, SocketType, socketpair},
    pipe::{PipeFlags, pipe_with},
};

use super::comparison::{Choices, as_host, compare};

const CALLS: usize = 150;
const AT_ONCE: Option<&Timespec> = Some(&Timespec { tv_sec: 0, tv_nsec: 0 });

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    EventFd,
    Pipe,
    Socket,
    Epoll,
}

struct Open {
    id: u64,
    kind: Kind,
    fd: OwnedFd,
}

struct Sequence<'c> {
    choices: &'c mut Choices,
    /// The first two are epoll instances, and stay open.
    open: Vec<Open>,
    /// Linux would reuse the number of a closed descriptor, which epoll can tell. So these take such numbers.
    placeholders: Vec<OwnedFd>,
    next_id: u64,
    /// Linux fills a pipe by pages, so its capacity is exact only if a sequence moves whole ones.
    unit_of_pipes: usize,
}

impl Sequence<'_> {
    fn run(choices: &mut Choices) -> Vec<String> {
        let unit_of_pipes = choices.pick(&[1, 4096]);
        let mut sequence = Sequence { choices, open: Vec::new(), placeholders: Vec::new(), next_id: 0, unit_of_pipes };
        let mut lines = vec![sequence.create(Kind::Epoll), sequence.create(Kind::Epoll)];
        for _ in 0..CALLS {
            lines.push(sequence.call());
        }
        lines
    }

    fn call(&mut self) -> String {
        if self.open.len() < 5 {
            let kind = self.choices.pick(&[Kind::EventFd, Kind::Pipe, Kind::Socket]);
            return self.create(kind);
        }
        let index = self.choices.below(self.open.len());
        let Open { id, kind, ref fd } = self.open[index];
        let result = match self.choices.below(24) {
            0 | 1 if index >= 2 => self.close(index),
            2 => format!("dup = {}", self.keep(kind, io::dup(fd).unwrap())),
            3 => format!("flags = {:?}", (fcntl_getfl(fd), io::fcntl_getfd(fd), io::ioctl_fionread(fd).ok())),
            4..6 => {
                let mut entries = [PollFd::new(fd, PollFlags::IN | PollFlags::OUT | PollFlags::RDHUP)];
                format!("poll = {:?} {:?}", poll(&mut entries, AT_ONCE), entries[0].revents())
            }
            6..10 => self.write(index),
            10..13 => self.read(index),
            13..19 => self.control(index),
            _ => return self.wait(),
        };
        format!("{kind:?} {id}: {result}")
    }

    fn create(&mut self, kind: Kind) -> String {
        let created: Vec<OwnedFd> = match kind {
            Kind::Epoll => vec![epoll::create(CreateFlags::CLOEXEC).unwrap()],
            Kind::EventFd => {
                let flags = self.choices.pick(&[EventfdFlags::CLOEXEC, EventfdFlags::SEMAPHORE]);
                vec![eventfd(self.choices.pick(&[0, 2]), flags | EventfdFlags::NONBLOCK).unwrap()]
            }
            Kind::Pipe => <[_; 2]>::from(pipe_with(PipeFlags::NONBLOCK).unwrap()).into(),
            Kind::Socket => {
                let pair = socketpair(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::NONBLOCK, None);
                <[_; 2]>::from(pair.unwrap()).into()
            }
        };
        let mut ids = Vec::new();
        for fd in created {
            ids.push(self.keep(kind, fd));
        }
        format!("new {kind:?} = {ids:?}")
    }

    fn keep(&mut self, kind: Kind, fd: OwnedFd) -> u64 {
        let id = self.next_id;
        self.next_id += 1;
        self.open.push(Open { id, kind, fd });
        id
    }

    fn close(&mut self, index: usize) -> String {
        let mut fd = self.open.remove(index).fd;
        if self.choices.pick(&[true, false]) {
            io::dup2(&self.open[0].fd, &mut fd).unwrap();
        } else {
            drop(fd);
            fd = io::dup(&self.open[0].fd).unwrap();
        }
        self.placeholders.push(fd);
        "close".to_owned()
    }

    fn len_for(&mut self, kind: Kind) -> usize {
        self.choices.pick(&[1, 3, 8, 20]) * if kind == Kind::Pipe { self.unit_of_pipes } else { 1 }
    }

    fn write(&mut self, index: usize) -> String {
        if self.open[index].kind == Kind::EventFd {
            let count = self.choices.pick(&[0, 1, 2, u64::MAX - 2, u64::MAX]);
            return format!("add {count} = {:?}", io::write(&self.open[index].fd, &count.to_ne_bytes()));
        }
        let bytes = vec![self.choices.below(256) as u8; self.len_for(self.open[index].kind)];
        let (head, tail) = bytes.split_at(1);
        format!("write {} = {:?}", bytes.len(), io::writev(&self.open[index].fd, &[head, tail].map(IoSlice::new)))
    }

    fn read(&mut self, index: usize) -> String {
        let mut buffer = vec![0; self.len_for(self.open[index].kind)];
        let (head, tail) = buffer.split_at_mut(1);
        let result = io::readv(&self.open[index].fd, &mut [head, tail].map(IoSliceMut::new));
        let samples = Vec::from_iter(buffer.iter().step_by(buffer.len().div_ceil(20)));
        format!("read {} = {result:?} {samples:?}", buffer.len())
    }

    fn control(&mut self, index: usize) -> String {
        let epoll = &self.open[self.choices.below(2)];
        let Open { id, kind, fd } = &self.open[index];
        let mut events =
            self.choices.pick(&[EventFlags::IN, EventFlags::OUT, EventFlags::IN | EventFlags::OUT | EventFlags::RDHUP]);
        let mut mode = self.choices.pick(&[EventFlags::empty(), EventFlags::ET, EventFlags::ONESHOT]);
        // Linux raises needless edges here: when it frees a socket's buffer, and when an inner instance is changed.
        match kind {
            Kind::Socket if mode == EventFlags::ET => events.remove(EventFlags::OUT),
            Kind::Epoll => mode.remove(EventFlags::ET),
            _ => {}
        }

        let data = EventData::new_u64(*id);
        let (name, result) = match self.choices.below(5) {
            0 => ("delete", epoll::delete(&epoll.fd, fd)),
            1 | 2 => ("modify", epoll::modify(&epoll.fd, fd, data, events | mode)),
            _ => ("add", epoll::add(&epoll.fd, fd, data, events | mode)),
        };
        format!("{name} in {} {:?} = {result:?}", epoll.id, events | mode)
    }

    fn wait(&mut self) -> String {
        let epoll = &self.open[self.choices.below(2)];
        let mut events = Vec::with_capacity(CALLS);
        epoll::wait(&epoll.fd, spare_capacity(&mut events), AT_ONCE).unwrap();
        // Linux promises no order.
        events.sort_by_key(|event| event.data.u64());
        format!(
            "wait in {} = {:?}",
            epoll.id,
            Vec::from_iter(events.iter().map(|event| (event.data.u64(), event.flags)))
        )
    }
}

#[test]
fn generated_calls_on_descriptors_agree_with_linux() {
    if super::has_trap() {
        compare(as_host, Sequence::run);
    }
}
