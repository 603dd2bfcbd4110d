/* The event loop of the C programs. It has sockets of its own, because the library of 50724da2 keeps none. */
#ifndef LOOP_H
#define LOOP_H

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <poll.h>
#include <septa.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { MAX_SOCKETS = 8 };

static septa_host *host;
static uint8_t buffer[SEPTA_BUFFER];
/* The sockets, and after them standard input. A free place has the descriptor -1. */
static struct pollfd watched[MAX_SOCKETS + 1];
/* The host's number for each socket. */
static uint64_t numbers[MAX_SOCKETS];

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

static void start(void) {
    setlinebuf(stdout);
    for (int i = 0; i <= MAX_SOCKETS; i++) watched[i] = (struct pollfd){.fd = -1, .events = POLLIN};
    check(septa_new(NULL, 0, NULL, &host));
    check(septa_start(host, now()));
}

/* The socket blocks, which is harmless for short messages on loopback. */
static void dial(const septa_event *event) {
    int place = 0;
    while (place < MAX_SOCKETS && watched[place].fd >= 0) place++;
    if (place == MAX_SOCKETS) errx(1, "too many sockets");

    int fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd < 0) err(1, "socket");
    watched[place].fd = fd;
    numbers[place] = event->socket;
    check(septa_set_socket_user(host, event->socket, &watched[place].fd));

    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)event->value)};
    if (!inet_pton(AF_INET, event->text, &to.sin_addr)) errx(1, "this program needs an /ip4 address");
    if (connect(fd, (struct sockaddr *)&to, sizeof to)) check(septa_failed(host, now(), event->socket, errno));
    else check(septa_connected(host, now(), event->socket));
}

/* Carries out a request to the loop. Returns false for other events. */
static bool serve_socket(const septa_event *event) {
    int *fd = event->user;
    switch (event->kind) {
    case SEPTA_CONNECT: dial(event); return true;
    case SEPTA_SEND:
        /* If the socket is broken, read() reports that. */
        send(*fd, buffer, event->value, MSG_NOSIGNAL);
        check(septa_sent(host, now(), event->socket, NULL, 0));
        return true;
    case SEPTA_SHUTDOWN: shutdown(*fd, SHUT_WR); return true;
    case SEPTA_CLOSE:
        /* The host can give a socket up before it has asked for it. */
        if (!fd) return true;
        close(*fd);
        *fd = -1;
        return true;
    default: return false;
    }
}

static void read_sockets(void) {
    for (int i = 0; i < MAX_SOCKETS; i++) {
        if (!watched[i].revents) continue;
        ssize_t len = read(watched[i].fd, buffer, sizeof buffer);
        if (len < 0) check(septa_failed(host, now(), numbers[i], errno));
        else check(septa_recv(host, now(), numbers[i], buffer, (size_t)len));
    }
}

/* Runs the host until it has stopped or the input has ended. `handle_line` can be NULL. */
static void run(void (*handle_event)(const septa_event *), void (*handle_line)(const char *)) {
    static char line[64];
    if (handle_line) watched[MAX_SOCKETS].fd = STDIN_FILENO;

    for (;;) {
        septa_event event;
        while (check(septa_poll(host, now(), buffer, sizeof buffer, &event)) > 0) {
            if (event.kind == SEPTA_STOPPED) return;
            if (!serve_socket(&event)) handle_event(&event);
        }

        poll(watched, MAX_SOCKETS + 1, septa_timeout_ms(host, now()));
        read_sockets();
        if (handle_line && watched[MAX_SOCKETS].revents) {
            if (!fgets(line, sizeof line, stdin)) return;
            char *end = strchr(line, '\n');
            if (end) *end = '\0';
            handle_line(line);
        }
    }
}

#endif
