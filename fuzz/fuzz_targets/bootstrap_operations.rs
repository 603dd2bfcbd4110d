#![no_main]

septa_fuzz::target!(bootstrap_operations);
