#include "arguments.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PICK(world, array) (array)[choose(world, COUNT(array))]

static const uint64_t VALUES[] = {0, 0, 1, 2, 3, 100, 4001, 262144, INT32_MAX, UINT32_MAX, INT64_MAX, UINT64_MAX};
static const size_t LENGTHS[] = {100,
                                 0,
                                 1,
                                 2,
                                 32,
                                 SEPTA_MIN_BUFFER - 1,
                                 SEPTA_MIN_BUFFER,
                                 SEPTA_KEY_SIZE - 1,
                                 SEPTA_KEY_SIZE,
                                 1000,
                                 5000,
                                 5000,
                                 5000,
                                 SEPTA_BUFFER + 1};
static const char *const PEER_PREFIXES[] = {
    "",
    "/ip4/192.0.2.2/tcp/4001/p2p/",
    "/ip6/2001:db8::2/tcp/1/p2p/",
    "/dns/example.com/tcp/4001/p2p/",
    "/dns4/example.org/tcp/1/p2p/",
    "/ip4/192.0.2.2/udp/1/quic-v1/p2p/",
    "/ip4/192.0.2.3/tcp/1/p2p/QmYyQSo1c1Ym7orWxLYvCrM2EmxFTANf8wXmmE7DWjhx5N/p2p-circuit/p2p/"};
static const char *const NAMES[] = {"chat", "chat", "chat", "other"};
static const char *const INTERFACES[] = {"192.0.2.1%2/24", "2001:db8::1%2/64", "192.0.2.1%0/255 ::%1/0", ""};
static const char *const PROTOCOLS[] = {
    PROTOCOL,   PROTOCOL,        PROTOCOL,           PROTOCOL,         PROTOCOL,
    "/other/1", "/\xe2\x82\xac", "/ipfs/ping/1.0.0", "/ipfs/id/1.0.0", "/ipfs/id/push/1.0.0"};
static const char *const IP_LISTS[] = {
    "192.0.2.1", "2001:db8::1", "::ffff:192.0.2.1", "192.0.2.3 2001:db8::3", "0.0.0.0", ""};
static const char *const ADDRESS_LISTS[] = {"/ip4/192.0.2.1/tcp/4001", "/ip6/::/tcp/0  /dns/example.com/tcp/1", ""};
static const char *const SETTINGS[] = {"max_connections",
                                       "max_inbound",
                                       "max_per_prefix",
                                       "max_pending_inbound",
                                       "max_pending_per_prefix",
                                       "connect_burst",
                                       "connect_interval_ms",
                                       "handshake_burst",
                                       "handshake_interval_ms",
                                       "max_dials",
                                       "dial_timeout_ms",
                                       "upgrade_timeout_ms",
                                       "negotiation_timeout_ms",
                                       "write_stall_timeout_ms",
                                       "drain_timeout_ms",
                                       "max_streams",
                                       "max_held_streams",
                                       "send_quota",
                                       "max_window",
                                       "memory_budget",
                                       "hole_punching",
                                       "allow_limited_relays",
                                       "serve_relay"};

/* Most arguments are right, or few calls would get past the first check. */
static bool rarely(struct world *world) { return choose(world, 32) == 31; }

static const char *plausible_text(struct world *world, enum text_type type) {
    switch (type) {
    case PEER: return PICK(world, PEER_PREFIXES);
    case PROTOCOL_NAME: return PICK(world, PROTOCOLS);
    case IPS: return PICK(world, IP_LISTS);
    case ADDRESSES: return PICK(world, ADDRESS_LISTS);
    case NAME: return PICK(world, NAMES);
    case INTERFACE: return PICK(world, INTERFACES);
    default: return PICK(world, SETTINGS);
    }
}

static char *choose_text(struct world *world, const struct side *side, enum text_type type, bool *invalid) {
    char text[2048];
    const char *peer = "";
    if (type == PEER) peer = rarely(world) ? side->peer : side->other->peer;
    size_t len = (size_t)snprintf(text, sizeof text, "%s%s", plausible_text(world, type), peer);
    switch (choose(world, 32)) {
    case 1: *invalid = true; return nullptr;
    case 2: /* not UTF-8 */
        *invalid = true;
        text[len++] = '\xff';
        break;
    case 3: len = choose(world, len + 1); break;
    case 4: {
        size_t at = choose(world, len + 1);
        text[at] = (char)choose(world, 256);
        break;
    }
    case 5:
        len = choose(world, 64);
        for (size_t i = 0; i < len; i++) text[i] = (char)choose(world, 128);
        break;
    case 6: /* a long list */
        text[len++] = ' ';
        for (; 2 * len < sizeof text; len *= 2) memcpy(text + len, text, len);
        break;
    case 7: /* characters of two bytes, which an event or an error must not split */
        while (len < SEPTA_TEXT_SIZE) {
            text[len++] = '\xc3';
            text[len++] = '\xa9';
        }
        break;
    default: break;
    }
    text[len] = 0;
    return memcpy(allocate(len + 1), text, len + 1);
}

/* Usually a recent handle. Otherwise a stale one, one of another type or host, or an invented one. */
static uint64_t choose_number(struct world *world, const struct side *side, enum handle_type type, enum role role) {
    size_t mistake = choose(world, 24);
    if (mistake == 1) return PICK(world, VALUES);
    if (mistake == 2) side = side->other;
    size_t age = choose(world, 4);
    uint64_t number = 0;
    for (const struct handle *handle = side->handles; handle; handle = handle->older) {
        if ((handle->type != type) != (mistake == 3) || handle->stale != (mistake == 4)) continue;
        if (role && handle->role != role && mistake != 3 && mistake != 6) continue;
        number = handle->number;
        if (age-- == 0) break;
    }
    return mistake == 5 ? number ^ (UINT64_C(1) << choose(world, 64)) : number;
}

static void choose_buffer(struct world *world, const struct signature *signature, struct arguments *arguments) {
    size_t len = arguments->len = PICK(world, LENGTHS);
    arguments->invalid |= len < signature->min_len;
    if (len == 0) return;
    if (rarely(world)) {
        arguments->invalid = true;
        return;
    }
    uint8_t *bytes = arguments->buffer = allocate(len);
    if (signature->buffer == BYTES_IN) {
        memset(bytes, 0, len);
        for (size_t i = 0, chosen = choose(world, 32); i < len && i < chosen; i++)
            bytes[i] = (uint8_t)choose(world, 256);
    } else if (signature->buffer == PATTERN_IN) {
        size_t offset = arguments->handle ? arguments->handle->written : 0;
        for (size_t i = 0; i < len; i++) bytes[i] = pattern(offset + i);
    }
    if (rarely(world)) { /* the -1 of a failed read(), passed on unchecked */
        arguments->len = SIZE_MAX;
        arguments->invalid = true;
    }
}

struct arguments choose_arguments(struct world *world, const struct side *side, const struct signature *signature) {
    struct arguments arguments = {0};
    size_t mistake = choose(world, 64);
    arguments.host = mistake == 1 ? nullptr : side->host;
    arguments.now = mistake == 2 ? world->now / 2 : world->now;
    arguments.out = mistake == 3 ? nullptr : allocate(signature->out_size);
    arguments.invalid = !arguments.host || (signature->out_size && !arguments.out);
    arguments.value = PICK(world, VALUES);
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): a wild pointer, so that following it crashes. */
    arguments.user = (void *)(uintptr_t)arguments.value;
    if (signature->handle) {
        arguments.number = choose_number(world, side, signature->handle, signature->role);
        arguments.handle = find_handle(side, signature->handle, arguments.number);
        if (!arguments.handle) arguments.handle = find_handle(side, signature->other_handle, arguments.number);
        if (arguments.handle && signature->role && arguments.handle->role != signature->role)
            arguments.handle = nullptr;
    }
    for (int i = 0; i < 2 && signature->texts[i]; i++)
        arguments.texts[i] = choose_text(world, side, signature->texts[i], &arguments.invalid);
    if (signature->buffer) choose_buffer(world, signature, &arguments);
    return arguments;
}

void free_arguments(struct arguments *arguments) {
    free(arguments->texts[0]);
    free(arguments->texts[1]);
    free(arguments->buffer);
    free(arguments->out);
}
