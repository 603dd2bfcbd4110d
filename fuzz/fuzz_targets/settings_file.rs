#![no_main]

septa_fuzz::target!(settings_file);
