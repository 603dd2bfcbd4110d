use septa_tokio::{Multiaddr, Node, ProtocolId, TokioStream, build_node, new_identity};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
async fn echo(server: &Multiaddr, answer: &mut [u8; 5]) -> Result<usize, Box<dyn std::error::Error>> {
    let node = build_node(Node::builder(new_identity()?))?;
    let connection = node.connect_to(server).await?;
    let mut stream = TokioStream::from(connection.open_stream(&[ProtocolId::from_static("/echo/1")]).await?);
    stream.write_all(b"hello").await?;
    Ok(stream.read_exact(answer).await?)
}
