/* Talks with `septa chat` through a relay: publishes the lines of standard input, and prints those of others. */
#include "common.h"

#include <poll.h>
#include <unistd.h>

static uint64_t topic;
static uint8_t input[4096];
static uint8_t data[65536];
static size_t filled;
static bool ended;
static bool wants_input = true;

/* Reads on only when the lines so far have left. A line waits for a peer and for room. */
static void publish_lines() {
    wants_input = false;
    while (true) {
        uint8_t *end = memchr(input, '\n', filled);
        if (!end) break;

        size_t len = (size_t)(end - input);
        if (check(septa_subscribers(host, topic, 1)) == SEPTA_BLOCKED) return;
        if (check(septa_publish(host, now(), topic, input, len)) == SEPTA_BLOCKED) return;
        filled -= len + 1;
        memmove(input, end + 1, filled);
    }

    if (filled == sizeof input) errx(1, "a line is too long");
    if (ended) check(septa_shutdown_gracefully(host, now(), 5000));
    else wants_input = true;
}

static void read_input() {
    ssize_t len = read(STDIN_FILENO, input + filled, sizeof input - filled);
    if (len < 0) err(1, "cannot read the input");

    filled += (size_t)len;
    ended = len == 0;
    if (ended && filled) input[filled++] = '\n';
    publish_lines();
}

static void print_lines() {
    septa_message line;
    while (septa_receive(host, topic, data, sizeof data, &line) == 0) {
        /* The peer chooses this text, so it must not control the terminal. 0xc2 begins the C1 controls. */
        for (size_t i = 0; i < line.len; i++)
            if (data[i] < ' ' || (i && data[i - 1] == 0xc2 && data[i] < 0xa0)) data[i] = '?';
        printf("<%s> %.*s\n", line.peer, (int)line.len, data);
    }
}

static void handle(const septa_event *event) {
    if (event->error || event->kind == SEPTA_FAILING) warnx("%s", event->text);
    if (event->kind == SEPTA_SENDABLE) publish_lines();
    if (event->kind == SEPTA_RECEIVABLE) print_lines();
}

int main(int argc, char **argv) {
    if (argc != 3) errx(2, "usage: chat RELAY_ADDRESS PEER_ADDRESS");
    setlinebuf(stdout);

    check(septa_new(nullptr, 0, nullptr, &host));
    check(septa_relays(host, argv[1]));
    check(septa_start(host, now()));
    int descriptor = (int)check(septa_open_sockets(host));
    check(septa_keep(host, now(), argv[2]));
    check(septa_subscribe(host, now(), "septa-chat", &topic));

    while (pump(handle)) {
        struct pollfd watched[] = {{.fd = descriptor, .events = POLLIN}, {.fd = STDIN_FILENO, .events = POLLIN}};
        poll(watched, wants_input ? 2 : 1, septa_timeout_ms(host, now()));
        if (watched[1].revents) read_input();
    }
    septa_free(host);
    return has_lost_data;
}
