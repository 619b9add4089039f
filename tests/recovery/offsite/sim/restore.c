/* restore.c - runs the real restore, and compares the store with the cluster's log. */
#include "base/timestamp.h"
#include "recovery/migrate/store_file.h"
#include "recovery/offsite/fetch.h"
#include "tests/recovery/offsite/sim/sim.h"

/* These keys were made for this test, and protect nothing. */
#define IDENTITIES                                                                                 \
    "AGE-SECRET-KEY-15RGEUZKENHL5324RJ3VUG86ETWQ4CR854Y724W4EFGZ8GAXZZG5SUDXVAZ\n"                 \
    "AGE-SECRET-KEY-1H8PDX3NMLJ2F4WW5PMTP78NVUSCZQLM0G8WWRDEYDSLQC2PJ8FTQWMQ8P7\n"

const char *restore_recipient(enum key key)
{
    static const char *const recipients[] = {
        [NO_KEY] = "",
        [FIRST_KEY] = "age1ktn56c8m9gmqvcwzfcl5zxn2amt9vrh8wk3ca6grs699khfz4azs2gn4u5",
        [SECOND_KEY] = "age1kuwxtvns039nys0d2w6wyj69s2w7zxty0fnp6pswnx5ly3usyarsvyu9d0"};
    return recipients[key];
}

static enum err add_value(void *arg, enum bucket bucket, struct slice key, struct slice record,
                          struct err_ctx *ec)
{
    (void)bucket, (void)key;
    uint64_t *state = arg;
    uint64_t value = 0;
    struct kv_view kv;
    if (kv_decode(record, &kv) != OK || kv.value.len != sizeof(value)) {
        return err_set(ec, ERR_CORRUPT, "nobody wrote this record");
    }
    memcpy(&value, kv.value.data, sizeof(value));
    *state = cluster_hash(*state, value);
    return OK;
}

static enum err read_state(const char *path, uint64_t *state, struct err_ctx *ec)
{
    struct store_file file;
    enum err e = store_file_open(path, &file, ec);
    e = e == OK ? store_file_walk(&file, BUCKET_BIT(BUCKET_KEY), add_value, state, ec) : e;
    store_file_close(&file);
    return e;
}

/* On OK, the store is the cluster's at *revision. */
static enum err restore(const struct cluster *c, struct offsite_history folder,
                        struct offsite_request request, int64_t *revision, struct err_ctx *ec)
{
    const char *identities = path_join(sim.arena, sim.dir, "identities");
    ASSERT(file_write(sim.arena, identities, slice_str(IDENTITIES), 0600) == NULL);
    struct offsite_name history = offsite_history_text(folder);
    request.url = SIM_URL;
    request.identity_files = (const char *[]){identities, NULL};
    request.history = history.text;
    request.is_sequential = true;
    request.log = sim.log;
    const char *scratch = path_join(sim.arena, sim.dir, "restore");
    struct offsite_result result = {0};
    uint64_t state = 0;
    enum err e = offsite_fetch(&request, scratch, &result, ec);
    e = e == OK ? read_state(result.store.text, &state, ec) : e;
    files_remove(scratch);
    const struct entry *entry = c->log;
    while (entry->revision < result.revision && entry < c->log + c->commit) {
        entry++;
    }
    *revision = result.revision;
    return e == OK && state != entry->state ? err_set(ec, ERR_CORRUPT, "the state differs") : e;
}

void restore_check(const struct cluster *c, struct offsite_history folder, int64_t revision,
                   bool as_latest)
{
    char number[24];
    (void)snprintf(number, sizeof(number), "%" PRId64, revision);
    const struct offsite_request request = {.revision = as_latest ? "latest" : number};
    struct err_ctx ec = {"it reaches another revision"};
    int64_t reached = 0;
    enum err e = restore(c, folder, request, &reached, &ec);
    if (e != OK || reached != revision) {
        world_violate("the real restore reaches a reported point", "revision %s of %s: %s", number,
                      offsite_history_text(folder).text, ec.text);
    }
}

static int64_t revision_at(const struct cluster *c, uint64_t time_ms)
{
    uint64_t index = c->commit;
    while (index > 0 && c->log[index].acknowledged_ms > time_ms) {
        index--;
    }
    return c->log[index].revision;
}

void restore_check_time(const struct cluster *c, struct offsite_history folder, uint64_t time_ms,
                        bool is_reported)
{
    char text[TIMESTAMP_BYTES];
    (void)timestamp_format((int64_t)time_ms * 1000, TIMESTAMP_MICROS, text);
    struct err_ctx ec = {{0}};
    int64_t reached = 0;
    enum err e = restore(c, folder, (struct offsite_request){.time = text}, &reached, &ec);
    int64_t least = revision_at(c, time_ms - sim.skew_ms_max - TIME_PROOF_TOLERANCE_MS - 1);
    int64_t most = revision_at(c, time_ms + sim.skew_ms_max);
    if (e != OK && (is_reported || e != ERR_INVALID)) {
        world_violate("a reported time is not refused", "%s of %s: %s", text,
                      offsite_history_text(folder).text, ec.text);
    } else if (e == OK && (reached < least || reached > most)) {
        world_violate("a restore to a time gives the state of that time",
                      "%s of %s: revision %" PRId64 ", and not %" PRId64 " to %" PRId64, text,
                      offsite_history_text(folder).text, reached, least, most);
    }
}
