/* Shuts its host down once it has a request, and answers that with a line of input. Written for b887abe3. */
#include "loop.h"

static uint64_t requests;
static uint64_t request;

static void handle_event(const septa_event *event) {
    if (event->kind != SEPTA_RECEIVABLE || request) return;

    septa_message message;
    if (check(septa_receive(host, requests, buffer, sizeof buffer, &message)) == SEPTA_BLOCKED) return;
    request = message.request;
    puts("closing");
    check(septa_shutdown(host, now()));
}

static void handle_line(const char *line) { check(septa_respond(host, request, (const uint8_t *)line, strlen(line))); }

int main(int argc, char **argv) {
    if (argc != 2) errx(2, "usage: finish ADDRESS");
    start();
    check(septa_requests(host, now(), "work", &requests));
    check(septa_connect(host, now(), argv[1]));

    run(handle_event, handle_line);
    septa_free(host);
    puts("closed");
    return 0;
}
