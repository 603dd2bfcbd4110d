/* Sends each line of input as a request to a server, which it keeps with `--keep`. Written for f49c62b8. */
#include "loop.h"

static const char *server;
static const char *current_line;
static uint64_t requests;
static uint64_t request;

static void handle_event(const septa_event *event) {
    if (event->kind != SEPTA_RECEIVABLE || event->stream != request) return;

    septa_message response;
    int result = septa_receive(host, request, buffer, sizeof buffer, &response);
    if (result == SEPTA_NOT_CONNECTED) printf("%s: not connected\n", current_line);
    else if (result == SEPTA_LOST) printf("%s: timed out\n", current_line);
    else if (check(result) == SEPTA_BLOCKED) return;
    else printf("%s: %.*s\n", current_line, (int)response.len, (const char *)buffer);
    check(septa_close(host, request));
}

static void handle_line(const char *line) {
    current_line = line;
    check(septa_request(host, now(), requests, server, (const uint8_t *)line, strlen(line), 20000, &request));
}

int main(int argc, char **argv) {
    if (argc < 2) errx(2, "usage: ask ADDRESS [--keep]");
    server = argv[1];
    start();
    check(septa_requests(host, now(), "name", &requests));
    if (argc > 2) check(septa_keep(host, now(), server));
    else check(septa_connect(host, now(), server));

    puts("ready");
    run(handle_event, handle_line);
    septa_free(host);
    return 0;
}
