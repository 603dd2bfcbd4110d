#![no_main]

septa_fuzz::target!(cluster_sparse);
