/* keys.h - the two CAs of a cluster, and the certificates that they sign.
 *
 * What        The client CA signs the certificate of each client port, and those of clients. The
 *             peer CA signs only the members' own, so no client can reach the peer port.
 * Callers     tools/pintle/up, keeper.c.
 * Thread      the arena's owner.
 * Invariants  The CAs do not expire in practice. They are replaced only when their keys may have
 *             leaked, and then in two steps: keys_replace on each host, and then keys_drop_old.
 */
#ifndef TOOLS_PINTLE_STATE_KEYS_H
#define TOOLS_PINTLE_STATE_KEYS_H

#include "tools/pintle/state/record.h"

#define KEYS_CA_DAYS 36500
#define KEYS_MEMBER_DAYS 365 /* a member renews its own when a third of that is left */
#define KEYS_OLD_CLIENT_GAUGE "pintle_old_ca_client_info"

#define KEYS_OPERATOR_PREFIX "operator-" /* begins the name of a cluster without CAs */

struct authorities keys_create(struct arena *a);
/* For a cluster that has the operator's certificates, or none. Nothing can be issued with the
 * result, but it can be checked and compared, and its fingerprint is `name`. */
struct authorities keys_of_operator(const char *name);
bool keys_are_operators(const struct authorities *cas);
/* ERR_INVALID unless both CAs are whole. The functions below expect that. */
MUST_CHECK enum err keys_check(const struct authorities *cas, struct err_ctx *ec);
/* The fingerprint of the client CA. It identifies the peer CA too, because the two are always
 * replaced together. */
const char *keys_fingerprint(struct arena *a, const struct authorities *cas);

/* The same for the CAs that are being replaced, or NULL if no replacement is under way. */
const char *keys_old_fingerprint(struct arena *a, const struct authorities *cas);

/* Create the successors of `cas`. The old CAs cross-sign the new ones, so a party that trusts
 * either the old or the new CAs accepts the certificates that the new ones issue. */
struct authorities keys_replace(struct arena *a, const struct authorities *cas);
void keys_drop_old(struct authorities *cas);
bool keys_are_being_replaced(const struct authorities *cas);
/* `noted` are the cluster's notes of the kind NOTE_CA. This says whether they show that the cluster
 * has finished the replacement that `cas` are still in. Only that step deletes the old CAs' note and
 * keeps the new ones', so even the notes of a member that is catching up can be believed. */
bool keys_are_old_dropped(struct arena *a, const struct authorities *cas, const char *const *noted);
/* The fingerprint of the cluster's newest CAs, which this host may not have yet. */
const char *keys_newest(struct arena *a, const struct authorities *cas, const char *const *noted);

enum keys_relation { KEYS_SAME, KEYS_OLDER, KEYS_NEWER, KEYS_UNRELATED };
/* How `other` relates to `own`. For example, KEYS_NEWER means that `other` is a successor of
 * `own`. */
enum keys_relation keys_compare(struct arena *a, const struct authorities *own,
                                const struct authorities *other);

/* PEM texts for a client. */
struct credentials {
    const char *trusted, *certificate, *key;
};
/* `user` is the certificate's common name, or NULL for none. */
struct credentials keys_issue_client(struct arena *a, const struct authorities *cas,
                                     const char *user, int days);
/* Issue a certificate for the user root. Its files are in memory and last as long as the process, so
 * no private key is left on the disk. */
struct client_tls;
MUST_CHECK enum err keys_issue_root(struct arena *a, const struct authorities *cas,
                                    struct client_tls *out, struct err_ctx *ec);
/* The same for the client port of a host that has this DNS name or IP address, and no member yet. */
MUST_CHECK enum err keys_issue_server(struct arena *a, const struct authorities *cas,
                                      const char *address, struct client_tls *out,
                                      struct err_ctx *ec);

/* Whom a member's certificates are for. The lists have DNS names and IP addresses. */
struct member_names {
    const char *name;
    const char *const *client_hosts, *const *peer_hosts;
};
/* Write the CA files and new certificates for the member into the state directory. Existing private
 * keys are reused, so a certificate and its key match even if only some of the files have been
 * replaced so far. */
MUST_CHECK enum err keys_write(struct arena *a, const char *state_dir,
                               const struct authorities *cas, const struct member_names *names,
                               struct err_ctx *ec);
/* Whether one of those files is missing or damaged, or a certificate is due for renewal. */
bool keys_are_due(struct arena *a, const char *state_dir, const struct authorities *cas);

#endif
