//! Messages that lack a signature or a payload field.

use super::steps::{TOPIC, deliver, link, publish, receive, subscriber};
use crate::peer::Program;

mod go {
    use super::*;

    #[tokio::test]
    async fn unsigned_messages_keep_their_author() {
        for options in ["unsigned", "attributed"] {
            let mut septa = subscriber(Program::Septa, 1, options).await;
            let mut author = subscriber(Program::Go, 2, "attributed").await;
            let mut reader = subscriber(Program::Go, 3, "attributed").await;
            link(&mut author, &mut septa).await;
            link(&mut septa, &mut reader).await;
            deliver(&mut author, &mut reader, TOPIC, "one:20 same:20").await;
            deliver(&mut reader, &mut author, TOPIC, "two:20 same:20").await;
            if options == "attributed" {
                deliver(&mut septa, &mut reader, TOPIC, "three:20 four:20").await;
            }
        }
    }

    #[tokio::test]
    async fn an_empty_signed_message_is_delivered_and_forwarded() {
        let mut septa = subscriber(Program::Septa, 1, "").await;
        let (mut author, mut reader) = (subscriber(Program::Go, 2, "").await, subscriber(Program::Go, 3, "").await);
        link(&mut author, &mut septa).await;
        link(&mut septa, &mut reader).await;
        let messages = publish(&mut author, TOPIC, ":0").await;
        receive(&mut septa, TOPIC, &messages).await;
        receive(&mut reader, TOPIC, &messages).await;
    }
}
