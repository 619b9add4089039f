/* runtime_layer.c - syncs an unpacked image layer to disk, for a containerd too old to do so itself.
 *
 * Without a sync, a power cut can leave a layer that containerd has recorded but whose files are torn.
 * containerd runs this program as a stream processor, which decompresses the layer into a pipe.
 * containerd reads that pipe without a buffer, so once it has read the tar's closing blocks, it has
 * written the last file. It records the layer only after the pipe is closed. So this program waits
 * until the pipe is empty, syncs the file system, and only then exits.
 */
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/files.h"
#include "cluster/runtime/act/runtime_repair.h"
#include "node/kubelet/housekeeping/image_archive.h"

#define LOOK_MS 2
/* The exit status after an error. With 1 or 2, the script in runtime_config.c would assume a
 * release without this command, and fall back to gzip. */
#define FAILED 3

static ssize_t read_input(void *arg, void *data, size_t size)
{
    (void)arg;
    return read(STDIN_FILENO, data, size);
}

static bool write_output(void *arg, struct slice data)
{
    return fwrite(data.data, 1, data.len, arg) == data.len && fflush(arg) == 0;
}

/* Waits until containerd has read all output. If containerd closes the pipe, poll reports an error,
 * which ends the wait. */
static void await_reader(void)
{
    int unread = 0;
    while (ioctl(STDOUT_FILENO, FIONREAD, &unread) == 0 && unread > 0 &&
           poll(&(struct pollfd){.fd = STDOUT_FILENO}, 1, LOOK_MS) <= 0) {
    }
}

int runtime_layer_main(void)
{
    struct arena *a = xarena_create(0);
    const char *error =
        image_layer_copy(a, &(struct image_archive_io){read_input, write_output, stdout});
    if (error == NULL) {
        await_reader();
        int root = open(RUNTIME_ROOT, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        error = root >= 0 && syncfs(root) == 0 ? NULL : file_error(a, "sync", RUNTIME_ROOT);
        file_close(root);
    }
    if (error != NULL) {
        (void)fprintf(stderr, "cannot unpack the layer: %s\n", error);
        /* containerd can overlook the exit status. An extra byte makes the layer's digest wrong,
         * which it does notice. */
        (void)putchar('!');
    }
    arena_destroy(&a);
    return error == NULL ? 0 : FAILED;
}
