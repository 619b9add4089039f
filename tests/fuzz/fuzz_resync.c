/* fuzz_resync.c - bytes become a digest, a question of a resync, and the end of an answer: each is
 * accepted or refused without crashing or hanging. The first byte chooses which answer. */
#include <endian.h>

#include "base/assert.h"
#include "base/hash.h"
#include "engine/digest.h"
#include "engine/resync.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct source {
    struct engine *engine;
    struct slice input;
};

static enum err ask(void *arg, struct slice question, struct bytes *answer, struct err_ctx *ec)
{
    const struct source *s = arg;
    ASSERT(engine_resync_answer(s->engine, question, answer, ec) == OK);
    if (s->input.len > 0 && s->input.data[0] % 2 == (question.len > 0)) {
        answer->len -= sizeof(uint64_t);
        bytes_add(answer, s->input.data + 1, s->input.len - 1);
        uint64_t hash = htobe64(hash64(answer->data, answer->len));
        bytes_add(answer, &hash, sizeof(hash));
    }
    return OK;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct source s = {.input = slice_of(data, size)};
    const struct engine_config cfg = {.backend = backend_mem_create(), .quota_bytes = INT64_MAX};
    ASSERT(engine_open(&cfg, &s.engine, NULL) == OK);

    struct digest_ballot ballots[] = {{.member = 1, .votes = true}, {.member = 2, .votes = true}};
    engine_digest(s.engine, &ballots[0].digest);
    if (digest_decode(s.input, &ballots[1]) == OK) {
        ASSERT(digest_judge(ballots, 2, 0).verdict != DIGEST_MINORITY);
    }

    struct bytes answer = {0};
    enum err e = engine_resync_answer(s.engine, s.input, &answer, NULL);
    ASSERT(e == OK || e == ERR_INVALID);
    bytes_deinit(&answer);

    struct backend *copy = backend_mem_create();
    e = engine_resync(s.engine, &(struct resync){.ask = ask, .arg = &s}, copy, NULL);
    ASSERT(e == OK || e == ERR_INVALID || e == ERR_LIMIT);
    copy->ops->close(&copy);
    engine_close(&s.engine);
    return 0;
}
