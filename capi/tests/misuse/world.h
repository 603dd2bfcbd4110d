/* Two hosts that are wired to each other in memory, and a model of what septa.h promises about them. */
#ifndef WORLD_H
#define WORLD_H

#include <septa.h>

#define CHECK(condition) ((condition) ? (void)0 : check_failed(__FILE__, __LINE__, #condition))
#define COUNT(array) (sizeof(array) / sizeof *(array))
#define MILLISECOND UINT64_C(1000000)
#define PROTOCOL "/pattern/1"

enum handle_type { NO_HANDLE, SOCKET, LOOKUP, STREAM, MAILBOX };

/* What a MAILBOX is. */
enum role { ANY_ROLE, A_CHANNEL, A_TOPIC, A_NAME_OF_REQUESTS, OWN_REQUEST, REQUEST_OF_PEER, A_FLUSH };

/* A number that a host has issued. The record outlives it, so that stale numbers are tried and reuse is noticed. */
struct handle {
    struct handle *older;
    enum handle_type type;
    uint64_t number;
    void *user;
    bool stale;

    struct handle *remote; /* the other end of a socket, if it has one */
    bool unanswered;       /* SEPTA_SEND awaits septa_sent */
    bool full;             /* a rest awaits septa_writable */

    size_t read, written; /* offsets of a stream in the pattern */
    bool foreign;         /* not PROTOCOL, so the peer need not send the pattern */
    bool finished, aborted;
    bool awaits_readable, awaits_writable;

    enum role role;
    bool awaits_receivable;
};

struct side {
    septa_host *host;
    struct side *other;
    struct handle *handles; /* newest first */
    char peer[SEPTA_PEER_SIZE];
    bool started, stopped, awaits_pong;
    int disabled; /* SEPTA_BROKEN or SEPTA_FORKED, if every call must return it */
};

/* How often each situation occurred. */
struct coverage {
    size_t succeeded[128], failed[128]; /* by function */
    size_t errors[1 - SEPTA_SYSTEM];
    size_t events[SEPTA_RECOVERED + 1];
    size_t bytes_read, ends_read, messages;
};

struct world {
    struct side sides[2];
    uint64_t now;
    const uint8_t *input; /* decides every choice */
    size_t input_len;
    struct coverage *coverage;
};

/* How the loop answers a request. */
enum answer { IN_FULL, IN_PART, CORRUPTED, NOT_AT_ALL, ANSWERS };

_Noreturn void check_failed(const char *file, int line, const char *condition);

/* Returns uninitialised memory of exactly this size, so that the tools see an access beyond it. */
void *allocate(size_t size);

/* Takes a byte of the input and returns a number below `bound`, or 0 after the end of the input. */
size_t choose(struct world *world, size_t bound);

/* Checks that `text` is UTF-8 that ends within `size` bytes. */
void check_text(const char *text, size_t size);

struct handle *add_handle(struct side *side, enum handle_type type, uint64_t number);
struct handle *add_mailbox(struct side *side, enum role role, uint64_t number);
struct handle *find_handle(const struct side *side, enum handle_type type, uint64_t number);

/* Checks an event against the model, and answers it if it is a request. */
void handle_event(struct world *world, struct side *side, const septa_event *event, uint8_t *sent, enum answer answer);

/* Creates the hosts. The caller has set the input and the coverage, and zeroed the rest. */
void world_create(struct world *world);

/* Starts the hosts and connects them, as far as earlier calls allow it. */
void world_connect(struct world *world);

/* Runs a correct loop on both hosts until neither has an event, and checks that no reader missed its wake-up. */
void world_settle(struct world *world);

/* Shuts both hosts down, and checks that every promised event has come. */
void world_stop(struct world *world);

void world_free(struct world *world);

#endif
