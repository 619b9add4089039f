/* advice.c - see advice.h. */
#include "tools/pintlectl/advice.h"

#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/log.h"

static const char *const error_steps[][2] = {
    {"database space exceeded", "run `compaction REVISION` and `defrag --cluster`, or raise the "
                                "server's --quota-backend-bytes; then run `alarm disarm`"},
    {"corrupt cluster", "`alarm list` names the member; replace it, then run `alarm disarm`"},
    {"unhealthy cluster",
     "start or remove the members that are down, and try again after five seconds"},
    {"not enough started members",
     "start or remove the members that `member list` shows as unstarted"},
    {"user name is empty", "authentication is enabled: pass --user"},
    {"request is too large", "raise the server's --max-request-bytes"},
    {"trying to send message larger than max", "raise --max-request-bytes, here and on the server"},
    {"too many operations in txn", "raise the server's --max-txn-ops"},
    {"not supported for learner", "ask a voting member, or run `member promote`"},
};

static const char *const old_commands[][2] = {
    {"backup", "snapshot save"},
    {"cluster-health", "endpoint health --cluster"},
    {"exec-watch", "watch KEY -- COMMAND"},
    {"ls", "get --prefix --keys-only"},
    {"mk", "put"},
    {"rm", "del"},
    {"rmdir", "del --prefix"},
    {"set", "put"},
    {"update", "put"},
};

void advise(const char *message, const char *error, const char *next_step)
{
    struct logger *log = log_create(STDERR_FILENO, LOG_WARN, LOG_JSON, clock_real());
    log_warn(log, message, F_STR("error", error), F_STR("next-step", next_step));
    log_destroy(&log);
}

void advice_for_error(const char *error)
{
    for (size_t i = 0; i < ARRAY_LEN(error_steps); i++) {
        if (strstr(error, error_steps[i][0]) != NULL) {
            advise("the request was refused", error, error_steps[i][1]);
        }
    }
}

void advice_for_unreachable(const char *reasons)
{
    advise("no endpoint can be reached", reasons,
           "check that the server runs and has a quorum, that --endpoints has its address and "
           "scheme (http or https), and --cacert, --cert and --key");
}

void advice_for_timeout(const char *cause, bool is_fault)
{
    advise("the request timed out", cause,
           is_fault ? "check that a majority of the members run and reach each other; `status` "
                      "names the faults"
                    : "raise --command-timeout, or --dial-timeout for the login");
}

void advice_for_overdue_lease(void)
{
    advise("the lease may have expired", "no renewal was answered in time",
           "check that the endpoints can be reached and that the cluster has a leader");
}

void advice_for_lost_key(const char *error)
{
    advise("the lock is lost", error, "stop the work that it protects: another client may hold it");
}

void advice_for_kept_key(const char *error)
{
    advise("the lock could not be released", error, "wait for its lease to expire");
}

const char *advice_for_command(const char *word)
{
    for (size_t i = 0; i < ARRAY_LEN(old_commands); i++) {
        if (strcmp(word, old_commands[i][0]) == 0) {
            return old_commands[i][1];
        }
    }
    return NULL;
}
