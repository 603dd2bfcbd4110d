#![no_main]

septa_fuzz::target!(gossip_scoring);
