/* control_setup.c - both processes are the same program, so structs are copied as they are.
 *
 * The file has the struct control_setup, the scheduler's JSON or "", and for each flag its struct
 * flag_value, its text and its items. Each text ends with a NUL.
 */
#include "tools/pintle-kube/control_setup.h"

#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "base/files.h"

static void add_text(struct bytes *out, const char *text)
{
    bytes_add(out, text, strlen(text) + 1);
}

int control_setup_write(const struct control_setup *setup, const struct flag_set *flags)
{
    struct arena *a = xarena_create(0);
    struct bytes out = {0};
    bytes_add(&out, setup, sizeof(*setup));
    add_text(&out, setup->scheduler_file != NULL ? kube_json_text(a, setup->scheduler_file) : "");
    for (const struct flag_value *v = flags->values; v < flags->values + flags->n; v++) {
        bytes_add(&out, v, sizeof(*v));
        add_text(&out, v->text);
        for (size_t i = 0; i < v->n_list; i++) {
            add_text(&out, v->list[i]);
        }
    }
    int fd = memfd_create("setup", MFD_CLOEXEC);
    if (fd >= 0 && pwrite(fd, out.data, out.len, 0) != (ssize_t)out.len) {
        file_close(fd);
        fd = -1;
    }
    bytes_deinit(&out);
    arena_destroy(&a);
    return fd;
}

static const void *take(struct slice *rest, size_t len)
{
    const void *taken = rest->data;
    options_check(len > rest->len ? CONTROL_REFUSAL : NULL);
    *rest = slice_of(rest->data + len, rest->len - len);
    return taken;
}

static const char *take_text(struct slice *rest)
{
    return take(rest, strnlen((const char *)rest->data, rest->len) + 1);
}

static struct slice read_whole(struct arena *a)
{
    struct stat status = {0};
    options_check(fstat(CONTROL_SETUP_FD, &status) != 0 ? CONTROL_REFUSAL : NULL);
    size_t len = (size_t)status.st_size;
    void *data = xarena_alloc(a, len + 1);
    options_check(pread(CONTROL_SETUP_FD, data, len, 0) != (ssize_t)len ? CONTROL_REFUSAL : NULL);
    file_close(CONTROL_SETUP_FD);
    return slice_of(data, len);
}

struct control_setup control_setup_read(struct program *p)
{
    struct slice rest = read_whole(p->arena);
    struct control_setup setup;
    memcpy(&setup, take(&rest, sizeof(setup)), sizeof(setup));
    const char *json = take_text(&rest);
    setup.scheduler_file =
        json[0] != '\0' ? kube_json_parse(p->arena, slice_str(json), NULL) : NULL;
    for (struct flag_value *v = p->flags->values; v < p->flags->values + p->flags->n; v++) {
        memcpy(v, take(&rest, sizeof(*v)), sizeof(*v));
        v->text = take_text(&rest);
        v->list = v->list != NULL ? xarena_calloc(p->arena, v->n_list + 1, sizeof(*v->list)) : NULL;
        for (size_t i = 0; v->list != NULL && i < v->n_list; i++) {
            v->list[i] = take_text(&rest);
        }
    }
    options_check(rest.len > 0 ? CONTROL_REFUSAL : NULL);
    return setup;
}
