/* question_history.c - see question_history.h. */
#include "api/etcd/question_history.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/history_name.h"

#define PARAMETER "; history="

struct question_type question_type_of(const struct engine *e, const char *type)
{
    struct question_type out;
    uint64_t name = engine_history_name(e).name;
    if (name == 0) {
        (void)snprintf(out.text, sizeof(out.text), "%s", type);
    } else {
        (void)snprintf(out.text, sizeof(out.text), "%s" PARAMETER "%" PRIx64, type, name);
    }
    return out;
}

bool question_is_foreign(const struct engine *e, const struct http_request *r)
{
    const char *found = strstr(http_request_header(r, "Content-Type"), PARAMETER);
    uint64_t theirs = found != NULL ? strtoull(found + strlen(PARAMETER), NULL, 16) : 0;
    uint64_t own = engine_history_name(e).name;
    return theirs != 0 && own != 0 && theirs != own;
}
