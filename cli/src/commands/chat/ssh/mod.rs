//! The SSH server, through which guests enter the room. It never starts a process.

mod host_key;
mod key_file;
mod login;
mod places;
mod session;

use std::{cell::Cell, convert::Infallible, fmt::Display, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use russh::server::Config;
use serde_json::json;
use tokio::{
    net::TcpListener,
    sync::{mpsc, watch},
    time::{Instant, sleep, timeout},
};

use super::{authorized_keys::AuthorizedKeys, conversation, person::Person, room::Room};
use crate::{args::SshArgs, context::Context, failure::Failure, own_sockets::served_sockets};
use places::Gate;

/// Pause after a failure to accept, which would otherwise repeat at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Minimum time between two notices of refused connections. Stops a stranger from filling the owner's screen.
const REFUSAL_GAP: Duration = Duration::from_secs(10);
/// Time for which the end of the chat waits for the goodbyes to be written.
const GOODBYE: Duration = Duration::from_secs(1);

pub(super) struct Server {
    listener: TcpListener,
    /// The addresses that guests can type.
    sockets: Vec<SocketAddr>,
    fingerprint: String,
    key_file: PathBuf,
    config: Arc<Config>,
    gate: Arc<Gate>,
    keys: watch::Sender<AuthorizedKeys>,
    /// Each connection has a receiver.
    is_closing: watch::Sender<bool>,
    next_refusal: Cell<Option<Instant>>,
}

impl Server {
    /// Returns `None` without `--ssh`.
    pub(super) async fn bind(context: &Context, args: &SshArgs) -> Result<Option<Self>, Failure> {
        let Some((address, key_file)) = args.ssh.zip(args.authorized_keys.clone()) else { return Ok(None) };
        let keys = key_file::load(&key_file)?;
        let host_key = host_key::load_or_create(args.host_key.clone(), context.seed())?;
        let cannot = |error: std::io::Error| {
            let hint = match error.kind() {
                std::io::ErrorKind::AddrNotAvailable => "give --ssh an IP address of this machine",
                _ => "choose another --ssh port, such as one above 1024",
            };
            Failure::new(format_args!("cannot serve SSH on {address}: {error}"), hint)
        };
        let listener = TcpListener::bind(address).await.map_err(cannot)?;
        Ok(Some(Self {
            sockets: served_sockets(context.runtime(), &[listener.local_addr().map_err(cannot)?]).await,
            listener,
            fingerprint: host_key.fingerprint(ssh_key::HashAlg::Sha256).to_string(),
            key_file,
            config: Arc::new(login::config(host_key)),
            gate: Arc::new(Gate::new(args.max_sessions, args.max_sessions_per_address)),
            keys: watch::Sender::new(keys),
            is_closing: watch::Sender::new(false),
            next_refusal: Cell::new(None),
        }))
    }

    /// Accepts guests, and carries out their lines.
    pub(super) async fn run(&self, room: &Room) -> Infallible {
        self.introduce(&room.owner);
        // A session that waits here holds a place, so their number is bounded.
        let (door, mut arrivals) = mpsc::channel(1);
        let host = async {
            let mut visits = FuturesUnordered::new();
            loop {
                tokio::select! {
                    Some(visit) = arrivals.recv() => visits.push(conversation::of_guest(room, visit)),
                    Some(()) = visits.next() => {}
                    else => std::future::pending().await,
                }
            }
        };
        let watch_keys = key_file::watch(&self.key_file, &self.keys, |text| room.owner.notice(text));
        let (never, (), ()) = tokio::join!(self.accept(&room.owner, door), watch_keys, host);
        never
    }

    fn introduce(&self, owner: &Person) {
        let json = |address: SocketAddr| json!({ "event": "ssh", "address": address.to_string(), "fingerprint": self.fingerprint });
        if let Ok(address) = self.listener.local_addr() {
            owner
                .event(format_args!("SSH listens on {address}, with the host key {}", self.fingerprint), json(address));
        }
        for socket in &self.sockets {
            owner.notice(format_args!("  ssh -p {} NICK@{}", socket.port(), socket.ip()));
        }
    }

    async fn accept(&self, owner: &Person, door: mpsc::Sender<conversation::Visit>) -> Infallible {
        let mut is_failing = false;
        loop {
            let accepted = self.listener.accept().await;
            match (&accepted, std::mem::replace(&mut is_failing, accepted.is_err())) {
                (Err(error), false) => owner.notice(format_args!("SSH does not work: {error}; check ulimit -n")),
                (Ok(_), true) => owner.notice("SSH works again"),
                _ => {}
            }
            let Ok((socket, from)) = accepted else {
                sleep(ACCEPT_PAUSE).await;
                continue;
            };
            // This precedes all cryptography.
            match self.gate.admit_connection(Instant::now(), from.ip()) {
                Ok(place) => {
                    let (config, keys, is_closing) =
                        (self.config.clone(), self.keys.subscribe(), self.is_closing.subscribe());
                    let shared =
                        session::Shared { config, gate: self.gate.clone(), keys, is_closing, door: door.clone() };
                    tokio::spawn(session::serve(socket, from.ip(), place, shared));
                }
                Err(why) => self.report_refusal(owner, from, why),
            }
        }
    }

    fn report_refusal(&self, owner: &Person, from: SocketAddr, why: impl Display) {
        if self.next_refusal.get().is_none_or(|next| next <= Instant::now()) {
            self.next_refusal.set(Some(Instant::now() + REFUSAL_GAP));
            owner.notice(format_args!("SSH refused {}: {why}", from.ip()));
        }
    }

    /// Says goodbye to the guests, and ends their sessions.
    pub(super) async fn close(&self) {
        self.is_closing.send_replace(true);
        let _ = timeout(GOODBYE, self.is_closing.closed()).await;
    }
}
