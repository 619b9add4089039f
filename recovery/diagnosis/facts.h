/* facts.h - the answers of a store's endpoints, parsed into structs.
 *
 * What        The input of view.h. The texts and series that members send become fields here, so that
 *             no rule looks at a message.
 * Callers     tools/pintlectl fills them.
 * Thread      the owner's.
 * Invariants  Times in `_ms` are by the monotonic clock of the asking program. Texts are as they
 *             came, unescaped.
 */
#ifndef RECOVERY_DIAGNOSIS_FACTS_H
#define RECOVERY_DIAGNOSIS_FACTS_H

#include "raft/member/fitness.h"
#include "recovery/diagnosis/common.h"
#include "recovery/diagnosis/local_backups.h"

#define FACTS_COMMITS 12U         /* the recent commit indexes kept; the oldest is dropped */
#define FACTS_SYNCS 3U            /* the recent sync times kept; the oldest is dropped */
#define FACTS_CERTIFICATES 8U     /* of one member; further ones are left out */
#define FACTS_FAULTS 16U          /* the same for the faults that it reports */
#define FACTS_RELEASE_BYTES 32U   /* a longer name of a release is cut */
#define FACTS_PEERS 32U           /* that one member reports on; further ones are left out */
#define FACTS_ERROR_BYTES 128U    /* a longer error of a link is cut */
#define FACTS_PATH_BYTES 256U     /* a longer path is cut */
#define FACTS_REPAIRS_BYTES 1024U /* a longer text is cut */
#define FACTS_FORMER_BYTES 4096U  /* of the URLs of former members; further ones are left out */
/* The expiring certificates of one member's clients; further ones are left out. */
#define FACTS_CLIENTS 8U
#define FACTS_CLIENTS_EVERY_MS 5000U

/* A member's commit index in one answer. All members are asked in the same numbered rounds. */
struct commit_mark {
    uint64_t round, index, answered_ms;
};

/* The answer to Maintenance/Status. */
struct status_facts {
    uint64_t asked_ms, cluster_id, member_id, leader_id, term, applied_index;
    int64_t revision, size_bytes, used_bytes;
    char version[FACTS_RELEASE_BYTES]; /* of etcd, or of the etcd that Pintle is compatible with */
    int64_t quota_bytes;               /* 0: the member does not say; negative: it has no quota */
    bool is_learner;
    struct commit_mark commits[FACTS_COMMITS]; /* of its recent answers, newest first */

    /* The remaining fields are parsed from the answer's `errors`. */
    enum unfit unfit;
    bool has_quota_alarm, has_disks_alarm, has_corrupt_alarm, is_in_other_cluster;
    uint64_t quota_id;    /* the member that the quota's alarm names; 0: none */
    uint64_t corrupt_id;  /* the member that the CORRUPT alarm names; 0: none */
    uint64_t stuck_lease; /* an expired lease whose keys cannot be deleted; 0: none */
    char repairs[FACTS_REPAIRS_BYTES];
};

struct certificate_facts {
    char file[FACTS_PATH_BYTES]; /* "": the chain that the member presents to clients */
    int64_t until_s;
};

/* A fault that a member of `pintle up` has found itself (tools/pintle/state/round.h). */
struct reported_fault {
    char kind[32], title[FACTS_PATH_BYTES], fix[FACTS_REPAIRS_BYTES]; /* longer texts are cut */
    bool is_critical, is_advice;
};

/* What a member reports of its way to another (api/peer/report.c). An error is "" if there is none. */
struct reported_peer {
    uint64_t id;
    bool is_in_contact; /* whichever side has connected; etcd and 0.7 report only this */
    bool is_reached, is_sending, may_run_etcd;
    double sent_bytes, size_bytes;
    char dial_error[FACTS_ERROR_BYTES], copy_error[FACTS_ERROR_BYTES];
};

/* The page /metrics. A number is NAN if the member has no such series. */
struct metric_facts {
    uint64_t member_id;
    bool is_pintle;
    char release[FACTS_RELEASE_BYTES]; /* Pintle's */
    enum unfit unfit;
    double has_leader, is_leader, other_cluster, started_s;
    double n_keys, compact_revision, compacted_s, auto_compacts, compacts_near_quota;
    double quota_bytes, used_bytes, plain_bytes, pending_bytes;
    double backup_s, recent_sync_s;
    double renews_certificates; /* of a member of `pintle up`; 0: they are the operator's */
    double client_port_open, peer_port_open;
    /* The URLs of the members that a restore has left behind, each followed by a space. */
    char former_urls[FACTS_FORMER_BYTES];
    struct bucket_opinion bucket;
    double bucket_from_s, bucket_to_s, bucket_first_revision;
    struct local_backups backups;            /* without the directory; see member_view */
    char backup_directory[FACTS_PATH_BYTES]; /* "": the member does not report on one */
    struct certificate_facts certificates[FACTS_CERTIFICATES];
    size_t n_certificates;
    struct reported_fault faults[FACTS_FAULTS];
    size_t n_faults;
    struct reported_peer peers[FACTS_PEERS];
    size_t n_peers;
    bool tells_contacts; /* otherwise it is unknown which peers it is in contact with */

    /* The remaining fields come from comparing successive readings of the page. */
    bool backup_fails;
    bool has_interval; /* two readings were compared */
    /* How long a sync took at the latest readings, newest first; 0: no such reading. */
    double syncs_s[FACTS_SYNCS];
};

/* The certificates of connected clients that expire within EXPIRY_NOTICE_S, the earliest first. */
struct client_facts {
    struct expiring_client {
        char user[FACTS_PATH_BYTES];    /* the member has escaped it; "": none */
        char address[FACTS_PATH_BYTES]; /* of one of its connections */
        int64_t until_s;
    } expiring[FACTS_CLIENTS];
    size_t n;
};

/* The answer to Insight/Usage. */
struct usage_facts {
    double history_share;       /* of the records' bytes, those that a compaction would discard */
    double n_keys, plain_bytes; /* of the store that was counted */
};

enum asking_failure {
    ASKING_OK,
    ASKING_UNAVAILABLE,
    ASKING_TIMED_OUT,
    ASKING_REFUSED,
    ASKING_UNTRUSTED, /* only for the metrics: something listens, but the TLS handshake fails */
};

/* The outcome of one kind of request to one endpoint, which is repeated regularly. */
struct asking {
    uint64_t answered_ms;        /* of the last good answer; 0: there was none */
    enum asking_failure failure; /* of the latest attempt */
    const char *error;           /* "" for ASKING_OK */
};

struct endpoint_facts {
    const char *target;
    const char *advertised; /* its URL in the member list, or "" */
    uint64_t since_ms;      /* when it was first asked */
    /* Its URL, if it is the address of a member that a restore has left behind; otherwise NULL. */
    const char *former;
    bool is_only_former; /* it is asked only for that reason, so no answer is no fault */
    struct asking for_status, for_list, for_metrics, for_clients, for_usage;
    struct status_facts status; /* the last good answers, however old */
    struct metric_facts metrics;
    struct client_facts clients;
    struct usage_facts usage;
};

struct listed_member {
    uint64_t id;
    const char *name, *peer_url;    /* "" for none */
    const char *const *client_urls; /* empty until the member has joined */
    bool is_learner;
};

/* How a suggested command gets its endpoint. It must use the same way as the user did, because
 * pintlectl refuses a flag that contradicts its environment variable. */
enum endpoint_form { FORM_FLAG, FORM_VARIABLE };

struct store_facts {
    uint64_t now_ms;
    int64_t wall_s;
    uint64_t patience_ms; /* a member whose last status is older counts as silent */
    const struct endpoint_facts *endpoints;
    size_t n_endpoints;
    uint64_t cluster_id;
    const struct listed_member *members;
    size_t n_members; /* 0: no endpoint has given a list */

    const char *command; /* "pintlectl", with the flags that a fix needs to connect */
    enum endpoint_form endpoint_form;
    bool is_on_host; /* the endpoints are from the record of a host of `pintle up` */
};

/* Parse one of the `errors` in an answer to Status. One that has no field of its own is appended to
 * `repairs`. */
void status_facts_add_error(struct status_facts *status, const char *text);

void metric_facts_init(struct metric_facts *metrics);
/* Parse one sample of /metrics. `series` is the name with its labels, and `value` is finite. */
void metric_facts_add(struct metric_facts *metrics, const char *series, double value);
/* The report on that peer. It is zeroed if there is none, or if `metrics` is NULL. */
struct reported_peer metric_facts_peer(const struct metric_facts *metrics, uint64_t id);

/* Add one client connection. Those with the same certificate count as one. */
void client_facts_add(struct client_facts *clients, const char *user, const char *address,
                      int64_t until_s);
bool client_facts_has(const struct client_facts *clients, const char *user, int64_t until_s);

#endif
