//! The code that both simulators run: clients send messages at a fixed rate, and a server echoes them.

use std::{io, time::Duration};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

pub const CLIENTS: [&str; 4] = ["a", "b", "c", "d"];
/// The one-way delay of every link.
pub const LATENCY: Duration = Duration::from_millis(10);

#[derive(Clone, Copy)]
pub struct Workload {
    /// The messages that each client sends in a second.
    pub rate: u32,
    pub seconds: u32,
}

impl Workload {
    pub fn duration(self) -> Duration {
        Duration::from_secs(self.seconds.into())
    }

    /// Sends the messages of one client, and verifies every echo.
    pub async fn send(self, stream: impl AsyncRead + AsyncWrite) -> io::Result<()> {
        let count = self.rate * self.seconds;
        let (mut reader, mut writer) = tokio::io::split(stream);

        let write = async {
            let mut interval = tokio::time::interval(Duration::from_secs(1) / self.rate);
            // The first tick is immediate.
            interval.tick().await;
            for number in 0..count {
                interval.tick().await;
                writer.write_all(&message(number)).await?;
            }
            writer.shutdown().await
        };
        let read = async {
            let mut echo = message(0);
            for number in 0..count {
                reader.read_exact(&mut echo).await?;
                assert_eq!(echo, message(number));
            }
            Ok(())
        };
        tokio::try_join!(write, read)?;
        Ok(())
    }
}

pub async fn echo(stream: impl AsyncRead + AsyncWrite) -> io::Result<()> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    tokio::io::copy(&mut reader, &mut writer).await?;
    writer.shutdown().await
}

fn message(number: u32) -> [u8; 64] {
    let mut message = [0; 64];
    message[..4].copy_from_slice(&number.to_be_bytes());
    message
}
