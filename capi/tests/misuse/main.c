/* Uses libsepta wrongly, and aborts if it breaks a promise of septa.h. capi/sanitize builds and runs this.
 *
 *     misuse RUNS [FILE...]    random calls from RUNS fixed seeds, inputs of the fuzzer, threads, a panic and a fork
 */
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "calls.h"

/* Panics inside a call. Only in a library with the feature `test-panic`. */
int septa_test_panic(septa_host *host);

enum { INPUT_SIZE = 4096, WRITES_PER_THREAD = 1000, HANGS_MS = 60000 };

/* Knuth's linear congruential generator, so that a seed means the same with any C library. */
static void fill_randomly(uint8_t input[INPUT_SIZE], uint64_t state) {
    for (size_t i = 0; i < INPUT_SIZE; i++) {
        state = (state * UINT64_C(6364136223846793005)) + UINT64_C(1442695040888963407);
        input[i] = (uint8_t)(state >> 56);
    }
}

static void run_seed(uint64_t seed, struct coverage *coverage) {
    uint8_t input[INPUT_SIZE];
    fill_randomly(input, seed);
    misuse_run(input, sizeof input, coverage);
}

static void run_file(const char *path, struct coverage *coverage) {
    uint8_t input[INPUT_SIZE];
    FILE *file = fopen(path, "rb");
    CHECK(file);
    size_t len = fread(input, 1, sizeof input, file);
    CHECK(!ferror(file) && fclose(file) == 0);
    misuse_run(input, len, coverage);
}

/* Two connected hosts with a stream from the first to the second. */
struct fixture {
    struct world world;
    struct coverage coverage;
    uint8_t input[INPUT_SIZE];
    septa_host *host;
    uint64_t stream;
    atomic_bool done;
};

static void set_up(struct fixture *fixture) {
    *fixture =
        (struct fixture){.world = {.input = fixture->input, .input_len = INPUT_SIZE, .coverage = &fixture->coverage}};
    struct world *world = &fixture->world;
    fill_randomly(fixture->input, 0);
    world_create(world);
    world_connect(world);
    fixture->host = world->sides[0].host;
    CHECK(septa_open(fixture->host, world->now, world->sides[1].peer, PROTOCOL, nullptr, &fixture->stream) == SEPTA_OK);
    add_handle(&world->sides[0], STREAM, fixture->stream);
}

/* Checks that the stream delivers exactly `len` bytes, and that the hosts can still shut down. */
static void tear_down(struct fixture *fixture, size_t len) {
    const struct side *reader = &fixture->world.sides[1];
    world_settle(&fixture->world);
    uint8_t byte;
    size_t received = 0;
    while (septa_read(reader->host, reader->handles->number, &byte, 1) == 1) received++;
    CHECK(received == len);
    world_stop(&fixture->world);
    world_free(&fixture->world);
}

static void check_disabled(struct fixture *fixture, int error) {
    struct world *world = &fixture->world;
    world->sides[0].disabled = error;
    while (world->input_len > 0) call_each_function(world, &world->sides[0]);
    world_free(world);
    run_seed(0, nullptr); /* new hosts work */
}

/* Continues until the threads have collided. The flag is relaxed, so that only the library orders their accesses. */
static void *contend(void *argument) {
    struct fixture *fixture = argument;
    int written = 0;
    while (written < WRITES_PER_THREAD || !atomic_load_explicit(&fixture->done, memory_order_relaxed)) {
        ptrdiff_t result = septa_set_user(fixture->host, fixture->stream, &written);
        if (result == SEPTA_OK && written < WRITES_PER_THREAD)
            result = septa_write(fixture->host, fixture->stream, (const uint8_t *)"x", 1);
        CHECK(result >= 0 || result == SEPTA_BUSY);
        written += result == 1;
        if (result == SEPTA_BUSY) {
            atomic_store_explicit(&fixture->done, true, memory_order_relaxed);
            sched_yield();
        }
        /* Errors are stored in the host too. */
        CHECK(septa_serve(fixture->host, nullptr) < 0);
    }
    run_seed(0, nullptr); /* hosts of one thread are never busy */
    return nullptr;
}

static void two_threads() {
    struct fixture fixture;
    set_up(&fixture);
    pthread_t threads[2];
    for (int i = 0; i < 2; i++) CHECK(pthread_create(&threads[i], nullptr, contend, &fixture) == 0);
    for (int i = 0; i < 2; i++) CHECK(pthread_join(threads[i], nullptr) == 0);
    CHECK(septa_set_user(fixture.host, fixture.stream, nullptr) == SEPTA_OK);
    tear_down(&fixture, COUNT(threads) * WRITES_PER_THREAD);
}

static void forced_panic() {
    struct fixture fixture;
    set_up(&fixture);
    CHECK(septa_test_panic(fixture.host) == SEPTA_BROKEN);
    CHECK(septa_serve(fixture.world.sides[1].host, PROTOCOL) == 0);
    check_disabled(&fixture, SEPTA_BROKEN);
}

/* A byte is waiting to be encrypted, which only the parent may do. */
static void forked_child() {
    struct fixture fixture;
    set_up(&fixture);
    CHECK(septa_write(fixture.host, fixture.stream, (const uint8_t *)"x", 1) == 1);
    CHECK(fflush(stdout) == 0);
    pid_t child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        check_disabled(&fixture, SEPTA_FORKED);
        exit(EXIT_SUCCESS); /* _exit would skip the search for leaks */
    }
    int status;
    CHECK(waitpid(child, &status, 0) == child && WIFEXITED(status) && WEXITSTATUS(status) == 0);
    tear_down(&fixture, 1);
}

static void pass_seconds(struct world *world, uint64_t seconds) {
    world->now += seconds * 1000 * MILLISECOND;
    world_settle(world);
}

/* Returns the outcome that a flush to the other side has after a second. */
static int flush(struct world *world, struct side *side, uint64_t channel) {
    uint64_t handle;
    CHECK(septa_flush(side->host, channel, side->other->peer, &handle) == SEPTA_OK);
    add_mailbox(side, A_FLUSH, handle);
    pass_seconds(world, 1);
    septa_message message;
    return septa_receive(side->host, handle, nullptr, 0, &message);
}

/* Events that need minutes and a certain order, and a buffer that is too short. */
static void late_peer(struct coverage *coverage) {
    struct world world = {.coverage = coverage};
    world_create(&world);
    struct side *side = &world.sides[0], *late = &world.sides[1];
    CHECK(septa_bootstrap(side->host, "/ip4/192.0.2.2/tcp/4001") == SEPTA_OK);
    CHECK(septa_mdns(side->host, "192.0.2.1%2/24") == SEPTA_OK);
    side->started = septa_start(side->host, 0) == SEPTA_OK;
    uint64_t channel, theirs;
    CHECK(septa_channel(side->host, 0, "chat", &channel) == SEPTA_OK);
    add_mailbox(side, A_CHANNEL, channel);
    CHECK(septa_send(side->host, 0, channel, late->peer, (const uint8_t *)"lost", 4) == SEPTA_OK);
    for (int i = 0; i < 12; i++) pass_seconds(&world, 60);
    late->started = septa_start(late->host, world.now) == SEPTA_OK;
    CHECK(septa_channel(late->host, world.now, "chat", &theirs) == SEPTA_OK);
    add_mailbox(late, A_CHANNEL, theirs);
    CHECK(septa_send(side->host, world.now, channel, late->peer, (const uint8_t *)"hello", 5) == SEPTA_OK);
    for (int i = 0; i < 8; i++) pass_seconds(&world, 60);
    septa_message message;
    uint8_t *data = allocate(5);
    CHECK(septa_receive(late->host, theirs, nullptr, 5, &message) == SEPTA_INVALID);
    CHECK(septa_receive(late->host, theirs, data + 1, 4, &message) == SEPTA_LIMIT && message.len == 5);
    CHECK(septa_take_returned(side->host, channel, data + 2, 3, &message) == SEPTA_LIMIT && message.len == 4);
    CHECK(septa_take_returned(side->host, channel, data + 1, 4, &message) == 0 && memcmp(data + 1, "lost", 4) == 0);
    CHECK(flush(&world, side, channel) == SEPTA_LOST);
    /* A message that did not fit is not acknowledged. */
    CHECK(flush(&world, side, channel) == SEPTA_BLOCKED);
    CHECK(septa_receive(late->host, theirs, data, 5, &message) == SEPTA_OK && memcmp(data, "hello", 5) == 0);
    CHECK(septa_receive(late->host, theirs, data, 5, &message) == SEPTA_BLOCKED);
    CHECK(flush(&world, side, channel) == SEPTA_OK);
    free(data);
    world_stop(&world);
    world_free(&world);
}

/* Runs a query to its end, and returns the outcome of receiving its first result. */
static int first_result(struct world *world, uint64_t query, uint8_t *data, size_t len, septa_message *message) {
    struct side *side = &world->sides[0];
    add_mailbox(side, OWN_REQUEST, query);
    pass_seconds(world, 1);
    return septa_receive(side->host, query, data, len, message);
}

/* Wrong arguments of the DHT, and a value in a buffer that ends where it does. */
static void dht_queries() {
    static const uint8_t KEY[] = {'k', 0, 'y'};
    struct coverage coverage = {0};
    struct world world = {.coverage = &coverage};
    world_create(&world);
    septa_host *host = world.sides[0].host;
    uint64_t dht, query;
    CHECK(septa_dht(host, 0, "office", SEPTA_DHT_CLIENT, &dht) == SEPTA_STATE);
    world_connect(&world);
    CHECK(septa_dht(world.sides[1].host, world.now, "office", SEPTA_DHT_SERVER, &dht) == SEPTA_OK);
    CHECK(septa_dht(host, world.now, nullptr, SEPTA_DHT_CLIENT, &dht) == SEPTA_INVALID);
    CHECK(septa_dht(host, world.now, "office", -1, &dht) == SEPTA_INVALID);
    CHECK(septa_dht(host, world.now, "office", SEPTA_DHT_CLIENT, &dht) == SEPTA_OK);
    pass_seconds(&world, 5);

    CHECK(septa_dht_put(host, world.now, dht, KEY, sizeof KEY, nullptr, 1, 1, &query) == SEPTA_INVALID);
    CHECK(septa_dht_get(host, world.now, dht, KEY, sizeof KEY, 0, nullptr) == SEPTA_INVALID);
    CHECK(septa_dht_provide(host, world.now, dht, KEY, SIZE_MAX, &query) == SEPTA_INVALID);
    CHECK(septa_dht_find_providers(host, world.now, dht + 1, KEY, sizeof KEY, 1, &query) == SEPTA_UNKNOWN);
    CHECK(septa_dht_find_peer(host, world.now, dht, nullptr, &query) == SEPTA_INVALID);
    CHECK(septa_dht_withdraw(host, dht, nullptr, 0) == SEPTA_INVALID);

    septa_message message;
    uint8_t *data = allocate(5);
    CHECK(septa_dht_put(host, world.now, dht, KEY, sizeof KEY, (const uint8_t *)"hello", 5, 1, &query) == SEPTA_OK);
    CHECK(first_result(&world, query, nullptr, 0, &message) == SEPTA_OK);
    CHECK(septa_dht_withdraw(host, dht, KEY, sizeof KEY) == SEPTA_OK);
    CHECK(septa_dht_get(host, world.now, dht, KEY, sizeof KEY, 0, &query) == SEPTA_OK);
    CHECK(first_result(&world, query, data + 1, 4, &message) == SEPTA_LIMIT && message.len == 5);
    CHECK(septa_receive(host, query, data, 5, &message) == SEPTA_OK && memcmp(data, "hello", 5) == 0);
    CHECK(septa_receive(host, query, data, 5, &message) == SEPTA_ENDED);
    free(data);
    world_free(&world);
}

/* Wrong arguments, and datagrams of random bytes in buffers that end where they do. */
static void wrong_datagrams() {
    struct coverage coverage = {0};
    struct world world = {.coverage = &coverage};
    world_create(&world);
    septa_host *host = world.sides[0].host;
    uint64_t socket;
    CHECK(septa_udp_socket(host, "192.0.2.1", 4001, 1, &socket) == SEPTA_STATE);
    CHECK(septa_start(host, 0) == SEPTA_OK);
    CHECK(septa_websocket(host, "/ip4/0.0.0.0/tcp/1/ws", nullptr, "") == SEPTA_INVALID);
    CHECK(septa_websocket(host, "/ip4/0.0.0.0/tcp/1/tls/ws", "", "") == SEPTA_INVALID);
    CHECK(septa_websocket(host, "/ip4/0.0.0.0/tcp/1/ws", "example.com", "::1 10.0.0.0/8") == SEPTA_OK);
    CHECK(septa_udp_socket(nullptr, "192.0.2.1", 4001, 1, &socket) == SEPTA_INVALID);
    CHECK(septa_udp_socket(host, nullptr, 4001, 1, &socket) == SEPTA_INVALID);
    CHECK(septa_udp_socket(host, "192.0.2.1", 4001, 1, nullptr) == SEPTA_INVALID);
    CHECK(septa_udp_socket(host, "192.0.2.1", 4001, 1, &socket) == SEPTA_OK);
    CHECK(septa_udp_recv(host, 0, socket, "192.0.2.2", 1, nullptr, 1) == SEPTA_INVALID);
    CHECK(septa_udp_recv(host, 0, socket, nullptr, 1, nullptr, 0) == SEPTA_INVALID);
    CHECK(septa_udp_recv(host, 0, socket + 1, "192.0.2.2", 1, nullptr, 0) == SEPTA_UNKNOWN);
    CHECK(septa_udp_recv(host, 0, socket, "192.0.2.2", 1, nullptr, 0) == SEPTA_OK);
    CHECK(septa_udp_recv_at(host, 0, socket, "192.0.2.2", 1, nullptr, nullptr, 0) == SEPTA_INVALID);
    CHECK(septa_udp_source(host, nullptr, 1) == SEPTA_INVALID);
    CHECK(septa_udp_may_fragment(host, 0) == SEPTA_OK);
    CHECK(septa_swarm_key(host, nullptr, 32) == SEPTA_INVALID);
    CHECK(septa_noise_protocol(host, nullptr) == SEPTA_INVALID);
    CHECK(septa_protocol_version(host, nullptr) == SEPTA_INVALID);
    uint8_t input[INPUT_SIZE], *out = allocate(1452);
    int replies = 0;
    for (size_t len = 1; len <= INPUT_SIZE; len += 7) {
        fill_randomly(input, len);
        uint8_t *data = memcpy(allocate(len), input, len);
        CHECK(septa_udp_recv(host, len * MILLISECOND, socket, "192.0.2.2", 1, data, len) == SEPTA_OK);
        free(data);
        septa_event event;
        while (septa_poll(host, len * MILLISECOND, out, 1452, &event) == SEPTA_SEND_UDP) {
            CHECK(event.socket == socket && event.value <= 1452 && strcmp(event.text, "192.0.2.2") == 0);
            replies++;
        }
    }
    CHECK(replies > 0);
    free(out);
    world_free(&world);
}

static septa_host *started_host() {
    septa_host *host;
    CHECK(septa_new(nullptr, 0, nullptr, &host) == SEPTA_OK && septa_start(host, 0) == SEPTA_OK);
    return host;
}

/* The calls for the library's sockets, out of order, with wrong arguments, and mixed with those for one's own. */
static void library_sockets_misused() {
    septa_host *host;
    septa_event event;
    uint64_t socket;
    char address[SEPTA_TEXT_SIZE], *cut = allocate(5);
    CHECK(septa_open_sockets(nullptr) == SEPTA_INVALID);
    CHECK(septa_listen(nullptr, "127.0.0.1:0", nullptr, 0) == SEPTA_INVALID);
    CHECK(septa_pump(nullptr, 0, &event) == SEPTA_INVALID);

    CHECK(septa_new(nullptr, 0, nullptr, &host) == SEPTA_OK);
    CHECK(septa_open_sockets(host) == SEPTA_STATE);
    CHECK(septa_start(host, 0) == SEPTA_OK);
    CHECK(septa_pump(host, 0, &event) == SEPTA_STATE);
    CHECK(septa_listen(host, "127.0.0.1:0", nullptr, 0) == SEPTA_STATE);
    CHECK(septa_accepted(host, 0, "192.0.2.1", 1, &socket) == SEPTA_OK);
    CHECK(septa_open_sockets(host) == SEPTA_STATE);
    septa_free(host);

    host = started_host();
    int descriptor = septa_open_sockets(host);
    CHECK(descriptor >= 0 && septa_open_sockets(host) == descriptor);
    CHECK(septa_poll(host, 0, (uint8_t *)address, sizeof address, &event) == SEPTA_STATE);
    CHECK(septa_accepted(host, 0, "192.0.2.1", 1, &socket) == SEPTA_STATE);
    CHECK(septa_udp_socket(host, "192.0.2.1", 1, 1, &socket) == SEPTA_STATE);
    CHECK(septa_recv(host, 0, 1, nullptr, 0) == SEPTA_UNKNOWN);
    CHECK(septa_pump(host, 0, nullptr) == SEPTA_INVALID);
    CHECK(septa_pump(host, UINT64_MAX, &event) == SEPTA_INVALID);

    CHECK(septa_listen(host, nullptr, nullptr, 0) == SEPTA_INVALID);
    CHECK(septa_listen(host, "no address", nullptr, 0) == SEPTA_INVALID);
    CHECK(septa_listen(host, "127.0.0.1:0", nullptr, 1) == SEPTA_INVALID);
    CHECK(septa_listen(host, "/ip4/127.0.0.1/tcp/0/tls/ws", nullptr, 0) == SEPTA_INVALID);
    CHECK(septa_listen(host, "tcp://127.0.0.1:0", cut, 5) > 5 && strcmp(cut, "/ip4") == 0);
    CHECK(septa_listen(host, "tcp://127.0.0.1:0", address, sizeof address) > 0);
    *strstr(address, "/p2p/") = 0;
    CHECK(septa_listen(host, address, nullptr, 0) == SEPTA_SYSTEM);
    for (int listeners = 2; listeners <= 28; listeners++)
        CHECK(septa_listen(host, "tcp://127.0.0.1:0", nullptr, 0) > 0);
    CHECK(septa_listen(host, "tcp://127.0.0.1:0", nullptr, 0) == SEPTA_LIMIT);

    CHECK(septa_announce(host, "") == SEPTA_OK && septa_shutdown_gracefully(host, INT64_MAX, 0) == SEPTA_OK);
    CHECK(septa_listen(host, "127.0.0.1:0", nullptr, 0) == SEPTA_DENIED);
    CHECK(septa_timeout_ms(host, 0) == 0 && septa_pump(host, 0, &event) == SEPTA_STOPPED);
    CHECK(septa_pump(host, 0, &event) == 0);
    CHECK(septa_test_panic(host) == SEPTA_BROKEN && septa_pump(host, 0, &event) == SEPTA_BROKEN);
    septa_free(host);
    free(cut);
}

/* A child shares the descriptors of its parent, whose sockets must still work after the child has freed its copy. */
static void library_sockets_after_fork() {
    septa_host *hosts[] = {started_host(), started_host()};
    struct pollfd watched[2];
    septa_event event;
    char address[SEPTA_TEXT_SIZE];
    for (int i = 0; i < 2; i++) watched[i] = (struct pollfd){.fd = septa_open_sockets(hosts[i]), .events = POLLIN};
    CHECK(septa_listen(hosts[0], "127.0.0.1:0", address, sizeof address) > 0);
    CHECK(septa_pump(hosts[0], 0, &event) == 0);

    CHECK(fflush(stdout) == 0);
    pid_t child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        CHECK(septa_open_sockets(hosts[0]) == SEPTA_FORKED && septa_pump(hosts[0], 0, &event) == SEPTA_FORKED);
        CHECK(septa_listen(hosts[0], "127.0.0.1:0", nullptr, 0) == SEPTA_FORKED);
        for (int i = 0; i < 2; i++) septa_free(hosts[i]);
        exit(EXIT_SUCCESS);
    }
    int status;
    CHECK(waitpid(child, &status, 0) == child && WIFEXITED(status) && WEXITSTATUS(status) == 0);

    /* The time stands still, so only the descriptors can end a wait. */
    CHECK(septa_connect(hosts[1], 0, address) == 0);
    for (int opened = 0; opened < 2;) {
        bool has_work = septa_timeout_ms(hosts[0], 0) == 0 || septa_timeout_ms(hosts[1], 0) == 0;
        CHECK(has_work || poll(watched, 2, HANGS_MS) > 0);
        for (int i = 0; i < 2; i++)
            while (septa_pump(hosts[i], 0, &event) > 0) opened += event.kind == SEPTA_OPENED;
    }
    for (int i = 0; i < 2; i++) septa_free(hosts[i]);
}

int main(int argc, char **argv) {
    uint64_t runs = argc > 1 ? strtoull(argv[1], nullptr, 10) : 0;
    if (runs == 0) {
        (void)fputs("usage: misuse RUNS [FILE...]\n", stderr);
        return EXIT_FAILURE;
    }
    forked_child();
    forced_panic();
    two_threads();
    wrong_datagrams();
    dht_queries();
    library_sockets_misused();
    library_sockets_after_fork();
    struct coverage coverage = {0};
    late_peer(&coverage);
    for (uint64_t seed = 0; seed < runs; seed++) run_seed(seed, &coverage);
    for (int i = 2; i < argc; i++) run_file(argv[i], &coverage);
    check_coverage(&coverage);
    return EXIT_SUCCESS;
}
