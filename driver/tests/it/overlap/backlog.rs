//! A client learns late that its server has moved or ends, because the signs wait behind messages on a slow line.

use septa_sim::plan::{Fault, PathFault, Timed};

use super::*;

impl World {
    /// Starts a server and its client, with up to `count` messages of 50 kB on their way to the client.
    fn start_with_backlog(&mut self, keys: (u8, u8), bandwidth: u32, count: u8) -> (Process, Process, Multiaddr) {
        let (server, address) = self.start(keys.0);
        let client = self.start_client(keys.1, &address, false);
        self.wait(5 * SECOND);

        let fault = Fault::Path { host: 2.try_into().unwrap(), how: PathFault::SlowLink(bandwidth) };
        self.simulation.play(&[Timed { at: Duration::ZERO, length: 600 * SECOND, fault }]).unwrap();
        for number in 0..count {
            self.try_publish(&server, vec![number; 50_000]);
            self.wait(SECOND / 100);
        }
        (server, client, address)
    }

    /// Returns the server, the displaced client and its next process.
    fn displace_behind_backlog(&mut self, keys: (u8, u8)) -> [Process; 3] {
        let (server, old, address) = self.start_with_backlog(keys, 100_000, 8);
        let new = self.start_client(keys.1, &address, true);
        [server, old, new]
    }
}

#[test]
fn a_displaced_process_behind_a_backlog_reports_its_last_message_whenever_it_ends() {
    for keys in KEYS {
        for delay in (0..8).map(|step| step * SECOND * 3 / 4) {
            for mut world in World::all() {
                let [server, mut old, _new] = world.displace_behind_backlog(keys);
                world.wait(delay);

                world.publish(&old, 0);
                old.begin_shutdown(30 * SECOND);
                world.wait(15 * SECOND);

                let has_arrived = !server.take_news().is_empty();
                let is_reported = old.take_reports().contains(&EventKind::Undelivered);
                let case = format!("{:?} over {}, keys {keys:?}, after {delay:?}", world.scheduler, world.transport);
                assert_ne!(is_reported, has_arrived, "{case}");
            }
        }
    }
}

#[test]
fn a_displaced_process_behind_a_backlog_fails_its_shutdown() {
    for transport in [Tcp, Quic] {
        let mut world = World::new(Scheduler::Async, transport);
        let [server, old, _new] = world.displace_behind_backlog((1, 2));
        world.wait(3 * SECOND / 2);

        assert_eq!(world.publish(&old, 0), 1);
        let result = world.run(old.node().shutdown_gracefully(30 * SECOND));
        assert_eq!((server.take_news(), result.is_err()), (vec![], true), "{transport}");
    }
}

#[test]
fn a_message_for_a_server_that_shuts_down_arrives_or_is_reported() {
    for (count, delay) in [(2, SECOND / 20), (6, Duration::ZERO), (6, SECOND / 3), (12, SECOND)] {
        for does_client_end in [false, true] {
            for mut world in World::all() {
                let (server, mut client, _) = world.start_with_backlog(KEYS[0], 30_000, count);
                server.begin_shutdown(60 * SECOND);
                world.wait(delay);

                assert_eq!(world.publish(&client, 0), 1);
                if does_client_end {
                    client.begin_shutdown(60 * SECOND);
                }
                world.wait(30 * SECOND);

                let is_reported = client.take_reports().contains(&EventKind::Undelivered);
                let case = format!("{:?} over {}, {count} messages, after {delay:?}", world.scheduler, world.transport);
                assert!(is_reported || server.take_news() == [0], "{case}, client ends: {does_client_end}");
            }
        }
    }
}

#[test]
fn a_client_that_leaves_is_not_taken_for_one_that_has_moved() {
    for mut world in World::all() {
        let (mut server, client, _) = world.start_with_backlog(KEYS[0], 30_000, 6);
        // The close waits behind the backlog for the confirmation of this message.
        world.publish(&client, 0);
        client.begin_shutdown(60 * SECOND);
        world.wait(30 * SECOND);

        let reports = server.take_reports();
        assert!(reports.contains(&EventKind::Undelivered) && !reports.contains(&EventKind::Failing), "{reports:?}");
    }
}
