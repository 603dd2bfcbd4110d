mod courier;
mod dialogues;
mod exchanges;
mod messages;
mod peers;
mod swarm;
mod world;
