//! The fuzz targets of the machine, on long random inputs.

use proptest::{collection::vec, prelude::*, test_runner::RngSeed};

use crate::testing::fuzz::{nat_machine, port_mapper, relay_operations};

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn the_relay_does_what_its_model_does(data in vec(any::<u8>(), 0..2048)) {
        relay_operations(&data);
    }

    #[test]
    fn the_machine_keeps_its_promises_to_the_driver(data in vec(any::<u8>(), 0..2048)) {
        nat_machine(&data);
    }

    #[test]
    fn ports_are_mapped_once_the_router_is_honest(data in vec(any::<u8>(), 0..2048)) {
        port_mapper(&data);
    }
}
