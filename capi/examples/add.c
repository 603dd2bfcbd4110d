/* Speaks the typed requests of Rust's guide. It answers those of its peer, and ends with the response to its own. */
#include "common.h"

#include <inttypes.h>
#include <poll.h>

static const uint8_t REQUEST[] = "{\"a\":2,\"b\":3}";

static uint64_t requests;
static uint64_t own_request;
/* Holds the longest request, and a zero after it. */
static char data[1024 * 1024 + 1];

/* Works like septa_receive, and ends the text in `data`. Returns false if nothing has arrived. */
static bool receive(uint64_t handle, septa_message *message) {
    if (check(septa_receive(host, handle, (uint8_t *)data, sizeof data - 1, message)) == SEPTA_BLOCKED) return false;
    data[message->len] = '\0';
    return true;
}

/* A real program would use a JSON library. Sending fails harmlessly if the peer no longer waits. */
static void answer(uint64_t request) {
    uint32_t a, b;
    if (sscanf(data, "{\"a\":%9" SCNu32 ",\"b\":%9" SCNu32 "}", &a, &b) != 2) {
        septa_refuse(host, request, "expected two numbers");
        return;
    }

    int len = snprintf(data, sizeof data, "%" PRIu32, a + b);
    septa_respond(host, request, (uint8_t *)data, (size_t)len);
}

static void handle(const septa_event *event) {
    if (event->error) warnx("%s", event->text);
    if (event->kind != SEPTA_RECEIVABLE || !own_request) return;

    septa_message message;
    while (receive(requests, &message)) answer(message.request);

    if (receive(own_request, &message)) {
        printf("2 + 3 = %lu\n", strtoul(data, nullptr, 10));
        check(septa_close(host, own_request));
        own_request = 0;
        check(septa_shutdown_gracefully(host, now(), 5000));
    }
}

int main(int argc, char **argv) {
    if (argc != 2) errx(2, "usage: add PEER_ADDRESS");

    check(septa_new(nullptr, 0, nullptr, &host));
    check(septa_start(host, now()));
    struct pollfd watched = {.fd = (int)check(septa_open_sockets(host)), .events = POLLIN};
    check(septa_keep(host, now(), argv[1]));
    check(septa_requests(host, now(), "/add/1", &requests));
    check(septa_request(host, now(), requests, argv[1], REQUEST, sizeof REQUEST - 1, 10000, &own_request));

    while (pump(handle)) poll(&watched, 1, septa_timeout_ms(host, now()));
    septa_free(host);
    return has_lost_data;
}
