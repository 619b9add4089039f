/* config.h - the settings of a kubelet.
 *
 * What        A KubeletConfiguration with its defaults and flags applied, and the few settings
 *             that only flags can give. config.c lists every field.
 * Callers     tools/pintle-kube fills it; everything in node/kubelet reads it.
 * Thread      immutable once the kubelet runs.
 */
#ifndef NODE_KUBELET_HOST_CONFIG_H
#define NODE_KUBELET_HOST_CONFIG_H

#include "api/kube/object/val.h"

struct node_config {
    struct val *config;   /* the KubeletConfiguration, read as in val_int(config, "maxPods") */
    const char *name;     /* the Node's name */
    const char *version;  /* this program's version, as the Node reports it */
    const char *root_dir; /* absolute: /var/lib/kubelet */
    const char *const *node_ips;    /* --node-ip; may be NULL */
    const char *const *public_ips;  /* --node-external-ip; may be NULL */
    const struct val *labels;       /* --node-labels; may be NULL */
    const struct kube_gates *gates; /* see api/kube/schema/gates.h; may be NULL */
    bool external_cloud;            /* --cloud-provider=external */
    const char *cluster; /* the value of CRI_LABEL_CLUSTER on new sandboxes; may be NULL */
    /* The kubelet refuses to start if the runtime has a sandbox without that label. */
    bool refuses_foreign_pods;
    bool halts_pods;        /* stop the pods when the host shuts down; see housekeeping/halt.h */
    bool registers_again;   /* register the Node again if it is deleted */
    bool enforces_policies; /* containers wait for their NetworkPolicy: run/isolation.h */
    const struct image_provider *image_providers; /* see pod/provider.h; may be NULL */
    /* Further Docker configuration files with registry logins for all pods, beside those in
     * root_dir. It may be NULL. */
    const char *const *docker_files;
    /* Optional: returns the address that a node without --node-ip should use now, if it has used
     * `address` so far. The default is host_address_after. */
    const char *(*address_after)(void *arg, struct arena *a, const char *address);
    void *address_arg;
    struct runtime_care *runtime_care; /* see run/runtime_care.h; may be NULL */
    /* Optional: asks the program to stop the kubelet, and to start it again with the same
     * settings. */
    void (*start_over)(void *arg, const char *reason);
    void *start_over_arg;
};

enum setting_kind {
    SETTING_TEXT,
    SETTING_SWITCH,
    SETTING_NUMBER,
    SETTING_COUNT,    /* a number for which 0 stands for the default */
    SETTING_FRACTION, /* a number above 0 and at most 1; it cannot be set by a flag */
    SETTING_DURATION, /* "0s" stands for the default */
    SETTING_LIST,     /* a list of strings */
    SETTING_NUMBERS,  /* a list of numbers; it cannot be set by a flag */
    SETTING_MAP,      /* a map of strings */
    SETTING_HEADERS,  /* a map of lists of strings */
    SETTING_TAINTS,
    SETTING_RECORDS, /* a list of maps; it cannot be set by a flag */
};

struct setting {
    const char *path; /* the field's path in a KubeletConfiguration */
    const char *flag; /* may be NULL */
    enum setting_kind kind;
    const char *preset; /* the default, as the flag would spell it; may be NULL */
    bool fixed;         /* any other value than the preset is refused */
};

extern const struct setting node_config_fields[]; /* the last row has no path */

/* The fields of a configuration that were ignored, as lists of their paths. */
struct config_remarks {
    struct val *unused;  /* fields of upstream's kubelet that have no effect here */
    struct val *unknown; /* fields that no kubelet has, perhaps misspelt */
};

/* The duration at `path`. */
uint64_t setting_ms(const struct node_config *settings, const char *path);

/* These three return NULL, or what is wrong. `config` begins as an empty map. */
/* Merge the text of a KubeletConfiguration file into `config`. */
MUST_CHECK const char *node_config_merge(struct arena *a, struct val *config, struct slice text);
/* Set a field from the text of its flag. */
MUST_CHECK const char *node_config_set(struct arena *a, struct val *config,
                                       const struct setting *field, const char *text);
/* Add the defaults and check all values. */
MUST_CHECK const char *node_config_complete(struct arena *a, struct val *config,
                                            struct config_remarks *remarks);

#endif
