/* member_name.h - resolves a word on the command line to a member, by its id or its name.
 *
 * What        If a word is one member's id and another's name, the id wins. A word that a script
 *             may have meant as an id is never taken for a name: the empty word, a decimal number,
 *             or more than eight hexadecimal digits.
 *             See tools/pintlectl/README.md, "Names of members".
 * Callers     ctl.c.
 * Thread      any. Pure.
 */
#ifndef TOOLS_PINTLECTL_MEMBER_NAME_H
#define TOOLS_PINTLECTL_MEMBER_NAME_H

#include <stdbool.h>

#include "api/proto/rpc.pb-c.h"

bool member_name_is_possible(const char *word);
/* Look up a word for which member_name_is_possible holds. Returns how many members it can mean, and
 * sets *id to one of them. */
size_t member_name_find(const Etcdserverpb__MemberListResponse *list, const char *word,
                        uint64_t *id);

#endif
