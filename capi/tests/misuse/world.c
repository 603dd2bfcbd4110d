#include "world.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A loop with more turns than this is taken to be endless. */
enum { MAX_TURNS = 100000 };

_Noreturn void check_failed(const char *file, int line, const char *condition) {
    (void)fprintf(stderr, "%s:%d: check failed: %s\n", file, line, condition);
    abort();
}

void *allocate(size_t size) {
    if (size == 0) return nullptr;
    void *memory = malloc(size);
    CHECK(memory);
    return memory;
}

size_t choose(struct world *world, size_t bound) {
    if (world->input_len == 0) return 0;
    world->input_len--;
    return *world->input++ % bound;
}

void check_text(const char *text, size_t size) {
    int continuations = 0;
    for (size_t i = 0;; i++) {
        CHECK(i < size);
        uint8_t byte = (uint8_t)text[i];
        CHECK(((byte & 0xc0) == 0x80) == (continuations > 0));
        if (byte == 0) return;
        continuations = continuations ? continuations - 1 : (byte >= 0xc0) + (byte >= 0xe0) + (byte >= 0xf0);
    }
}

struct handle *find_handle(const struct side *side, enum handle_type type, uint64_t number) {
    struct handle *handle = side->handles;
    while (handle && (handle->type != type || handle->number != number)) handle = handle->older;
    return handle;
}

struct handle *add_handle(struct side *side, enum handle_type type, uint64_t number) {
    CHECK(number != 0 && !find_handle(side, type, number));
    struct handle *handle = allocate(sizeof *handle);
    *handle = (struct handle){.older = side->handles, .type = type, .number = number};
    handle->awaits_readable = type == STREAM;
    side->handles = handle;
    return handle;
}

struct handle *add_mailbox(struct side *side, enum role role, uint64_t number) {
    CHECK(!find_handle(side, STREAM, number));
    struct handle *handle = add_handle(side, MAILBOX, number);
    handle->role = role;
    handle->awaits_receivable = role != REQUEST_OF_PEER;
    return handle;
}

/* Returns the subject of an event, which must be in use and have the latest `user`. */
static struct handle *subject(const struct side *side, enum handle_type type, const septa_event *event) {
    struct handle *handle = find_handle(side, type, type == SOCKET ? event->socket : event->stream);
    CHECK(handle && !handle->stale);
    CHECK(handle->user == event->user);
    return handle;
}

/* Every address leads to the other host. */
static void connect_socket(struct world *world, struct side *side, struct handle *socket) {
    uint64_t number;
    if (septa_accepted(side->other->host, world->now, "192.0.2.1", 50000, &number) < 0) {
        CHECK(septa_failed(side->host, world->now, socket->number, ECONNREFUSED) == SEPTA_OK);
        return;
    }
    socket->remote = add_handle(side->other, SOCKET, number);
    socket->remote->remote = socket;
    CHECK(septa_connected(side->host, world->now, socket->number) == SEPTA_OK);
}

static void deliver(struct world *world, struct side *side, const struct handle *socket, uint8_t *data, size_t len) {
    if (!socket->remote || socket->remote->stale) return;
    CHECK(septa_recv(side->other->host, world->now, socket->remote->number, data, len) == SEPTA_OK);
}

static void send_bytes(struct world *world, struct side *side, const septa_event *event, uint8_t *sent,
                       enum answer answer) {
    struct handle *socket = subject(side, SOCKET, event);
    CHECK(!socket->unanswered && event->value > 0);
    size_t taken = answer == IN_PART ? event->value / 2 : event->value;
    if (answer == CORRUPTED) sent[choose(world, taken)] ^= 1;
    if (taken > 0) deliver(world, side, socket, sent, taken);
    socket->full = answer == IN_PART;
    socket->unanswered = answer == NOT_AT_ALL;
    if (socket->unanswered) return;
    CHECK(septa_sent(side->host, world->now, socket->number, sent + taken, event->value - taken) == SEPTA_OK);
}

void handle_event(struct world *world, struct side *side, const septa_event *event, uint8_t *sent, enum answer answer) {
    CHECK(!side->stopped);
    CHECK(event->kind > 0 && (size_t)event->kind < COUNT(world->coverage->events));
    world->coverage->events[event->kind]++;
    check_text(event->peer, sizeof event->peer);
    check_text(event->text, sizeof event->text);
    bool failure = event->kind == SEPTA_DIAL_FAILED || event->kind == SEPTA_PEER_DENIED ||
                   event->kind == SEPTA_STREAM_REFUSED || event->kind == SEPTA_DROPPED ||
                   event->kind == SEPTA_UNDELIVERED;
    if (event->kind != SEPTA_PONG) CHECK(failure ? event->error < 0 : event->error == 0);
    if (event->error || event->kind == SEPTA_CLOSED) CHECK(event->text[0]);
    if (event->kind >= SEPTA_OPENED && event->kind <= SEPTA_ACCEPTED) CHECK(!event->user);
    if (event->kind < SEPTA_ACCEPTED || event->kind >= SEPTA_RESERVED) CHECK(!event->stream);
    /* A call of septa_connect_and_open can end without a socket. */
    if (event->kind >= SEPTA_ACCEPTED && event->kind <= SEPTA_NEGOTIATED &&
        (event->socket || event->kind != SEPTA_STREAM_REFUSED))
        CHECK(find_handle(side, SOCKET, event->socket));

    struct handle *handle;
    switch (event->kind) {
    case SEPTA_CONNECT:
        handle = add_handle(side, SOCKET, event->socket);
        if (answer == IN_FULL) connect_socket(world, side, handle);
        break;
    case SEPTA_RESOLVE:
        handle = add_handle(side, LOOKUP, event->socket);
        handle->stale =
            answer == IN_FULL && septa_resolved(side->host, world->now, handle->number, "192.0.2.2") == SEPTA_OK;
        break;
    case SEPTA_SEND: send_bytes(world, side, event, sent, answer); break;
    case SEPTA_SHUTDOWN:
    case SEPTA_CLOSE:
        handle = subject(side, SOCKET, event);
        handle->stale = event->kind == SEPTA_CLOSE;
        deliver(world, side, handle, nullptr, 0);
        break;
    case SEPTA_OPENED:
    case SEPTA_IDENTIFIED: CHECK(strcmp(event->peer, side->other->peer) == 0); break;
    case SEPTA_STOPPED: side->stopped = true; break;
    case SEPTA_PONG: side->awaits_pong = false; break;
    case SEPTA_ACCEPTED: add_handle(side, STREAM, event->stream)->foreign = strcmp(event->text, PROTOCOL) != 0; break;
    case SEPTA_READABLE: subject(side, STREAM, event)->awaits_readable = false; break;
    case SEPTA_WRITABLE: subject(side, STREAM, event)->awaits_writable = false; break;
    case SEPTA_STREAM_REFUSED: subject(side, STREAM, event)->aborted = true; break;
    case SEPTA_NEGOTIATED: subject(side, STREAM, event); break;
    case SEPTA_RECEIVABLE: subject(side, MAILBOX, event)->awaits_receivable = false; break;
    case SEPTA_SENDABLE: CHECK((subject(side, MAILBOX, event)->role == A_CHANNEL) == (event->peer[0] != 0)); break;
    case SEPTA_DROPPED: CHECK((subject(side, MAILBOX, event)->role == A_TOPIC) == !event->peer[0]); break;
    case SEPTA_UNDELIVERED: CHECK(!event->stream && !event->user); break;
    case SEPTA_CANCELLED: CHECK(subject(side, MAILBOX, event)->role == REQUEST_OF_PEER); break;
    default: break;
    }
}

/* Gives the answers that are outstanding, polls until there is no event, and returns whether there was one. */
static bool run_loop(struct world *world, struct side *side) {
    if (!side->started) return false;
    for (struct handle *socket = side->handles; socket; socket = socket->older) {
        if (socket->stale) continue;
        if (socket->unanswered) CHECK(septa_sent(side->host, world->now, socket->number, nullptr, 0) == SEPTA_OK);
        if (socket->full) CHECK(septa_writable(side->host, world->now, socket->number) == SEPTA_OK);
        socket->unanswered = socket->full = false;
    }
    uint8_t buffer[SEPTA_BUFFER];
    for (int turn = 0;; turn++) {
        septa_event event;
        int kind = septa_poll(side->host, world->now, buffer, sizeof buffer, &event);
        if (kind == 0) return turn > 0;
        CHECK(kind > 0 && kind == event.kind);
        CHECK(turn < MAX_TURNS);
        handle_event(world, side, &event, buffer, IN_FULL);
    }
}

static void check_readers(const struct side *side) {
    for (const struct handle *stream = side->handles; stream; stream = stream->older) {
        if (stream->stale || stream->aborted || !stream->awaits_readable) continue;
        uint8_t byte;
        CHECK(septa_read(side->host, stream->number, &byte, 1) == SEPTA_BLOCKED);
    }
}

static void check_receivers(const struct side *side) {
    for (const struct handle *mailbox = side->handles; mailbox; mailbox = mailbox->older) {
        if (mailbox->stale || !mailbox->awaits_receivable) continue;
        septa_message message;
        int result = septa_receive(side->host, mailbox->number, nullptr, 0, &message);
        CHECK(result == SEPTA_BLOCKED || (result == SEPTA_ENDED && mailbox->role != OWN_REQUEST));
    }
}

static void run_loops(struct world *world) {
    for (int turn = 0; run_loop(world, &world->sides[0]) || run_loop(world, &world->sides[1]); turn++)
        CHECK(turn < MAX_TURNS);
}

void world_settle(struct world *world) {
    run_loops(world);
    check_readers(&world->sides[0]);
    check_readers(&world->sides[1]);
    check_receivers(&world->sides[0]);
    check_receivers(&world->sides[1]);
    run_loops(world); /* Even a blocked call needs a poll before the next wait. */
}

void world_create(struct world *world) {
    for (int i = 0; i < 2; i++) {
        struct side *side = &world->sides[i];
        const uint8_t seed[SEPTA_SEED_SIZE] = {(uint8_t)i};
        side->other = &world->sides[1 - i];
        CHECK(septa_new(nullptr, 0, seed, &side->host) == SEPTA_OK);
        CHECK(septa_peer_id(side->host, side->peer, sizeof side->peer) > 0);
        CHECK(septa_serve(side->host, PROTOCOL) == 0);
    }
    /* Limits that a few calls reach. The other host keeps the defaults. */
    CHECK(septa_set(world->sides[0].host, "max_streams", 6) == SEPTA_OK);
    CHECK(septa_set(world->sides[0].host, "send_quota", 4096) == SEPTA_OK);
}

void world_connect(struct world *world) {
    for (struct side *side = world->sides; side < world->sides + 2; side++) {
        if (!side->started) side->started = septa_start(side->host, world->now) == SEPTA_OK;
        septa_unban(side->host, world->now, side->other->peer);
    }
    char address[128];
    (void)snprintf(address, sizeof address, "/ip4/192.0.2.2/tcp/4001/p2p/%s", world->sides[1].peer);
    septa_connect(world->sides[0].host, world->now, address);
    world_settle(world);
}

static void stop(struct world *world, struct side *side) {
    if (!side->started) return;
    CHECK(septa_shutdown_gracefully(side->host, world->now, 10000) == SEPTA_OK);
    world_settle(world);
    for (int turn = 0; !side->stopped; turn++) {
        int timeout = septa_timeout_ms(side->host, world->now);
        CHECK(timeout >= 0 && turn < MAX_TURNS);
        world->now += (uint64_t)timeout * MILLISECOND;
        world_settle(world);
    }
    CHECK(!side->awaits_pong);
    for (const struct handle *handle = side->handles; handle; handle = handle->older) {
        if (handle->stale || handle->aborted) continue;
        CHECK(handle->type != SOCKET);
        CHECK(!handle->awaits_readable);
        CHECK(!handle->awaits_receivable || (handle->role != OWN_REQUEST && handle->role != A_FLUSH));
        CHECK(!handle->awaits_writable || handle->finished);
    }
}

void world_stop(struct world *world) {
    stop(world, &world->sides[0]);
    stop(world, &world->sides[1]);
}

void world_free(struct world *world) {
    for (struct side *side = world->sides; side < world->sides + 2; side++) {
        septa_free(side->host);
        while (side->handles) {
            struct handle *handle = side->handles;
            side->handles = handle->older;
            free(handle);
        }
    }
}
