#![no_main]

septa_fuzz::target!(tls_record);
