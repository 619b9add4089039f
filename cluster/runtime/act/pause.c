/* pause.c - see pause.h. The archive follows the OCI Image Layout Specification, in ustar format. */
#include "cluster/runtime/act/pause.h"

#include "api/tls/pki.h"
#include "base/tar.h"
#include "cluster/runtime/runtime_config.h"
#include "node/kubelet/cri/cri.h"

#define MEDIA "application/vnd.oci.image."
#define IMPORT_MS 60000u
#define CALL_MS 30000u /* bounded, because the node cannot stop during a call */
#define LOOK_MS 10u

static void add_file(struct bytes *tar, const char *name, struct slice content)
{
    tar_add(tar, &(struct tar_file){.name = name, .mode = 0555, .content = content});
}

static struct slice finish(struct arena *a, struct bytes *tar)
{
    tar_finish(tar);
    size_t len = tar->len;
    const struct slice whole = slice_of(arena_dup(a, tar->data, len), len);
    bytes_deinit(tar);
    return whole;
}

/* Adds a blob to the archive, and returns the JSON members of its OCI descriptor, without
 * braces. */
static const char *add_blob(struct arena *a, struct bytes *tar, const char *type,
                            struct slice content)
{
    const char *digest = pki_digest(a, content);
    add_file(tar, str_printf(a, "blobs/sha256/%s", digest), content);
    return str_printf(a, "\"mediaType\":\"" MEDIA "%s\",\"digest\":\"sha256:%s\",\"size\":%zu",
                      type, digest, content.len);
}

/* An OCI archive of the image. The same name gives the same bytes. */
static struct slice archive_of(struct arena *a, const char *name)
{
    const char *architecture = "";
    struct bytes files = {0};
    add_file(&files, "pause", pause_program(a, &architecture));
    const struct slice layer = finish(a, &files);
    const char *config =
        str_printf(a,
                   "{\"architecture\":\"%s\",\"os\":\"linux\","
                   "\"config\":{\"User\":\"65535:65535\",\"Entrypoint\":[\"/pause\"]},"
                   "\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[\"sha256:%s\"]}}",
                   architecture, pki_digest(a, layer));
    struct bytes tar = {0};
    const char *of_layer = add_blob(a, &tar, "layer.v1.tar", layer);
    const char *of_config = add_blob(a, &tar, "config.v1+json", slice_str(config));
    const char *manifest = str_printf(a,
                                      "{\"schemaVersion\":2,\"mediaType\":\"" MEDIA
                                      "manifest.v1+json\",\"config\":{%s},\"layers\":[{%s}]}",
                                      of_config, of_layer);
    const char *index =
        str_printf(a,
                   "{\"schemaVersion\":2,\"manifests\":[{%s,"
                   "\"annotations\":{\"io.containerd.image.name\":%s}}]}",
                   add_blob(a, &tar, "manifest.v1+json", slice_str(manifest)), str_quote(a, name));
    add_file(&tar, "index.json", slice_str(index));
    add_file(&tar, "oci-layout", slice_str("{\"imageLayoutVersion\":\"1.0.0\"}"));
    return finish(a, &tar);
}

struct importer {
    struct arena *arena;
    struct task *task;
    const char *socket, *name;
    struct rpc_channel *images;
};

/* Asks the runtime whether it has the image. Returns the call's error, or NULL. */
static const char *look(const struct importer *i, bool *is_there)
{
    struct val *request = val_new_map(i->arena);
    val_set_str(i->arena, request, "image.image", i->name);
    struct rpc_result found = rpc_call(i->images, i->task, i->arena, &cri_image_status, request);
    *is_there = val_has(found.reply, "image");
    return found.error;
}

/* The image is not unpacked here; the runtime does that with its own snapshotter at the first use.
 * A recent ctr needs --local, because it would otherwise use a service that containerd 1.6 lacks.
 * The ctr of 1.6 does not know that flag, so the import is retried without it. */
static const char *run_import(const struct importer *i)
{
    const struct slice archive = archive_of(i->arena, i->name);
    const char *error = runtime_ctr(i->arena, i->task, i->socket,
                                    STRINGS("images", "import", "--no-unpack", "--local", "-"),
                                    archive, IMPORT_MS, NULL);
    return error != NULL && strstr(error, "-local") != NULL
               ? runtime_ctr(i->arena, i->task, i->socket,
                             STRINGS("images", "import", "--no-unpack", "-"), archive, IMPORT_MS,
                             NULL)
               : error;
}

/* Imports and pins the image, and waits until CRI lists it. CRI learns of an import through an
 * event, and until then it would try to pull the image. */
static const char *import(const struct importer *i)
{
    struct arena *a = i->arena;
    const char *error = run_import(i);
    if (error == NULL) {
        error = runtime_ctr(a, i->task, i->socket,
                            STRINGS("images", "label", i->name, "io.cri-containerd.pinned=pinned"),
                            slice_str(""), IMPORT_MS, NULL);
    }
    bool is_there = false;
    for (uint64_t waited_ms = 0; error == NULL && !is_there; waited_ms += LOOK_MS) {
        error = look(i, &is_there);
        if (!is_there && (waited_ms > IMPORT_MS || !task_sleep(i->task, LOOK_MS))) {
            error = str_or(error, "the runtime does not list it");
        }
    }
    return error;
}

static const char *ensure(struct arena *a, struct task *task, const char *socket, const char *name)
{
    struct importer i = {
        a, task, socket, name,
        rpc_channel_create(task_loop(task), str_printf(a, "unix://%s", socket), CALL_MS)};
    bool is_there = false;
    const char *error = look(&i, &is_there);
    error = error != NULL || is_there ? error : import(&i);
    rpc_channel_destroy(&i.images);
    return error != NULL ? str_printf(a, "cannot import %s: %s", name, error) : NULL;
}

const char *pause_ensure(struct arena *a, struct task *task, const char *socket)
{
    return pause_is_built_in() ? ensure(a, task, socket, RUNTIME_PAUSE_IMAGE) : NULL;
}

const char *pause_stand_in(struct arena *a, struct task *task, const char *socket,
                           const char *error)
{
    const char *name = pause_is_built_in() ? runtime_missing_pause(a, error) : NULL;
    return name != NULL && ensure(a, task, socket, name) == NULL ? name : NULL;
}
