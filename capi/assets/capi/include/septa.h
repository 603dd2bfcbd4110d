/* Septa: a libp2p node for your own event loop, with streams, channels, topics, requests and relays. C99 and C++.
 * SPDX-License-Identifier: MIT OR Apache-2.0
 *
 * The library keeps no time and has no callbacks. On Unix it can keep the sockets behind one descriptor:
 *
 *     struct pollfd watched = {.fd = septa_open_sockets(host), .events = POLLIN};
 *     while (!stopped) {
 *         poll(&watched, 1, septa_timeout_ms(host, now()));
 *         while (septa_pump(host, now(), &event) > 0) handle(&event);
 *     }
 *
 * Without septa_open_sockets it opens no socket and starts no thread, and your loop does this:
 *
 *     for (;;) {
 *         while (septa_poll(host, now(), buffer, sizeof buffer, &event) > 0) handle(&event);
 *         if (stopped) break;
 *         wait for your sockets, at most septa_timeout_ms(host, now());
 *         report what happened: septa_accepted, septa_connected, septa_recv, septa_writable, septa_failed;
 *     }
 *
 * Any call can create events, even septa_read, so always poll before you wait. `handle` can call any function.
 *
 * Results   0 or more on success, otherwise a negative error. septa_last_error has the details.
 * Memory    Only the host must be freed. No pointer is used after the call that it was passed to. `user` pointers are
 *           returned in events and never followed. NULL gets SEPTA_INVALID, except for a buffer of length 0 and where
 *           stated. The arguments of one call must not overlap.
 * Handles   Sockets, lookups, streams, channels, topics and requests are numbers of one host. They are never 0 and
 *           never used twice. A stale one gets SEPTA_UNKNOWN.
 * Text      UTF-8 that ends in a zero byte; other bytes get SEPTA_INVALID. A function that writes text to `out` works
 *           like snprintf: it returns the full length, and if that is `len` or more, the text was cut between two
 *           characters. Control characters in text from peers are replaced.
 * Time      `now` is nanoseconds on a clock that never goes back, such as CLOCK_MONOTONIC; below 2^63.
 * Threads   Any thread can use a host, one at a time. Hosts are independent of each other.
 * Forks     After fork(), the child can only free its parent's hosts, and create new ones. _Fork() and a raw clone()
 *           are not detected.
 */
#ifndef SEPTA_H
#define SEPTA_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The version of this header. Later versions keep its functions, layouts and values. */
#define SEPTA_VERSION_MAJOR 0
#define SEPTA_VERSION_MINOR 1
#define SEPTA_VERSION_PATCH 2
#define SEPTA_VERSION "0.1.2"

/* Sizes in bytes. */
#define SEPTA_BUFFER 65656  /* the best buffer for septa_poll and septa_recv */
#define SEPTA_MIN_BUFFER 64 /* the smallest buffer for septa_poll */
#define SEPTA_KEY_SIZE 68   /* the key that septa_key writes */
#define SEPTA_SEED_SIZE 32  /* the seed of septa_new */
#define SEPTA_PEER_SIZE 64  /* enough for any peer id as text */
#define SEPTA_TEXT_SIZE 512 /* the text of an event */

/* Errors. Any function that takes a host can return SEPTA_INVALID, SEPTA_BUSY, SEPTA_BROKEN and SEPTA_FORKED. */
enum {
    SEPTA_OK = 0,
    SEPTA_BLOCKED = -1,       /* not possible yet; one event follows when it is worth trying again */
    SEPTA_INVALID = -2,       /* an argument is invalid */
    SEPTA_UNKNOWN = -3,       /* there is no such socket, lookup, stream, setting or item */
    SEPTA_ENDED = -4,         /* you have finished or reset the stream */
    SEPTA_RESET = -5,         /* the peer has reset the stream; see septa_reset_code */
    SEPTA_REFUSED = -6,       /* the peer did not agree on the protocol */
    SEPTA_LOST = -7,          /* the connection has closed, or the peer does not answer */
    SEPTA_NOT_CONNECTED = -8, /* there is no open connection to the peer */
    SEPTA_DENIED = -9,        /* this node does not admit the connection: a ban, a limit or the shutdown */
    SEPTA_BUSY = -10,         /* another thread is using the host; nothing was done */
    SEPTA_BROKEN = -11,       /* a bug in Septa (a panic) has disabled the host; free it */
    SEPTA_STATE = -12,        /* the call is out of order, such as septa_poll before septa_start */
    SEPTA_FORKED = -13,       /* the host was created before fork(), and the child would repeat its nonces; free it */
    SEPTA_LIMIT = -14,        /* a limit of this node is reached */
    SEPTA_SYSTEM = -15        /* the operating system has refused, such as randomness or a port */
};

/* Kinds of events. Ignore those that you do not know. */
enum {
    /* Requests to your loop. `user` is that of the socket. */

    /* Connect `socket` by TCP to the IP address `text`, port `value`. Answer with septa_connected or septa_failed. */
    SEPTA_CONNECT = 1,
    /* Look up the DNS name `text`. `socket` is the number of the lookup. Answer with septa_resolved. */
    SEPTA_RESOLVE = 2,
    /* Write the first `value` bytes of the buffer to `socket`. Answer with septa_sent. */
    SEPTA_SEND = 3,
    /* Call shutdown(SHUT_WR) on `socket`, and continue to read. */
    SEPTA_SHUTDOWN = 4,
    /* Close `socket`, connected or not. Comes once for each socket, and is the last event with its `user`. */
    SEPTA_CLOSE = 5,
    /* Send the first `value` bytes of the buffer to the mDNS group on the interface `text`. Only after septa_mdns. */
    SEPTA_MULTICAST = 6,
    /* Send the first `value` bytes of the buffer as one datagram from the UDP `socket` to the IP address `text`, port
     * `stream`. Ignore an error: QUIC repeats what is lost. Only after septa_udp_socket. */
    SEPTA_SEND_UDP = 7,

    /* Peers. `user` is NULL. Over QUIC and through a relay, `socket` is a number without a socket of yours. */

    /* A connection to `peer` is open on `socket`. `text` is the remote address. `value` is 1 if this node dialed. */
    SEPTA_OPENED = 10,
    /* The connection on `socket` has ended, and `text` says why. `value` is 1 if it was open, and 0 if its handshake
     * failed; then `peer` can be empty. Its streams can still be read, and must still be closed. Unread data is kept
     * for the latest 256 such connections. */
    SEPTA_CLOSED = 11,
    /* No address of `peer` worked. `text` has the reason for each. `value` is 1 if the node will dial again. */
    SEPTA_DIAL_FAILED = 12,
    /* A shutdown is complete: no socket is left. The last event. */
    SEPTA_STOPPED = 13,
    /* This node turned a connection away. `text` has the remote address and the reason. `peer` can be empty. */
    SEPTA_PEER_DENIED = 14,
    /* `peer` has described itself on `socket`, or changed. `text` is its agent; septa_peer_info has the rest. */
    SEPTA_IDENTIFIED = 15,
    /* septa_open was blocked for `peer`, on `socket`. Open streams until it is blocked again. */
    SEPTA_OPEN_UNBLOCKED = 16,
    /* `peer` has answered septa_ping on `socket` after `value` nanoseconds. If `error` is set, `text` says why not. */
    SEPTA_PONG = 17,

    /* Streams. All have `stream`, its `user` and its `socket`. */

    /* `peer` has opened a stream for the protocol `text`, whose number is `value`. End it with septa_close. */
    SEPTA_ACCEPTED = 20,
    /* septa_read has data, the end or an error. Comes once at first, and then once after each SEPTA_BLOCKED. */
    SEPTA_READABLE = 21,
    /* septa_write was blocked. Now it takes data or fails. */
    SEPTA_WRITABLE = 22,
    /* The peer did not agree on the protocol of septa_open, and `text` says why. Call septa_close. */
    SEPTA_STREAM_REFUSED = 23,
    /* The peer has agreed on the protocol of septa_open. There is no need to wait for this. */
    SEPTA_NEGOTIATED = 24,

    /* Messages. `stream` is the handle of a channel, a topic, a name of requests or a request; `user` is its own. */

    /* septa_receive has a result. Comes once at first, and then once after each SEPTA_BLOCKED. */
    SEPTA_RECEIVABLE = 30,
    /* septa_send was blocked for `peer`, or septa_publish or septa_subscribers for the topic. Try again. */
    SEPTA_SENDABLE = 31,
    /* Reports `value` messages for `peer`, and `text` says why. If `error` is SEPTA_LOST, they may not have arrived;
     * see septa_take_returned. With SEPTA_REFUSED or SEPTA_NOT_CONNECTED, they stay queued until that has ended.
     * A topic also reports the messages that it could not keep. `value` is 0 without a count; `peer` can be empty. */
    SEPTA_DROPPED = 32,
    /* The peer no longer waits for the response to its request. You must still answer or close it. */
    SEPTA_CANCELLED = 33,
    /* Like SEPTA_DROPPED, for the bytes of streams and for published messages that have not left. It belongs to no
     * handle, so `stream` is 0 and `user` is NULL. It also reports an upload that was closed unread. */
    SEPTA_UNDELIVERED = 34,

    /* Relays and discovery. Only after septa_relays, septa_bootstrap or septa_mdns. */

    /* The result of septa_relay_addresses has changed. */
    SEPTA_RESERVED = 40,
    /* A relay, mDNS or the bootstrap addresses do not work. `text` says which and why. The host keeps trying. */
    SEPTA_FAILING = 41,
    /* The part that `text` names works again. */
    SEPTA_RECOVERED = 42
};

/* Fields of septa_peer_info. They are the peer's claims, which nothing proves. */
enum {
    SEPTA_INFO_AGENT = 1,            /* its program, such as "kubo/0.30.0" */
    SEPTA_INFO_PROTOCOL_VERSION = 2, /* its family of protocols, such as "ipfs/0.1.0" */
    SEPTA_INFO_OBSERVED_ADDRESS = 3, /* the address at which it sees this node */
    SEPTA_INFO_LISTEN_ADDRESS = 4,   /* a list: where it listens */
    SEPTA_INFO_PROTOCOL = 5          /* a list: what it serves */
};

/* Values of the setting "congestion". On TCP sockets of your own, set TCP_CONGESTION once they are connected. */
enum {
    SEPTA_CUBIC = 1, /* "cubic": shares a line fairly; the default of QUIC */
    SEPTA_BBR = 2    /* "bbr": fills a line that loses packets, but can crowd out other traffic */
};

/* Modes of septa_dht. In the public network "ipfs", a host is always a client. */
enum {
    SEPTA_DHT_SERVER = 0,    /* responds to peers, and stores their provider records and up to 32 MiB of any values */
    SEPTA_DHT_NO_VALUES = 1, /* the same, but refuses values */
    SEPTA_DHT_CLIENT = 2     /* only sends requests; for short-lived programs */
};

/* A node with its connections and streams. */
typedef struct septa_host septa_host;

/* A result of septa_poll. Fields that its kind does not mention are 0, NULL or "". */
typedef struct septa_event {
    int kind;
    int error; /* negative in SEPTA_DIAL_FAILED, _PEER_DENIED, _STREAM_REFUSED, _DROPPED and a failed _PONG */
    uint64_t socket;
    uint64_t stream;
    void *user;
    uint64_t value;
    char peer[SEPTA_PEER_SIZE];
    char text[SEPTA_TEXT_SIZE]; /* a reason that does not fit ends in "..." */
} septa_event;

/* A result of septa_receive or septa_take_returned. */
typedef struct septa_message {
    uint64_t request;           /* for septa_respond if the message is a request; otherwise 0 */
    size_t len;                 /* the length of the data */
    char peer[SEPTA_PEER_SIZE]; /* the sender; on a topic, the author, proven by its signature */
} septa_message;

/* ---- The host. Only the functions of this part work before septa_start. ---- */

/* Returns the version of the library, in the form of SEPTA_VERSION. The text is constant. */
const char *septa_version(void);

/* Describes an error. The text is constant and never NULL. */
const char *septa_strerror(int error);

/* Creates a host and stores it in `*host`, or NULL on failure.
 * `key` is a result of septa_key or the content of an identity file of the `septa` program. NULL creates a new key.
 * A stored key is Ed25519 or secp256k1, as go- and rust-libp2p write them too. A new one is Ed25519.
 * `seed` should be NULL, which takes randomness from the system. Tests can pass SEPTA_SEED_SIZE bytes to repeat a run.
 * Anyone who knows a seed can decrypt the traffic, and using one twice repeats nonces. */
int septa_new(const uint8_t *key, size_t key_len, const uint8_t *seed, septa_host **host);

/* Frees a host without telling its peers. Close its sockets yourself. No other call on the host may run at the same
 * time or later. Does nothing for NULL. Queued data is lost, so finish a shutdown first. If data may be lost
 * that no event has reported, this prints one line to stderr. So does an exit without this call. */
void septa_free(septa_host *host);

/* Writes the cause of the host's latest error as text. SEPTA_BLOCKED does not count. If the host cannot be used
 * (NULL, busy, broken or forked), writes the text of that error and returns the error. */
int septa_last_error(septa_host *host, char *out, size_t len);

/* Writes the private key (in libp2p's protobuf format) and returns its length. `len` must be at least
 * SEPTA_KEY_SIZE. To keep the peer id, store the key in a file that only you can read. */
int septa_key(septa_host *host, uint8_t *out, size_t len);

/* Writes the host's peer id as text. */
int septa_peer_id(septa_host *host, char *out, size_t len);

/* Changes a setting, before septa_start. Names and defaults:
 *
 *   max_connections         1024       all connections
 *   max_inbound             768        inbound ones; unless set, three quarters of max_connections
 *   max_per_prefix          64         connections from one prefix: an IPv4 address or an IPv6 /64
 *   max_pending_inbound     128        inbound connections in their handshake
 *   max_pending_per_prefix  16         the share of one prefix in those
 *   connect_burst           32         connections that one prefix can make at once
 *   connect_interval_ms     250        the time until it can make one more
 *   handshake_burst         16         handshakes that one prefix can make at once
 *   handshake_interval_ms   500        the time until it can make one more
 *   max_dials               64         addresses being dialed at once
 *   dial_timeout_ms         10000      to look up a name, and again to connect
 *   upgrade_timeout_ms      10000      for the handshake of a connection
 *   negotiation_timeout_ms  10000      to agree on the protocol of a stream
 *   write_stall_timeout_ms  30000      for a full socket to take data again
 *   drain_timeout_ms        1000       for a peer to close its end, once it has all data; at most 10000
 *   keep_alive_interval_ms  15000      between two pings
 *   keep_alive_timeout_ms   20000      for a peer to send anything after a ping
 *   max_message_len         1048576    bytes of a channel's message or of a request; set it at both ends
 *   max_streams             256        streams of one connection
 *   max_held_streams        262144     streams that you have not closed, and requests; peers' further streams are reset
 *   send_quota              262144     unsent bytes of one stream
 *   max_window              33554432   unread bytes of one stream; at least 262144
 *   memory_budget           134217728  unread bytes of one connection; needs 262144 for each stream, plus max_window
 *   hole_punching           1          replace circuits by direct connections, which tells the peer your IP address
 *   allow_limited_relays    0          use circuits that their relay cuts after some time or bytes
 *   serve_relay             0          be a relay for any peer; it cuts a circuit after 2 minutes or 128 KiB
 *   congestion              0          the congestion control of QUIC: SEPTA_CUBIC or SEPTA_BBR
 *   several_sockets         unset      whether your loop serves several sockets at once; see septa_connect
 */
int septa_set(septa_host *host, const char *name, uint64_t value);

/* Joins a private network, before septa_start. `content` is that of a swarm.key, or its 32 bytes. Turns QUIC off. */
int septa_swarm_key(septa_host *host, const uint8_t *content, size_t len);

/* Sets the name of Noise, before septa_start. Any other than "/noise" turns TLS and QUIC off. */
int septa_noise_protocol(septa_host *host, const char *name);

/* Sets the protocol version that identify reports, before septa_start: at most 256 bytes. Default: "ipfs/0.1.0". */
int septa_protocol_version(septa_host *host, const char *version);

/* Lets peers open streams for a protocol such as "/echo/1", before or after septa_start. Returns its number, which
 * counts from 0 and is the same if the call is repeated. The host itself serves ping and identify. SEPTA_LIMIT: it has
 * 128 protocols already. */
int septa_serve(septa_host *host, const char *protocol);

/* Sets the listen addresses that identify tells peers, before or after septa_start. Spaces separate them:
 * "/ip4/192.0.2.1/tcp/4001 /dns/example.com/tcp/4001". SEPTA_LIMIT: there are more than 32. */
int septa_announce(septa_host *host, const char *addresses);

/* Makes the host reachable through relays, before septa_start. Spaces separate at most 32 addresses, each ending in the
 * relay's id. The host holds reservations at the first two that work. */
int septa_relays(septa_host *host, const char *addresses);

/* Turns discovery on, before septa_start. While the host has few connections, it dials these addresses, which spaces
 * separate, and the peers that its peers name. At an address without a peer id, any peer is accepted. */
int septa_bootstrap(septa_host *host, const char *addresses);

/* Turns discovery on the local network on, before septa_start. Call it again when the interfaces change. Spaces
 * separate their addresses, each with the interface's index and the length of its prefix: "192.0.2.1%2/24". Leave out
 * point-to-point interfaces. At the first SEPTA_MULTICAST of an interface, open a UDP socket that has joined
 * 224.0.0.251 or ff02::fb there, on port 5353. Peers are told the addresses of septa_announce. */
int septa_mdns(septa_host *host, const char *interfaces);

/* Starts the host, once. SEPTA_INVALID: the settings cannot work; septa_last_error names them, and you can retry. */
int septa_start(septa_host *host, uint64_t now);

/* ---- The loop ---- */

/* Runs the timers that are due, stores the next event and returns its kind, or 0 if there is none. `buffer` receives
 * the bytes of SEPTA_SEND. It can be the one that you use for septa_recv and septa_read. */
int septa_poll(septa_host *host, uint64_t now, uint8_t *buffer, size_t len, septa_event *event);

/* Returns how long the loop can wait, rounded up, or -1 for no limit, as poll() and epoll_wait() take it. Instead of an
 * error it returns 0, so that septa_poll reports the error. */
int septa_timeout_ms(septa_host *host, uint64_t now);

/* Ends the node once its work is done, or after `ms` milliseconds. Run the loop until SEPTA_STOPPED.
 * It refuses new requests and streams of peers. The host stays usable while you have a request to answer, a call
 * without a result, or an open stream. A stream is open until you close it, or until both halves have ended and you
 * have read all its data. So end whatever would last for ever, such as a long poll or a subscription.
 * Then it delivers what was sent, and closes all connections. SEPTA_DROPPED and SEPTA_UNDELIVERED report what is left,
 * and name its protocol. Only those events tell of a loss, now or earlier: SEPTA_STOPPED comes in any case.
 * Of several calls, the earliest deadline counts. No event need follow an earlier SEPTA_BLOCKED of a channel or a
 * topic. septa_receive, septa_read and septa_take_returned return what is left, also after SEPTA_STOPPED. */
int septa_shutdown_gracefully(septa_host *host, uint64_t now, uint64_t ms);

/* ---- Sockets that the library keeps. Only on Unix. ---- */

/* Lets the library keep the host's sockets: TCP, QUIC, name lookups, mDNS, hole punching and changes of the machine's
 * addresses. Call it after septa_start and before you dial. Returns a descriptor, the same at each call. Wait until it
 * is readable, at most septa_timeout_ms, and then call septa_pump. Do not read it. septa_free closes it.
 * Lookups run on threads of the library. septa_mdns needs no interfaces, so pass "". septa_websocket only sets the
 * origins and proxies. septa_poll, septa_accepted and septa_udp_socket get SEPTA_STATE from now on.
 * SEPTA_STATE: the host has sockets of yours. */
int septa_open_sockets(septa_host *host);

/* Listens, adds the listeners to the announced addresses, and writes an address that peers can dial as text.
 * "4001" is TCP and QUIC on every address, "127.0.0.1:4001" both on one, and a multiaddr or "ws://127.0.0.1:4001" only
 * that transport. Port 0 selects a free port. If only QUIC or IPv6 cannot be added, SEPTA_FAILING reports that.
 * SEPTA_SYSTEM: the port is in use, or the IP is not of this machine. SEPTA_LIMIT: over 28 addresses are announced. */
int septa_listen(septa_host *host, const char *address, char *out, size_t len);

/* Works like septa_poll, and carries out the requests to your loop itself. It never blocks. Call it until it returns 0;
 * it stops reading after 4 MiB. A game can call it once a frame, and ignore the descriptor. */
int septa_pump(septa_host *host, uint64_t now, septa_event *event);

/* ---- Sockets of your own. Make them non-blocking, and set TCP_NODELAY. ---- */

/* Reports a socket that was accepted from `ip` ("192.0.2.1" or "2001:db8::1") and `port`, and stores its number. On any
 * error, such as SEPTA_DENIED, close the socket yourself: no SEPTA_CLOSE follows. */
int septa_accepted(septa_host *host, uint64_t now, const char *ip, uint16_t port, uint64_t *socket);

/* Reports that the socket of SEPTA_CONNECT is connected. */
int septa_connected(septa_host *host, uint64_t now, uint64_t socket);

/* Work like septa_accepted and septa_connected, and report this end's address, from getsockname(). Hole punching needs
 * it. So does announcing 0.0.0.0 or ::, in whose place a peer is told the address at which it has reached you. */
int septa_accepted_at(septa_host *host, uint64_t now, const char *ip, uint16_t port, const char *local_ip,
                      uint16_t local_port, uint64_t *socket);
int septa_connected_from(septa_host *host, uint64_t now, uint64_t socket, const char *local_ip, uint16_t local_port);

/* Returns a local port for the socket of SEPTA_CONNECT; 0 is any. Hole punching needs you to bind it, with SO_REUSEPORT
 * on this socket and on your listener. `index` counts from 0: try the next if the system refuses to bind or to connect.
 * SEPTA_UNKNOWN: there is no further port. */
int septa_local_port(septa_host *host, uint64_t socket, size_t index);

/* Reports that connecting, reading or writing has failed. `error` is errno, or 0 if there is none. SEPTA_CLOSE follows.
 */
int septa_failed(septa_host *host, uint64_t now, uint64_t socket, int error);

/* Answers SEPTA_RESOLVE. Spaces separate the addresses: "192.0.2.1 2001:db8::1". Pass "" if the lookup failed. A late
 * answer is harmless. Of more than 4096 unanswered lookups, the oldest are forgotten. */
int septa_resolved(septa_host *host, uint64_t now, uint64_t lookup, const char *ips);

/* Passes in the IP addresses of this machine, separated by spaces. Call it about once a second. Connections from a lost
 * address are then replaced at once, and peers learn further addresses of a listener on 0.0.0.0 or ::. */
int septa_interfaces(septa_host *host, uint64_t now, const char *ips);

/* Reports that the machine has slept while the clock of `now` stood still. Call it when the calendar has gained more
 * than 10 s on that clock. Backoffs end, and dead connections are replaced before they take a request. septa_pump does
 * this itself. */
int septa_wake(septa_host *host, uint64_t now);

/* Passes in bytes that were read from a socket. All are taken, and `data` is overwritten, because they are decrypted in
 * place. A `len` of 0 is the end of the input, as read() reports it. */
int septa_recv(septa_host *host, uint64_t now, uint64_t socket, uint8_t *data, size_t len);

/* Answers SEPTA_SEND, at once or later; until then the socket gets no other. `rest` is the tail that the socket did not
 * take, which is copied. If `len` is not 0, call septa_writable when the socket has room. */
int septa_sent(septa_host *host, uint64_t now, uint64_t socket, const uint8_t *rest, size_t len);

/* Returns a new value that you must set as the socket's TCP_NOTSENT_LOWAT, or 0. Optional, and only for Linux: call it
 * for each SEPTA_SEND of at least 1024 bytes, and once the option is set, send those with MSG_EOR. Without it, the host
 * keeps queues short by pings, which fills a line with packet loss less well. */
int septa_unsent_limit(septa_host *host, uint64_t socket);

/* Reports that a socket has room. If it has a rest, SEPTA_SEND follows. Otherwise this does nothing. */
int septa_writable(septa_host *host, uint64_t now, uint64_t socket);

/* Sets the `user` of a socket's SEPTA_SEND, SEPTA_SHUTDOWN and SEPTA_CLOSE. It can be NULL, as it is at first. */
int septa_set_socket_user(septa_host *host, uint64_t socket, void *user);

/* Passes in a packet from `ip` that the mDNS socket of the interface `local` has received. `local` is the `text` of its
 * SEPTA_MULTICAST. */
int septa_multicast_recv(septa_host *host, uint64_t now, const char *local, const char *ip, const uint8_t *data,
                         size_t len);

/* ---- QUIC ---- */

/* Adds a UDP socket that you have bound to `ip` and `port`, as getsockname() reports them, and stores its number. UDP
 * sockets are numbered apart from the others. The host then dials addresses with "/udp/4001/quic-v1" in place of
 * "/tcp/4001", from a socket of their family. Unless `listens` is 0, it also accepts connections: tell peers with
 * septa_announce. From now on, the buffer of septa_poll needs 1452 bytes. Close the socket after SEPTA_STOPPED.
 * On 0.0.0.0 or ::, use septa_udp_recv_at and septa_udp_source, so that datagrams leave from the right address.
 * SEPTA_LIMIT: the host has 16 already. */
int septa_udp_socket(septa_host *host, const char *ip, uint16_t port, int listens, uint64_t *socket);

/* Passes in a datagram that the UDP `socket` has received from `ip` and `port`. */
int septa_udp_recv(septa_host *host, uint64_t now, uint64_t socket, const char *ip, uint16_t port, const uint8_t *data,
                   size_t len);

/* The same, with the IP address at which it has arrived, as IP_PKTINFO reports it. */
int septa_udp_recv_at(septa_host *host, uint64_t now, uint64_t socket, const char *ip, uint16_t port,
                      const char *local_ip, const uint8_t *data, size_t len);

/* Writes the IP address from which the last SEPTA_SEND_UDP must leave as text. It is empty if the system chooses. */
int septa_udp_source(septa_host *host, char *out, size_t len);

/* Sets whether the system may fragment the datagrams of the UDP sockets that you add from now on. By default it may,
 * and they stay at 1200 bytes. Pass 0 after setting IP_MTU_DISCOVER or IP_DONTFRAG, to turn on MTU discovery. */
int septa_udp_may_fragment(septa_host *host, int may_fragment);

/* ---- WebSocket. Any host dials "/tcp/4001/ws" on an ordinary socket. There is no "/tls/ws". ---- */

/* Accepts WebSockets, after septa_start. `listeners` are the addresses that you have bound, such as
 * "/ip4/0.0.0.0/tcp/4001/ws". Add the same without "/ws" to serve plain TCP on that port too. Report their sockets with
 * septa_accepted_at. `origins` are the sites whose pages can connect, or "" for all. `proxies` are the IPs or networks
 * whose X-Forwarded-For names the client, or "" for none. Spaces separate the entries. */
int septa_websocket(septa_host *host, const char *listeners, const char *origins, const char *proxies);

/* ---- Peers. An `address` is "/ip4/192.0.2.1/tcp/4001/p2p/12D3KooW...", or the same with ip6, dns, dns4 or dns6.
 * "HOST:PORT", "quic://HOST:PORT" or "ws://HOST:PORT" can stand before "/p2p/".
 * Through a relay it is the relay's address, "/p2p-circuit/p2p/" and the peer's id. If the relay limits circuits, the
 * peer counts as connected only once a hole is punched; if that fails, both ends get SEPTA_DIAL_FAILED.
 * A `peer` is a peer id, or an address that ends in one. ---- */

/* Dials a peer once. Returns 1 if it is connected already. Otherwise returns 0, and SEPTA_OPENED or SEPTA_DIAL_FAILED
 * follows, unless you disconnect, ban or shut down first. For a peer whose address is known, its id is enough.
 *
 * If the connection falls silent, the host dials beside it to replace it. A loop with sockets of its own is asked for
 * that second socket only if the setting several_sockets is 1, or if it is unset and the loop has shown that it serves
 * several. Any of these shows it: septa_poll before a SEPTA_CONNECT is answered, two sockets at once, several addresses
 * of the peer, a relay, septa_accepted, septa_announce, septa_udp_socket and septa_set_socket_user. */
int septa_connect(septa_host *host, uint64_t now, const char *address);

/* Keeps a connection to a peer until septa_disconnect: dials now, and with growing delays after each failure or loss.
 */
int septa_keep(septa_host *host, uint64_t now, const char *address);

/* Closes the connections to a peer once their data is delivered or stops making progress, and stops dialing it. */
int septa_disconnect(septa_host *host, uint64_t now, const char *peer);

/* Disconnects a peer and denies it for `ms` milliseconds, or until septa_unban if `ms` is 0. Its unread
 * messages, requests and data are dropped. */
int septa_ban(septa_host *host, uint64_t now, const char *peer, uint64_t ms);

/* Lifts the ban of a peer, if it has one. */
int septa_unban(septa_host *host, uint64_t now, const char *peer);

/* Measures the round trip to a connected peer. SEPTA_PONG follows; one answers all calls that were made until then.
 * Like septa_open, it can return SEPTA_BLOCKED. */
int septa_ping(septa_host *host, uint64_t now, const char *peer);

/* Writes a SEPTA_INFO_ field of the peer on `socket` as text, after SEPTA_IDENTIFIED. `index` counts the items of a
 * list from 0, and is 0 for other fields. SEPTA_UNKNOWN: the list has ended, or the peer did not send the field.
 * After SEPTA_CLOSE, the fields last only while streams of the connection do. */
int septa_peer_info(septa_host *host, uint64_t socket, int field, size_t index, char *out, size_t len);

/* Writes the host's addresses through its relays as text. Spaces separate them. SEPTA_BLOCKED: no relay has answered
 * yet, and SEPTA_RESERVED follows. SEPTA_NOT_CONNECTED: none holds a reservation; septa_last_error has the reasons. */
int septa_relay_addresses(septa_host *host, char *out, size_t len);

/* ---- Streams ---- */

/* Opens a stream to a connected peer and stores its number. You can write at once. `user` can be NULL.
 * SEPTA_BLOCKED: the connection has too many streams. Try again at the peer's SEPTA_OPEN_UNBLOCKED or SEPTA_CLOSED. */
int septa_open(septa_host *host, uint64_t now, const char *peer, const char *protocol, void *user, uint64_t *stream);

/* Works like septa_open, but dials the peer if necessary, and waits for room. A peer that is full or restarts is asked
 * again for 10 seconds. SEPTA_NEGOTIATED follows, or SEPTA_STREAM_REFUSED with the cause. Until then, reads and writes
 * return SEPTA_BLOCKED. Call septa_close in any case; before the event, that cancels the call. */
int septa_connect_and_open(septa_host *host, uint64_t now, const char *address, const char *protocol, void *user,
                           uint64_t *stream);

/* Chooses whether a call of septa_request or septa_connect_and_open waits for a peer that is away or shutting down.
 * Pass its handle before the next poll. With 1, it waits until its timeout or septa_close. With 0, it fails with its
 * own dial. Without a choice, a kept peer is always waited for, and any other only until a call has waited in vain. */
int septa_set_wait_for_ready(septa_host *host, uint64_t call, int wait_for_ready);

/* Sets the `user` of a stream's events. It can be NULL, as it is for an accepted stream. Also takes the handles of
 * channels, topics and requests. */
int septa_set_user(septa_host *host, uint64_t stream, void *user);

/* Reads at most `len` bytes, which must not be 0. Returns their number, or 0 once the peer has finished. Read until
 * SEPTA_BLOCKED to get the next SEPTA_READABLE. While you do not read, the peer has to wait. */
ptrdiff_t septa_read(septa_host *host, uint64_t stream, uint8_t *buffer, size_t len);

/* Copies as many bytes as send_quota allows and returns their number. Write the others until SEPTA_BLOCKED, and then
 * wait for SEPTA_WRITABLE. */
ptrdiff_t septa_write(septa_host *host, uint64_t stream, const uint8_t *data, size_t len);

/* Ends your half of a stream after the written data. You can continue to read. */
int septa_finish(septa_host *host, uint64_t stream);

/* Returns 0 once the peer's node has all written data, and the end if the stream is finished. After SEPTA_BLOCKED, call
 * it again at SEPTA_WRITABLE. Any other error means that some data may not have arrived. */
int septa_confirmed(septa_host *host, uint64_t stream);

/* Returns 1 if the peer has reset or dropped the stream, or its connection has ended. After 0, SEPTA_WRITABLE follows
 * when that changes, or earlier. */
int septa_is_cancelled(septa_host *host, uint64_t stream);

/* Aborts both halves of a stream and sends the peer `code`. Unsent data is lost. You must still call septa_close. */
int septa_reset(septa_host *host, uint64_t stream, uint32_t code);

/* Stores the peer's code, after a call or an event has reported that it reset the stream; otherwise returns
 * SEPTA_STATE. The code is 0 if the peer sent none. */
int septa_reset_code(septa_host *host, uint64_t stream, uint32_t *code);

/* Returns the milliseconds before opening a stream again that the peer has refused with the reset `code`, or 0 to give
 * up. A full peer is asked for 10 s; `waited_ms` counts from its first refusal. Retry only if you have written nothing,
 * and let the streams to one peer wait one after another. */
int septa_open_retry_ms(uint32_t code, uint64_t waited_ms);

/* Gives up a stream. Call it once for each, however it ended. No later event has its number or its `user`.
 * After septa_finish, written data is delivered, or SEPTA_UNDELIVERED follows. Without it, the stream is reset with
 * code 0, and SEPTA_UNDELIVERED follows if you have written to it and read nothing since; septa_reset avoids that.
 * It also leaves a topic, gives up a flush or a request of yours, and refuses one of a peer. */
int septa_close(septa_host *host, uint64_t stream);

/* ---- Messages. Each arrives whole, with up to max_message_len bytes, or 56000 on a topic. Connect first. ---- */

/* Stores the handle of the channel `name`, which is the same if the call is repeated. It lasts as long as the host.
 * A name has 1 to 64 of A-Z, a-z, 0-9, '_' and '-', or looks like "/chat/1".
 * SEPTA_LIMIT: the host has 128 names of channels and requests already. */
int septa_channel(septa_host *host, uint64_t now, const char *name, uint64_t *channel);

/* Queues a copy of a message for a peer. It waits there until the peer is connected and has opened the channel, and
 * reaches the peer's program once and in order, or SEPTA_DROPPED reports it. If the connection breaks, the host dials
 * again and sends the rest. SEPTA_BLOCKED: the peer's queue is full; wait for SEPTA_SENDABLE. */
int septa_send(septa_host *host, uint64_t now, uint64_t channel, const char *peer, const uint8_t *data, size_t len);

/* Stores the handle of a wait until the peer's program has taken all messages that were queued for it so far. The
 * handle gets SEPTA_RECEIVABLE, and needs septa_close. septa_receive on it returns an empty message, or:
 *   SEPTA_LOST           messages were given up since the last flush, or the peer's release acknowledges nothing
 *   SEPTA_REFUSED        the peer does not accept the channel now; the messages stay queued
 *   SEPTA_NOT_CONNECTED  the peer was disconnected; the messages stay queued
 * After SEPTA_STOPPED, the result is ready without an event. SEPTA_LIMIT: max_held_streams is reached. */
int septa_flush(septa_host *host, uint64_t channel, const char *peer, uint64_t *flush);

/* Takes the oldest message that a channel has given up, in the way of septa_receive. `message->peer` is its intended
 * receiver. Returns 1 if that peer may have taken it, and 0 if not. Beyond 32 MiB of them, the oldest are discarded.
 * SEPTA_BLOCKED: there is none; try again after SEPTA_DROPPED. */
int septa_take_returned(septa_host *host, uint64_t channel, uint8_t *buffer, size_t len, septa_message *message);

/* Unless `enabled` is 0, a receiver that has restarted gets the messages in doubt again, and can see one twice. By
 * default they are given up. */
int septa_set_at_least_once(septa_host *host, uint64_t channel, int enabled);

/* Joins a topic of gossipsub and stores its handle, which is the same if the call is repeated before septa_close.
 * From the first call on, the host asks its peers for further peers, and dials those while it has few. */
int septa_subscribe(septa_host *host, uint64_t now, const char *name, uint64_t *topic);

/* Sends a message to all other subscribers, and returns the number of connected peers for which it was queued. With 0,
 * it reaches only those that join within 10 seconds. SEPTA_BLOCKED: the queues are full; wait for SEPTA_SENDABLE. */
int septa_publish(septa_host *host, uint64_t now, uint64_t topic, const uint8_t *data, size_t len);

/* Returns the number of connected peers that have joined a topic. SEPTA_BLOCKED: it is below `at_least`; wait for
 * SEPTA_SENDABLE. */
int septa_subscribers(septa_host *host, uint64_t topic, size_t at_least);

/* Stores the handle for sending and receiving the requests called `name`. It behaves like that of septa_channel.
 * A name such as "/add/1" is the protocol of Rust's typed_requests: pass its JSON or CBOR as the data. */
int septa_requests(septa_host *host, uint64_t now, const char *name, uint64_t *requests);

/* States how many requests of this name you work on at once, at least 1. One counts from septa_receive until its handle
 * is closed, even after SEPTA_CANCELLED. Further ones wait, and peers take turns. Under overload, those that could not
 * be answered in time are refused early. */
int septa_set_max_handlers(septa_host *host, uint64_t requests, size_t max);

/* Sets whether peers can send the requests of this name, as they can by default. Pass 0 if you only call. The name is
 * then not announced, and a peer's request is refused as not handled. */
int septa_set_serving(septa_host *host, uint64_t requests, int serving);

/* Sends a request and stores its handle, which gets SEPTA_RECEIVABLE within `ms` milliseconds. Call septa_close once
 * for each; before the response, that cancels it. SEPTA_LIMIT: too many requests wait for their turn. */
int septa_request(septa_host *host, uint64_t now, uint64_t requests, const char *peer, const uint8_t *data, size_t len,
                  uint64_t ms, uint64_t *request);

/* Answer the request of a peer, or refuse it with a reason, which is cut to 1024 bytes. This closes its handle, also
 * with SEPTA_LIMIT (the answer is too long, and the request is refused) and SEPTA_LOST (the peer no longer waits). */
int septa_respond(septa_host *host, uint64_t request, const uint8_t *data, size_t len);
int septa_refuse(septa_host *host, uint64_t request, const char *reason);

/* Takes the next message of a channel or a topic, the next request of a peer, or the response to a request of yours,
 * and copies its data to `buffer`. Receive until SEPTA_BLOCKED to get the next SEPTA_RECEIVABLE. While you do not, the
 * peers of a channel and of requests have to wait, and a topic drops old messages beyond 1024 or 8 MiB.
 * The message of a channel is acknowledged to its sender once this has returned it.
 *
 * SEPTA_LIMIT with a `message->len` above `len`: the buffer is too short, and the next call returns the same message.
 * SEPTA_ENDED: the host is shutting down and no message is left, or you have received the response already.
 * A request of yours can also end with:
 *   SEPTA_REFUSED        the peer does not serve the name, or has refused; septa_last_error is then its reason
 *   SEPTA_NOT_CONNECTED  the peer did not connect in time, and nothing was sent
 *   SEPTA_LOST           the time is over or the connection was lost; the peer may have acted on the request */
int septa_receive(septa_host *host, uint64_t handle, uint8_t *buffer, size_t len, septa_message *message);

/* ---- The DHT. A key has 1 to 512 bytes, and a value at most 65 KiB. Nothing validates values: any peer can replace
 * one. A host stores no value of a peer under "/pk/" or "/ipns/".
 *
 * A call with a `query` stores a handle, which gets SEPTA_RECEIVABLE and needs septa_close; before the results, that
 * cancels it. SEPTA_BLOCKED: 32 queries are running; wait for SEPTA_SENDABLE with the handle of the DHT.
 * septa_receive returns each result of the query and then SEPTA_ENDED, or:
 *   SEPTA_NOT_CONNECTED  no server of the network has responded
 *   SEPTA_LOST           the time is over; another attempt may succeed
 *   SEPTA_REFUSED        no server has stored the record, or too few for the quorum; see septa_last_error
 *   SEPTA_LIMIT          with a `message->len` of 0: the value that was found is too long
 *   SEPTA_DENIED         the host has stopped; this comes without an event ---- */

/* Joins a Kademlia network through any server that the host connects to, and stores its handle. `network` is a name
 * such as "office", or a protocol that ends in a version, such as "/kameo/registry/1.0.0". The handle behaves like that
 * of septa_channel, and the `mode` of the first call counts. */
int septa_dht(septa_host *host, uint64_t now, const char *network, int mode, uint64_t *dht);

/* Stores a value on the closest servers, and renews it. The result is an empty message, if at least `quorum` other
 * servers have it; 0 counts as 1. SEPTA_LIMIT: the value is too long, or the host renews 1000 already. */
int septa_dht_put(septa_host *host, uint64_t now, uint64_t dht, const uint8_t *key, size_t key_len,
                  const uint8_t *value, size_t len, size_t quorum, uint64_t *query);

/* Looks up a value. The result has it as its data, and this host as its `peer`; without a value there is no result.
 * A `quorum` of 0 asks all closest servers. Another stops at so many copies, which can miss the latest put. */
int septa_dht_get(septa_host *host, uint64_t now, uint64_t dht, const uint8_t *key, size_t key_len, size_t quorum,
                  uint64_t *query);

/* Announces the host as a provider of a key, and keeps doing so, also after a failure. The result is an empty message.
 * SEPTA_LIMIT: the host provides 1000 keys already. */
int septa_dht_provide(septa_host *host, uint64_t now, uint64_t dht, const uint8_t *key, size_t key_len,
                      uint64_t *query);

/* Finds `enough` other providers of a key, at most 100. Each is the `peer` of a result, and septa_connect takes that
 * id. The data has its addresses, with spaces between them and without a zero byte. */
int septa_dht_find_providers(septa_host *host, uint64_t now, uint64_t dht, const uint8_t *key, size_t key_len,
                             size_t enough, uint64_t *query);

/* Finds a peer by its id and connects to it. If that works, there is a result like that for a provider. */
int septa_dht_find_peer(septa_host *host, uint64_t now, uint64_t dht, const char *peer, uint64_t *query);

/* Stops renewing the value and the provider record of a key. Servers keep them for up to 48 hours. */
int septa_dht_withdraw(septa_host *host, uint64_t dht, const uint8_t *key, size_t key_len);

/* ---- Metrics ---- */

/* Writes the current metrics as text, in the format of Prometheus ("text/plain; version=0.0.4"). The text grows with
 * use, so check the length after every call. It looks at every stream: call it for a scrape, not in each turn. */
int septa_metrics(septa_host *host, uint64_t now, char *out, size_t len);

#ifdef __cplusplus
}
#endif

#endif
