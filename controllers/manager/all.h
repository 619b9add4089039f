/* all.h - the controllers of the controller manager.
 *
 * What        One list. Each X(name) is a `const struct controller name_controller` in the folder
 *             of its group.
 * Callers     tools/pintle-kube, tests.
 * Thread      immutable.
 */
#ifndef CONTROLLERS_MANAGER_ALL_H
#define CONTROLLERS_MANAGER_ALL_H

#include "controllers/frame/controller.h"

/* clang-format off */
#define WORKLOAD_CONTROLLERS(X) \
    X(replica_set) X(replication) X(deployment) X(stateful_set) X(daemon_set) \
    X(job) X(job_ttl) X(cron_job) X(disruption) X(autoscaler)

#define CLUSTER_CONTROLLERS(X) \
    X(resource_claim) X(device_eviction) \
    X(node_lifecycle) X(node_ipam) X(node_ttl) X(taint_eviction) X(pod_garbage) X(garbage) \
    X(namespace) X(resource_quota) X(service_cidr) X(storage_migration)

#define NETWORK_CONTROLLERS(X) \
    X(endpoints) X(endpoint_slice) X(endpoint_mirror) X(node_balancer) X(node_balancer_cleaner) \
    X(dns_endpoints)

#define VOLUME_CONTROLLERS(X) \
    X(volume_binder) X(claim_protection) X(volume_protection) X(attributes_protection) \
    X(ephemeral_volume) X(volume_attachment) X(volume_expansion) X(local_storage) \
    X(local_path_class)

#define ACCESS_CONTROLLERS(X) \
    X(service_account) X(root_ca) X(bootstrap_signer) X(token_cleaner) X(account_token) \
    X(legacy_token_cleaner) X(role_aggregation) X(certificate_signer) X(certificate_approver) \
    X(certificate_cleaner) X(serving_bundle) X(pod_certificate_cleaner) X(policy_status)

#define ALL_CONTROLLERS(X) \
    WORKLOAD_CONTROLLERS(X) CLUSTER_CONTROLLERS(X) NETWORK_CONTROLLERS(X) \
    VOLUME_CONTROLLERS(X) ACCESS_CONTROLLERS(X)
/* clang-format on */

#define DECLARE_CONTROLLER(name) extern const struct controller name##_controller;
ALL_CONTROLLERS(DECLARE_CONTROLLER)

#endif
