/* well_known.h - the names that several parts of Kubernetes must spell alike.
 *
 * What        Labels, taints, annotations, finalizers, types of Secrets and signers. A name that
 *             only one file needs stays in that file.
 * Callers     api/kube, controllers, tools/pintle-kube.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_WELL_KNOWN_H
#define API_KUBE_OBJECT_WELL_KNOWN_H

/* Labels of nodes */
#define LABEL_HOSTNAME "kubernetes.io/hostname"
#define LABEL_OS "kubernetes.io/os"
#define LABEL_ARCH "kubernetes.io/arch"
#define LABEL_ZONE "topology.kubernetes.io/zone"
#define LABEL_REGION "topology.kubernetes.io/region"
#define LABEL_BETA_OS "beta.kubernetes.io/os"
#define LABEL_BETA_ARCH "beta.kubernetes.io/arch"
#define LABEL_BETA_ZONE "failure-domain.beta.kubernetes.io/zone"
#define LABEL_BETA_REGION "failure-domain.beta.kubernetes.io/region"
#define LABEL_BETA_INSTANCE_TYPE "beta.kubernetes.io/instance-type"
#define LABEL_MASTER "node-role.kubernetes.io/master"

/* Other labels */
#define LABEL_SERVICE_NAME "kubernetes.io/service-name"
#define LABEL_ADDRESS_MANAGER "ipaddress.kubernetes.io/managed-by"
#define LABEL_AUTOMANAGED "kube-aggregator.kubernetes.io/automanaged"
#define LABEL_TOKEN_LAST_USED "kubernetes.io/legacy-token-last-used"
#define LABEL_TOKEN_INVALID_SINCE "kubernetes.io/legacy-token-invalid-since"

/* Taints */
#define TAINT_NOT_READY "node.kubernetes.io/not-ready"
#define TAINT_UNREACHABLE "node.kubernetes.io/unreachable"
#define TAINT_UNSCHEDULABLE "node.kubernetes.io/unschedulable"
#define TAINT_MEMORY_PRESSURE "node.kubernetes.io/memory-pressure"
#define TAINT_DISK_PRESSURE "node.kubernetes.io/disk-pressure"
#define TAINT_PID_PRESSURE "node.kubernetes.io/pid-pressure"
#define TAINT_NO_NETWORK "node.kubernetes.io/network-unavailable"
#define TAINT_OUT_OF_SERVICE "node.kubernetes.io/out-of-service"

/* Annotations of storage */
#define ANNOTATION_STORAGE_CLASS "volume.beta.kubernetes.io/storage-class"
#define ANNOTATION_DEFAULT_CLASS "storageclass.kubernetes.io/is-default-class"
#define ANNOTATION_BETA_DEFAULT_CLASS "storageclass.beta.kubernetes.io/is-default-class"
#define ANNOTATION_BETA_PROVISIONER "volume.beta.kubernetes.io/storage-provisioner"
#define ANNOTATION_PROVISIONED_BY "pv.kubernetes.io/provisioned-by"
#define ANNOTATION_BOUND_BY_CONTROLLER "pv.kubernetes.io/bound-by-controller"
#define ANNOTATION_BIND_COMPLETED "pv.kubernetes.io/bind-completed"
#define ANNOTATION_SELECTED_NODE "volume.kubernetes.io/selected-node"
#define ANNOTATION_CONTROLLER_ATTACHES "volumes.kubernetes.io/controller-managed-attach-detach"

/* Other annotations */
#define ANNOTATION_LAST_APPLIED "kubectl.kubernetes.io/last-applied-configuration"
#define ANNOTATION_APPARMOR_PREFIX "container.apparmor.security.beta.kubernetes.io/"
#define ANNOTATION_DELETION_COST "controller.kubernetes.io/pod-deletion-cost"
#define ANNOTATION_TOPOLOGY_MODE "service.kubernetes.io/topology-mode"
#define ANNOTATION_TOPOLOGY_HINTS "service.kubernetes.io/topology-aware-hints"
#define ANNOTATION_TRIGGER_TIME "endpoints.kubernetes.io/last-change-trigger-time"
#define ANNOTATION_INGRESS_CLASS "kubernetes.io/ingress.class"
#define ANNOTATION_DEFAULT_INGRESS_CLASS "ingressclass.kubernetes.io/is-default-class"
#define ANNOTATION_ACCOUNT_NAME "kubernetes.io/service-account.name"
#define ANNOTATION_MOUNTABLE_SECRETS "kubernetes.io/enforce-mountable-secrets"

/* Finalizers */
#define FINALIZER_CLAIM "kubernetes.io/pvc-protection"
#define FINALIZER_VOLUME "kubernetes.io/pv-protection"
#define FINALIZER_ATTRIBUTES_CLASS "kubernetes.io/vac-protection"
#define FINALIZER_RESOURCE_CLAIM "resource.kubernetes.io/delete-protection"

/* Types of Secrets */
#define SECRET_TYPE_TLS "kubernetes.io/tls"
#define SECRET_TYPE_DOCKERCFG "kubernetes.io/dockercfg"
#define SECRET_TYPE_ACCOUNT_TOKEN "kubernetes.io/service-account-token"
#define SECRET_TYPE_BOOTSTRAP_TOKEN "bootstrap.kubernetes.io/token"

/* Signers of certificates */
#define SIGNER_NAME_API_CLIENT "kubernetes.io/kube-apiserver-client"
#define SIGNER_NAME_KUBELET_CLIENT "kubernetes.io/kube-apiserver-client-kubelet"
#define SIGNER_NAME_KUBELET_SERVING "kubernetes.io/kubelet-serving"
#define SIGNER_NAME_LEGACY "kubernetes.io/legacy-unknown"

#endif
