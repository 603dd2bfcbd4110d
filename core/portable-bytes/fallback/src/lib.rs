//! Stands in for `septa-portable-bytes` in projects whose `bytes` is older than 1.10.

#![no_std]
