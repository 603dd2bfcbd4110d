#![no_main]

septa_fuzz::target!(lock_file);
