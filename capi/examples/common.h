/* The host, the clock and the error handling of the examples. */
#ifndef COMMON_H
#define COMMON_H

#define _GNU_SOURCE
#include <err.h>
#include <septa.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static septa_host *host;
/* Whether data may not have arrived. Only events tell that; a shutdown ends with SEPTA_STOPPED in any case. */
static bool has_lost_data;

static uint64_t now() {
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

/* Passes the events that are ready to `handle`. Returns false once the host has stopped. */
static bool pump(void (*handle)(const septa_event *)) {
    septa_event event;
    while (check(septa_pump(host, now(), &event)) > 0) {
        if (event.kind == SEPTA_STOPPED) return false;
        bool is_report = event.kind == SEPTA_DROPPED || event.kind == SEPTA_UNDELIVERED;
        if (is_report && event.error == SEPTA_LOST) has_lost_data = true;
        handle(&event);
    }
    return true;
}

#endif
