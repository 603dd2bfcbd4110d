/* Real faults, which capi/sanitize expects its tools to report. Where possible the bad access is made by the library,
 * which shows that the tool watches the Rust code too.
 *
 *     faults overrun|leak|overflow|race
 */
#include <limits.h>
#include <pthread.h>
#include <sched.h>
#include <septa.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

/* The library stores a socket's number in `*socket` by an ordinary write, which only instrumentation sees. */
static septa_host *accept_into(uint64_t *socket) {
    septa_host *host;
    if (septa_new(nullptr, 0, nullptr, &host) < 0 || septa_start(host, 0) < 0) abort();
    if (septa_accepted(host, 0, "192.0.2.1", 1, socket) < 0) abort();
    return host;
}

static uint64_t shared;
static atomic_bool stored;

/* TSan can miss accesses at the same instant. A relaxed flag separates them in time without synchronising them. */
static void *store_later(void *unused) {
    while (!atomic_load_explicit(&stored, memory_order_relaxed)) sched_yield();
    shared = 0;
    return unused;
}

int main(int argc, char **argv) {
    const char *fault = argc == 2 ? argv[1] : "";
    if (strcmp(fault, "overrun") == 0) {
        uint64_t *socket = calloc(1, sizeof *socket);
        septa_free(accept_into(socket + 1));
        free(socket);
    } else if (strcmp(fault, "leak") == 0) {
        /* Several, because a pointer to the last can remain on the stack. */
        for (int i = 0; i < 4; i++) accept_into(&shared);
    } else if (strcmp(fault, "overflow") == 0) {
        [[maybe_unused]] volatile int sum = INT_MAX;
        sum += argc;
    } else if (strcmp(fault, "race") == 0) {
        pthread_t thread;
        if (pthread_create(&thread, nullptr, store_later, nullptr) != 0) abort();
        septa_host *host = accept_into(&shared);
        atomic_store_explicit(&stored, true, memory_order_relaxed);
        pthread_join(thread, nullptr);
        septa_free(host);
    }
    return EXIT_SUCCESS;
}
