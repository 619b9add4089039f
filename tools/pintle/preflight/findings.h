/* findings.h - what a preflight check has found so far.
 *
 * What        A list of findings, each with its fix. The server's own code adds to it in two ways:
 *             its errors become obstacles, and the warnings that it logs become warnings.
 * Callers     tools/pintle/preflight; the server's checks, if struct config has findings.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_PREFLIGHT_FINDINGS_H
#define TOOLS_PINTLE_PREFLIGHT_FINDINGS_H

#include "base/log.h"
#include "base/text.h"

/* In rising order of weight. */
enum severity {
    SEVERITY_OK,
    SEVERITY_WARNING,
    SEVERITY_UNCHECKED, /* the check itself could not go on */
    SEVERITY_OBSTACLE,  /* the member would not start, or would take no writes */
};

struct preflight_finding {
    enum severity severity;
    const char *check, *message, *fix;
    struct preflight_finding *next;
};

struct preflight_findings {
    struct arena *arena;
    struct preflight_finding *first;
    enum severity worst;
    const char *check, *usual_fix; /* of the check that is running */
    int log_fd;                    /* a file in memory */
};

/* The caller owns the logger, which is for the server's code. NULL, with errno: it has no file. */
struct logger *preflight_findings_init(struct preflight_findings *f);
void preflight_findings_deinit(struct preflight_findings *f);
/* Borrows `fix`; NULL stands for the usual one. A message that is already listed is dropped. */
void preflight_add(struct preflight_findings *f, enum severity severity, const char *fix,
                   const char *fmt, ...) PRINTF_LIKE(4, 5);
/* Turn an error into an obstacle and return OK, so that the caller goes on to its next check.
 * In a real start `f` is NULL, and the error is returned. */
enum err preflight_absorb(struct preflight_findings *f, enum err e, const char *text);
/* Add the warnings that the server's code has logged. */
void preflight_collect_log(struct preflight_findings *f);

#endif
