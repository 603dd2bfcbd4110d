//! The node's end of `septa topic follow`.

use base64ct::{Base64, Encoding};
use septa_driver::cluster::{self, Topic, TopicEvent};
use tokio::sync::Semaphore;

use crate::{
    failure::Failure,
    packages::{Event, Events},
};

/// Maximum number of followers. Stops them from taking all places at the socket, which a readiness probe needs too.
const MAX_FOLLOWERS: usize = 24;
static FOLLOWERS: Semaphore = Semaphore::const_new(MAX_FOLLOWERS);

pub(super) async fn follow(topic: &Topic, count: Option<u64>, events: &Events) -> Result<(), Failure> {
    let _place = FOLLOWERS.try_acquire().map_err(|_| {
        Failure::new(format_args!("the node has {MAX_FOLLOWERS} followers"), "end one, or ask another member")
            .with_code(("limit_reached", true))
    })?;
    let (mut subscription, mut left) = (topic.subscribe()?, count.unwrap_or(u64::MAX));
    events.send(Event::Subscribed).await;
    while left > 0 {
        let event = match subscription.next().await.ok_or(cluster::Error::Closed)? {
            TopicEvent::Missed(count) => Event::Missed(count),
            TopicEvent::Message(message) => {
                left -= 1;
                // After its tag, a value of an application's type is JSON.
                let data = message.data.get(size_of::<u64>()..).unwrap_or_default();
                let text = str::from_utf8(data).map(str::to_owned).map_err(|_| Base64::encode_string(data));
                Event::Message { from: message.from.to_string(), text }
            }
        };
        events.send(event).await;
    }
    Ok(())
}
