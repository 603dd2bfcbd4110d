//! The SSH server, through which guests enter the room. It never starts a process.

mod host_key;
mod key_file;
mod login;
mod places;
mod session;

use std::{
    cell::Cell,
    convert::Infallible,
    fmt::Display,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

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
use key_file::{Checker, KeyFile};
use places::Gate;

/// Pause after a failure to accept, which would otherwise repeat at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Minimum time between two notices of refused connections. Stops a stranger from filling the owner's screen.
const REFUSAL_GAP: Duration = Duration::from_secs(10);
/// Time for which the end of the chat waits for the goodbyes to be written.
const GOODBYE: Duration = Duration::from_secs(1);

pub(super) struct Server {
    listener: TcpListener,
    local: SocketAddr,
    fingerprint: String,
    key_file: KeyFile,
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
        let (key_file, keys) = KeyFile::load(key_file)?;
        let host_key = host_key::load_or_create(args.host_key.clone(), context.seed())?;
        let cannot = |error: std::io::Error| {
            let hint = match error.kind() {
                std::io::ErrorKind::AddrNotAvailable => "give --ssh an IP address of this machine",
                std::io::ErrorKind::PermissionDenied => "choose an --ssh port above 1023",
                _ => "choose another --ssh port",
            };
            Failure::new(format_args!("cannot serve SSH on {address}: {error}"), hint)
        };
        let listener = TcpListener::bind(address).await.map_err(cannot)?;
        Ok(Some(Self {
            local: listener.local_addr().map_err(cannot)?,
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
    pub(super) async fn run(&self, context: &Context, room: &Room) -> Infallible {
        let json = json!({ "event": "ssh", "address": self.local.to_string(), "fingerprint": self.fingerprint });
        room.owner.event(format_args!("SSH listens on {}, with the host key {}", self.local, self.fingerprint), json);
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
        let (checker, checks) = Checker::new();
        let watch_keys = self.key_file.watch(&self.keys, checks, |text| room.owner.notice(text));
        let (refused, mut refusals) = mpsc::channel(1);
        let report = async {
            while let Some(ip) = refusals.recv().await {
                let advice = "a guest with more than six keys adds -o IdentitiesOnly=yes -i KEY";
                let why = format!("none of its keys is in {}; {advice}", self.key_file.path.display());
                self.report_refusal(&room.owner, ip, why);
            }
        };
        let (accept, invite) = (self.accept(&room.owner, door, refused, checker), self.invite(context, &room.owner));
        tokio::join!(accept, invite, watch_keys, host, report).0
    }

    /// Prints the commands that guests can type, and again whenever the machine's addresses change.
    async fn invite(&self, context: &Context, owner: &Person) {
        let (runtime, mut printed) = (context.runtime(), None);
        loop {
            let sockets = served_sockets(runtime, &[self.local]).await;
            if printed.as_ref() != Some(&sockets) {
                if printed.is_some() {
                    owner.notice("the address for SSH has changed; guests can join by typing:");
                }
                sockets.iter().for_each(|at| owner.notice(format_args!("  ssh -p {} NICK@{}", at.port(), at.ip())));
                let other_family = SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), self.local.port());
                let is_remote = |at: &SocketAddr| !at.ip().is_loopback() && !at.ip().is_unspecified();
                if self.local.ip() == Ipv4Addr::UNSPECIFIED
                    && !sockets.iter().any(is_remote)
                    && served_sockets(runtime, &[other_family]).await.iter().any(is_remote)
                {
                    owner.notice(format_args!("this network has only IPv6; guests there need --ssh {other_family}"));
                }
                printed = Some(sockets);
            }
            runtime.interfaces_changed().await;
        }
    }

    async fn accept(
        &self,
        owner: &Person,
        door: mpsc::Sender<conversation::Visit>,
        refused: mpsc::Sender<IpAddr>,
        checker: Checker,
    ) -> Infallible {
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
                    let (gate, door, refused) = (self.gate.clone(), door.clone(), refused.clone());
                    let shared =
                        session::Shared { config, gate, keys, checker: checker.clone(), is_closing, door, refused };
                    tokio::spawn(session::serve(socket, from.ip(), place, shared));
                }
                Err(why) => self.report_refusal(owner, from.ip(), why),
            }
        }
    }

    fn report_refusal(&self, owner: &Person, from: IpAddr, why: impl Display) {
        if self.next_refusal.get().is_none_or(|next| next <= Instant::now()) {
            self.next_refusal.set(Some(Instant::now() + REFUSAL_GAP));
            owner.notice(format_args!("SSH refused {from}: {why}"));
        }
    }

    /// Says goodbye to the guests, and ends their sessions.
    pub(super) async fn close(&self) {
        self.is_closing.send_replace(true);
        let _ = timeout(GOODBYE, self.is_closing.closed()).await;
    }
}
