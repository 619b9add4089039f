/* detour.h - reach a server on this host at the address where it listens, instead of the one that
 * it advertises.
 *
 * What        Behind NAT, or with a DNS name, the advertised address may not lead back to the host.
 *             A detour is a text "HOST:PORT:IP:PORT", as for curl's --connect-to. A client that
 *             has one (client_tls) dials the second address for the first, and still verifies the
 *             certificate for the first.
 * Callers     this folder, pintlectl and `pintle up`.
 * Thread      the arena's owner.
 */
#ifndef API_CLIENT_DETOUR_H
#define API_CLIENT_DETOUR_H

#include "base/text.h"

/* The detour from the first URL of `advertised` to the first of `listening` that has its scheme and
 * an IP address. Both are lists with commas. NULL if there is none, or if none is needed. */
const char *detour_between(struct arena *a, const char *advertised, const char *listening);
/* The "IP:PORT" to dial for a URL or an address, or NULL to dial that itself. Accepts no detour. */
const char *detour_target(const char *detour, const char *url);

#endif
