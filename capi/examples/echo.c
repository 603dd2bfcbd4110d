/* A libp2p node in an epoll loop, for IPv4. `echo listen` echoes streams on 127.0.0.1 until SIGTERM. `echo dial` pings
 * and identifies a peer, and sends COUNT messages of BYTES, each after the previous one has come back unchanged. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <septa.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <sys/signalfd.h>
#include <time.h>
#include <unistd.h>

#define USAGE "usage: echo listen [PORT [PROTOCOL]] | echo dial /ip4/... [PROTOCOL [BYTES [COUNT]]]"
/* PERIOD is a prime, so that a lost or repeated chunk changes the data. */
enum { CHUNK = 65536, PERIOD = 251, MAX_READY = 64, IDENTIFY_SECONDS = 10 };

struct sock {
    int fd;
    uint64_t id;
    bool connecting, full, eof;
};

/* The `user` of an accepted stream: bytes that were read and are not yet written back. */
struct backlog {
    ptrdiff_t start, end;
    uint8_t bytes[CHUNK];
};

static septa_host *host;
static const char *protocol;
static int epoll, listener, signals;
static bool dialing, identified, echoed, stopped;
static size_t message, total, sent, received;
static uint64_t client, started;
static uint8_t buffer[SEPTA_BUFFER], pattern[CHUNK + PERIOD];

static uint64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
}

/* Ends the program if a call has failed. SEPTA_BLOCKED is not a failure. */
static ptrdiff_t check(ptrdiff_t result) {
    if (result >= 0 || result == SEPTA_BLOCKED) return result;
    char cause[SEPTA_TEXT_SIZE];
    errx(1, "%s", septa_last_error(host, cause, sizeof cause) > 0 ? cause : septa_strerror((int)result));
}

static void *allocate(size_t size) {
    void *block = calloc(1, size);
    if (!block) err(1, "calloc");
    return block;
}

static void watch(int operation, int fd, uint32_t events, void *owner) {
    if (epoll_ctl(epoll, operation, fd, &(struct epoll_event){events, {.ptr = owner}})) err(1, "epoll_ctl");
}

static void watch_socket(int operation, struct sock *sock) {
    /* EPOLLHUP cannot be turned off. After the end of the input, EPOLLET stops it from repeating. */
    watch(operation, sock->fd, (sock->eof ? EPOLLET : EPOLLIN) | (sock->connecting || sock->full ? EPOLLOUT : 0), sock);
}

static void add_socket(int fd, uint64_t id, bool connecting) {
    struct sock *sock = allocate(sizeof *sock);
    *sock = (struct sock){.fd = fd, .id = id, .connecting = connecting};
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    check(septa_set_socket_user(host, id, sock));
    watch_socket(EPOLL_CTL_ADD, sock);
}

static void connect_socket(uint64_t id, const char *ip, uint16_t port) {
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {inet_addr(ip)}};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (fd < 0 || (connect(fd, (struct sockaddr *)&to, sizeof to) && errno != EINPROGRESS)) err(1, "%s:%d", ip, port);
    add_socket(fd, id, true);
}

static void listen_on(uint16_t port) {
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (listener < 0 || setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) ||
        bind(listener, (struct sockaddr *)&at, sizeof at) || listen(listener, SOMAXCONN) ||
        getsockname(listener, (struct sockaddr *)&at, &(socklen_t){sizeof at}))
        err(1, "cannot listen on port %d", port);
    /* Edge-triggered, so that the loop does not spin while the process is out of file descriptors. */
    watch(EPOLL_CTL_ADD, listener, EPOLLIN | EPOLLET, &listener);
    char address[32], peer[SEPTA_PEER_SIZE];
    snprintf(address, sizeof address, "/ip4/127.0.0.1/tcp/%d", ntohs(at.sin_port));
    check(septa_announce(host, address));
    check(septa_peer_id(host, peer, sizeof peer));
    printf("listening on %s/p2p/%s\n", address, peer);
}

static void accept_sockets(void) {
    struct sockaddr_in from = {0};
    for (int fd; (fd = accept4(listener, (struct sockaddr *)&from, &(socklen_t){sizeof from}, SOCK_NONBLOCK)) >= 0;) {
        uint64_t id;
        if (septa_accepted(host, now(), inet_ntoa(from.sin_addr), ntohs(from.sin_port), &id) < 0) close(fd);
        else add_socket(fd, id, false);
    }
    if (errno != EAGAIN) warn("accept");
}

static void send_buffer(struct sock *sock, size_t len) {
    ssize_t result = send(sock->fd, buffer, len, MSG_NOSIGNAL);
    /* A broken socket discards the bytes. Reading reports its end, after the input that it still holds. */
    size_t taken = result >= 0 ? (size_t)result : errno == EAGAIN ? 0 : len;
    septa_sent(host, now(), sock->id, buffer + taken, len - taken);
    sock->full = taken < len;
    if (sock->full) watch_socket(EPOLL_CTL_MOD, sock);
}

static void socket_ready(struct sock *sock, uint32_t events) {
    int error = 0;
    if (sock->connecting) {
        getsockopt(sock->fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof error});
        if (!error) septa_connected(host, now(), sock->id);
    } else if (events != EPOLLOUT && !sock->eof) {
        ssize_t len = recv(sock->fd, buffer, sizeof buffer, 0);
        if (len >= 0) septa_recv(host, now(), sock->id, buffer, (size_t)len);
        else if (errno != EAGAIN) error = errno;
        sock->eof = len == 0;
        if (sock->eof) watch_socket(EPOLL_CTL_MOD, sock);
    }
    if (error) septa_failed(host, now(), sock->id, error);
    if (error || !(events & EPOLLOUT)) return;
    sock->connecting = sock->full = false;
    watch_socket(EPOLL_CTL_MOD, sock);
    septa_writable(host, now(), sock->id);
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
static void run_client(void) {
    ptrdiff_t len;
    while ((len = check(septa_read(host, client, buffer, CHUNK))) > 0) {
        if (memcmp(buffer, pattern + received % PERIOD, (size_t)len) != 0) errx(1, "the echo differs");
        received += (size_t)len;
    }
    echoed = len == 0;
    size_t end = MIN(total, (received / message + 1) * message);
    while (sent < end &&
           (len = check(septa_write(host, client, pattern + sent % PERIOD, MIN(end - sent, CHUNK)))) > 0) {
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
    struct sock *sock = event->user;
    if (event->error && dialing) errx(1, "%s", event->text);
    switch (event->kind) {
    case SEPTA_CONNECT: connect_socket(event->socket, event->text, (uint16_t)event->value); break;
    case SEPTA_SEND: send_buffer(sock, event->value); break;
    case SEPTA_SHUTDOWN: shutdown(sock->fd, SHUT_WR); break;
    case SEPTA_CLOSE:
        if (sock) close(sock->fd);
        free(sock);
        break;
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
    case SEPTA_WRITABLE: dialing ? run_client() : run_server(event->stream, event->user); break;
    case SEPTA_PEER_DENIED: warnx("%s", event->text); break;
    case SEPTA_CLOSED: printf("closed: %s\n", event->text); break;
    case SEPTA_STOPPED: stopped = true; break;
    default: break;
    }
    if (echoed && identified) septa_shutdown(host, now());
}

static void run_loop(void) {
    for (;;) {
        septa_event event;
        while (check(septa_poll(host, now(), buffer, sizeof buffer, &event)) > 0) handle(&event);
        if (stopped) return;
        struct epoll_event ready[MAX_READY];
        int count = epoll_wait(epoll, ready, MAX_READY, septa_timeout_ms(host, now()));
        if (count < 0 && errno != EINTR) err(1, "epoll_wait");
        for (int i = 0; i < count; i++) {
            if (ready[i].data.ptr == &listener) accept_sockets();
            else if (ready[i].data.ptr == &signals) septa_shutdown(host, now());
            else socket_ready(ready[i].data.ptr, ready[i].events);
        }
    }
}

static void watch_signals(void) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGALRM);
    sigprocmask(SIG_BLOCK, &set, NULL);
    signals = signalfd(-1, &set, 0);
    watch(EPOLL_CTL_ADD, signals, EPOLLIN | EPOLLONESHOT, &signals);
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
    epoll = epoll_create1(0);
    watch_signals();
    check(septa_new(NULL, 0, NULL, &host));
    check(septa_start(host, now()));
    if (dialing) {
        for (size_t i = 0; i < sizeof pattern; i++) pattern[i] = (uint8_t)(i % PERIOD);
        message = argc > 4 ? number(argv[4], 1, PTRDIFF_MAX) : 100;
        total = message * (argc > 5 ? number(argv[5], 1, PTRDIFF_MAX / message) : 1);
        check(septa_connect(host, now(), argv[2]));
    } else {
        check(septa_serve(host, protocol));
        listen_on(argc > 2 ? (uint16_t)number(argv[2], 0, UINT16_MAX) : 0);
    }
    run_loop();
    septa_free(host);
    return dialing && !echoed;
}
