#![no_main]

septa_fuzz::target!(folder_paths);
