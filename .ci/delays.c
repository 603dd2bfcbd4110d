// Delays threads at random around the calls at which they meet, so that rare orders of events become common.
//
// .ci/delayed builds this library and loads it with LD_PRELOAD. SEPTA_DELAY_SEED varies the delays. It cannot replay a
// run, because the system still schedules the threads.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

// Short delays reorder threads. Long ones let a whole exchange of other threads pass, but stay far below any timeout.
enum { SHORT_ONE_IN = 20, SHORT_MAX_MICROS = 3000, LONG_ONE_IN = 500, LONG_MAX_MICROS = 50000 };

// Calls the function of this name in libc. Threads can race to fill the cache, but all store the same address.
#define ORIGINAL(name, ...)                                                                                            \
    ({                                                                                                                 \
        static void *_Atomic address;                                                                                  \
        if (!address) address = dlsym(RTLD_NEXT, #name);                                                               \
        ((__typeof__(&name))address)(__VA_ARGS__);                                                                     \
    })

// SplitMix64. Each thread has a sequence of its own.
static uint64_t draw() {
    static __thread uint64_t state;
    if (!state) {
        const char *seed = getenv("SEPTA_DELAY_SEED");
        state = (seed ? strtoull(seed, nullptr, 10) << 32 : 0) + (uint64_t)gettid();
    }
    uint64_t value = state += 0x9e3779b97f4a7c15;
    value = (value ^ value >> 30) * 0xbf58476d1ce4e5b9;
    value = (value ^ value >> 27) * 0x94d049bb133111eb;
    return value ^ value >> 31;
}

static void maybe_delay() {
    uint64_t micros;
    if (draw() % LONG_ONE_IN == 0) {
        micros = draw() % LONG_MAX_MICROS;
    } else if (draw() % SHORT_ONE_IN == 0) {
        micros = draw() % SHORT_MAX_MICROS;
    } else {
        return;
    }

    int saved = errno;
    // A program with the simulator defines a nanosleep of its own, which would pass virtual time.
    ORIGINAL(nanosleep, &(struct timespec){.tv_nsec = (long)micros * 1000}, nullptr);
    errno = saved;
}

// The delay follows the call: the thread that it has woken gets ahead, or the one that was woken falls behind.
#define DELAYED(name, ...)                                                                                             \
    ({                                                                                                                 \
        __auto_type result = ORIGINAL(name, __VA_ARGS__);                                                              \
        maybe_delay();                                                                                                 \
        result;                                                                                                        \
    })

int epoll_wait(int epoll, struct epoll_event *events, int count, int timeout) {
    return DELAYED(epoll_wait, epoll, events, count, timeout);
}

ssize_t write(int fd, const void *bytes, size_t len) { return DELAYED(write, fd, bytes, len); }

ssize_t writev(int fd, const struct iovec *parts, int count) { return DELAYED(writev, fd, parts, count); }

ssize_t send(int fd, const void *bytes, size_t len, int flags) { return DELAYED(send, fd, bytes, len, flags); }

ssize_t sendmsg(int fd, const struct msghdr *message, int flags) { return DELAYED(sendmsg, fd, message, flags); }

// Rust's locks, channels and parked threads make the system call futex through this function.
long syscall(long number, ...) {
    long argument[6];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; i++) argument[i] = va_arg(list, long);
    va_end(list);

    long result =
        ORIGINAL(syscall, number, argument[0], argument[1], argument[2], argument[3], argument[4], argument[5]);
    if (number == SYS_futex) maybe_delay();
    return result;
}
