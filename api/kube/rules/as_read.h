/* as_read.h - what kube-apiserver derives at each read, beside defaults.
 *
 * What        Fields that depend on others, for objects that were last written before these fields
 *             existed. An earlier Pintle may have written such an object back as it was.
 * Callers     api/kube/storage.
 * Thread      the arena's owner.
 * Source      kubernetes.io, "IPv4/IPv6 dual-stack" and "Volume populators and data sources".
 */
#ifndef API_KUBE_RULES_AS_READ_H
#define API_KUBE_RULES_AS_READ_H

#include "api/kube/object/val.h"
#include "api/kube/schema/resource.h"

#define GENERATION_ANNOTATION "deprecated.daemonset.template.generation"

/* Whether JSON that a server of ours wrote needs kube_complete_as_read. It builds no tree. */
bool kube_may_change_as_read(const struct kube_resource *resource, struct slice json);
/* `service_ranges` are the cluster's, the primary one first; NULL stands for IPv4. */
void kube_complete_as_read(struct arena *a, const struct kube_resource *resource,
                           struct val *object, const char *const *service_ranges);

/* If a PersistentVolumeClaim's spec has only one of dataSource and dataSourceRef, fills in the
 * other from it. */
void kube_mirror_data_sources(struct arena *a, struct val *spec);

#endif
