//! A command's way to the node of its home folder.
//!
//! The process that holds the folder's socket runs the node, and the others are its clients. When it ends, one of them
//! takes over, and they repeat their calls.

use std::{pin::pin, sync::Arc, time::Duration};

use septa_core::PeerId;
use septa_driver::registry::Access;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::{
    args::HomeArgs,
    bar::Bar,
    context::Context,
    control::{self, Outcome, Request, Server, Socket, Target},
    failure::Failure,
    output::warn,
    packages::{Action, Call, Event, Events, Home, Options, Service, Text},
    settings, shell,
};

/// Time between two attempts while the node changes hands.
const RETRY: Duration = Duration::from_millis(20);
/// The lead that `septa node` gets over the command that has made way for it.
const LEAD: Duration = Duration::from_millis(200);
/// The least time that another process has to start, stop or show a sign of life.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The commands that advice recommends to this user, as opposed to another member of the team.
const RECOMMENDED: [&str; 8] = [
    "septa follow",
    "septa unfollow",
    "septa search",
    "septa versions",
    "or run: septa owner",
    ", run: septa owner",
    "septa remove",
    "yet; run septa node",
];

pub(super) struct ServiceClient<'a> {
    context: &'a Context,
    options: Options,
    registry: Option<PeerId>,
    /// See [`Call`].
    pub(super) access: Option<Access>,
    /// The option `--copies` of a change other than a publication.
    pub(super) copies: Option<u8>,
    timeout: Duration,
    own: Option<(Arc<Service>, Server)>,
}

impl<'a> ServiceClient<'a> {
    /// Reads the settings. The first call finds or starts the node.
    pub(super) fn new(context: &'a Context, args: &HomeArgs, registry: Option<PeerId>) -> Result<Self, Failure> {
        let (options, congestion) = settings::of_command(args.flags())?;
        context.set_congestion(congestion);
        Ok(Self { context, options, registry, access: None, copies: None, timeout: args.timeout, own: None })
    }

    pub(super) fn home(&self) -> &Home {
        &self.options.home
    }

    /// Makes the command that a failure recommends use the same home folder.
    pub(super) fn advise(&self, failure: Failure) -> Failure {
        match self.home_option() {
            Some(option) => failure.with_options(&RECOMMENDED, &option),
            None => failure,
        }
    }

    fn home_option(&self) -> Option<String> {
        let is_given = shell::has_option("--home") || shell::has_option("--config");
        is_given.then(|| format!("--home {}", shell::path(&self.options.home.0)))
    }

    /// Makes a call, and shows its warnings and progress.
    pub(super) async fn call(&mut self, action: Action) -> Result<Value, Failure> {
        self.watch(action, drop).await
    }

    /// Makes a call that only reads, and shows nothing. `None` if it fails.
    pub(super) async fn probe(&mut self, action: Action) -> Option<Value> {
        match self.attempt(&self.call_for(action), drop).await {
            Ok(Outcome::Answer(response)) => Some(response),
            _ => None,
        }
    }

    fn call_for(&self, action: Action) -> Call {
        Call {
            action,
            registry: self.registry,
            group: self.options.group(),
            swarm: self.options.swarm(),
            access: self.access.clone().map(Text),
            must_spread: self.copies.map(|copies| copies > 0),
            timeout: self.timeout,
        }
    }

    /// Works like [`call`](Self::call), and hands the other events to `hear`.
    pub(super) async fn watch(&mut self, action: Action, mut hear: impl FnMut(Event)) -> Result<Value, Failure> {
        let call = self.call_for(action);
        let (bar, mut heard_at) = (Bar::new(self.context.output), Instant::now());
        let home = self.home_option();
        loop {
            let show = |event| {
                heard_at = Instant::now();
                match event {
                    Event::Progress { step, done, total } => bar.show(&step, done, total),
                    Event::Warning(text) => {
                        bar.clear();
                        let command = RECOMMENDED.iter().find(|command| text.contains(**command)).zip(home.as_ref());
                        warn(command.map_or(text.clone(), |(old, home)| text.replace(old, &format!("{old} {home}"))));
                    }
                    event => hear(event),
                }
            };
            match self.attempt(&call, show).await? {
                Outcome::Answer(response) => return Ok(response),
                Outcome::Gone(failure) if heard_at.elapsed() > TIMEOUT => return Err(failure),
                Outcome::Gone(_) => sleep(RETRY).await,
            }
        }
    }

    async fn attempt(&mut self, call: &Call, mut show: impl FnMut(Event)) -> Result<Outcome, Failure> {
        if self.own.is_none()
            && let Some(socket) = claim(&self.options.home).await?
        {
            let service = Service::start(self.context, self.options.clone()).await?;
            self.own = Some((service.clone(), Server::start(socket, Target::of_packages(service))));
        }
        if let Some((service, _)) = &self.own {
            tokio::select! {
                response = answer(service, call, &mut show) => return response.map(Outcome::Answer),
                () = service.successor() => show(Event::Heartbeat),
            }
            self.close().await?;
            sleep(LEAD).await;
        }
        let request = Request::Packages { call: Box::new(call.clone()) };
        control::converse(&self.options.home.socket(), &request, self.timeout.max(TIMEOUT), show).await
    }

    /// Stops the node, if this process runs it.
    pub(super) async fn close(&mut self) -> Result<(), Failure> {
        let Some((service, server)) = &mut self.own else { return Ok(()) };
        // The clients go first, so that they repeat their calls instead of seeing them fail.
        server.stop().await;
        let stored = service.stop().await;
        self.own = None;
        stored
    }
}

async fn answer(service: &Service, call: &Call, mut show: impl FnMut(Event)) -> Result<Value, Failure> {
    let (events, mut news) = Events::channel();
    let mut response = pin!(service.answer(call, &events));
    let response = loop {
        tokio::select! {
            response = &mut response => break response,
            Some(event) = news.recv() => show(event),
        }
    };
    std::iter::from_fn(|| news.try_recv().ok()).for_each(show);
    response
}

async fn claim(home: &Home) -> Result<Option<Socket>, Failure> {
    home.create()?;
    Socket::claim(&home.socket()).await
}

/// Gets the socket of a home folder for `septa node`. A command that holds it makes way, and becomes a client.
pub(in crate::commands) async fn take_over(home: &Home) -> Result<Socket, Failure> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(socket) = claim(home).await? {
            return Ok(socket);
        }
        match control::converse(&home.socket(), &Request::HandOver, TIMEOUT, drop).await? {
            Outcome::Gone(failure) if Instant::now() > deadline => return Err(failure),
            _ => sleep(RETRY).await,
        }
    }
}
