/* fault_kinds.h - the faults that `status` reports.
 *
 * What        The comment above each kind is its description in the manual (tools/manual/update).
 * Callers     diagnose.h.
 * Thread      any.
 */
#ifndef CLUSTER_STATUS_FAULT_KINDS_H
#define CLUSTER_STATUS_FAULT_KINDS_H

/* Each needs a name in diagnose.c, and a test of its fix: see tests/kube/hosts/test_status.py. */
enum fault_kind {
    /* --- diagnose_host.c --- */

    /* A disk of this host is read-only, gives errors, or takes more than 10 s for a write. */
    FAULT_DISK_FAILS,
    /* A file in this host's data directory cannot be read or parsed. */
    FAULT_FILE_UNREADABLE,
    /* Pintle is not running on this host. */
    FAULT_HOST_STOPPED,
    /* The cluster has removed or replaced this host. */
    FAULT_HOST_REMOVED,
    /* The data directory was made on another machine, or another server has this one's name. */
    FAULT_HOST_CLONED,
    /* The servers refuse this host's certificate. */
    FAULT_HOST_REJECTED,
    /* A join, a restore or a reset was interrupted, or is still running. */
    FAULT_COMMAND_UNFINISHED,
    /* This server has no store, or only a former member's, and no other server is serving. */
    FAULT_STORE_LOST,
    /* `/etc/fstab` has a volume for the data directory or the store that is not mounted. */
    FAULT_STORE_UNMOUNTED,
    /* A key or a certificate of this host is missing, damaged or mismatched. */
    FAULT_KEY_DAMAGED,
    /* The server or the node has exited with an error. */
    FAULT_PROCESS_FAILS,
    /* The disk of the data or the store has less than both 5 % and 1 GiB free, or no inodes. */
    FAULT_DISK_FULL,
    /* Two hosts have a clock skew of more than 30 s. */
    FAULT_CLOCK_DIFFERS,
    /* A certificate has not been renewed, and expires within 30 days. */
    FAULT_CERTIFICATE_EXPIRES,

    /* --- diagnose_exits.c --- */

    /* A process has crashed, hung or been killed three times in a row, and has not lasted since. */
    FAULT_PROCESS_KEEPS_ENDING,

    /* --- diagnose_quorum.c --- */

    /* This server has a new IP address, no quorum, and no answer from other servers. */
    FAULT_ADDRESS_CHANGED,
    /* A server does not answer. */
    FAULT_SERVER_SILENT,
    /* A server's port is closed, or this host's server is not a member yet. */
    FAULT_SERVER_STOPPED,
    /* The TLS handshake or the call to a server fails. */
    FAULT_SERVER_REFUSES,
    /* A server has no leader while others have one, as in a network partition. */
    FAULT_SERVER_CUT_OFF,
    /* A removal is waiting until the other servers have a quorum without this one. */
    FAULT_SERVER_LEAVING,
    /* A host that `--gone` names is still part of the cluster. */
    FAULT_HOST_GONE,
    /* The store has a member that is not in the cluster's list of servers. */
    FAULT_MEMBER_UNREPORTED,
    /* There are two voting servers, so the failure of either stops the cluster. */
    FAULT_TWO_VOTERS,
    /* Some servers are silent and the others have no leader, or this host knows no server. */
    FAULT_QUORUM_UNKNOWN,
    /* Most servers are stopped or cut off, or this restored server has not started yet. */
    FAULT_NO_QUORUM,
    /* The servers that `--gone` does not name cannot form a quorum. */
    FAULT_QUORUM_LOST,

    /* --- diagnose_history.c --- */

    /* Split brain: some servers follow a restore, and others have the data from before it. */
    FAULT_SPLIT,

    /* --- diagnose_server.c --- */

    /* The store has reached its quota. */
    FAULT_STORE_FULL,
    /* A plain `server` has to be restarted to take the new cluster settings. */
    FAULT_SERVER_OUTDATED,
    /* A check of `/readyz` fails, such as the check of a KMS plugin. */
    FAULT_CHECK_FAILS,
    /* The controllers and the scheduler have made no progress for 10 s. */
    FAULT_CONTROLLERS_STALLED,
    /* A server cannot decrypt a Secret. */
    FAULT_SECRETS_UNREADABLE,
    /* Two scheduled backups are missing. */
    FAULT_BACKUP_MISSED,
    /* A server has no usable backup, although it has tried to make one. */
    FAULT_NO_BACKUP,
    /* A disk is too small for the backups and the store's quota, so fewer backups are kept. */
    FAULT_BACKUP_SPACE,
    /* A server keeps no log for `undelete`, although `log-archive` has not been disabled. */
    FAULT_NO_UNDO_LOG,

    /* --- diagnose_bucket.c --- */

    /* This server cannot list the bucket, upload to it or delete from it, or the bucket is full. */
    FAULT_BUCKET_FAILS,
    /* No server that answers has listed the bucket recently. */
    FAULT_BUCKET_UNKNOWN,
    /* The bucket is more than a minute behind the cluster. */
    FAULT_BUCKET_LAGS,
    /* A scheduled backup has not reached the bucket. */
    FAULT_BUCKET_BACKUP_MISSED,

    /* --- diagnose_settings.c --- */

    /* Servers without shared settings differ in admission, audit, login or encryption. */
    FAULT_SETTINGS_DIFFER,
    /* A change of the settings or the encryption keys is waiting for a server that is down. */
    FAULT_SETTINGS_WAIT,
    /* A server cannot install new settings, or cannot rewrite all objects with a new key. */
    FAULT_SETTINGS_STUCK,
    /* An edited configuration file is not in effect. */
    FAULT_EDIT_REFUSED,
    /* The cluster's DNS name does not exist, or something other than a server answers there. */
    FAULT_ENDPOINT_WRONG,
    /* A key rotation is held up. */
    FAULT_ROTATION_WAITS,

    /* --- diagnose_nodes.c --- */

    /* The API refuses to list the Nodes. */
    FAULT_NODES_UNLISTED,
    /* This host runs a node, but has no Node object. */
    FAULT_NODE_MISSING,
    /* A node has stopped reporting, or a server with `--node=false` has left its Node behind. */
    FAULT_NODE_SILENT,
    /* A host check fails, or `registries.yaml`, `coredns-custom` or an image is unusable. */
    FAULT_HOST_UNFIT,
    /* A node is NotReady. */
    FAULT_NODE_NOT_READY,
    /* A node is short of memory, disk space or process IDs. */
    FAULT_NODE_PRESSURE,
    /* A node's network is unavailable, or the node cannot write its firewall rules. */
    FAULT_NODE_NETWORK,
    /* For a minute, a node has failed to set up, stop or remove a pod. */
    FAULT_POD_STUCK,
    /* A node has the taint `uninitialized`, `network-unavailable` or `out-of-service`. */
    FAULT_NODE_TAINTED,
    /* A Lease has expired, and admission refuses to renew it. */
    FAULT_LEASES_BLOCKED,
    /* A claim's local volume has no directory on its node. */
    FAULT_VOLUME_MISSING,
    /* A claim's local volume is on a Node that no longer exists. */
    FAULT_VOLUME_STRANDED,

    /* --- diagnose_services.c --- */

    /* An APIService, such as metrics-server, does not answer. That blocks namespace deletion. */
    FAULT_API_UNAVAILABLE,
    /* Your own DNS server has taken over the Service `kube-dns`, and has no ready endpoint. */
    FAULT_DNS_UNSERVED,

    N_FAULT_KINDS
};

#endif
