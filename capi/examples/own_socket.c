/* Sends "hello" to a peer and prints the answer, on one blocking socket that the program keeps itself. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <septa.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

static septa_host *host;
static uint8_t buffer[SEPTA_BUFFER];
static int fd;      /* the only socket */
static uint64_t id; /* the host's number for it */

static uint64_t now() {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

static ptrdiff_t check(ptrdiff_t result) {
    char cause[SEPTA_TEXT_SIZE];
    if (result >= 0 || result == SEPTA_BLOCKED) return result;
    errx(1, "%s", septa_last_error(host, cause, sizeof cause) > 0 ? cause : septa_strerror((int)result));
}

static void dial(const char *ip, uint16_t port) {
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(port)};
    if (!inet_pton(AF_INET, ip, &to.sin_addr)) errx(1, "this program needs an /ip4 address");
    if (connect(fd, (struct sockaddr *)&to, sizeof to)) err(1, "cannot connect to %s:%d", ip, port);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    check(septa_connected(host, now(), id));
}

static void handle(const septa_event *event) {
    uint64_t stream;
    ptrdiff_t len;
    if (event->error) errx(1, "%s", event->text);
    switch (event->kind) {
    case SEPTA_RESOLVE: errx(1, "this program needs an /ip4 address");
    case SEPTA_CONNECT:
        id = event->socket;
        dial(event->text, (uint16_t)event->value);
        break;
    case SEPTA_SEND: /* A blocking socket takes everything. If it is broken, read() reports that. */
        send(fd, buffer, event->value, MSG_NOSIGNAL);
        check(septa_sent(host, now(), id, nullptr, 0));
        break;
    case SEPTA_SHUTDOWN: shutdown(fd, SHUT_WR); break;
    case SEPTA_CLOSE: close(fd); break;
    case SEPTA_OPENED:
        check(septa_open(host, now(), event->peer, "/echo/1", nullptr, &stream));
        check(septa_write(host, stream, (const uint8_t *)"hello\n", 6));
        check(septa_finish(host, stream));
        break;
    case SEPTA_READABLE:
        while ((len = check(septa_read(host, event->stream, buffer, sizeof buffer))) > 0)
            fwrite(buffer, 1, (size_t)len, stdout);
        if (len == SEPTA_BLOCKED) break;
        check(septa_close(host, event->stream));
        check(septa_shutdown_gracefully(host, now(), 5000));
        break;
    default: break;
    }
}

int main(int argc, char **argv) {
    if (argc != 2) errx(2, "usage: own_socket /ip4/IP/tcp/PORT/p2p/PEER");
    fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd < 0) err(1, "socket");
    check(septa_new(nullptr, 0, nullptr, &host));
    check(septa_start(host, now()));
    check(septa_connect(host, now(), argv[1]));
    septa_event event;
    for (ptrdiff_t kind; (kind = check(septa_poll(host, now(), buffer, sizeof buffer, &event))) != SEPTA_STOPPED;) {
        if (kind) {
            handle(&event);
        } else if (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, septa_timeout_ms(host, now())) > 0) {
            ssize_t len = read(fd, buffer, sizeof buffer);
            int error = len < 0 ? errno : 0;
            check(error ? septa_failed(host, now(), id, error) : septa_recv(host, now(), id, buffer, (size_t)len));
        }
    }
    septa_free(host);
    return 0;
}
