/* certificates.h - the settings of a member whose certificates, if it has any, are the operator's.
 *
 * What        Takes them from the flags of up_tls_flags and from an invitation, and checks them. The
 *             files are only read.
 * Callers     this folder.
 * Thread      main.
 * Errors      as in host.h.
 * Source      "The operator's certificates" in README.md
 */
#ifndef TOOLS_PINTLE_UP_CERTIFICATES_H
#define TOOLS_PINTLE_UP_CERTIFICATES_H

#include "tools/pintle/up/host.h"

/* Whether the command has got a flag of up_tls_flags. */
bool certificates_are_given(struct host *h);
/* Whether h->saved are the settings of a member without Pintle's CAs. */
bool certificates_were_operators(struct host *h);
/* Put those flags, and on a host that is new to the cluster h->invited, into h->settings. Fail if a
 * flag is missing, or does not go with h->cas. Calling it again changes nothing. */
void certificates_choose(struct host *h);
/* The scheme that h->invited has for this setting of URLs, if the host is new to the cluster. Else
 * NULL. */
const char *certificates_invited_scheme(struct host *h, const struct flag_key *advertised);
/* Fail if a new file or address would not work, or would newly let clients act as peers. */
void certificates_check(struct host *h);
/* The user for which the member takes the administrator's certificate, or NULL. */
const char *certificates_admin_user(struct host *h);
/* Fail unless the files suffice for a new cluster. Returns the administrator's name. */
const char *certificates_check_founder(struct host *h);
/* The settings that an invitation of this host has besides the shared ones. */
const char *const *certificates_invite(struct host *h);
/* Whether a port's certificates are self-signed by the members, so that nobody can verify them. */
bool certificates_are_automatic(struct host *h, bool is_peer);
/* The files with which the member will call its peers. */
struct client_tls certificates_for_peers(struct host *h);
/* Whether a port asks for a certificate, if it has TLS. */
bool certificates_are_mutual(struct host *h, bool is_peer);
/* How well a port is protected, such as "mutual TLS". */
const char *certificates_describe(struct host *h, bool is_peer);

#endif
