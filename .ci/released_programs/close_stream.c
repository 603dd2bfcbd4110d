/* Shuts its host down while a peer's stream is open, and would stay so. Written for 50724da2. */
#include "loop.h"

static void handle_event(const septa_event *event) {
    if (event->kind != SEPTA_ACCEPTED) return;
    puts("closing");
    check(septa_shutdown(host, now()));
}

int main(int argc, char **argv) {
    if (argc != 2) errx(2, "usage: close_stream ADDRESS");
    start();
    check(septa_serve(host, "/work/1"));
    check(septa_connect(host, now(), argv[1]));

    run(handle_event, NULL);
    septa_free(host);
    puts("closed");
    return 0;
}
