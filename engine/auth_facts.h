/* auth_facts.h - the users, roles and permissions as a set of short texts, which can be compared.
 *
 * What        A fact is one line. Its fields are separated by single spaces, and may be empty.
 *             Names and keys are escaped as in the path of a URL.
 *
 *                 grant USER ROLE
 *                 open                            authentication is off
 *                 password USER HASH              in base64, or FACT_NO_PASSWORD
 *                 permission ROLE KEY END TYPE
 *                 role ROLE
 *                 user USER
 *
 * Callers     tools/pintle/state, tools/pintle/up.
 * Thread      any.
 * Invariants  In bytewise order, a fact comes before the user and the role that it depends on.
 */
#ifndef ENGINE_AUTH_FACTS_H
#define ENGINE_AUTH_FACTS_H

#include "engine/auth.h"

#define FACT_OPEN "open"
#define FACT_NO_PASSWORD "-" /* the user was added with the option no_password */

/* All facts at one moment, in any order, each followed by a newline. *revision gets the auth
 * revision of that moment. */
char *auth_facts(struct auth *a, struct arena *arena, uint64_t *revision);

#endif
