/* bodies.c - see bodies.h. */
#include "bench/bodies.h"

#include <stdio.h>

#include "bench/fleet.h"

#define FRAME_HEAD 5u /* a flag, and the length with its high byte first */
#define READ_BYTES 65536u

void bodies_read(struct bodies *b, const char *path)
{
    *b = (struct bodies){0};
    FILE *file = fopen(path, "rb");
    fleet_require(file != NULL, "cannot open --file");
    while (!feof(file) && !ferror(file)) {
        uint8_t *room = bytes_reserve(&b->file, READ_BYTES);
        b->file.len += fread(room, 1, READ_BYTES, file);
    }
    fleet_require(!ferror(file), "cannot read --file");
    (void)fclose(file); /* it was only read */
}

void bodies_deinit(struct bodies *b)
{
    bytes_deinit(&b->file);
}

struct slice bodies_next(struct bodies *b)
{
    size_t left = b->file.len - b->at;
    fleet_require(left >= FRAME_HEAD, "--file ends within a frame");
    const uint8_t *head = b->file.data + b->at;
    size_t len = (size_t)head[1] << 24 | (size_t)head[2] << 16 | (size_t)head[3] << 8 | head[4];
    fleet_require(len <= left - FRAME_HEAD, "--file ends within a frame");
    b->at = len == left - FRAME_HEAD ? 0 : b->at + FRAME_HEAD + len;
    return slice_of(head + FRAME_HEAD, len);
}
