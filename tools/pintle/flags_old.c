/* flags_old.c - flags as etcd 3.4 to 3.6 called them. See flags.h.
 *
 * Manifests outlive versions: kubeadm's for etcd 3.5 name flags that 3.7 has no more. What such a flag said is said to
 * the flag, or the feature gate, that took its place; the rest of the server knows today's names alone.
 */
#include "tools/pintle/flags.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text.h"

static const struct {
    const struct flag_key *old;
    const char *now;  /* a flag, or the name of a gate */
    bool gate;
    enum flag_gate_id id;
} renamed[] = {
    {OPT_EXPERIMENTAL_INITIAL_CORRUPT_CHECK, "InitialCorruptCheck", true, GATE_INITIAL_CORRUPT_CHECK},
    {OPT_EXPERIMENTAL_COMPACT_HASH_CHECK_ENABLED, "CompactHashCheck", true, GATE_COMPACT_HASH_CHECK},
    {OPT_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT, "LeaseCheckpoint", true, GATE_LEASE_CHECKPOINT},
    {OPT_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT_PERSIST, "LeaseCheckpointPersist", true, GATE_LEASE_CHECKPOINT_PERSIST},
    {OPT_EXPERIMENTAL_TXN_MODE_WRITE_WITH_SHARED_BUFFER, "TxnModeWriteWithSharedBuffer", true, GATE_TXN_SHARED_BUFFER},
    {OPT_EXPERIMENTAL_STOP_GRPC_SERVICE_ON_DEFRAG, "StopGRPCServiceOnDefrag", true, GATE_STOP_GRPC_ON_DEFRAG},
    {OPT_EXPERIMENTAL_CORRUPT_CHECK_TIME, OPT_CORRUPT_CHECK_TIME->name, false, 0},
    {OPT_EXPERIMENTAL_COMPACT_HASH_CHECK_TIME, OPT_COMPACT_HASH_CHECK_TIME->name, false, 0},
    {OPT_EXPERIMENTAL_COMPACTION_BATCH_LIMIT, OPT_COMPACTION_BATCH_LIMIT->name, false, 0},
    {OPT_EXPERIMENTAL_COMPACTION_SLEEP_INTERVAL, OPT_COMPACTION_SLEEP_INTERVAL->name, false, 0},
    {OPT_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL, OPT_WATCH_PROGRESS_NOTIFY_INTERVAL->name, false, 0},
    {OPT_EXPERIMENTAL_DOWNGRADE_CHECK_TIME, OPT_DOWNGRADE_CHECK_TIME->name, false, 0},
    {OPT_EXPERIMENTAL_WARNING_APPLY_DURATION, OPT_WARNING_APPLY_DURATION->name, false, 0},
    {OPT_EXPERIMENTAL_WARNING_UNARY_REQUEST_DURATION, OPT_WARNING_UNARY_REQUEST_DURATION->name, false, 0},
    {OPT_EXPERIMENTAL_MEMORY_MLOCK, OPT_MEMORY_MLOCK->name, false, 0},
    {OPT_EXPERIMENTAL_BOOTSTRAP_DEFRAG_THRESHOLD_MEGABYTES, OPT_BOOTSTRAP_DEFRAG_THRESHOLD_MEGABYTES->name, false, 0},
    {OPT_EXPERIMENTAL_MAX_LEARNERS, OPT_MAX_LEARNERS->name, false, 0},
    {OPT_EXPERIMENTAL_SNAPSHOT_CATCHUP_ENTRIES, OPT_SNAPSHOT_CATCHUP_ENTRIES->name, false, 0},
    {OPT_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION, OPT_PEER_SKIP_CLIENT_SAN_VERIFICATION->name, false, 0},
    {OPT_EXPERIMENTAL_ENABLE_DISTRIBUTED_TRACING, OPT_ENABLE_DISTRIBUTED_TRACING->name, false, 0},
    {OPT_EXPERIMENTAL_DISTRIBUTED_TRACING_ADDRESS, OPT_DISTRIBUTED_TRACING_ADDRESS->name, false, 0},
    {OPT_EXPERIMENTAL_DISTRIBUTED_TRACING_SERVICE_NAME, OPT_DISTRIBUTED_TRACING_SERVICE_NAME->name, false, 0},
    {OPT_EXPERIMENTAL_DISTRIBUTED_TRACING_INSTANCE_ID, OPT_DISTRIBUTED_TRACING_INSTANCE_ID->name, false, 0},
    {OPT_EXPERIMENTAL_DISTRIBUTED_TRACING_SAMPLING_RATE, OPT_DISTRIBUTED_TRACING_SAMPLING_RATE->name, false, 0},
    {OPT_EXPERIMENTAL_BACKEND_BBOLT_FREELIST_TYPE, OPT_BACKEND_BBOLT_FREELIST_TYPE->name, false, 0},
    {OPT_LOG_OUTPUT, OPT_LOG_OUTPUTS->name, false, 0},
    {OPT_CA_FILE, OPT_TRUSTED_CA_FILE->name, false, 0},
    {OPT_PEER_CA_FILE, OPT_PEER_TRUSTED_CA_FILE->name, false, 0},
};

/* Defaults of older versions, which units and files write out. */
static const struct {
    const struct flag_key *flag;
    const char *old, *now;
} old_values[] = {
    {OPT_LOGGER, "capnslog", "zap"},
    {OPT_DISCOVERY_FALLBACK, "proxy", "exit"},
    {OPT_AUTO_COMPACTION_MODE, "", "periodic"},
};

static enum err to_gate(struct flag_set *s, size_t i, struct err_ctx *ec)
{
    const struct flag_value *old = flag(s, renamed[i].old);
    if (flag_gate_named(s, renamed[i].id) && flag_gate(s, renamed[i].id) != old->yes) {
        const char *on = old->yes ? "false" : "true";
        return err_set(ec, ERR_INVALID,
                       "cannot specify both flags: --%s=%s and --feature-gates=%s=%s at the same time, please just use --feature-gates=%s=%s",
                       renamed[i].old->name, old->yes ? "true" : "false", renamed[i].now, on, renamed[i].now, on);
    }
    return flag_set_assign(s, OPT_FEATURE_GATES->name, str_printf(s->arena, "%s=%d", renamed[i].now, old->yes), ec);
}

static enum err to_flag(struct flag_set *s, size_t i, struct err_ctx *ec)
{
    const char *text = flag_text(s, renamed[i].old);
    if (renamed[i].old == OPT_LOG_OUTPUT && strcmp(text, "default") == 0) {
        return OK;
    }
    size_t now = flag_index(s, renamed[i].now);
    if (s->values[now].changed && !flags_agree(s, now, text)) {
        return err_set(ec, ERR_INVALID, "cannot set --%s and --%s at the same time, please use --%s only", renamed[i].old->name, renamed[i].now,
                       renamed[i].now);
    }
    return flag_set_assign(s, renamed[i].now, text, ec);
}

enum err flag_set_modernize(struct flag_set *s, void (*each)(void *arg, const char *old, const char *instead), void *arg, struct err_ctx *ec)
{
    for (size_t i = 0; i < ARRAY_LEN(renamed); i++) {
        if (!flag_is_set(s, renamed[i].old)) {
            continue;
        }
        enum err e = renamed[i].gate ? to_gate(s, i, ec) : to_flag(s, i, ec);
        if (e != OK) {
            return e;
        }
        bool on = flag_yes(s, renamed[i].old);
        char *instead = renamed[i].gate ? xasprintf("--feature-gates=%s=%s", renamed[i].now, on ? "true" : "false") : xasprintf("--%s", renamed[i].now);
        each(arg, renamed[i].old->name, instead);
        free(instead);
    }
    for (size_t i = 0; i < ARRAY_LEN(old_values); i++) {
        if (strcmp(flag_text(s, old_values[i].flag), old_values[i].old) == 0) {
            char *old = xasprintf("%s=%s", old_values[i].flag->name, old_values[i].old);
            char *instead = xasprintf("--%s=%s", old_values[i].flag->name, old_values[i].now);
            flag_set_unchecked(s, old_values[i].flag->name, old_values[i].now);
            each(arg, old, instead);
            free(old);
            free(instead);
        }
    }
    /* etcd 3.4's way of asking for --log-level=debug. */
    if (flag_is_set(s, OPT_DEBUG)) {
        enum err e = flag_yes(s, OPT_DEBUG) && !flag_is_set(s, OPT_LOG_LEVEL) ? flag_set_assign(s, OPT_LOG_LEVEL->name, "debug", ec) : OK;
        if (e != OK) {
            return e;
        }
        each(arg, "debug", "--log-level=debug");
    }
    return OK;
}
