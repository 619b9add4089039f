/* control_setup.h - what a server hands to the process of its controllers.
 *
 * What        The child finds these descriptors, and the parent's base/pulse_page.h:
 *
 *               0        a socket bridge on which it serves its metrics; it stops when that closes
 *               4        a memory file with a struct control_setup and the flags
 *               5, ...   a socket bridge to each loop of the API that it may use
 *
 *             The flags are the values in effect, since the record and files have changed them.
 * Callers     control_child.c writes, and control_process.c reads.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_CONTROL_SETUP_H
#define TOOLS_PINTLE_KUBE_CONTROL_SETUP_H

#include "api/kube/schema/gates.h"
#include "tools/pintle-kube/program.h"

#define CONTROL_COMMAND "controllers"
#define CONTROL_REFUSAL "only `pintle-kube server` starts this command"
#define CONTROL_SETUP_FD 4
#define CONTROL_FIRST_BRIDGE_FD 5
#define CONTROL_STOP_MS 10000u /* then the child exits without having stopped its controllers */

/* Bits of pulse_page.told. */
enum { CONTROL_LEADS_STORE = 1, CONTROL_IS_SOLE = 2, CONTROL_LOGS_DEBUG = 4 };

struct control_setup {
    struct kube_gates gates;
    unsigned n_bridges;
    bool follows_keys, use_accounts;
    bool is_protected;                /* no process of the same user may read its memory */
    const struct val *scheduler_file; /* may be NULL */
};

/* Returns the descriptor of the file; -1 sets errno. */
int control_setup_write(const struct control_setup *setup, const struct flag_set *flags);
/* Read and close CONTROL_SETUP_FD, and set the program's flags, which are those of `server`. */
struct control_setup control_setup_read(struct program *p);

#endif
