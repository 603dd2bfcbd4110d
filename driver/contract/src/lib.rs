//! A test suite for runtimes: the behavior that the driver needs and that applications can rely on.
//!
//! [`contract!`](crate::contract!) generates a test for each case, given an expression for the [`Ends`]. Cases wait for
//! events instead of sleeping. Where time must pass, they use the runtime's timer.
//!
//! The cases in [`nodes`] also run on a `Host`. The others are about runtimes, endpoints, futures and files.

pub mod cancelled_connections;
pub mod cancelled_nodes;
pub mod cancelled_streams;
pub mod channels;
#[cfg(feature = "cluster")]
pub mod cluster;
pub mod connecting;
#[cfg(feature = "mesh")]
pub mod content;
mod descriptors;
#[cfg(feature = "mesh")]
pub mod dht;
mod embedded;
mod ends;
mod network;
pub mod nodes;
pub mod panics;
mod polled;
pub mod reconnecting;
#[cfg(feature = "mesh")]
pub mod registry;
pub mod relays;
pub mod requests;
pub mod runtime;
pub mod shutting_down;
mod spawned;
pub mod streams;
#[cfg(feature = "mesh")]
pub mod topics;
pub mod udp;
pub mod world;

pub use descriptors::descriptors_run_out;
pub use embedded::Embedded;
pub use ends::Ends;
pub use network::Network;

/// Generates a test for each case of the [contract], in submodules of the caller.
///
/// Each test evaluates the argument to create its [`Ends`](crate::Ends), as in `contract!(crate::ends())`.
/// With `quic` or `websocket` before the argument, it generates the cases of nodes over that transport. With
/// `nodes`, it generates only those over TCP.
///
/// [contract]: crate
#[macro_export]
macro_rules! contract {
    (quic $ends:expr) => {
        $crate::contract! { @any_transport $ends.over_quic(), quic, [] [a_relayed_connection_becomes_direct] }
    };
    (nodes $ends:expr) => {
        $crate::contract! { @byte_streams $ends, tcp_networks, a_private_network_punches_holes }
        $crate::contract! { @any_transport $ends, nodes, [the_dialer_chooses_the_security] [a_relayed_connection_becomes_direct] }
    };
    // WebSockets punch no holes.
    (websocket $ends:expr) => {
        $crate::contract! { @byte_streams $ends.over_websocket(), websocket_networks, }
        $crate::contract! { @any_transport $ends.over_websocket(), websocket, [the_dialer_chooses_the_security] [] }
    };
    (@byte_streams $ends:expr, $outer:ident, $($punching:ident)*) => {
        $crate::contract! { @nodes $ends, $outer,
            networks {
                a_private_network_has_relays_and_reports_its_version
                both_ends_name_the_setting_that_differs
                $($punching)*
            }
        }
    };
    (@any_transport $ends:expr, $outer:ident, [$($more:ident)*] [$($punching:ident)*]) => {
        $crate::contract! { @nodes $ends, $outer,
            connections {
                $($more)*
                both_ends_know_each_other
                identify_reports_the_peer_and_its_changes
                a_name_leads_to_a_peer
                a_dial_fails_with_its_reason
                a_silent_peer_is_given_up
                a_lost_peer_is_dialed_again
                a_shutdown_sends_the_written_data_first
                a_deadline_cuts_off_what_does_not_end
                both_applications_make_a_handshake
                two_hundred_connections_at_once
                a_peer_without_an_address_is_not_called_banned
            }
            pressure {
                a_writer_stops_at_the_windows_and_goes_on_when_the_reader_does
                a_slow_reader_holds_up_nobody_else
                perf_moves_more_than_a_window_up_to_its_limit
            }
            streams {
                every_byte_arrives_both_ways_on_many_streams
                each_half_ends_by_itself
                a_reset_reaches_the_other_end
                a_protocol_that_is_not_served_is_refused
                a_ban_drops_the_data_that_has_arrived
            }
            networks {
                secp256k1_keys_sign_handshakes_and_records
            }
            book {
                a_restart_keeps_peers_and_bans
            }
            relays {
                streams_and_channels_pass_through_a_relay
                $($punching)*
            }
            channels {
                messages_arrive_whole_and_in_order_both_ways
                impossible_messages_are_refused
                a_sender_waits_until_the_receiver_reads
                compression_shrinks_messages
                a_reset_stream_is_opened_again
                messages_wait_for_a_peer_that_refuses
                messages_wait_for_a_lost_peer
                messages_for_an_absent_peer_are_dropped_in_time
                a_closed_channel_sends_its_queue
                a_channel_that_is_opened_late_ends_the_pause
                a_disconnect_sends_the_message_queued_just_before
            }
            calls {
                a_shutdown_drains
                work_that_misses_the_deadline_is_reported
                calls_follow_their_peer_through_a_restart
                a_request_dials_unless_its_peer_was_disconnected
                a_lasting_cause_is_reported_at_once
                a_departed_peer_is_waited_for_once
                two_hundred_calls_run_at_once
            }
            requests {
                every_request_has_its_response
                a_request_can_be_refused
                a_long_response_outlasts_a_shutdown_or_a_disconnect
                a_response_that_misses_the_deadline_is_reported
                a_request_needs_a_peer_with_the_protocol
                a_request_has_its_deadline
                a_request_can_be_cancelled
                a_request_is_lost_with_its_connection
                a_peer_asks_no_faster_than_its_rate
                timeouts_open_the_circuit_breaker
                traffic_counts_at_once_and_outlives_its_connection
                requests_count_as_messages
            }
        }
    };
    ($ends:expr) => {
        $crate::contract!(nodes $ends);
        $crate::contract! { @cases $ends,
            runtime {
                timers_fire_from_their_deadline_on
                a_timer_wakes_who_polled_it_last
                the_clock_goes_on_and_seeds_differ
                a_panic_ends_one_task_alone
                names_resolve
                sockets_carry_bytes_both_ways_and_end_by_halves
                a_socket_that_nobody_reads_takes_no_more_until_somebody_does
                a_socket_with_an_unsent_limit_takes_little_and_wakes_its_writer
                nobody_listens_or_somebody_does_already
                both_families_listen_on_one_port
                dropped_waits_for_sockets_lose_nothing
            }
            connecting {
                the_dialer_chooses_between_noise_and_tls
            }
            streams {
                chunks_and_messages_arrive
            }
            channels {
                cancelled_sends
                cancelled_receives
                close_wakes_everybody
                a_shutdown_ends_channels
            }
            requests {
                cancelled_requests
                close_wakes_who_asks_and_who_answers
                a_broadcast_has_a_result_for_each
            }
            reconnecting {
                a_listener_that_comes_back_is_reached_again
            }
            relays {
                sockets_connect_from_a_shared_listening_port
            }
            shutting_down {
                a_shutdown_ends_everything
                a_node_ends_with_all_its_tasks
                an_address_is_free_when_listening_has_stopped
            }
            cancelled_connections {
                connect
                listen_and_accept
                close_and_closed
                ping_and_identify
                perf
                handshakes
                shutdown
            }
            cancelled_streams {
                open_and_accept
                reads_and_writes
                messages
                flush_and_close
            }
            cancelled_nodes {
                listen_connect_and_open
                streams_and_events
                next_handshake
                shutdown
            }
            panics {
                a_key_log_that_panics_costs_its_connection_alone
                a_storage_that_panics_costs_a_store_alone
                a_task_of_the_application_that_panics_costs_its_streams_alone
            }
        }
    };
    (@nodes $ends:expr, $outer:ident, $($module:ident { $($case:ident)* })*) => {
        mod $outer {
            $(mod $module {
                $(
                    #[test]
                    fn $case() {
                        $crate::nodes::$module::$case(&$ends);
                    }
                )*
            })*
        }
    };
    (@cases $ends:expr, $($module:ident { $($case:ident)* })*) => {
        $(mod $module {
            $(
                #[test]
                fn $case() {
                    $ends.run($crate::$module::$case);
                }
            )*
        })*
    };
}

/// Works like [`contract!`](crate::contract!), for the cases that only a runtime with UDP must pass.
///
/// The test that sends multicast runs only on request, in a network namespace. With `simulated` before the argument, it
/// always runs.
#[macro_export]
macro_rules! udp_contract {
    (@cases $ends:expr, $($more:ident)*) => {
        $crate::contract! { @cases $ends,
            udp {
                datagrams_arrive_whole_with_their_sender
                a_new_socket_sends_at_once
                a_datagram_wakes_the_last_receiver
                a_socket_survives_oversized_datagrams
                a_port_is_taken_until_its_socket_is_dropped
                the_interfaces_include_loopback
                $($more)*
            }
        }
    };
    (simulated $ends:expr) => {
        $crate::udp_contract! { @cases $ends, multicast_stays_on_its_interface }
    };
    ($ends:expr) => {
        $crate::udp_contract! { @cases $ends, }

        #[test]
        #[ignore = "sends multicast: run it under interop/netns"]
        fn multicast_stays_on_its_interface() {
            assert!(std::env::var_os("SEPTA_NETNS").is_some(), "run this test under interop/netns");
            $ends.run($crate::udp::multicast_stays_on_its_interface);
        }
    };
}
