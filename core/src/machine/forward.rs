//! Passes the methods of [`Protocol`](super::Protocol) on to a machine inside another.

/// Implements the methods that no wrapper changes, and those named after the colon, by calling the field `$inner`.
///
/// Add a new method of the trait to the first rule, and every wrapper passes it on.
#[macro_export]
macro_rules! forward_protocol {
    ($inner:ident $(: $($method:ident)*)?) => {
        $($($crate::forward_protocol!(@$method $inner);)*)?
        $crate::forward_protocol! { @mut $inner
            handle_dial_failed(peer: &$crate::PeerId, attempts: &[$crate::node::FailedAttempt])
            handle_draining()
            handle_dialed(outcome: &$crate::node::Dialed)
            handle_known_peers(peers: &[$crate::PeerId])
            handle_last_heard(peer: &$crate::PeerId, at: Option<$crate::Instant>)
        }

        fn note_node_event(&mut self, event: &$crate::node::Event) {
            self.$inner.note_node_event(event);
        }
        $crate::forward_protocol!(@get $inner pending_calls -> usize);
        $crate::forward_protocol!(@get $inner pending_work -> usize);
        $crate::forward_protocol!(@get $inner is_announced -> bool);
        $crate::forward_protocol!(@get $inner is_best_effort -> bool);
        $crate::forward_protocol!(@get $inner tracking -> $crate::connection::Tracking);
        $crate::forward_protocol!(@get $inner priority -> $crate::connection::Priority);
        $crate::forward_protocol!(@get $inner inbound_limits -> $crate::machine::InboundLimits);

        fn poll_wish(&mut self) -> Option<$crate::machine::Wish> {
            self.$inner.poll_wish()
        }
    };
    (@protocols $inner:ident) => { $crate::forward_protocol!(@get $inner protocols -> &[$crate::ProtocolId]); };
    (@served $inner:ident) => { $crate::forward_protocol!(@get $inner served -> &[$crate::ProtocolId]); };
    (@limits $inner:ident) => { $crate::forward_protocol!(@get $inner limits -> $crate::machine::Limits); };
    (@collect_metrics $inner:ident) => {
        fn collect_metrics(&self, now: $crate::Instant, metrics: &mut $crate::metrics::Metrics) {
            self.$inner.collect_metrics(now, metrics);
        }
    };
    (@drop_banned $inner:ident) => {
        fn drop_banned(&mut self, node: &$crate::node::Node) {
            self.$inner.drop_banned(node);
        }
    };
    (@handle_shutdown $inner:ident) => { $crate::forward_protocol!(@mut $inner handle_shutdown()); };
    (@handle_connected $inner:ident) => {
        $crate::forward_protocol!(@mut $inner handle_connected(connection_info: &$crate::machine::Arrival));
    };
    (@handle_identified $inner:ident) => {
        $crate::forward_protocol! { @mut $inner
            handle_identified(peer: &$crate::PeerId, info: &$crate::protocol::identify::RemoteInfo)
        }
    };
    (@handle_disconnected $inner:ident) => {
        $crate::forward_protocol!(@mut $inner handle_disconnected(peer: &$crate::PeerId));
    };
    (@handle_moving $inner:ident) => { $crate::forward_protocol!(@mut $inner handle_moving(peer: &$crate::PeerId)); };
    (@get $inner:ident $method:ident -> $result:ty) => {
        fn $method(&self) -> $result {
            self.$inner.$method()
        }
    };
    (@mut $inner:ident $($method:ident($($name:ident: $type:ty),*))*) => {$(
        fn $method(&mut self, now: $crate::Instant, $($name: $type),*) {
            self.$inner.$method(now, $($name),*);
        }
    )*};
}
