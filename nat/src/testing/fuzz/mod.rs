//! Bodies of the fuzz targets, under the rules of [`septa_core::testing::fuzz`].

mod nat_machine;
mod port_map;
mod relay_model;
mod relay_operations;
mod wire;

pub use nat_machine::nat_machine;
pub use port_map::{port_map_wire, port_mapper};
pub use relay_operations::relay_operations;
use septa_core::testing::fuzz::Target;
pub use wire::{autonat_wire, dcutr_wire, relay_wire};

/// All targets of this crate.
pub const TARGETS: &[Target] = &[
    Target { name: "autonat_wire", run: autonat_wire, max_heap: 64 * KIB },
    Target { name: "dcutr_wire", run: dcutr_wire, max_heap: 64 * KIB },
    Target { name: "nat_machine", run: nat_machine, max_heap: 2048 * KIB },
    Target { name: "port_map_wire", run: port_map_wire, max_heap: 128 * KIB },
    Target { name: "port_mapper", run: port_mapper, max_heap: 256 * KIB },
    Target { name: "relay_operations", run: relay_operations, max_heap: 256 * KIB },
    Target { name: "relay_wire", run: relay_wire, max_heap: 64 * KIB },
];

const KIB: usize = 1024;
