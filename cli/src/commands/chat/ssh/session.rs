//! One SSH connection, in a task of its own: from the login to the last line.

use std::{net::IpAddr, pin::pin, sync::Arc, time::Duration};

use russh::{
    ChannelMsg, ChannelReadHalf, ChannelWriteHalf,
    server::{Config, Msg},
};
use septa_core::node::{Prefix, Rate};
use ssh_key::HashAlg;
use tokio::{
    io::AsyncWriteExt,
    net::TcpStream,
    sync::{mpsc, oneshot, watch},
    time::{Instant, timeout, timeout_at},
};

use super::{
    key_file::Checker,
    login::{Client, Login},
    places::{Gate, Place},
};
use crate::{
    args,
    commands::chat::{
        authorized_keys::AuthorizedKeys,
        conversation::Visit,
        editor::Editor,
        input::{Input, Splitter},
        outbox::Outbox,
        receipts::quote,
        wire::{Guest, TAG_LEN},
    },
};

/// Time from the connection to its shell. Stops idle sockets from keeping their places.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(20);
/// Time for which a write can make no progress. Stops a stopped client from keeping its place.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for the last output, and then for the client to hang up.
const LINGER: Duration = Duration::from_secs(3);
/// The lines and commands of a session; further ones are refused. Stops one guest from flooding the room.
const LINES: Rate = Rate { burst: 20, interval: Duration::from_millis(200) };
const COLUMNS: (usize, usize) = (20, 500);
/// For a terminal that states no width.
const USUAL_COLUMNS: usize = 80;
const CTRL_C: u8 = 3;
const REMOVED: &str = "your key is no longer authorized; goodbye";

/// What a session needs of its server.
pub(super) struct Shared {
    pub(super) config: Arc<Config>,
    pub(super) gate: Arc<Gate>,
    pub(super) keys: watch::Receiver<AuthorizedKeys>,
    pub(super) checker: Checker,
    pub(super) is_closing: watch::Receiver<bool>,
    pub(super) door: mpsc::Sender<Visit>,
    /// Takes the addresses of clients whose keys were all refused.
    pub(super) refused: mpsc::Sender<IpAddr>,
}

pub(super) async fn serve(socket: TcpStream, ip: IpAddr, place: Place<Prefix>, mut shared: Shared) {
    let _ = socket.set_nodelay(true);
    let (opened, client) = oneshot::channel();
    let config = shared.config.clone();
    let login = Login::new(shared.keys.clone(), shared.checker.clone(), opened, (shared.refused.clone(), ip));
    // Dropping this future closes the socket.
    let mut connection = pin!(async { russh::server::start_stream(config, socket, login).await?.1.await });
    tokio::select! {
        _ = &mut connection => {}
        is_graceful = attend(client, ip, place, &mut shared) => {
            if is_graceful.is_some() {
                let _ = timeout(LINGER, connection).await;
            }
        }
    }
}

/// Returns `None` if the client is to be cut off.
async fn attend(
    client: oneshot::Receiver<Client>,
    ip: IpAddr,
    place: Place<Prefix>,
    shared: &mut Shared,
) -> Option<()> {
    let deadline = Instant::now() + LOGIN_TIMEOUT;
    let Client { user, key, channel } = timeout_at(deadline, client).await.ok()?.ok()?;
    let (mut input, output) = channel.split();
    let columns = timeout_at(deadline, wait_for_shell(&mut input)).await.ok()??;
    let nick = args::nick(&user).map_err(|rule| format!("{rule}; write NICK@ before the host"));
    // A client can wait between its login and its shell.
    timeout_at(deadline, shared.checker.check()).await.ok()?;
    let is_listed = shared.keys.borrow().keys.contains(key.key_data());
    let nick = if is_listed { nick } else { Err(REMOVED.to_owned()) };
    let admitted = nick.and_then(|nick| Ok((nick, shared.gate.admit_session(ip, key.key_data().clone())?)));
    let (nick, _places) = match admitted {
        Ok(admitted) => admitted,
        Err(why) => {
            let text = format!("septa: {why}{}\n", if columns.is_some() { "\r" } else { "" });
            timeout(LINGER, output.extended_data(1, text.as_bytes())).await.ok()?.ok()?;
            return end(&output, 1).await;
        }
    };
    drop(place);

    let fingerprint = key.fingerprint(HashAlg::Sha256).to_string();
    let tag = fingerprint.trim_start_matches("SHA256:").chars().take(TAG_LEN).collect();
    let ((lines, for_room), outbox) = (mpsc::channel(1), Outbox::default());
    let keyboard = Keyboard::new(columns, outbox.clone(), lines);
    let ((is_whole, mut verdict), has_terminal) = (oneshot::channel(), columns.is_some());
    let visit = Visit { guest: Guest { nick, tag }, has_terminal, lines: for_room, outbox: outbox.clone(), is_whole };
    shared.door.send(visit).await.ok()?;

    let (mut writing, mut status) = (pin!(write(&outbox, &output)), 0);
    let is_removed = async { shared.keys.wait_for(|file| !file.keys.contains(key.key_data())).await.is_ok() };
    let is_closing = async { shared.is_closing.wait_for(|is_closing| *is_closing).await.is_ok() };
    // Each branch drops the keyboard, upon which the room lets the guest go.
    let goodbye = tokio::select! {
        // A removal comes before the input that is waiting.
        biased;
        _ = is_removed => {
            status = 1;
            Some(REMOVED)
        }
        _ = is_closing => Some("this node is closing its chat; goodbye"),
        written = &mut writing => return end(&output, written.map(|()| 0)?).await,
        is_whole = keyboard.read(&mut input) => {
            status = u32::from(!is_whole && columns.is_none());
            None
        }
    };
    // Unread requests would stop the library from reading the client's window.
    drop(input);
    if let Some(goodbye) = goodbye {
        outbox.notice(goodbye);
        outbox.close();
    }
    timeout(if goodbye.is_some() { LINGER } else { STALL_TIMEOUT }, writing).await.ok()??;
    let has_lost = !has_terminal && verdict.try_recv() == Ok(false);
    end(&output, status.max(has_lost.into())).await
}

/// Returns the width of the terminal, if the client has asked for one.
async fn wait_for_shell(input: &mut ChannelReadHalf) -> Option<Option<usize>> {
    let mut columns = None;
    loop {
        match input.wait().await? {
            ChannelMsg::RequestPty { col_width, .. } => columns = Some(width(col_width).unwrap_or(USUAL_COLUMNS)),
            ChannelMsg::RequestShell { .. } => return Some(columns),
            _ => {}
        }
    }
}

/// A width of 0 is to be ignored (RFC 4254, 6.2).
fn width(stated: u32) -> Option<usize> {
    (stated > 0).then(|| (stated as usize).clamp(COLUMNS.0, COLUMNS.1))
}

/// Writes until the outbox ends. Each write waits for the client's window.
async fn write(outbox: &Outbox, output: &ChannelWriteHalf<Msg>) -> Option<()> {
    let mut writer = pin!(output.make_writer());
    while let Some(text) = outbox.next().await {
        let mut rest = text.as_bytes();
        while !rest.is_empty() {
            let len = timeout(STALL_TIMEOUT, writer.write(rest)).await.ok()?.ok().filter(|len| *len > 0)?;
            rest = &rest[len..];
        }
    }
    Some(())
}

async fn end(output: &ChannelWriteHalf<Msg>, status: u32) -> Option<()> {
    let ending = async { output.exit_status(status).await.and(output.eof().await).and(output.close().await) };
    timeout(LINGER, ending).await.ok()?.ok()
}

/// Turns a client's input into lines for the room.
struct Keyboard {
    /// With the terminal's width.
    editor: Option<(Editor, usize)>,
    splitter: Splitter,
    outbox: Outbox,
    lines: mpsc::Sender<String>,
    start: Instant,
    full_at: septa_core::Instant,
    has_refused: bool,
}

impl Keyboard {
    fn new(columns: Option<usize>, outbox: Outbox, lines: mpsc::Sender<String>) -> Self {
        let (editor, full_at) = (columns.map(|columns| (Editor::default(), columns)), septa_core::Instant::EPOCH);
        let keyboard = Self {
            editor,
            splitter: Splitter::default(),
            outbox,
            lines,
            start: Instant::now(),
            full_at,
            has_refused: false,
        };
        keyboard.draw();
        keyboard
    }

    fn draw(&self) {
        self.editor.iter().for_each(|(editor, columns)| self.outbox.set_prompt(editor.row(*columns), *columns));
    }

    /// Reads until the guest leaves. Returns false if a line was refused.
    async fn read(mut self, input: &mut ChannelReadHalf) -> bool {
        while let Some(message) = input.wait().await {
            match message {
                ChannelMsg::Data { data } => {
                    let Some(()) = self.handle_bytes(&data).await else { break };
                }
                ChannelMsg::WindowChange { col_width, .. } => {
                    self.editor.iter_mut().for_each(|(_, columns)| *columns = width(col_width).unwrap_or(*columns));
                }
                ChannelMsg::Eof | ChannelMsg::Close => {
                    if let Some(last) = self.splitter.finish() {
                        self.handle_input(last).await;
                    }
                    break;
                }
                _ => {}
            }
            self.draw();
        }
        !self.has_refused
    }

    /// Returns `None` if the guest leaves.
    async fn handle_bytes(&mut self, bytes: &[u8]) -> Option<()> {
        for &byte in bytes {
            let input = match &mut self.editor {
                Some(_) if byte == CTRL_C => Some(Input::End),
                Some((editor, _)) => editor.handle(byte),
                None => self.splitter.handle(byte),
            };
            if let Some(input) = input {
                self.handle_input(input).await?;
            }
        }
        Some(())
    }

    async fn handle_input(&mut self, input: Input) -> Option<()> {
        let Input::Line(line) = input else { return None };
        let now = septa_core::Instant::EPOCH.saturating_add(self.start.elapsed());
        match LINES.take(self.full_at, now) {
            _ if line.trim_end() == "/quit" => return None,
            Some(full_at) => self.full_at = full_at,
            None => {
                self.has_refused = true;
                self.outbox.notice(format_args!("your line {} was not sent; write at most 5 a second", quote(&line)));
                return Some(());
            }
        }
        self.lines.send(line).await.ok()
    }
}
