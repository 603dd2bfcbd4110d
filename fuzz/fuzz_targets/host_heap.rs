#![no_main]

septa_fuzz::target!(host_heap);
