/* checks.h - the host checks: what can keep pods from working on a host, and how to fix it.
 *
 *      before `up` changes anything:   machine                ─► checks_run ─► findings
 *      in the node:                    machine and smoke test ─┘
 *
 * What        The checks are pure functions of facts that others gather. In the smoke test, the
 *             node starts a real pod sandbox, and sends probes from its network. See
 *             cluster/README.md, "Host checks".
 * Callers     act/check_facts.c, act/smoke_test.c and cluster/runtime/act/runtime_watch.c gather
 *             the facts.
 * Thread      the arena's owner.
 * Invariants  Zeroed facts give no finding. What the smoke test has shown to work is never reported.
 *             Without a smoke test, a check reports a fault only if it cannot be mistaken.
 */
#ifndef CLUSTER_CHECKS_CHECKS_H
#define CLUSTER_CHECKS_CHECKS_H

#include "cluster/checks/findings.h"

#define CHECK_PORTS_MAX 8u
#define CHECK_DISKS_MAX 4u     /* bytes and inodes, on the pods' disk and on the images' */
#define CHECK_PROBES_MAX 8u    /* DNS, the API, a local pod in each IP family, and other hosts */
#define CHECK_SMOKE_TEST "pod" /* the name of the smoke test among the checks */

/* The text by which the kubelet says that a Node waits for a network add-on, and the fix for
 * that. */
#define CHECK_NETWORK_IS_OFF "the built-in pod network is off"
#define CHECK_INSTALL_NETWORK                                                                      \
    "install a network add-on; see \"Another pod network\" in docs/kubernetes/add-ons.md"

/* In all these facts, a string or list that is NULL is unknown or empty. */

struct cgroup_facts {
    bool is_v2;
    const char *const *missing; /* which of the controllers cpu, memory and pids are missing */
    bool is_nested;             /* the host runs in a container, whose cgroup is its root */
    const char *kernel_flags;   /* /proc/cmdline */
    const char *boot_file;      /* on a Raspberry Pi, the file that sets those flags */
};

struct port_facts {
    int64_t port;
    const char *purpose; /* what needs the port, such as "the kubelet" */
    const char *flag;    /* the flag of `up` that chooses another port */
};

enum runtime_answer { RUNTIME_UNASKED, RUNTIME_ANSWERS, RUNTIME_SILENT, RUNTIME_LACKS_CRI };

struct cri_facts {
    const char *socket;
    bool is_own;
    enum runtime_answer answer;
    const char *error;
    const char *damaged_state; /* where a damaged state folder was set aside; may be NULL */
    /* It was given registry credentials in a form that its version may no longer support. */
    bool may_ignore_credentials;
};

/* With the built-in pod network off, only the first field is set. */
struct cni_facts {
    bool awaits_add_on;         /* no add-on has written its configuration */
    const char *folder;         /* where the node writes its configuration */
    const char *runtime_folder; /* where the runtime reads it, if that is another one */
    const char *earlier_file;   /* the path of a configuration that the runtime prefers */
    /* The configuration in `earlier_file` does not delegate to Pintle's, as Multus's would. */
    bool is_replaced;
    const char *const *missing; /* the plugins that are missing */
    const char *plugin_folder;  /* where the runtime looks for plugins */
    const char *spare_folder;   /* another folder that has all of them */
};

struct disk_facts {
    const char *path;
    const char *signal; /* the kubelet's eviction signal, such as nodefs.available */
    bool counts_inodes;
    int64_t available, limit;
};

struct machine_facts {
    const char *os_release; /* the content of /etc/os-release */
    struct cgroup_facts cgroups;
    /* kernel modules that are not built in, loaded or installed */
    const char *const *missing_modules;
    /* The running kernel's folder of modules, if it is absent. */
    const char *absent_module_folder;
    const char *const *missing_programs;
    struct port_facts taken_ports[CHECK_PORTS_MAX];
    size_t n_taken_ports;
    struct cri_facts runtime;
    struct cni_facts cni;
    /* Folders that are mounted with noexec, although the runtime starts programs from them. */
    const char *const *noexec_folders;
    const char *noexec_volumes; /* the kubelet's folder, if it is mounted with noexec */
    const char *absent_resolver_file;
    struct disk_facts disks[CHECK_DISKS_MAX];
    size_t n_disks;
};

enum smoke_test_stage {
    SMOKE_TEST_NOT_TRIED,
    SMOKE_TEST_UNDECIDED,     /* no verdict, as the API does not answer the node either */
    SMOKE_TEST_NOT_READY,     /* the Node is not ready */
    SMOKE_TEST_SANDBOX_FAILS, /* the test sandbox does not start */
    SMOKE_TEST_STARTED,
};

enum probe_kind {
    PROBE_DNS,
    PROBE_API,       /* the API, through its Service */
    PROBE_LOCAL_POD, /* a second sandbox on this host, which tests forwarding */
    PROBE_REMOTE_POD,
};

struct probe_facts {
    enum probe_kind kind;
    const char *address;
    const char *node;    /* for PROBE_REMOTE_POD, that pod's node */
    const char *skipped; /* why the probe was not sent; NULL if it was */
    const char *error;   /* NULL if the probe has passed */
    bool host_fails_too; /* it also fails from the host, so the pod network is not to blame */
};

struct smoke_test_facts {
    enum smoke_test_stage stage;
    const char *error;
    const char *network_skipped; /* why the sandbox has sent no probes */
    struct probe_facts probes[CHECK_PROBES_MAX];
    size_t n_probes;

    /* The host's firewall and how to open it, set after a failed probe. See
     * node/kubelet/network/filters.h. */
    const char *firewall, *firewall_remark;
    const char *const *firewall_commands;
};

/* For the checks of pods and settings that are meant for the runtime, which runtime_watch.c repeats
 * while the node runs. Configurations are trees as in cluster/runtime/toml.h. */
struct runtime_use_facts {
    const char *socket; /* of the pods' runtime */
    bool is_own;
    /* The paths in checks_runtime_sockets that lead to `socket`. */
    const char *const *aliases;
    const struct val *pod;            /* the pod whose mounts are checked */
    const char *const *drop_in_names; /* all files in the folder of drop-ins */

    /* Only with Pintle's own containerd. */
    const struct val *running;     /* the configuration with which it has started */
    const char *const *registries; /* the registries for which it has settings */
    const struct val *drop_ins;    /* the drop-ins as they are now, merged */
    const char *drop_in_error;
    const struct val *system_files, *system_registries; /* see cluster/runtime/act/runtime.h */
};

/* The usual sockets of container runtimes, at which agents in pods look for one. The list ends with
 * NULL. */
extern const char *const checks_runtime_sockets[];

struct check_facts {
    const char *const *skipped; /* the names in --skip-checks */
    struct machine_facts machine;
    struct smoke_test_facts smoke_test;
    struct runtime_use_facts runtime_use;

    /* These are set only in a running node. */
    const char *name;
    const char *pressure;      /* what it is short of: "disk space", "memory" or "process ids" */
    const char *const *taints; /* as checks_taints gives them */
};

struct findings *checks_run(struct arena *a, const struct check_facts *facts);
/* The names of all checks, which check_facts.skipped may hold. The list ends with NULL. */
const char *const *checks_names(struct arena *a);
/* Join the words as in "a, b and c". */
const char *checks_listed(struct arena *a, const char *const *words);
/* The Node's taints that keep pods away, each as KEY:EFFECT; NULL if there are none. Taints that
 * only mirror the node's health, such as not-ready, are left out. */
const char *const *checks_taints(struct arena *a, const struct val *node);

#endif
