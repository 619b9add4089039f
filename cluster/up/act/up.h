/* up.h - gather the facts for cluster/up/up_plan.h, and do its steps.
 *
 * What        The facts are read once. The host's earlier flags and the list of its files are kept
 *             in memory, for a rollback.
 * Callers     the command `up`; inspect.c for the host checks.
 * Thread      the main task.
 */
#ifndef CLUSTER_UP_ACT_UP_H
#define CLUSTER_UP_ACT_UP_H

#include "cluster/checks/findings.h"
#include "cluster/host/act/supervisor.h"
#include "cluster/members/act/join.h"
#include "cluster/up/up_plan.h"

/* Completes `facts` with what the host's files and its service show. The caller has already set the
 * state, the flags and the request. `token` may be NULL. It changes nothing on the host. */
MUST_CHECK const char *up_observe(struct arena *a, const struct host *host,
                                  const struct join_token *token, struct up_facts *facts);

/* In up_check.c. Has the command `server` parse these flags in a child process, and returns its
 * complaint or NULL. It does not change the host. */
MUST_CHECK const char *up_check_server(struct arena *a, const struct host *host,
                                       const struct val *flags, bool joins);
/* In up_check.c. Returns NULL, or why no host could verify the API's certificate under these
 * flags. */
MUST_CHECK const char *up_check_certificate(struct arena *a, const struct host *host,
                                            const struct val *flags, bool founds);

struct up_work {
    const struct up_facts *facts;
    const struct up_plan *plan;
    struct val *flags;     /* the flags to save; a join may add the host's address */
    struct join_call join; /* with a token, the caller fills its inputs */
    struct supervisor_config supervisor;
    /* The result of up_smoke_test_survey. The smoke test replaces it with its own findings. */
    const struct findings *findings;

    int status; /* result: the supervisor's exit status, if it has run in this process */
};

/* Carries out the plan, and rolls it back if it fails. The error also says what state the host is
 * left in. */
MUST_CHECK const char *up_apply(struct arena *a, struct host *host, struct up_work *work);
/* For `up --peer`: makes the server and the node also look for their cluster at `address`. They
 * need no restart. */
MUST_CHECK const char *up_save_peer(struct arena *a, const struct host *host, const char *address,
                                    bool is_dry);

/* up_smoke_test.c: the host checks as `up` and `status` use them. Before the node starts, a
 * *survey* runs `node --check-host`, which inspects the machine with the node's real settings.
 * Afterwards, `up` asks the running node for a *round* of the checks, which includes the smoke test
 * with a test pod. See cluster/README.md, "Host checks". */

/* In up_check.c. Inspects the machine as a node with these flags would, and returns the findings.
 * Returns NULL and sets *error if the node refuses the flags. `name` is NULL on a host that has
 * joined. It changes nothing. */
struct findings *up_check_host(struct arena *a, const struct host *host,
                               const char *const *node_flags, const char *name, const char **error);

/* Surveys the host before the steps of `plan`. Returns why `up` must not go on, or NULL. *findings
 * is never NULL. */
MUST_CHECK const char *up_smoke_test_survey(struct arena *a, const struct host *host,
                                            const struct up_facts *facts,
                                            const struct up_plan *plan,
                                            const struct findings **findings);
/* Returns the `error` of a failed start, followed by its possible causes, from the earlier survey
 * and from a new one. */
const char *up_smoke_test_explain(struct arena *a, const struct host *host, const char *error,
                                  const struct findings *survey);
/* If the host is to run a node for the first time, writes NODE_CHECKS_BINDING, so that a failed
 * smoke test makes `up` fail instead of warn. The host must already have its identity. */
MUST_CHECK const char *up_smoke_test_bind(struct arena *a, const struct host *host,
                                          const struct up_facts *facts, const struct up_plan *plan);
/* Call this before the steps. Returns whether `plan` should be rolled back if the smoke test fails
 * afterwards. That is so if the host is new and has no pods, or if it passes a round now, so that a
 * later failure is the plan's doing. */
bool up_smoke_test_undoes(struct arena *a, const struct host *host, const struct up_facts *facts,
                          const struct up_plan *plan);
/* Waits for the result of a round that began after `since_ms`, by the loop's clock. Returns why
 * `up` fails, or NULL. On success, *findings has the warnings and remarks to print. */
MUST_CHECK const char *up_smoke_test_await(struct arena *a, const struct host *host,
                                           uint64_t since_ms, const struct findings **findings);
/* Lines for the message of a success or a dry run, each with its line end. */
const char *up_smoke_test_remarks(struct arena *a, const struct findings *findings, bool is_dry);

#endif
