/* bodies.h - a file of gRPC request bodies, each with its five bytes of framing.
 *
 * What        A script encodes the requests, and pintle-bench only moves them.
 * Callers     the commands send and follow.
 * Thread      the program's only one.
 * Failures    A file that is missing, empty or cut ends the program with code 1.
 */
#ifndef BENCH_BODIES_H
#define BENCH_BODIES_H

#include "base/slice.h"

struct bodies {
    struct bytes file;
    size_t at; /* of the next frame */
};

void bodies_read(struct bodies *b, const char *path);
void bodies_deinit(struct bodies *b);
/* The next message. After the last, `at` is 0 and the first comes again. */
struct slice bodies_next(struct bodies *b);

#endif
