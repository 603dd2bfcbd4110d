#![no_main]

septa_fuzz::target!(content_record);
