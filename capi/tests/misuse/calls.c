#include "calls.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "arguments.h"

enum { MAX_PUBLISHED = 56000, MAX_SHUTDOWN_MS = 60000 };

/* In the order of septa.h: those after START need a started host. */
enum function {
    LAST_ERROR,
    KEY,
    PEER_ID,
    SET,
    SERVE,
    ANNOUNCE,
    RELAYS,
    BOOTSTRAP,
    MDNS,
    START,
    POLL,
    TIMEOUT_MS,
    SHUTDOWN,
    ACCEPTED,
    CONNECTED,
    ACCEPTED_AT,
    CONNECTED_FROM,
    LOCAL_PORT,
    FAILED,
    RESOLVED,
    RECV,
    SENT,
    WRITABLE,
    SET_SOCKET_USER,
    MULTICAST_RECV,
    CONNECT,
    KEEP,
    DISCONNECT,
    BAN,
    UNBAN,
    PING,
    PEER_INFO,
    RELAY_ADDRESSES,
    OPEN,
    SET_USER,
    READ,
    WRITE,
    FINISH,
    RESET,
    RESET_CODE,
    CLOSE,
    CHANNEL,
    SEND,
    SUBSCRIBE,
    PUBLISH,
    SUBSCRIBERS,
    REQUESTS,
    REQUEST,
    RESPOND,
    REFUSE,
    RECEIVE,
    SET_MAILBOX_USER,
    CLOSE_MAILBOX,
    METRICS,
    /* These accompany other calls, so that the inputs in fuzz/corpus keep their meaning. */
    CONFIRMED,
    IS_CANCELLED,
    UNSENT_LIMIT,
    FLUSH,
    TAKE_RETURNED,
    SET_SERVING,
    SET_AT_LEAST_ONCE,
    INTERFACES,
    WAKE,
    CONNECT_AND_OPEN,
    SET_WAIT_FOR_READY,
    SET_MAX_HANDLERS,
    FUNCTIONS
};

static const struct signature SIGNATURES[FUNCTIONS] = {
    [LAST_ERROR] = {.name = "septa_last_error", .buffer = TEXT_OUT},
    [KEY] = {.name = "septa_key", .buffer = BYTES_OUT, .min_len = SEPTA_KEY_SIZE},
    [PEER_ID] = {.name = "septa_peer_id", .buffer = TEXT_OUT},
    [SET] = {.name = "septa_set", .texts = {SETTING}},
    [SERVE] = {.name = "septa_serve", .texts = {PROTOCOL_NAME}},
    [ANNOUNCE] = {.name = "septa_announce", .texts = {ADDRESSES}},
    [START] = {.name = "septa_start"},
    [POLL] = {.name = "septa_poll", .buffer = BYTES_OUT, .min_len = SEPTA_MIN_BUFFER, .out_size = sizeof(septa_event)},
    [TIMEOUT_MS] = {.name = "septa_timeout_ms"},
    [SHUTDOWN] = {.name = "septa_shutdown_gracefully"},
    [ACCEPTED] = {.name = "septa_accepted", .texts = {IPS}, .out_size = sizeof(uint64_t)},
    [CONNECTED] = {.name = "septa_connected", .handle = SOCKET},
    [FAILED] = {.name = "septa_failed", .handle = SOCKET},
    [RESOLVED] = {.name = "septa_resolved", .handle = LOOKUP, .texts = {IPS}},
    [INTERFACES] = {.name = "septa_interfaces", .texts = {IPS}},
    [WAKE] = {.name = "septa_wake"},
    [RECV] = {.name = "septa_recv", .handle = SOCKET, .buffer = BYTES_IN},
    [SENT] = {.name = "septa_sent", .handle = SOCKET, .buffer = BYTES_IN},
    [UNSENT_LIMIT] = {.name = "septa_unsent_limit", .handle = SOCKET},
    [WRITABLE] = {.name = "septa_writable", .handle = SOCKET},
    [SET_SOCKET_USER] = {.name = "septa_set_socket_user", .handle = SOCKET},
    [CONNECT] = {.name = "septa_connect", .texts = {PEER}},
    [KEEP] = {.name = "septa_keep", .texts = {PEER}},
    [DISCONNECT] = {.name = "septa_disconnect", .texts = {PEER}},
    [BAN] = {.name = "septa_ban", .texts = {PEER}},
    [UNBAN] = {.name = "septa_unban", .texts = {PEER}},
    [PING] = {.name = "septa_ping", .texts = {PEER}},
    [PEER_INFO] = {.name = "septa_peer_info", .handle = SOCKET, .buffer = TEXT_OUT},
    [OPEN] = {.name = "septa_open", .texts = {PEER, PROTOCOL_NAME}, .out_size = sizeof(uint64_t)},
    [CONNECT_AND_OPEN] = {.name = "septa_connect_and_open",
                          .texts = {PEER, PROTOCOL_NAME},
                          .out_size = sizeof(uint64_t)},
    [SET_WAIT_FOR_READY] = {.name = "septa_set_wait_for_ready", .handle = STREAM, .other_handle = MAILBOX},
    [SET_USER] = {.name = "septa_set_user", .handle = STREAM, .other_handle = MAILBOX},
    [READ] = {.name = "septa_read", .handle = STREAM, .buffer = BYTES_OUT, .min_len = 1},
    [WRITE] = {.name = "septa_write", .handle = STREAM, .buffer = PATTERN_IN},
    [FINISH] = {.name = "septa_finish", .handle = STREAM},
    [CONFIRMED] = {.name = "septa_confirmed", .handle = STREAM},
    [IS_CANCELLED] = {.name = "septa_is_cancelled", .handle = STREAM},
    [RESET] = {.name = "septa_reset", .handle = STREAM},
    [RESET_CODE] = {.name = "septa_reset_code", .handle = STREAM, .out_size = sizeof(uint32_t)},
    [CLOSE] = {.name = "septa_close", .handle = STREAM, .other_handle = MAILBOX},
    [RELAYS] = {.name = "septa_relays", .texts = {PEER}},
    [BOOTSTRAP] = {.name = "septa_bootstrap", .texts = {ADDRESSES}},
    [MDNS] = {.name = "septa_mdns", .texts = {INTERFACE}},
    [ACCEPTED_AT] = {.name = "septa_accepted_at", .texts = {IPS, IPS}, .out_size = sizeof(uint64_t)},
    [CONNECTED_FROM] = {.name = "septa_connected_from", .handle = SOCKET, .texts = {IPS}},
    [LOCAL_PORT] = {.name = "septa_local_port", .handle = SOCKET},
    [MULTICAST_RECV] = {.name = "septa_multicast_recv", .texts = {INTERFACE, IPS}, .buffer = BYTES_IN},
    [RELAY_ADDRESSES] = {.name = "septa_relay_addresses", .buffer = TEXT_OUT},
    [CHANNEL] = {.name = "septa_channel", .texts = {NAME}, .out_size = sizeof(uint64_t)},
    [SEND] = {.name = "septa_send", .handle = MAILBOX, .role = A_CHANNEL, .texts = {PEER}, .buffer = PATTERN_IN},
    [FLUSH] =
        {.name = "septa_flush", .handle = MAILBOX, .role = A_CHANNEL, .texts = {PEER}, .out_size = sizeof(uint64_t)},
    [TAKE_RETURNED] = {.name = "septa_take_returned",
                       .handle = MAILBOX,
                       .role = A_CHANNEL,
                       .buffer = BYTES_OUT,
                       .out_size = sizeof(septa_message)},
    [SET_MAX_HANDLERS] = {.name = "septa_set_max_handlers", .handle = MAILBOX, .role = A_NAME_OF_REQUESTS},
    [SET_SERVING] = {.name = "septa_set_serving", .handle = MAILBOX, .role = A_NAME_OF_REQUESTS},
    [SET_AT_LEAST_ONCE] = {.name = "septa_set_at_least_once", .handle = MAILBOX, .role = A_CHANNEL},
    [SUBSCRIBE] = {.name = "septa_subscribe", .texts = {NAME}, .out_size = sizeof(uint64_t)},
    [PUBLISH] = {.name = "septa_publish", .handle = MAILBOX, .role = A_TOPIC, .buffer = PATTERN_IN},
    [SUBSCRIBERS] = {.name = "septa_subscribers", .handle = MAILBOX, .role = A_TOPIC},
    [REQUESTS] = {.name = "septa_requests", .texts = {NAME}, .out_size = sizeof(uint64_t)},
    [REQUEST] = {.name = "septa_request",
                 .handle = MAILBOX,
                 .role = A_NAME_OF_REQUESTS,
                 .texts = {PEER},
                 .buffer = PATTERN_IN,
                 .out_size = sizeof(uint64_t)},
    [RESPOND] = {.name = "septa_respond", .handle = MAILBOX, .role = REQUEST_OF_PEER, .buffer = PATTERN_IN},
    [REFUSE] = {.name = "septa_refuse", .handle = MAILBOX, .role = REQUEST_OF_PEER, .texts = {NAME}},
    [RECEIVE] = {.name = "septa_receive", .handle = MAILBOX, .buffer = BYTES_OUT, .out_size = sizeof(septa_message)},
    [SET_MAILBOX_USER] = {.name = "septa_set_user of a mailbox", .handle = MAILBOX, .other_handle = STREAM},
    [CLOSE_MAILBOX] = {.name = "septa_close of a mailbox", .handle = MAILBOX, .other_handle = STREAM},
    [METRICS] = {.name = "septa_metrics", .buffer = TEXT_OUT},
};

static ptrdiff_t invoke(struct world *world, enum function function, const struct arguments *a) {
    switch (function) {
    case LAST_ERROR: return septa_last_error(a->host, a->buffer, a->len);
    case KEY: return septa_key(a->host, a->buffer, a->len);
    case PEER_ID: return septa_peer_id(a->host, a->buffer, a->len);
    case SET: return septa_set(a->host, a->texts[0], a->value);
    case SERVE: return septa_serve(a->host, a->texts[0]);
    case ANNOUNCE: return septa_announce(a->host, a->texts[0]);
    case START: return septa_start(a->host, a->now);
    case POLL: return septa_poll(a->host, a->now, a->buffer, a->len, a->out);
    case TIMEOUT_MS: return septa_timeout_ms(a->host, a->now);
    case SHUTDOWN: return septa_shutdown_gracefully(a->host, a->now, a->value % MAX_SHUTDOWN_MS);
    case METRICS: return septa_metrics(a->host, a->now, a->buffer, a->len);
    case ACCEPTED: return septa_accepted(a->host, a->now, a->texts[0], (uint16_t)a->value, a->out);
    case CONNECTED: return septa_connected(a->host, a->now, a->number);
    case FAILED: return septa_failed(a->host, a->now, a->number, (int)a->value);
    case RESOLVED: return septa_resolved(a->host, a->now, a->number, a->texts[0]);
    case INTERFACES: return septa_interfaces(a->host, a->now, a->texts[0]);
    case WAKE: return septa_wake(a->host, a->now);
    case RECV: return septa_recv(a->host, a->now, a->number, a->buffer, a->len);
    case SENT: return septa_sent(a->host, a->now, a->number, a->buffer, a->len);
    case WRITABLE: return septa_writable(a->host, a->now, a->number);
    case SET_SOCKET_USER: return septa_set_socket_user(a->host, a->number, a->user);
    case CONNECT: return septa_connect(a->host, a->now, a->texts[0]);
    case KEEP: return septa_keep(a->host, a->now, a->texts[0]);
    case DISCONNECT: return septa_disconnect(a->host, a->now, a->texts[0]);
    case BAN: return septa_ban(a->host, a->now, a->texts[0], a->value);
    case UNBAN: return septa_unban(a->host, a->now, a->texts[0]);
    case PING: return septa_ping(a->host, a->now, a->texts[0]);
    case PEER_INFO: return septa_peer_info(a->host, a->number, (int)choose(world, 8) - 1, a->value, a->buffer, a->len);
    case CONNECT_AND_OPEN: return septa_connect_and_open(a->host, a->now, a->texts[0], a->texts[1], a->user, a->out);
    case OPEN: return septa_open(a->host, a->now, a->texts[0], a->texts[1], a->user, a->out);
    case SET_WAIT_FOR_READY: return septa_set_wait_for_ready(a->host, a->number, (int)(a->number % 2));
    case SET_MAILBOX_USER:
    case SET_USER: return septa_set_user(a->host, a->number, a->user);
    case READ: return septa_read(a->host, a->number, a->buffer, a->len);
    case WRITE: return septa_write(a->host, a->number, a->buffer, a->len);
    case FINISH: return septa_finish(a->host, a->number);
    case CONFIRMED: return septa_confirmed(a->host, a->number);
    case IS_CANCELLED: return septa_is_cancelled(a->host, a->number);
    case RESET: return septa_reset(a->host, a->number, (uint32_t)a->value);
    case RESET_CODE: return septa_reset_code(a->host, a->number, a->out);
    case CLOSE_MAILBOX:
    case CLOSE: return septa_close(a->host, a->number);
    case RELAYS: return septa_relays(a->host, a->texts[0]);
    case BOOTSTRAP: return septa_bootstrap(a->host, a->texts[0]);
    case MDNS: return septa_mdns(a->host, a->texts[0]);
    case ACCEPTED_AT:
        return septa_accepted_at(a->host, a->now, a->texts[0], 1, a->texts[1], (uint16_t)a->value, a->out);
    case CONNECTED_FROM: return septa_connected_from(a->host, a->now, a->number, a->texts[0], (uint16_t)a->value);
    case UNSENT_LIMIT: return septa_unsent_limit(a->host, a->number);
    case LOCAL_PORT: return septa_local_port(a->host, a->number, a->value);
    case MULTICAST_RECV: return septa_multicast_recv(a->host, a->now, a->texts[0], a->texts[1], a->buffer, a->len);
    case RELAY_ADDRESSES: return septa_relay_addresses(a->host, a->buffer, a->len);
    case CHANNEL: return septa_channel(a->host, a->now, a->texts[0], a->out);
    case SEND: return septa_send(a->host, a->now, a->number, a->texts[0], a->buffer, a->len);
    case FLUSH: return septa_flush(a->host, a->number, a->texts[0], a->out);
    case TAKE_RETURNED: return septa_take_returned(a->host, a->number, a->buffer, a->len, a->out);
    case SET_SERVING: return septa_set_serving(a->host, a->number, 1);
    case SET_AT_LEAST_ONCE: return septa_set_at_least_once(a->host, a->number, (int)a->value);
    case SUBSCRIBE: return septa_subscribe(a->host, a->now, a->texts[0], a->out);
    case PUBLISH: return septa_publish(a->host, a->now, a->number, a->buffer, a->len);
    case SUBSCRIBERS: return septa_subscribers(a->host, a->number, a->value);
    case REQUESTS: return septa_requests(a->host, a->now, a->texts[0], a->out);
    case SET_MAX_HANDLERS: return septa_set_max_handlers(a->host, a->number, (size_t)a->value);
    case REQUEST: return septa_request(a->host, a->now, a->number, a->texts[0], a->buffer, a->len, a->value, a->out);
    case RESPOND: return septa_respond(a->host, a->number, a->buffer, a->len);
    case REFUSE: return septa_refuse(a->host, a->number, a->texts[0]);
    case RECEIVE: return septa_receive(a->host, a->number, a->buffer, a->len, a->out);
    default: abort();
    }
}

/* A call with several mistakes can report any of them. */
static bool is_allowed(const struct side *side, enum function function, const struct arguments *a, ptrdiff_t result) {
    bool early = function > START && !side->started;
    bool late = (function == SET || function == RELAYS || function == BOOTSTRAP || function == START) && side->started;
    bool unknown = SIGNATURES[function].handle && (!a->handle || a->handle->stale);
    if (function == TIMEOUT_MS) return a->invalid || early || side->disabled ? result == 0 : result >= -1;
    if (!a->host) return result == SEPTA_INVALID;
    if (side->disabled) return result == side->disabled || (a->invalid && result == SEPTA_INVALID);
    /* The description of a peer can outlive its socket. */
    if (function == PEER_INFO && a->handle) unknown = false;
    switch (result) {
    case SEPTA_BUSY:
    case SEPTA_BROKEN:
    case SEPTA_FORKED: return false;
    case SEPTA_INVALID:
        return a->invalid || a->texts[0] || (function == PUBLISH && a->len > MAX_PUBLISHED) || function == START ||
               function == SENT || function == PEER_INFO || (function == SET_MAX_HANDLERS && a->value == 0);
    case SEPTA_STATE:
        if (a->handle && a->handle->role && !unknown && !early) /* a wrong kind of mailbox */
            return function == RECEIVE ? a->handle->role == REQUEST_OF_PEER
                                       : a->handle->role == A_CHANNEL || a->handle->role == A_NAME_OF_REQUESTS;
        return early || late || function == CONNECTED || function == CONNECTED_FROM || function == RECV ||
               function == SENT || function == RESET_CODE || function == MDNS;
    case SEPTA_UNKNOWN:
        if (function == SET_WAIT_FOR_READY && a->handle && a->handle->role && a->handle->role != OWN_REQUEST)
            return true;
        return unknown || function == SET || function == RESOLVED || function == PEER_INFO || function == LOCAL_PORT;
    default: return result > SEPTA_SYSTEM && !a->invalid && !early && !late && !unknown;
    }
}

/* A cut costs the zero byte and at most three bytes of a character. */
static void check_written_text(const char *text, size_t size, size_t full_len) {
    if (size == 0) return;
    check_text(text, size);
    CHECK(full_len < size ? strlen(text) == full_len : strlen(text) + 4 >= size);
}

static void record_on_handle(struct coverage *coverage, enum function function, const struct arguments *a,
                             size_t result) {
    struct handle *handle = a->handle;
    const uint8_t *bytes = a->buffer;
    switch (function) {
    case SENT:
        handle->unanswered = false;
        handle->full |= a->len > 0;
        break;
    case SET_SOCKET_USER:
    case SET_MAILBOX_USER:
    case SET_USER: handle->user = a->user; break;
    case READ:
        CHECK(result <= a->len);
        handle->awaits_readable = false;
        if (handle->foreign) break;
        for (size_t i = 0; i < result; i++) CHECK(bytes[i] == pattern(handle->read + i));
        handle->read += result;
        coverage->bytes_read += result;
        coverage->ends_read += result == 0;
        break;
    case WRITE:
        CHECK(result <= a->len && (a->len == 0 || (result > 0 && !handle->finished && !handle->aborted)));
        handle->written += result;
        handle->awaits_writable = false;
        break;
    case FINISH: handle->finished = true; break;
    case RESET: handle->aborted = true; break;
    case RESOLVED:
    case RESPOND:
    case REFUSE:
    case CLOSE_MAILBOX:
    case CLOSE: handle->stale = true; break;
    default: break;
    }
}

/* The same name gives the same handle. */
static void record_name(struct side *side, enum role role, const struct arguments *a) {
    const struct handle *known = find_handle(side, MAILBOX, *(uint64_t *)a->out);
    if (known) CHECK(known->role == role && !known->stale);
    else add_mailbox(side, role, *(uint64_t *)a->out);
}

static void record_message(struct world *world, struct side *side, const struct arguments *a) {
    const septa_message *message = a->out;
    if (a->handle && a->handle->role == A_FLUSH) {
        CHECK(message->len == 0);
        return;
    }
    CHECK(message->len <= a->len && strcmp(message->peer, side->other->peer) == 0);
    for (size_t i = 0; i < message->len; i++) CHECK(((const uint8_t *)a->buffer)[i] == pattern(i));
    CHECK(a->handle && (message->request != 0) == (a->handle->role == A_NAME_OF_REQUESTS));
    if (message->request) add_mailbox(side, REQUEST_OF_PEER, message->request);
    world->coverage->messages++;
}

static void record_success(struct world *world, struct side *side, enum function function, const struct arguments *a,
                           size_t result) {
    if (SIGNATURES[function].buffer == TEXT_OUT) check_written_text(a->buffer, a->len, result);
    if (a->handle) record_on_handle(world->coverage, function, a, result);
    switch (function) {
    case KEY: CHECK(result == SEPTA_KEY_SIZE); break;
    case START: side->started = true; break;
    case PING: side->awaits_pong = true; break;
    case CHANNEL: record_name(side, A_CHANNEL, a); break;
    case SUBSCRIBE: record_name(side, A_TOPIC, a); break;
    case REQUESTS: record_name(side, A_NAME_OF_REQUESTS, a); break;
    case REQUEST: add_mailbox(side, OWN_REQUEST, *(uint64_t *)a->out); break;
    case FLUSH:
        add_mailbox(side, A_FLUSH, *(uint64_t *)a->out);
        side->handles->awaits_receivable = !side->stopped;
        break;
    case RECEIVE: record_message(world, side, a); break;
    case ACCEPTED_AT:
    case ACCEPTED: add_handle(side, SOCKET, *(uint64_t *)a->out); break;
    case CONNECT_AND_OPEN:
    case OPEN: {
        struct handle *stream = add_handle(side, STREAM, *(uint64_t *)a->out);
        stream->user = a->user;
        stream->foreign = strcmp(a->texts[1], PROTOCOL) != 0;
        break;
    }
    case POLL: {
        const septa_event *event = a->out;
        if (result == 0) break;
        CHECK(event->kind == (int)result &&
              ((result != SEPTA_SEND && result != SEPTA_MULTICAST) || event->value <= a->len));
        handle_event(world, side, event, a->buffer, (enum answer)choose(world, ANSWERS));
        break;
    }
    default: break;
    }
}

static void call(struct world *world, struct side *side, enum function function) {
    struct arguments a = choose_arguments(world, side, &SIGNATURES[function]);
    ptrdiff_t result = invoke(world, function, &a);
    if (!is_allowed(side, function, &a, result)) {
        (void)fprintf(stderr, "check failed: %s must not return %td here\n", SIGNATURES[function].name, result);
        abort();
    }
    if (result >= 0) {
        world->coverage->succeeded[function]++;
        record_success(world, side, function, &a, (size_t)result);
    } else {
        world->coverage->failed[function]++;
        world->coverage->errors[-result]++;
        if (a.handle && !a.invalid && function == READ) a.handle->awaits_readable = result == SEPTA_BLOCKED;
        if (a.handle && !a.invalid && function == WRITE) a.handle->awaits_writable = result == SEPTA_BLOCKED;
        if (a.handle && (function == RESPOND || function == REFUSE))
            a.handle->stale |= result == SEPTA_LIMIT || result == SEPTA_LOST;
    }
    if (a.handle && !a.invalid && function == RECEIVE) a.handle->awaits_receivable = result == SEPTA_BLOCKED;
    free_arguments(&a);
}

/* Makes a call without consuming the input. */
static void call_in_passing(struct world *world, struct side *side, enum function function) {
    const uint8_t *input = world->input;
    size_t input_len = world->input_len;
    call(world, side, function);
    world->input = input;
    world->input_len = input_len;
}

void call_each_function(struct world *world, struct side *side) {
    for (enum function function = 0; function < FUNCTIONS; function++) call(world, side, function);
}

/* The functions that need no host. A stored key, damaged or not, gives the same peer id or no host. */
static void call_without_host(struct world *world, const struct side *side) {
    CHECK(strcmp(septa_version(), SEPTA_VERSION) == 0);
    check_text(septa_strerror((int)choose(world, 64) - 32), SEPTA_TEXT_SIZE);
    CHECK(septa_new(nullptr, 0, nullptr, nullptr) == SEPTA_INVALID);

    uint8_t stored[SEPTA_KEY_SIZE + 8] = {0};
    CHECK(septa_key(side->host, stored, SEPTA_KEY_SIZE) == SEPTA_KEY_SIZE);
    size_t mistake = choose(world, 3);
    size_t len = mistake == 1 ? 1 + choose(world, sizeof stored) : SEPTA_KEY_SIZE;
    if (mistake == 2) stored[choose(world, len)] ^= 1;
    uint8_t *key = memcpy(allocate(len), stored, len);
    septa_host *host;
    int result = septa_new(key, len, nullptr, &host);
    free(key);
    char peer[SEPTA_PEER_SIZE];
    if (result == SEPTA_OK) {
        CHECK(septa_peer_id(host, peer, sizeof peer) > 0 && strcmp(peer, side->peer) == 0);
    } else {
        CHECK(mistake && result == SEPTA_INVALID && !host);
    }
    septa_free(host);
}

/* By chance alone, a random answer would rarely meet a request that is waiting for one. */
static void poll_and_answer(struct world *world, struct side *side) {
    call(world, side, POLL);
    const struct handle *handle = side->handles;
    while (handle && (handle->stale || handle->type >= STREAM)) handle = handle->older;
    if (!handle || (handle->remote && !handle->unanswered)) return;
    enum function answer = handle->type == LOOKUP ? RESOLVED : world->input_len % 2 ? CONNECTED : CONNECTED_FROM;
    /* The answers do not consume the input, so a change in the number of requests does not shift all later calls. */
    const uint8_t *input = world->input;
    size_t input_len = world->input_len;
    for (int i = 0; i < 3; i++) call(world, side, handle->unanswered ? SENT : answer);
    world->input = input;
    world->input_len = input_len;
}

/* By chance alone, a request would rarely reach a peer that has its name, and be received before it is cancelled. */
static void exchange_message(struct world *world, struct side *side) {
    static const enum function OPENING[] = {CHANNEL, SUBSCRIBE, REQUESTS, REQUESTS};
    static const enum function SENDING[] = {SEND, PUBLISH, REQUEST, REQUEST};
    static const enum function ANSWERING[] = {RECEIVE, SUBSCRIBERS, RESPOND, REFUSE};
    size_t kind = choose(world, COUNT(OPENING));
    call(world, side, OPENING[kind]);
    call(world, side->other, OPENING[kind]);
    call(world, side, SENDING[kind]);
    if (SENDING[kind] == SEND) {
        call_in_passing(world, side, SET_AT_LEAST_ONCE);
        call_in_passing(world, side, FLUSH);
        call_in_passing(world, side, TAKE_RETURNED);
    }
    if (SENDING[kind] == REQUEST) {
        call_in_passing(world, side->other, SET_MAX_HANDLERS);
        call_in_passing(world, side->other, SET_SERVING);
    }
    world_settle(world);
    for (int i = 0; i < 3; i++) call(world, side->other, RECEIVE);
    call(world, side->other, ANSWERING[kind]);
    call(world, side, RECEIVE);
}

/* Favours calls on streams, because most of the others soon end a connection. */
static void step(struct world *world) {
    static const enum function COMMON[] = {OPEN,  OPEN,  READ,   READ,  READ,       WRITE,
                                           WRITE, WRITE, FINISH, CLOSE, RESET_CODE, PEER_INFO};
    struct side *side = &world->sides[choose(world, 2)];
    size_t action = choose(world, 128);
    if (action < 4) {
        exchange_message(world, side);
    } else if (action < 56) {
        call(world, side, COMMON[choose(world, COUNT(COMMON))]);
    } else if (action < 96) {
        enum function function = (enum function)choose(world, METRICS + 1);
        if (function == SHUTDOWN && choose(world, 16) != 0) return;
        call(world, side, function);
        if (function == FINISH) call_in_passing(world, side, CONFIRMED);
        if (function == RESET) call_in_passing(world, side->other, IS_CANCELLED);
        if (function == WRITABLE) call_in_passing(world, side, UNSENT_LIMIT);
        if (function == OPEN) call_in_passing(world, side, CONNECT_AND_OPEN);
        if (function == SET_USER) call_in_passing(world, side, SET_WAIT_FOR_READY);
        if (function == MDNS) call_in_passing(world, side, INTERFACES);
        if (function == RESOLVED) call_in_passing(world, side, WAKE);
        if (function == SHUTDOWN && world->input_len % 2) call_in_passing(world, side, SHUTDOWN);
    } else if (action < 106) {
        poll_and_answer(world, side);
    } else if (action < 118) {
        world_settle(world);
    } else if (action < 123) {
        world_connect(world);
    } else if (action < 127) {
        world->now += MILLISECOND << choose(world, 18);
    } else {
        call_without_host(world, side);
    }
}

void misuse_run(const uint8_t *input, size_t len, struct coverage *coverage) {
    struct coverage ignored = {0};
    struct world world = {.input = input, .input_len = len, .coverage = coverage ? coverage : &ignored};
    world_create(&world);
    world.now = (uint64_t)choose(&world, 4) << 61;
    size_t ending = choose(&world, 4);
    for (size_t i = choose(&world, 4); i > 0; i--) call(&world, &world.sides[i % 2], SET);
    size_t extra = choose(&world, 8);
    if (extra < 3) call(&world, &world.sides[0], (enum function)(RELAYS + extra));
    if (choose(&world, 2) == 0) world_connect(&world);
    while (world.input_len > 0) step(&world);
    if (ending == 0) { /* the latest time that a host accepts */
        CHECK(septa_shutdown_gracefully(world.sides[0].host, UINT64_MAX, 0) < 0);
        world.now = INT64_MAX;
        call_each_function(&world, &world.sides[0]);
    } else if (ending > 1) {
        world_stop(&world);
    }
    world_free(&world);
}

static bool occurred(size_t count, const char *situation, const char *name) {
    if (count == 0) (void)fprintf(stderr, "never occurred: %s %s\n", situation, name);
    return count > 0;
}

void check_coverage(const struct coverage *coverage) {
    bool complete = occurred(coverage->bytes_read, "data of", PROTOCOL);
    complete &= occurred(coverage->ends_read, "end of", PROTOCOL);
    complete &= occurred(coverage->messages, "data of", "a message");
    size_t calls = 0;
    for (int function = 0; function < FUNCTIONS; function++) {
        /* That takes a relay, which is a third host. main.c covers a message that is handed back. */
        if (function != RELAY_ADDRESSES && function != TAKE_RETURNED)
            complete &= occurred(coverage->succeeded[function], "success of", SIGNATURES[function].name);
        complete &= occurred(coverage->failed[function], "failure of", SIGNATURES[function].name);
        calls += coverage->succeeded[function] + coverage->failed[function];
    }
    for (int error = SEPTA_BLOCKED; error > SEPTA_SYSTEM; error--) {
        if (error == SEPTA_BUSY || error == SEPTA_BROKEN || error == SEPTA_FORKED) continue;
        complete &= occurred(coverage->errors[-error], "error", septa_strerror(error));
    }
    static const int LAST_OF_TEN[] = {SEPTA_MULTICAST, SEPTA_PONG, SEPTA_NEGOTIATED, SEPTA_UNDELIVERED,
                                      SEPTA_RECOVERED};
    for (int kind = SEPTA_CONNECT; kind <= SEPTA_RECOVERED; kind++) {
        if (kind > LAST_OF_TEN[kind / 10]) continue;
        char number[16];
        (void)snprintf(number, sizeof number, "%d", kind);
        complete &= occurred(coverage->events[kind], "event", number);
    }
    CHECK(complete);
    printf("%zu random calls, %zu connections opened, %zu streams accepted, %zu bytes read\n", calls,
           coverage->events[SEPTA_OPENED] / 2, coverage->events[SEPTA_ACCEPTED], coverage->bytes_read);
}
