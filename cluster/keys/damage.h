/* damage.h - a damaged file of keys, classed by what can mend it.
 *
 * What        A plain value, so that the diagnosis needs no files.
 * Callers     act/damage.h finds it, and the diagnosis of `status` gives the fix.
 * Thread      any.
 */
#ifndef CLUSTER_KEYS_DAMAGE_H
#define CLUSTER_KEYS_DAMAGE_H

struct key_damage {
    enum {
        DAMAGE_NONE,
        DAMAGE_CERTIFICATE, /* the node asks for a new one when it starts */
        DAMAGE_TRUST,       /* the node's copy of the CA's certificate */
        DAMAGE_HOST_KEY,    /* a worker has no other proof of its name */
        DAMAGE_AUTHORITY,   /* only other servers and backups have a copy */
    } kind;
    const char *text; /* a clause that names the file */
};

#endif
