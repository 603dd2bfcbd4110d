/* An epoll loop for one host and its IPv4 sockets. It looks up no names. SIGTERM and SIGALRM shut the host down. */
#ifndef LOOP_H
#define LOOP_H

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <septa.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/signalfd.h>
#include <time.h>
#include <unistd.h>

enum { MAX_READY = 64, MIN_BULK = 1024 };

struct sock {
    int fd;
    uint64_t id;
    bool connecting, full, eof, limited;
};

static septa_host *host;
static int epoll, listener, signals, udp;
static uint64_t udp_id;
static uint8_t buffer[SEPTA_BUFFER];
/* If it is set, the loop calls it when standard input can be read. */
static void (*on_input)(void);
/* The congestion control of TCP sockets, or NULL for the system's. */
static const char *congestion;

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
    uint32_t events = sock->eof ? EPOLLET : EPOLLIN;
    if (sock->connecting || sock->full) events |= EPOLLOUT;
    watch(operation, sock->fd, events, sock);
}

/* Chooses SEPTA_CUBIC or SEPTA_BBR for TCP and QUIC, before septa_start. */
static inline void choose_congestion(uint64_t algorithm) {
    check(septa_set(host, "congestion", algorithm));
    congestion = algorithm == SEPTA_BBR ? "bbr" : "cubic";
}

/* The socket must be connected. Earlier, Linux would replace the algorithm with that of the route. */
static void apply_congestion(int fd) {
    static bool warned;
    if (!congestion) return;
    if (setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, congestion, (socklen_t)strlen(congestion)) == 0) return;

    if (!warned) warn("TCP cannot use %s; add it to the sysctl net.ipv4.tcp_allowed_congestion_control", congestion);
    warned = true;
}

static void add_socket(int fd, uint64_t id, bool connecting) {
    struct sock *sock = allocate(sizeof *sock);
    *sock = (struct sock){.fd = fd, .id = id, .connecting = connecting};
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (!connecting) apply_congestion(fd);
    check(septa_set_socket_user(host, id, sock));
    watch_socket(EPOLL_CTL_ADD, sock);
}

/* Returns a socket that is connecting, or -1. Hole punching needs the local port that the host has chosen. */
static int connect_from(uint16_t port, const struct sockaddr_in *to) {
    struct sockaddr_in from = {.sin_family = AF_INET, .sin_port = htons(port)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (fd < 0) return -1;

    int result = 0;
    if (port) {
        setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &(int){1}, sizeof(int));
        result = bind(fd, (struct sockaddr *)&from, sizeof from);
    }
    if (result == 0) result = connect(fd, (const struct sockaddr *)to, sizeof *to);
    if (result == 0 || errno == EINPROGRESS) return fd;

    close(fd);
    return -1;
}

static void connect_socket(uint64_t id, const char *ip, uint16_t port) {
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(port)};
    int fd = -1;
    int error = EAFNOSUPPORT;
    bool is_ipv4 = inet_pton(AF_INET, ip, &to.sin_addr);
    for (size_t i = 0; is_ipv4 && fd < 0; i++) {
        int from = septa_local_port(host, id, i);
        if (from < 0) break;
        fd = connect_from((uint16_t)from, &to);
        error = errno;
    }

    if (fd < 0) septa_failed(host, now(), id, error);
    else add_socket(fd, id, true);
}

/* Stores the IP address of this end of a socket, and returns its port. */
static uint16_t local_address(int fd, char ip[INET_ADDRSTRLEN]) {
    struct sockaddr_in at = {0};
    if (getsockname(fd, (struct sockaddr *)&at, &(socklen_t){sizeof at})) err(1, "getsockname");
    inet_ntop(AF_INET, &at.sin_addr, ip, INET_ADDRSTRLEN);
    return ntohs(at.sin_port);
}

/* Opens the socket of QUIC. With a port it listens on 127.0.0.1, and with 0 it only dials. */
static inline void open_udp(uint16_t port) {
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(port)};
    at.sin_addr.s_addr = htonl(port ? INADDR_LOOPBACK : INADDR_ANY);
    udp = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    if (udp < 0 || bind(udp, (struct sockaddr *)&at, sizeof at)) err(1, "cannot bind UDP port %d", port);
    watch(EPOLL_CTL_ADD, udp, EPOLLIN, &udp);

    setsockopt(udp, IPPROTO_IP, IP_PKTINFO, &(int){1}, sizeof(int));
    bool may_fragment = setsockopt(udp, IPPROTO_IP, IP_MTU_DISCOVER, &(int){IP_PMTUDISC_PROBE}, sizeof(int)) != 0;
    check(septa_udp_may_fragment(host, may_fragment));

    char ip[INET_ADDRSTRLEN];
    uint16_t bound = local_address(udp, ip);
    check(septa_udp_socket(host, ip, bound, port != 0, &udp_id));
}

/* The control message that holds the local address of a datagram. */
union control {
    struct cmsghdr header;
    char bytes[CMSG_SPACE(sizeof(struct in_pktinfo))];
};

static struct msghdr datagram(struct sockaddr_in *remote, struct iovec *data, union control *control) {
    struct msghdr message = {.msg_name = remote, .msg_namelen = sizeof *remote, .msg_iov = data, .msg_iovlen = 1};
    message.msg_control = control;
    message.msg_controllen = sizeof *control;
    return message;
}

static void send_datagram(const char *ip, uint16_t port, size_t len) {
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(port)};
    if (!inet_pton(AF_INET, ip, &to.sin_addr)) return;

    union control control = {.bytes = {0}};
    struct msghdr message = datagram(&to, &(struct iovec){buffer, len}, &control);
    struct in_pktinfo local = {0};
    char source[INET6_ADDRSTRLEN];
    check(septa_udp_source(host, source, sizeof source));
    if (!inet_pton(AF_INET, source, &local.ipi_spec_dst)) message.msg_controllen = 0;

    control.header.cmsg_len = CMSG_LEN(sizeof local);
    control.header.cmsg_level = IPPROTO_IP;
    control.header.cmsg_type = IP_PKTINFO;
    memcpy(CMSG_DATA(&control.header), &local, sizeof local);
    sendmsg(udp, &message, 0);
}

static void receive_datagrams(void) {
    for (int i = 0; i < MAX_READY; i++) {
        struct sockaddr_in from = {0};
        union control control = {.bytes = {0}};
        struct msghdr message = datagram(&from, &(struct iovec){buffer, sizeof buffer}, &control);
        ssize_t len = recvmsg(udp, &message, 0);
        if (len < 0) return;

        struct in_pktinfo local;
        char at[INET_ADDRSTRLEN];
        memcpy(&local, CMSG_DATA(&control.header), sizeof local);
        inet_ntop(AF_INET, &local.ipi_addr, at, sizeof at);
        septa_udp_recv_at(host, now(), udp_id, inet_ntoa(from.sin_addr), ntohs(from.sin_port), at, buffer, (size_t)len);
    }
}

/* Listens on 127.0.0.1, and returns the port. With relays, set SO_REUSEPORT too. */
static inline uint16_t listen_on(uint16_t port) {
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (listener < 0 || setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) ||
        bind(listener, (struct sockaddr *)&at, sizeof at) || listen(listener, SOMAXCONN))
        err(1, "cannot listen on port %d", port);
    /* Edge-triggered, so that the loop does not spin while the process is out of file descriptors. */
    watch(EPOLL_CTL_ADD, listener, EPOLLIN | EPOLLET, &listener);

    char ip[INET_ADDRSTRLEN], address[64];
    port = local_address(listener, ip);
    snprintf(address, sizeof address, "/ip4/%s/tcp/%d", ip, port);
    check(septa_announce(host, address));
    return port;
}

static void accept_sockets(void) {
    struct sockaddr_in from = {0};
    while (true) {
        int fd = accept4(listener, (struct sockaddr *)&from, &(socklen_t){sizeof from}, SOCK_NONBLOCK);
        if (fd < 0) break;

        uint64_t id;
        char ip[INET_ADDRSTRLEN];
        uint16_t port = local_address(fd, ip);
        if (septa_accepted_at(host, now(), inet_ntoa(from.sin_addr), ntohs(from.sin_port), ip, port, &id) < 0)
            close(fd);
        else add_socket(fd, id, false);
    }
    if (errno != EAGAIN) warn("accept");
}

/* Keeps bulk data in the host, where small messages can pass it. Returns the flags with which to send it. */
static int limit_unsent(struct sock *sock) {
    int limit = septa_unsent_limit(host, sock->id);
    if (limit > 0) {
        setsockopt(sock->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &limit, sizeof limit);
        sock->limited = true;
    }
    /* Otherwise Linux appends up to 64 KiB to its last buffer, whatever the limit. */
    return sock->limited ? MSG_EOR : 0;
}

static void send_buffer(struct sock *sock, size_t len) {
    int flags = len >= MIN_BULK ? limit_unsent(sock) : 0;
    ssize_t result = send(sock->fd, buffer, len, flags | MSG_NOSIGNAL);
    /* A broken socket discards the bytes. Reading reports its end, after the input that it still holds. */
    size_t taken = len;
    if (result >= 0) taken = (size_t)result;
    else if (errno == EAGAIN) taken = 0;

    septa_sent(host, now(), sock->id, buffer + taken, len - taken);
    sock->full = taken < len;
    if (sock->full) watch_socket(EPOLL_CTL_MOD, sock);
}

static void socket_ready(struct sock *sock, uint32_t events) {
    int error = 0;
    if (sock->connecting) {
        getsockopt(sock->fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof error});
        char ip[INET_ADDRSTRLEN];
        uint16_t port = local_address(sock->fd, ip);
        if (!error) apply_congestion(sock->fd);
        if (!error) septa_connected_from(host, now(), sock->id, ip, port);
    } else if (events != EPOLLOUT && !sock->eof) {
        ssize_t len = recv(sock->fd, buffer, sizeof buffer, 0);
        if (len >= 0) septa_recv(host, now(), sock->id, buffer, (size_t)len);
        else if (errno != EAGAIN) error = errno;
        sock->eof = len == 0;
        if (sock->eof) watch_socket(EPOLL_CTL_MOD, sock);
    }

    if (error) septa_failed(host, now(), sock->id, error);
    if (error || !(events & EPOLLOUT)) return;

    sock->connecting = false;
    sock->full = false;
    watch_socket(EPOLL_CTL_MOD, sock);
    septa_writable(host, now(), sock->id);
}

/* Carries out a request of the host. Returns false for any other event. */
static bool carry_out(const septa_event *event) {
    struct sock *sock = event->user;
    switch (event->kind) {
    case SEPTA_RESOLVE: septa_resolved(host, now(), event->socket, ""); break;
    case SEPTA_CONNECT: connect_socket(event->socket, event->text, (uint16_t)event->value); break;
    case SEPTA_SEND: send_buffer(sock, event->value); break;
    case SEPTA_SEND_UDP: send_datagram(event->text, (uint16_t)event->stream, event->value); break;
    case SEPTA_SHUTDOWN: shutdown(sock->fd, SHUT_WR); break;
    case SEPTA_CLOSE:
        if (sock) close(sock->fd);
        free(sock);
        break;
    default: return false;
    }
    return true;
}

static void wait_for_sockets(int timeout) {
    if (on_input) { /* epoll refuses regular files */
        struct pollfd both[] = {{.fd = STDIN_FILENO, .events = POLLIN}, {.fd = epoll, .events = POLLIN}};
        if (poll(both, 2, timeout) > 0 && both[0].revents) on_input();
        timeout = 0;
    }

    struct epoll_event ready[MAX_READY];
    int count = epoll_wait(epoll, ready, MAX_READY, timeout);
    if (count < 0 && errno != EINTR) err(1, "epoll_wait");
    for (int i = 0; i < count; i++) {
        if (ready[i].data.ptr == &listener) accept_sockets();
        else if (ready[i].data.ptr == &udp) receive_datagrams();
        else if (ready[i].data.ptr == &signals) septa_shutdown(host, now());
        else socket_ready(ready[i].data.ptr, ready[i].events);
    }
}

/* Creates the loop, and a host that is not started yet. */
static void create_host(void) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGALRM);
    sigprocmask(SIG_BLOCK, &set, NULL);

    epoll = epoll_create1(0);
    signals = signalfd(-1, &set, 0);
    watch(EPOLL_CTL_ADD, signals, EPOLLIN | EPOLLONESHOT, &signals);
    check(septa_new(NULL, 0, NULL, &host));
}

/* Passes the events that are not about sockets to `handle` until the host has stopped, and frees the host. */
static void run_host(void (*handle)(const septa_event *)) {
    septa_event event;
    while (true) {
        ptrdiff_t kind = check(septa_poll(host, now(), buffer, sizeof buffer, &event));
        if (kind == SEPTA_STOPPED) break;

        if (!kind) wait_for_sockets(septa_timeout_ms(host, now()));
        else if (!carry_out(&event)) handle(&event);
    }
    septa_free(host);
}

#endif
