//! WebSocket with stock peers: cases of the other tables, with peers that listen on nothing else.

mod addresses;
mod kubo;
mod nginx;

macro_rules! table {
    ($($peer:ident: $program:ident over $transport:ident,)*) => {$(
        mod $peer {
            crate::transport::both_roles! { $transport, $program:
                echoes_of_nothing_to_a_mebibyte
                the_dialer_closes_right_after_16_mebibytes
                the_listener_closes_right_after_16_mebibytes
            }
        }
    )*};
}

table! {
    go: Go over WebSocket,
    js: Js over WebSocket,
    old_go: OldGo over WebSocket,
    rust: Rust over WebSocket,
    secure_go: Go over SecureWebSocket,
}
