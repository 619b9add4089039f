/* flag_tables.c - the tables of flags.def. */
#include "cluster/checks/checks.h"
#include "cluster/host/act/datadir.h"
#include "cluster/record/requested.h"
#include "node/kubelet/network/pod_network.h"
#include "tools/pintle-kube/control.h"

#define FLAG_FILE "tools/pintle-kube/flags.def"
#include "tools/cli/define_tables.h"
