//! For each line of input, asks the first server that can be reached for its name. Written for 6db5465c.

use std::{env, io};

use septa::{Node, OpenError};

async fn ask(node: &Node) -> septa::Result<String> {
    for server in env::args().skip(1) {
        let mut stream = match node.open(&server, "/name/1").await {
            Ok(stream) => stream,
            Err(OpenError::Unreachable(_)) => continue,
            Err(error) => return Err(error.into()),
        };

        stream.finish()?;
        let name = stream.read_all(1024).await?;
        return Ok(String::from_utf8(name.to_vec())?);
    }
    Ok("not connected".to_owned())
}

#[tokio::main]
async fn main() -> septa::Result<()> {
    let node = septa::start().await?;

    println!("ready");
    for line in io::stdin().lines() {
        println!("{}: {}", line?, ask(&node).await?);
    }
    Ok(())
}
