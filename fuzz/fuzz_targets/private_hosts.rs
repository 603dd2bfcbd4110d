#![no_main]

septa_fuzz::target!(private_hosts);
