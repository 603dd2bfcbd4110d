/* A libp2p node on libuv. `uv_ping listen` answers pings until SIGTERM. `uv_ping ADDRESS` pings that peer. */
#include "common.h"

#include <uv.h>

enum { PINGS = 3, PAUSE_MS = 100 };

static uv_poll_t readable;
static uv_timer_t deadline;
static uv_prepare_t before_sleep;
static uv_signal_t terminated;
static uv_timer_t next_ping;

/* The peer to ping, or nullptr in a listener. */
static const char *target;
static int pongs;

static void ping(uv_timer_t *timer) {
    (void)timer;
    check(septa_ping(host, now(), target));
}

static void handle(const septa_event *event) {
    if (!target) return;
    if (event->error) errx(1, "%s", event->text);

    if (event->kind == SEPTA_OPENED) ping(&next_ping);
    if (event->kind == SEPTA_PONG) {
        printf("pong %d after %.2f ms\n", ++pongs, (double)event->value / 1e6);
        if (pongs < PINGS) uv_timer_start(&next_ping, ping, PAUSE_MS, 0);
        else check(septa_shutdown_gracefully(host, now(), 5000));
    }
}

static void on_terminated(uv_signal_t *signal, int number) {
    (void)signal;
    (void)number;
    check(septa_shutdown_gracefully(host, now(), 5000));
}

/* These three callbacks are all that joins the host to libuv. */

static void on_readable(uv_poll_t *poll, int status, int events) {
    (void)events;
    if (status < 0) errx(1, "%s", uv_strerror(status));
    if (!pump(handle)) uv_stop(poll->loop);
}

static void on_deadline(uv_timer_t *timer) {
    if (!pump(handle)) uv_stop(timer->loop);
}

/* Any callback can have used the host, so its timeout is asked for last. */
static void on_before_sleep(uv_prepare_t *prepare) {
    (void)prepare;
    int timeout = septa_timeout_ms(host, now());
    if (timeout < 0) uv_timer_stop(&deadline);
    else uv_timer_start(&deadline, on_deadline, (uint64_t)timeout, 0);
}

static void close_handle(uv_handle_t *each, void *unused) {
    (void)unused;
    uv_close(each, nullptr);
}

int main(int argc, char **argv) {
    if (argc != 2) errx(2, "usage: uv_ping listen | uv_ping ADDRESS");
    setlinebuf(stdout);

    check(septa_new(nullptr, 0, nullptr, &host));
    check(septa_start(host, now()));
    int descriptor = (int)check(septa_open_sockets(host));

    uv_loop_t *loop = uv_default_loop();
    int status = uv_poll_init(loop, &readable, descriptor);
    if (status < 0) errx(1, "%s", uv_strerror(status));
    uv_poll_start(&readable, UV_READABLE, on_readable);
    uv_timer_init(loop, &deadline);
    uv_prepare_init(loop, &before_sleep);
    uv_prepare_start(&before_sleep, on_before_sleep);

    uv_timer_init(loop, &next_ping);
    uv_signal_init(loop, &terminated);
    uv_signal_start(&terminated, on_terminated, SIGTERM);

    if (strcmp(argv[1], "listen") == 0) {
        char address[SEPTA_TEXT_SIZE];
        check(septa_listen(host, "127.0.0.1:0", address, sizeof address));
        printf("listening on %s\n", address);
    } else {
        target = argv[1];
        check(septa_connect(host, now(), target));
    }
    uv_run(loop, UV_RUN_DEFAULT);

    /* libuv must forget the descriptor before the host closes it. */
    uv_walk(loop, close_handle, nullptr);
    uv_run(loop, UV_RUN_DEFAULT);
    uv_loop_close(loop);
    septa_free(host);
    return target && pongs < PINGS;
}
