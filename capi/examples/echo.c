/* A libp2p node in a loop around poll(). `echo listen` echoes streams on 127.0.0.1 until SIGTERM. `echo dial` pings
 * and identifies a peer, and sends COUNT messages of BYTES, each after the previous one has come back unchanged. */
#include "common.h"

#include <poll.h>
#include <signal.h>
#include <sys/param.h>
#include <sys/signalfd.h>
#include <unistd.h>

#define USAGE "usage: echo listen [PORT [PROTOCOL]] | echo dial ADDRESS [PROTOCOL [BYTES [COUNT]]]"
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
static uint8_t buffer[CHUNK];
static uint8_t pattern[CHUNK + PERIOD];

static void accept_stream(uint64_t stream) {
    struct backlog *backlog = calloc(1, sizeof *backlog);
    if (!backlog) err(1, "calloc");
    check(septa_set_user(host, stream, backlog));
}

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
static void run_client() {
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
        check(septa_open(host, now(), event->peer, protocol, nullptr, &client));
        run_client();
        break;
    case SEPTA_IDENTIFIED:
        printf("agent %s\n", event->text);
        identified = true;
        break;
    case SEPTA_ACCEPTED: accept_stream(event->stream); break;
    case SEPTA_READABLE:
    case SEPTA_WRITABLE:
        if (dialing) run_client();
        else run_server(event->stream, event->user);
        break;
    case SEPTA_UNDELIVERED:
    case SEPTA_PEER_DENIED: warnx("%s", event->text); break;
    case SEPTA_CLOSED: printf("closed: %s\n", event->text); break;
    default: break;
    }
    if (echoed && identified) septa_shutdown_gracefully(host, now(), 5000);
}

static size_t number(const char *text, size_t min, size_t max) {
    char *end;
    size_t value = strtoul(text, &end, 10);
    if (end != text && !*end && value >= min && value <= max) return value;
    errx(2, "'%s' is not a number from %zu to %zu", text, min, max);
}

/* Returns a descriptor that becomes readable at SIGTERM or SIGALRM. */
static int catch_signals() {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGALRM);
    sigprocmask(SIG_BLOCK, &set, nullptr);
    return signalfd(-1, &set, 0);
}

static void listen_on(size_t port) {
    char local[SEPTA_TEXT_SIZE], address[SEPTA_TEXT_SIZE];
    snprintf(local, sizeof local, "127.0.0.1:%zu", port);
    check(septa_listen(host, local, address, sizeof address));
    printf("listening on %s\n", address);

    /* That has also started QUIC, on the same port if it was free. A call of its own returns a port for certain. */
    check(septa_listen(host, "quic://127.0.0.1:0", address, sizeof address));
    printf("and on %s\n", address);
}

int main(int argc, char **argv) {
    dialing = argc >= 3 && argc <= 6 && strcmp(argv[1], "dial") == 0;
    if (!dialing && (argc < 2 || argc > 4 || strcmp(argv[1], "listen") != 0)) errx(2, USAGE);
    protocol = argc > 3 ? argv[3] : "/echo/1";
    setlinebuf(stdout);

    int signals = catch_signals();
    check(septa_new(nullptr, 0, nullptr, &host));
    check(septa_start(host, now()));
    int descriptor = (int)check(septa_open_sockets(host));
    if (dialing) {
        for (size_t i = 0; i < sizeof pattern; i++) pattern[i] = (uint8_t)(i % PERIOD);
        message = argc > 4 ? number(argv[4], 1, PTRDIFF_MAX) : 100;
        total = message * (argc > 5 ? number(argv[5], 1, PTRDIFF_MAX / message) : 1);
        check(septa_connect(host, now(), argv[2]));
    } else {
        check(septa_serve(host, protocol));
        listen_on(argc > 2 ? number(argv[2], 0, UINT16_MAX) : 0);
    }

    struct pollfd watched[] = {{.fd = descriptor, .events = POLLIN}, {.fd = signals, .events = POLLIN}};
    while (pump(handle)) {
        if (poll(watched, 2, septa_timeout_ms(host, now())) > 0 && watched[1].revents) {
            watched[1].fd = -1;
            check(septa_shutdown_gracefully(host, now(), 5000));
        }
    }
    septa_free(host);
    return dialing && !echoed;
}
