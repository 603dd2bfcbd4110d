mod courier;
mod dialogues;
mod exchange_gate;
mod exchanges;
mod gate;
mod leaving;
mod losses;
mod messages;
mod peers;
mod reused_streams;
#[cfg(feature = "testing")]
mod scripted;
mod swarm;
mod swarm_dialogues;
mod world;
