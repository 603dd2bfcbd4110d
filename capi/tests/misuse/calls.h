/* Calls in any order with any arguments. Shared by main.c and the fuzz target `c_calls`. */
#ifndef CALLS_H
#define CALLS_H

#include "world.h"

/* Makes the calls that `input` encodes on two new hosts, and aborts if a promise of septa.h is broken.
 * Adds to `coverage`, which can be nullptr. */
void misuse_run(const uint8_t *input, size_t len, struct coverage *coverage);

/* Calls each function that takes a host once. */
void call_each_function(struct world *world, struct side *side);

/* Checks that each function has succeeded and failed, and that each event and ordinary error has occurred. */
void check_coverage(const struct coverage *coverage);

#endif
