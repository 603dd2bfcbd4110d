/* Right and wrong arguments. Mistakes that no library can detect, such as a freed host, are left out. */
#ifndef ARGUMENTS_H
#define ARGUMENTS_H

#include "world.h"

enum text_type { NO_TEXT, PEER, PROTOCOL_NAME, IPS, ADDRESSES, NAME, INTERFACE, SETTING };
enum buffer_type { NO_BUFFER, BYTES_OUT, TEXT_OUT, BYTES_IN, PATTERN_IN };

/* What a function takes, apart from the host, the time and plain numbers. */
struct signature {
    const char *name;
    enum handle_type handle;
    enum handle_type other_handle; /* also valid */
    enum role role;
    enum text_type texts[2];
    enum buffer_type buffer;
    size_t min_len;
    size_t out_size;
};

struct arguments {
    septa_host *host;
    uint64_t now, number, value;
    struct handle *handle; /* the record of `number`, if the host has issued it */
    char *texts[2];
    void *buffer, *out, *user;
    size_t len;
    bool invalid; /* the call must fail */
};

struct arguments choose_arguments(struct world *world, const struct side *side, const struct signature *signature);
void free_arguments(struct arguments *arguments);

/* Returns the byte that every stream carries at this offset. */
static inline uint8_t pattern(size_t offset) { return (uint8_t)(offset ^ (offset >> 8)); }

#endif
