mod courier;
mod dialogues;
mod exchanges;
mod messages;
mod peers;
#[cfg(feature = "testing")]
mod scripted;
mod swarm;
mod world;
