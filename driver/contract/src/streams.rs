//! Data transfer, closing and refusal of streams.

use bytes::Bytes;
use futures_util::{AsyncReadExt, AsyncWriteExt, future::join};

use super::{
    ends::Ends,
    world::{World, pattern, write_all},
};

/// Chunks written without copying and whole messages both arrive.
pub async fn chunks_and_messages_arrive(ends: &Ends) {
    let world = World::new(ends);
    let (near, _far) = world.connected().await;
    let (mut stream, mut inbound) = world.stream(&near).await;
    let data = pattern(200_000);
    let write = async {
        let mut chunk = Bytes::from(data.clone());
        stream.write_chunk(&mut chunk).await.unwrap();
        assert!(chunk.is_empty());
        stream.send(&data).await.unwrap();
        write_all(&mut stream, &data).await.unwrap();
        stream.flush().await.unwrap();
        stream.finish().unwrap();
    };
    let read = async {
        let mut received = Vec::new();
        while let Some(chunk) = inbound.read_chunk().await.unwrap() {
            received.extend_from_slice(&chunk);
        }
        received
    };
    let ((), received) = join(write, read).await;
    assert!(received == data.repeat(3));
    // In turns: each answer needs the message before it to have left by itself.
    let (mut stream, mut inbound) = world.stream(&near).await;
    for turn in 0..100u8 {
        let mut byte = [0];
        stream.send(&[turn]).await.unwrap();
        inbound.read_exact(&mut byte).await.unwrap();
        assert_eq!(byte, [turn]);
        write_all(&mut inbound, &[!turn]).await.unwrap();
        stream.read_exact(&mut byte).await.unwrap();
        assert_eq!(byte, [!turn]);
    }
    world.end().await;
}
