/* heal.h - a member finds and repairs a damaged or diverged store.
 *
 * What        heal_store.c checks the store at start and sets a damaged one aside. Damage that
 *             shows later restarts the process in place, so only that check decides.
 *             heal_crash.c turns a crash into such a restart. heal_scrub.c looks for damage in the
 *             background. heal_compare.c compares digests, heal_resync.c fetches what differs, and
 *             heal_peer.c carries their questions. heal_keep.c keeps the stores that are replaced.
 *             See docs/decisions/0014-store-healing.md.
 * Callers     tools/pintle/serve.c, in the order of the functions below.
 * Thread      main, which is the first loop. Scrub and comparison have a thread each.
 */
#ifndef TOOLS_PINTLE_HEAL_H
#define TOOLS_PINTLE_HEAL_H

#include "api/http/exchange.h"

struct server;
struct heal;

/* Borrows `s`, whose services exist. `serve` lets clients in, on the first loop. */
struct heal *heal_create(struct server *s, void (*serve)(struct server *s));

/* The peer port's handler. It passes other paths on to the etcd services. */
struct http_handler heal_peer_http(struct heal *h);

/* Whether scrubs run. Without them, each start checks the whole store, and no index is saved. */
bool heal_scrubs(const struct heal *h);

/* Before the store is opened. Ends the process when the store is damaged and cannot be rebuilt. */
void heal_before_open(struct heal *h);

/* After heal_before_open: if a compressed store was set aside and is being rebuilt, its plain size.
 * Otherwise 0. */
int64_t heal_former_plain_bytes(struct heal *h);

/* `opened` is the result of opening store and member; nothing was written to the store yet. Does
 * not return when the store is damaged. */
void heal_after_open(struct heal *h, enum err opened);

/* The member is ready: start the threads, and let clients in unless its state is in doubt. With
 * `checks_first`, etcd's InitialCorruptCheck comes before that. */
void heal_start(struct heal *h, bool checks_first);

/* End the threads, while member and peer loop still run. */
void heal_stop(struct heal *h);

/* After the loops are destroyed. */
void heal_destroy(struct heal **h);

#endif
