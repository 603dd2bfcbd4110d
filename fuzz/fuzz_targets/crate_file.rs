#![no_main]

septa_fuzz::target!(crate_file);
