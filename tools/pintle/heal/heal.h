/* heal.h - self-healing: a member finds and repairs a damaged or diverged store.
 *
 * What        heal_store.c checks the store at the start, and sets a damaged one aside so that it
 *             is rebuilt. Damage that shows later only restarts the process in place, so the check
 *             at the start is the one place that declares a store damaged. heal_crash.c turns a
 *             crash into such a restart. heal_scrub.c looks for damage in the background.
 *             heal_compare.c compares digests (hashes of the data) with the peers, and
 *             heal_resync.c fetches the records that differ. heal_peer.c carries the requests of
 *             both. heal_keep.c keeps the stores that are replaced. See
 *             tools/pintle/heal/README.md.
 * Callers     tools/pintle/serve.c, in the order of the functions below.
 * Thread      main, which is the first loop. Scrub and comparison have a thread each.
 */
#ifndef TOOLS_PINTLE_HEAL_HEAL_H
#define TOOLS_PINTLE_HEAL_HEAL_H

#include "api/http/exchange.h"

struct server;
struct heal;

/* Borrows `s`, whose services must exist. `serve` is called on the first loop when clients may be
 * let in. */
struct heal *heal_create(struct server *s, void (*serve)(struct server *s));

/* The peer port's handler. It passes other paths on to the etcd services. */
struct http_handler heal_peer_http(struct heal *h);

/* Whether background scrubs are on. Without them, no index is saved, and each start checks the
 * whole store. */
bool heal_scrubs(const struct heal *h);

/* Before the store is opened. Ends the process when the store is damaged and cannot be rebuilt. */
void heal_before_open(struct heal *h);

/* Call this after heal_before_open. If a compressed store was set aside and is being rebuilt, it
 * returns the size of that store without compression. Otherwise it returns 0. */
int64_t heal_former_plain_bytes(struct heal *h);

/* Finish the check of the store. `opened` is the result of opening the store and the member, and
 * nothing may have been written to the store yet. If the store is damaged, the process restarts or
 * exits. */
void heal_after_open(struct heal *h, enum err opened);

/* Call this when the member is ready. It starts the threads, and lets clients in unless the
 * member's data is known or suspected to differ from its peers'. With `checks_first`, etcd's
 * InitialCorruptCheck runs before that. */
void heal_start(struct heal *h, bool checks_first);

/* Stop the threads. The member and the peer loop must still be running. */
void heal_stop(struct heal *h);

/* After the loops are destroyed. */
void heal_destroy(struct heal **h);

#endif
