#![no_main]

septa_fuzz::target!(address_book);
