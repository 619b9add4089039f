/* image_archive.h - an archive of container images, on its way to `ctr images import`.
 *
 * What        A tar file of `docker save` or with an OCI layout, plain or with gzip or zstd. It is
 *             decompressed and copied. An OCI layout gets a second index.json at its end, which
 *             replaces the first. That has each image under the names that CRI looks up: its full
 *             name, and REPOSITORY@DIGEST.
 * Callers     image_import.c, and cluster/system.
 * Thread      the arena's owner.
 * Invariants  After an error the copy ends within an entry, so that its reader imports nothing.
 */
#ifndef NODE_KUBELET_HOUSEKEEPING_IMAGE_ARCHIVE_H
#define NODE_KUBELET_HOUSEKEEPING_IMAGE_ARCHIVE_H

#include <sys/types.h>

#include "api/kube/object/val.h"

/* An archive whose index.json or manifest.json is larger than this is refused. */
#define IMAGE_INDEX_BYTES_MAX ((size_t)4 << 20)
#define IMAGE_ARCHIVE_REFUSED "the copy was not taken"

struct image_archive_io {
    ssize_t (*read)(void *arg, void *data, size_t size); /* as read(2) */
    /* If `write` returns false, the copy ends with the error IMAGE_ARCHIVE_REFUSED. */
    bool (*write)(void *arg, struct slice data);
    void *arg;
};

/* Append the images' names to the list `names`. Returns NULL, or what is wrong with the archive. */
MUST_CHECK const char *image_archive_copy(struct arena *a, const struct image_archive_io *io,
                                          struct val *names);
/* Only decompress, as for a layer. Returns NULL, or the error. */
MUST_CHECK const char *image_layer_copy(struct arena *a, const struct image_archive_io *io);
/* A name as containerd stores it, such as docker.io/library/nginx:latest; NULL if it is malformed.
 * With a digest, it has no tag. */
const char *image_full_name(struct arena *a, const char *name);

#endif
