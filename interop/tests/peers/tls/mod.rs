//! TLS with stock peers. Septa runs inside the test, where its connections can be inspected.

mod choice;
mod connections;
mod pair;
mod refusal;
mod renewal;
mod tap;

/// Names a test for each role of Septa, of an `async fn(Program, Role)`.
macro_rules! both_roles {
    ($program:ident: $($file:ident::$case:ident)*) => {$(
        mod $case {
            use septa_core::Role;

            use crate::{peer::Program, tls::{pair::within, $file::$case}};

            #[tokio::test]
            async fn septa_dials() {
                within($case(Program::$program, Role::Dialer)).await;
            }

            #[tokio::test]
            async fn septa_listens() {
                within($case(Program::$program, Role::Listener)).await;
            }
        }
    )*};
}

/// Names a test for each `async fn(Program)`.
macro_rules! once {
    ($program:ident: $($file:ident::$case:ident)*) => {$(
        #[tokio::test]
        async fn $case() {
            crate::tls::pair::within(crate::tls::$file::$case(crate::peer::Program::$program)).await;
        }
    )*};
}

/// Names the tests that go, js and rust have in common.
macro_rules! common {
    ($program:ident) => {
        both_roles! { $program:
            connections::every_key_type
            connections::septa_has_a_secp256k1_key
            connections::the_muxer_is_agreed_early_if_the_peer_can
            connections::a_graceful_close_is_no_error
            renewal::septa_renews_its_key_during_a_transfer
        }
        once! { $program:
            choice::the_other_tables_use_noise
            choice::a_noise_listener_needs_the_fallback
            choice::a_tls_listener_needs_tls
            refusal::septa_refuses_another_peer
        }
    };
}

mod go {
    common!(Go);
    both_roles! { Go: connections::only_a_stock_dialer_repeats_its_hello }
    once! { Go:
        choice::a_default_dialer_prefers_tls
        refusal::an_alert_tells_that_the_certificate_was_refused
    }
}

mod js {
    common!(Js);
    once! { Js: refusal::a_refusal_without_an_alert_is_a_denial }
}

mod rust {
    common!(Rust);
    both_roles! { Rust:
        connections::only_a_stock_dialer_repeats_its_hello
        renewal::septa_answers_requests_to_renew
    }
}

mod js2 {
    once! { Js2: choice::the_other_tables_use_noise }
}

mod py {
    once! { Py: choice::the_other_tables_use_noise }
}
