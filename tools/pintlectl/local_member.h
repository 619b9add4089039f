/* local_member.h - how to reach the member on this host, according to its settings.
 *
 * What        Reads environment files, and the YAML files that they name. A file that cannot be
 *             read gives no settings. Flags on the member's command line are not seen.
 * Callers     ctl.c, report.c.
 * Thread      the arena's owner. It blocks.
 */
#ifndef TOOLS_PINTLECTL_LOCAL_MEMBER_H
#define TOOLS_PINTLECTL_LOCAL_MEMBER_H

#include "api/client/client.h"
#include "base/arena.h"

#define LOCAL_MEMBER_SETTINGS_FILE "/etc/default/pintle" /* of the packaged service */

/* The texts are the arena's, and NULL if the settings lack them. */
struct local_member {
    const char *endpoint;   /* its first advertised client URL, else the first that it listens at */
    const char *listen_url; /* its first listener for clients */
    const char *metrics_url; /* its first listener for metrics alone */
    const char *backups;     /* the directory of its scheduled backups */
    /* The client port's CA and certificate. With a state directory, the certificate is root's, or
     * the one in the stored credentials. Its detour leads from `endpoint` to where the member listens. */
    struct client_tls tls;
    const char *user, *password; /* of the stored credentials */
};

/* `settings_files` ends with NULL. A later setting overrides an earlier one. */
struct local_member local_member_find(struct arena *a, const char *const *settings_files);

/* The member that `pintle up` has made of this host, in the default state directory. The lists end
 * with NULL. All is zero if there is no such member. */
struct local_host {
    const char *const *settings_files; /* set even if the host's record is lost */
    bool is_system;                    /* it is the packaged service */
    struct local_member member;
    /* Client URLs of all members, with this host's first. NULL unless the record says that the host
     * is a member. */
    const char *const *endpoints;
};

/* A record that exists but cannot be used gives a warning, and no endpoints. */
struct local_host local_host_find(struct arena *a);

#endif
