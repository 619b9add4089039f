/* command.h - the commands up, invite, restore and recover.
 *
 * What        They set a host up as a member, with certificates, authentication and backups.
 * Callers     tools/pintle/main.c.
 * Thread      main.
 * Source      tools/pintle/up/README.md has the states of a host, and what each command does in each.
 */
#ifndef TOOLS_PINTLE_UP_COMMAND_H
#define TOOLS_PINTLE_UP_COMMAND_H

/* Returns only if argv[1] is none of these commands. Otherwise the process ends, or becomes the
 * server. */
void up_command_run(int argc, char **argv);

#endif
