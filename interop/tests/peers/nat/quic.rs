//! The same routers over QUIC. They drop TCP here.

use super::{between, routers::path};
use crate::transport::over;

/// Checks the path for each end that dials.
macro_rules! rows {
    ($($name:ident: $kinds:expr, [$first:literal, $second:literal] => $path:literal,)*) => {$(
        mod $name {
            use super::{over, row};

            over! { Quic:
                first_dials: row($kinds, [$first, $second], $path),
                second_dials: row($kinds, [$second, $first], $path),
            }
        }
    )*};
}

async fn row(kinds: [&str; 2], hosts: [&'static str; 2], expected: &str) {
    between(kinds, async { assert_eq!(path(hosts).await, expected) }).await;
}

rows! {
    home_home: ["restricted", "restricted"], ["a", "b"] => "direct",
    carrier_home: ["carrier", "restricted"], ["a", "b"] => "direct",
    carrier_carrier: ["carrier", "carrier"], ["a", "b"] => "direct",
    mapped_symmetric: ["mapped", "symmetric"], ["a", "b"] => "direct",
    symmetric_home: ["symmetric", "restricted"], ["a", "b"] => "relayed",
    symmetric_carrier: ["symmetric", "carrier"], ["a", "b"] => "relayed",
    symmetric_symmetric: ["symmetric", "symmetric"], ["a", "b"] => "relayed",
    same_home: ["restricted", "restricted"], ["b", "b2"] => "direct",
    late_home: ["late", "restricted"], ["a", "b"] => "direct",
}

over! { Quic:
    routers_that_accept_strangers_leave_a_working_path: between(["accepting", "accepting"], async { _ = path(["a", "b"]).await }),
    a_channel_runs_through_the_change_of_path: super::routers::channel_through_the_change_of_path(),
}

macro_rules! stock {
    ($program:ident) => {
        use crate::{
            nat::{
                between,
                stock::{HOMES, punched, relayed},
            },
            peer::Program::{Septa, $program},
            transport::over,
        };

        over! { Quic:
            relays_for_septa: between(HOMES, relayed([Septa, $program, Septa])),
            is_relayed_by_septa: between(HOMES, relayed([$program, Septa, $program])),
            punches_as_dialer: between(HOMES, punched([$program, Septa, Septa])),
            punches_as_listener: between(HOMES, punched([Septa, Septa, $program])),
        }
    };
}

mod go {
    stock!(Go);

    over! { Quic:
        tests_the_addresses_of_septa: crate::nat::stock::go_tests_septa(),
        has_its_addresses_tested_by_septa: crate::nat::stock::septa_tests_go(),
    }
}

mod rust {
    stock!(Rust);
}
