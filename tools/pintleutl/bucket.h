/* bucket.h - what the commands for a bucket share.
 *
 * What        Their argument, and the fields that they print.
 * Callers     list.c, verify.c.
 * Thread      one.
 */
#ifndef TOOLS_PINTLEUTL_BUCKET_H
#define TOOLS_PINTLEUTL_BUCKET_H

#include "recovery/offsite/object.h"
#include "tools/pintleutl/utl.h"

struct utl_field bucket_number(const char *title, const char *column, const char *json,
                               int64_t value);
struct utl_field bucket_word(const char *title, const char *column, const char *json,
                             const char *value);
/* Rounded up, so that --to-time with this text includes the moment. */
struct utl_field bucket_moment(const char *title, const char *column, const char *json,
                               uint64_t ms);
struct utl_field bucket_history(struct offsite_history history);

/* Returns 0, or the exit code. The format is a table unless another is asked for. */
int bucket_read_words(struct utl *u, enum utl_format *format);

#endif
