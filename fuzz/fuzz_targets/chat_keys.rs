#![no_main]

septa_fuzz::target!(chat_keys);
