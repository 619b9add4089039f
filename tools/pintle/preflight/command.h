/* command.h - `pintle preflight`: will Pintle serve this member of etcd?
 *
 * What        Runs the checks of a start, converts a scratch copy, and prints every finding.
 * Callers     tools/pintle/main.c.
 * Thread      main.
 * Invariants  It writes only to its scratch directory, and accepts no connection.
 * Manual      docs/migrate.md; tools/pintle/preflight/README.md has the reasons.
 */
#ifndef TOOLS_PINTLE_PREFLIGHT_COMMAND_H
#define TOOLS_PINTLE_PREFLIGHT_COMMAND_H

/* argv[1] is "preflight". Returns the exit status. */
int preflight_main(int argc, char **argv, char **environment);

#endif
