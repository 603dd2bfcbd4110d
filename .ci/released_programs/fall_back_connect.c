/* For each line of input, asks the first server that it can connect to for its name. Written for 50724da2. */
#include "loop.h"

/* Ends with NULL. */
static char **servers;
static char **current_server;
static const char *current_line;

static void open_stream(void) {
    uint64_t stream;
    check(septa_open(host, now(), *current_server, "/name/1", NULL, &stream));
    check(septa_finish(host, stream));
}

static void try_server(char **server) {
    if (!*server) errx(1, "not connected");
    current_server = server;
    bool is_connected = check(septa_connect(host, now(), *server));
    if (is_connected) open_stream();
}

static void print_name(uint64_t stream) {
    ptrdiff_t len = check(septa_read(host, stream, buffer, sizeof buffer));
    if (len == SEPTA_BLOCKED) return;
    printf("%s: %.*s\n", current_line, (int)len, (const char *)buffer);
    check(septa_close(host, stream));
}

static void handle_event(const septa_event *event) {
    if (event->kind == SEPTA_DIAL_FAILED) try_server(current_server + 1);
    else if (event->kind == SEPTA_OPENED) open_stream();
    else if (event->kind == SEPTA_READABLE) print_name(event->stream);
}

static void handle_line(const char *line) {
    current_line = line;
    try_server(servers);
}

int main(int argc, char **argv) {
    if (argc < 2) errx(2, "usage: fall_back_connect ADDRESS...");
    servers = argv + 1;
    start();

    puts("ready");
    run(handle_event, handle_line);
    septa_free(host);
    return 0;
}
