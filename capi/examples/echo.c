/* A libp2p node in an epoll loop, for IPv4. `echo listen` echoes streams on 127.0.0.1 until SIGTERM. `echo dial` pings
 * and identifies a peer, and sends COUNT messages of BYTES, each after the previous one has come back unchanged. */
#include "loop.h"

#include <string.h>
#include <sys/param.h>

#define USAGE "usage: echo listen [PORT [PROTOCOL]] | echo dial /ip4/... [PROTOCOL [BYTES [COUNT]]]"
/* PERIOD is a prime, so that a lost or repeated chunk changes the data. */
enum { CHUNK = 65536, PERIOD = 251, IDENTIFY_SECONDS = 10 };

/* The `user` of an accepted stream: bytes that were read and are not yet written back. */
struct backlog {
    ptrdiff_t start, end;
    uint8_t bytes[CHUNK];
};

static const char *protocol;
static bool dialing, identified, echoed;
static size_t message, total, sent, received;
static uint64_t client, started;
static uint8_t pattern[CHUNK + PERIOD];

/* Reads only when the backlog is empty, so a peer that never reads has to stop writing. */
static void run_server(uint64_t stream, struct backlog *backlog) {
    ptrdiff_t len;
    do {
        if (backlog->start < backlog->end) {
            len = septa_write(host, stream, backlog->bytes + backlog->start, (size_t)(backlog->end - backlog->start));
            backlog->start += MAX(len, 0);
        } else {
            len = septa_read(host, stream, backlog->bytes, CHUNK);
            backlog->start = 0;
            backlog->end = MAX(len, 0);
        }
    } while (len > 0);

    if (len == SEPTA_BLOCKED) return;
    if (len == 0) septa_finish(host, stream);
    septa_close(host, stream);
    free(backlog);
}

/* Reads while it writes. Otherwise a large message would fill the windows of both directions. */
static void run_client(void) {
    ptrdiff_t len;
    while ((len = check(septa_read(host, client, buffer, CHUNK))) > 0) {
        if (memcmp(buffer, pattern + received % PERIOD, (size_t)len) != 0) errx(1, "the echo differs");
        received += (size_t)len;
    }
    echoed = len == 0;

    size_t end = MIN(total, (received / message + 1) * message);
    while (sent < end) {
        len = check(septa_write(host, client, pattern + sent % PERIOD, MIN(end - sent, CHUNK)));
        if (len <= 0) break;
        sent += (size_t)len;
        if (sent == total) check(septa_finish(host, client));
    }

    if (!echoed) return;
    if (received != total) errx(1, "the echo ended after %zu bytes", received);
    printf("echoed %zu bytes in %.6f s\n", total, (double)(now() - started) / 1e9);
    check(septa_close(host, client));
    alarm(IDENTIFY_SECONDS); /* The peer may not serve identify. */
}

static void handle(const septa_event *event) {
    if (event->error && dialing) errx(1, "%s", event->text);
    switch (event->kind) {
    case SEPTA_OPENED:
        if (dialing) check(septa_ping(host, now(), event->peer));
        break;
    case SEPTA_PONG:
        printf("ping %.2f ms\n", (double)event->value / 1e6);
        started = now();
        check(septa_open(host, now(), event->peer, protocol, NULL, &client));
        run_client();
        break;
    case SEPTA_IDENTIFIED:
        printf("agent %s\n", event->text);
        identified = true;
        break;
    case SEPTA_ACCEPTED: check(septa_set_user(host, event->stream, allocate(sizeof(struct backlog)))); break;
    case SEPTA_READABLE:
    case SEPTA_WRITABLE:
        if (dialing) run_client();
        else run_server(event->stream, event->user);
        break;
    case SEPTA_PEER_DENIED: warnx("%s", event->text); break;
    case SEPTA_CLOSED: printf("closed: %s\n", event->text); break;
    default: break;
    }
    if (echoed && identified) septa_shutdown(host, now());
}

static size_t number(const char *text, size_t min, size_t max) {
    char *end;
    size_t value = strtoul(text, &end, 10);
    if (end != text && !*end && value >= min && value <= max) return value;
    errx(2, "'%s' is not a number from %zu to %zu", text, min, max);
}

int main(int argc, char **argv) {
    dialing = argc >= 3 && argc <= 6 && strcmp(argv[1], "dial") == 0 && strncmp(argv[2], "/ip4/", 5) == 0;
    if (!dialing && (argc < 2 || argc > 4 || strcmp(argv[1], "listen") != 0)) errx(2, USAGE);
    protocol = argc > 3 ? argv[3] : "/echo/1";
    setlinebuf(stdout);

    create_host();
    check(septa_start(host, now()));
    if (dialing) {
        for (size_t i = 0; i < sizeof pattern; i++) pattern[i] = (uint8_t)(i % PERIOD);
        message = argc > 4 ? number(argv[4], 1, PTRDIFF_MAX) : 100;
        total = message * (argc > 5 ? number(argv[5], 1, PTRDIFF_MAX / message) : 1);
        if (strstr(argv[2], "/quic-v1")) open_udp(0);
        check(septa_connect(host, now(), argv[2]));
    } else {
        check(septa_serve(host, protocol));
        uint16_t port = listen_on(argc > 2 ? (uint16_t)number(argv[2], 0, UINT16_MAX) : 0);
        open_udp(port);

        char peer[SEPTA_PEER_SIZE];
        check(septa_peer_id(host, peer, sizeof peer));
        printf("listening on /ip4/127.0.0.1/tcp/%d/p2p/%s\n", port, peer);
        printf("and on /ip4/127.0.0.1/udp/%d/quic-v1/p2p/%s\n", port, peer);
    }

    run_host(handle);
    return dialing && !echoed;
}
