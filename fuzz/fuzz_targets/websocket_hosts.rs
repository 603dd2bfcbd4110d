#![no_main]

septa_fuzz::target!(websocket_hosts);
