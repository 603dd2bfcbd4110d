//! The arguments, variables, cores and date of a process, and its habits at a restart.

use std::{
    env, io,
    net::{SocketAddr, TcpListener, TcpStream},
    thread,
    time::SystemTime,
};

use rustix::process::{Pid, getpid, test_kill_process};
use socket2::{Domain, Socket, Type};

use super::*;

#[test]
fn each_process_has_its_own_arguments_and_variables() {
    let program = |cx: Context| {
        thread::sleep(SECOND);
        let arguments = Vec::from_iter(env::args().skip(1));
        println!("{} has {arguments:?} {:?} {}", cx.name(), env::var("ROLE").ok(), env::var_os("PATH").is_some());
    };
    let test = with_process(program).process("b", program).args("b", ["--port", "7"]).env("b", "ROLE", "a=b");
    let test = test.client("client", async |_| {
        tokio::time::sleep(2 * SECOND).await;
        assert!(env::var_os("ROLE").is_none() && env::args().count() > 1);
        Ok(())
    });

    let printed = lines(&test, &plan("")).join("\n");
    assert_contains(&printed, "app has [] None true");
    assert_contains(&printed, r#"b has ["--port", "7"] Some("a=b") true"#);
}

#[test]
fn a_test_sets_the_cores_and_the_date() {
    let date = SystemTime::UNIX_EPOCH + 1_800_000_000 * SECOND;
    let test = with_process(move |_| {
        assert_eq!(SystemTime::now(), date);
        assert_eq!(thread::available_parallelism().unwrap().get(), 64);
        assert_eq!(std::fs::read_to_string("/sys/devices/system/cpu/online").unwrap(), "0-63\n");
        println!("has checked");
    });
    assert_contains(&lines(&test.cores(64).date(date), &plan("")).concat(), "has checked");
}

#[test]
fn the_owner_of_a_pid_file_has_ended_after_a_restart() {
    let test = with_process(|cx| {
        let earlier = cx.shared(|owner: &mut Option<Pid>| owner.replace(getpid()));
        println!("alive: {:?}", [Some(getpid()), earlier].map(|pid| pid.map(|pid| test_kill_process(pid).is_ok())));
        thread::sleep(100 * SECOND);
    });
    if has_trap() {
        assert_contains(&lines(&test, &plan("at 1s for 1s kill 1")).concat(), "alive: [Some(true), Some(false)]");
    }
}

#[test]
fn a_port_stays_in_use_for_a_minute_after_its_server_has_closed_first() {
    let bind = |address: SocketAddr, reuses| {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.set_reuse_address(reuses).and_then(|()| socket.bind(&address.into()))
    };
    let test = with_process(move |_| -> io::Result<()> {
        for is_server_first in [true, false] {
            let listener = TcpListener::bind("127.0.0.1:0")?;
            let address = listener.local_addr()?;
            let client = TcpStream::connect(address)?;
            let client = is_server_first.then_some(client);
            drop((listener.accept()?, listener, client));

            assert_eq!((bind(address, false).is_err(), bind(address, true).is_err()), (is_server_first, false));
            thread::sleep(60 * SECOND);
            bind(address, false)?;
        }
        println!("has checked");
        Ok(())
    });
    assert_contains(&lines(&test, &Plan { heal: 200 * SECOND, ..plan("") }).concat(), "has checked");
}
