/* go_hash.h - upstream's hash of a Go value.
 *
 * What        FNV-1a of the value as the package spew prints it with %#v. Container hashes and the
 *             checksums of checkpoints are made this way.
 * Callers     node/kubelet.
 * Thread      any.
 */
#ifndef NODE_KUBELET_POD_GO_HASH_H
#define NODE_KUBELET_POD_GO_HASH_H

#include "api/kube/object/val.h"

/* A []byte with its type: "([]uint8)[1 2]". */
void go_print_bytes(struct bytes *out, struct slice data);
/* Print maps and lists of strings without their type, as in "map[a:[x y]]". Go sorts the keys of a
 * map, so the caller has to sort them first. */
void go_print_tree(struct bytes *out, const struct val *tree);
/* The hash of what was printed. It frees the text. */
uint32_t go_hash_take(struct bytes *printed);

#endif
