/* grpc_proxy_flags.h - the command lines of `grpc-proxy start` and `gateway start`.
 *
 * What        Flags by the rules of the library that etcd uses for its sub-commands: two dashes, lists by comma, booleans with = or alone.
 * Callers     tools/pintle/grpc_proxy.c, gateway_tcp.c.   Thread  main.
 * Source      etcd-server.md 9.2.
 */
#ifndef TOOLS_PINTLE_GRPC_PROXY_FLAGS_H
#define TOOLS_PINTLE_GRPC_PROXY_FLAGS_H

#include "tools/pintle/flags.h"

/* argv[1] is "grpc-proxy" or "gateway". The exit status when that was all, with the reason or the help printed; -1: go on.
 * In both cases flag_set_deinit frees `s`. */
int proxy_options_parse(struct flag_set *s, int argc, char **argv);

#endif
