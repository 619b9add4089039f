/* built_ins.h - the names by which the parts of Pintle's optional features find each other.
 *
 * What        Resource metrics, local storage and load balancers: docs/reference/kubernetes/built-ins.md.
 *             A list in an annotation is separated by commas.
 * Callers     the API server, the controllers, the node and its service proxy.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_BUILT_INS_H
#define API_KUBE_OBJECT_BUILT_INS_H

#define BUILT_IN_LABEL "pintle/built-in"

/* When a kubelet registers its Node again, this annotation lists the pod CIDRs that it had, because
 * running pods still have addresses from them. */
#define FORMER_RANGES_ANNOTATION "pintle/former-pod-ranges"

/* Resource metrics */
#define METRICS_GROUP "metrics.k8s.io"
#define METRICS_VERSION "v1beta1"
#define METRICS_API_SERVICE METRICS_VERSION "." METRICS_GROUP

/* Local storage. This string is the provisioner's name, the finalizer of its volumes, and the key
 * of a label of nodes. */
#define LOCAL_STORAGE "pintle/local-storage"
/* A local volume's content is in DIRECTORY/NAME/data. In a volume that an older release made, it is
 * directly in DIRECTORY/NAME. */
#define LOCAL_CONTENT_FOLDER "data"
/* The controller writes these on a PersistentVolume. */
/* This label names the volume's node, and allows that node to list and watch the volume. */
#define LOCAL_NODE_LABEL "pintle/local-storage-node"
/* This annotation tells the node what to do with the volume's folder. It has one of the next two
 * values, or is absent. */
#define LOCAL_ORDER_ANNOTATION "pintle/local-storage-order"
#define LOCAL_ORDER_MAKE "make"
#define LOCAL_ORDER_REMOVE "remove " /* followed by the UID of the claim that is gone */
/* The node writes these on its Node. The first is the directory of its volumes. The next two list
 * the UIDs of the volumes whose folders it has made or removed, as the controller ordered. */
#define LOCAL_DIRECTORY_ANNOTATION "pintle/local-storage-dir"
#define LOCAL_MADE_ANNOTATION "pintle/local-storage-made"
#define LOCAL_REMOVED_ANNOTATION "pintle/local-storage-removed"
/* On a Node: the UIDs of the volumes whose folders should exist, but are lost. */
#define LOCAL_MISSING_ANNOTATION "pintle/local-storage-missing"
/* On a Node: the names of the deleted volumes whose folders it still has. */
#define LOCAL_KEPT_ANNOTATION "pintle/local-storage-kept"
/* The first annotation is on a PersistentVolume that is being undeleted. It holds the UID of the
 * new claim, and asks the node whether the data is in place. The node answers by listing that UID
 * in its "back" or its "gone" annotation. After "back", the controller removes the first one. */
#define LOCAL_UNDELETE_ANNOTATION "pintle/local-storage-undelete"
#define LOCAL_BACK_ANNOTATION "pintle/local-storage-back"
#define LOCAL_GONE_ANNOTATION "pintle/local-storage-gone"

/* Load balancers. A Service with this condition is served only on the ports in its status. */
#define BALANCER_CONDITION "pintle/NodeAddresses"
/* A Service gets this condition when another controller has written its addresses. The built-in
 * load balancer then leaves it alone. */
#define BALANCER_YIELDED_CONDITION "pintle/OtherBalancer"
#define BALANCER_CLASS "pintle/node-addresses"
#define BALANCER_PORTS_MAX 100u /* a Service with more ports stays pending */
/* The node writes these on its Node. They list which ports of load-balanced Services are free on
 * the host and which are taken, as in "TCP/80". A node that checks ports always has the first
 * annotation. */
#define BALANCER_FREE_ANNOTATION "pintle/free-ports"
#define BALANCER_TAKEN_ANNOTATION "pintle/taken-ports"

#endif
