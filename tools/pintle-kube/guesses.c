/* guesses.c - see guesses.h. tests/kube/server/test_help.py tries each command that the advice names. */
#include "tools/pintle-kube/guesses.h"

#include "cluster/host/act/datadir.h"
#include "cluster/up/act/flags_file.h"
#include "tools/pintle-kube/node.h"

#define ADMIN DATADIR_DEFAULT "/admin.kubeconfig"
#define OWN_VPN                                                                                    \
    "Join the hosts over your own WireGuard, with `pintle-kube up --advertise-address IP`."

/* The first row that matches counts. A final * stands for any text. */
static const struct {
    const char *guesses, *advice;
} table[] = {
    {"init,install,start,controller,--cluster-init,--single,--enable-worker,--upload-certs",
     "`pintle-kube up` creates a cluster on this host, or starts it again. It runs pods, and more "
     "servers can join it."},
    {"token list", "`pintle-kube credentials` lists the join tokens."},
    {"token delete,token invalidate", "`pintle-kube revoke ID` revokes a join token."},
    {"join,agent,worker,token,--token,--token-file,--agent-token*,--server,--discovery-*,"
     "--control-plane,--certificate-key",
     "On a server, run `pintle-kube invite` for a worker, or `pintle-kube invite --server`.\n"
     "It prints the command for the new host."},
    {"--token-ttl", "`pintle-kube invite --ttl 2h` makes a join token with that lifetime."},
    {"etcd member-list", "`pintle-kube status` lists the servers."},
    {"etcd leave",
     "`pintle-kube reset` leaves the cluster, and `pintle-kube remove HOST` removes another host."},
    {"etcd-snapshot,snapshot",
     "`pintle-kube backup FILE` saves the cluster, and `pintle-kube restore FILE` brings it back.\n"
     "Scheduled backups are in " DATADIR_DEFAULT "/backups."},
    {"--cluster-reset*", "`pintle-kube restore` makes this surviving server the only one, and\n"
                         "`pintle-kube restore FILE` goes back to a backup."},
    {"--etcd-snapshot-schedule-cron", "Use `pintle-kube up --store-flag=--snapshot-schedule=6h`, "
                                      "with an interval or a cron expression."},
    {"--etcd-snapshot-retention", "Use `pintle-kube up --store-flag=--snapshot-retention=10`."},
    {"--etcd-snapshot-*,--etcd-disable-snapshots",
     "The store's --snapshot-* flags control backups, as in "
     "`pintle-kube up --store-flag=--snapshot-dir=DIR`."},
    {"--etcd-s3*", "Use `pintle-kube up --backup-url s3://BUCKET/PREFIX --backup-recipients KEY`."},
    {"certs,certificate",
     "Certificates renew themselves, and `pintle-kube status` shows when they expire.\n"
     "`pintle-kube rotate` replaces the CAs and keys."},
    {"secrets-encrypt,--secrets-encryption*",
     "A new cluster encrypts its Secrets. `pintle-kube rotate --only encryption-key` replaces the "
     "key."},
    {"upgrade", "Install the new package, or run `pintle-kube up` from the new archive: on one "
                "host at a time, servers first."},
    {"stop,down,killall",
     "`pintle-kube reset --keep-data` stops this host and removes its pods, but keeps its data."},
    {"uninstall", "`pintle-kube reset --uninstall` removes this host's pods, keys and store, and "
                  "the programs that `up` has installed."},
    {"kubectl,get,apply", "kubectl is a program of its own. On a server:\n"
                          "sudo kubectl --kubeconfig " ADMIN " get nodes"},
    {"kubeconfig,--write-kubeconfig*",
     "On a server, " ADMIN " is the administrator's kubeconfig.\n"
     "`pintle-kube invite --user NAME --role cluster-admin` prints one for a person."},
    {"check-config,sysinfo,--check-host",
     "`pintle-kube up --dry-run` checks the flags and this host, and changes nothing."},
    {"--cleanup", "`pintle-kube reset --keep-data` removes this host's pods and network."},
    {"--ignore-preflight-errors",
     "`pintle-kube up --node-flag=--skip-checks=pod` leaves out a check, here the test pod."},
    {"--pod-network-cidr", "Use `pintle-kube up --cluster-cidr CIDR`."},
    {"--service-cidr", "Use `pintle-kube up --service-cluster-ip-range CIDR`."},
    {"--service-dns-domain", "Use `pintle-kube up --cluster-domain DOMAIN`."},
    {"--control-plane-endpoint,--advertise-port", "Use `pintle-kube up --endpoint NAME`."},
    {"--apiserver-advertise-address,--node-ip,--flannel-iface",
     "Use `pintle-kube up --advertise-address IP`."},
    {"--apiserver-cert-extra-sans", "Use `pintle-kube up --tls-san NAME`."},
    {"--apiserver-bind-port,--https-listen-port", "Use `pintle-kube up --secure-port 7443`."},
    {"--node-name,--with-node-id,--hostname-override", "Use `pintle-kube up --name NAME`."},
    {"--node-label,--labels", "Use `pintle-kube up --node-flag=--node-labels=KEY=VALUE`."},
    {"--node-taint,--taints",
     "Use `pintle-kube up --node-flag=--register-with-taints=KEY=VALUE:NoSchedule`."},
    {"--cri-socket,--docker",
     "Use `pintle-kube up --node-flag=--container-runtime-endpoint=SOCKET`."},
    {"--kubelet-arg,--kubelet-extra-args,--kube-proxy-arg",
     "Give the flags that `pintle-kube node --help-all` lists as in "
     "`pintle-kube up --node-flag=--max-pods=200`."},
    {"--kube-apiserver-arg,--kube-controller-manager-arg",
     "Give those flags directly, as in `pintle-kube up --event-ttl=2h`."},
    {"--kube-scheduler-arg", "Use `pintle-kube up --scheduler-config FILE`."},
    {"--etcd-arg", "Give the store's flags as in "
                   "`pintle-kube up --store-flag=--quota-backend-bytes=8589934592`."},
    {"--datastore-*,--etcd-servers",
     "A server has a store of its own. `pintle-kube apiserver --etcd-servers URL` uses another."},
    {"--private-registry,--system-default-registry,--embedded-registry,--disable-default-registry-"
     "*",
     "Pintle's own containerd reads /etc/pintle-kube/registries.yaml, which "
     "has the format of k3s."},
    {"--debug", "`pintle-kube up --v=4` logs every request."},
    {"--disable-agent", "`pintle-kube up --node=false` runs a server without pods."},
    {"--vpn-auth*,--flannel-external-ip", "Pintle has no VPN. " OWN_VPN},
    {"--flannel-*,--disable=flannel",
     "The pod network is built in. For another one, use `pintle-kube up --disable=pod-network`.\n"
     "It is not encrypted. " OWN_VPN},
    {"--egress-selector-mode", "A worker behind NAT opens tunnels by itself. To force that, use "
                               "`pintle-kube up --node-flag=--always-tunnel`."},
    {"--node-external-dns,--node-internal-dns",
     "A Node has only its name and IP addresses. Use "
     "`pintle-kube up --node-flag=--node-external-ip=IP`."},
    {"--default-local-storage-path", "Use `pintle-kube up --node-flag=--local-storage-dir=DIR`."},
    {"--snapshotter,--default-runtime,--pause-image,--nonroot-devices,--selinux",
     "Put settings of containerd into a .toml file in /etc/pintle-kube/containerd.d."},
    {"--disable-helm-controller,--helm-*",
     "Pintle has no Helm controller. Use Helm itself, or apply the output of `helm template` "
     "with `pintle-kube up --manifests DIR`."},
    {"--disable-cloud-controller,--kube-cloud-controller-*",
     "Pintle runs no cloud controller. For a provider's, use "
     "`pintle-kube up --node-flag=--cloud-provider=external`."},
    {"--disable-apiserver,--disable-controller-manager,--disable-etcd,--disable-scheduler",
     "A server runs the whole control plane. Its parts are also commands, such as "
     "`pintle-kube apiserver`."},
    {"--protect-kernel-defaults", "Pintle does not support this check, so leave it out."},
    {"--rootless", "Pods need root. `pintle-kube sandbox` runs a control plane without it."},
    {"--log,--alsologtostderr", "The log goes to the journal: journalctl -u pintle-kube-host"},
    {"--etcd-expose-metrics,--supervisor-metrics",
     "The API's port serves /metrics and /metrics/store, so leave this out."},
    {"--disable=runtimes,--enable-pprof,--lb-server-port,--prefer-bundled-bin,"
     "--servicelb-namespace,--tls-san-security",
     "This configures a part of k3s that Pintle does not have, so leave it out."},
    {"--disable-network-policy", "Use `pintle-kube up --disable=network-policy`."},
    {"--disable-kube-proxy", "Use `pintle-kube up --disable=kube-proxy`."},
    {"--disable=servicelb", "Use `pintle-kube up --disable=load-balancer`."},
    {"--disable=metrics-server", "Use `pintle-kube up --disable=metrics`."},
    {"--disable=coredns", "The DNS server is built in and runs no pod. If another one brings its "
                          "own Service, use `pintle-kube up --disable=kube-dns`."},
    {"--disable=traefik", "Pintle installs no ingress controller, so leave this out."},
};

static const char *advice_for(struct arena *a, const char *word)
{
    for (size_t i = 0; i < ARRAY_LEN(table); i++) {
        STRINGS_EACH (guess, str_split(a, table[i].guesses, ',')) {
            size_t len = strcspn(*guess, "*");
            if (strncmp(word, *guess, len) == 0 && ((*guess)[len] == '*' || word[len] == '\0')) {
                return table[i].advice;
            }
        }
    }
    return NULL;
}

const char *guess_command(struct arena *a, const char *word, const char *next)
{
    return str_or(advice_for(a, str_printf(a, "%s %s", word, str_or(next, ""))),
                  advice_for(a, word));
}

const char *guess_flag(struct arena *a, const char *name)
{
    const char *advice = advice_for(a, str_printf(a, "--%s", name));
    if (advice == NULL && options_have(a, node_command.options, name)) {
        return str_printf(a, "It is a flag of `node`. Give it as --node-flag=--%s=VALUE.", name);
    }
    return advice;
}

void guess_check_file(const struct flag_set *flags, const char *path)
{
    struct arena *a = flags->arena;
    struct val *file = NULL;
    options_check(flags_file_read(a, path, &file));
    struct bytes lines = {0};
    VAL_EACH (value, file) {
        const char *advice = guess_flag(a, value->key);
        if (advice != NULL && !flags_find(flags, value->key, &(size_t){0})) {
            bytes_printf(&lines, "%s%s: there is no flag %s\n%s", lines.len > 0 ? "\n" : "", path,
                         str_quote(a, value->key), advice);
        }
    }
    options_check(lines.len > 0 ? str_take_bytes(a, &lines) : NULL);
}

void guess_check_disable(const struct flag_set *flags)
{
    STRINGS_EACH (name, option_list(flags, OPT_DISABLE)) {
        const char *advice =
            advice_for(flags->arena, str_printf(flags->arena, "--disable=%s", *name));
        if (advice != NULL) {
            options_fail("--disable: there is no built-in \"%s\"\n%s", *name, advice);
        }
    }
}
