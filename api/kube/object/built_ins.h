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

/* A node that registers again names the pod ranges that it has had. */
#define FORMER_RANGES_ANNOTATION "pintle/former-pod-ranges"

/* Resource metrics */
#define METRICS_GROUP "metrics.k8s.io"
#define METRICS_VERSION "v1beta1"
#define METRICS_API_SERVICE METRICS_VERSION "." METRICS_GROUP

/* Local storage. This is the provisioner, the finalizer of its volumes, and a label of nodes. */
#define LOCAL_STORAGE "pintle/local-storage"
/* A volume's path is DIRECTORY/NAME/data. That of an older one is DIRECTORY/NAME. */
#define LOCAL_CONTENT_FOLDER "data"
/* The controller writes these on a PersistentVolume. */
#define LOCAL_NODE_LABEL "pintle/local-storage-node"        /* that node may list and watch it */
#define LOCAL_ORDER_ANNOTATION "pintle/local-storage-order" /* one of the next two, or absent */
#define LOCAL_ORDER_MAKE "make"
#define LOCAL_ORDER_REMOVE "remove " /* followed by the UID of the claim that is gone */
/* The node writes these on its Node. The lists hold UIDs of volumes whose order is carried out. */
#define LOCAL_DIRECTORY_ANNOTATION "pintle/local-storage-dir"
#define LOCAL_MADE_ANNOTATION "pintle/local-storage-made"
#define LOCAL_REMOVED_ANNOTATION "pintle/local-storage-removed"
#define LOCAL_MISSING_ANNOTATION "pintle/local-storage-missing" /* or whose folder is lost */
/* On a Node: the names of the deleted volumes whose folders it still has. */
#define LOCAL_KEPT_ANNOTATION "pintle/local-storage-kept"
/* On a PersistentVolume, with the UID of its new claim: asks whether the data is in place. The node
 * puts that UID into one of the two lists. After "back", the controller removes the question. */
#define LOCAL_UNDELETE_ANNOTATION "pintle/local-storage-undelete"
#define LOCAL_BACK_ANNOTATION "pintle/local-storage-back"
#define LOCAL_GONE_ANNOTATION "pintle/local-storage-gone"

/* Load balancers. A Service with this condition is served only on the ports in its status. */
#define BALANCER_CONDITION "pintle/NodeAddresses"
/* Another controller has written the Service's addresses, so the built-in one leaves it alone. */
#define BALANCER_YIELDED_CONDITION "pintle/OtherBalancer"
#define BALANCER_CLASS "pintle/node-addresses"
#define BALANCER_PORTS_MAX 100u /* of one Service; over: it stays pending */
/* The node writes these on its Node: the ports of such Services, as in "TCP/80". A node that
 * checks ports always has the first one. */
#define BALANCER_FREE_ANNOTATION "pintle/free-ports"
#define BALANCER_TAKEN_ANNOTATION "pintle/taken-ports"

#endif
