/* nft.c - run the program nft.
 *
 * The script is complete in a memory file before nft starts. Through a pipe, a proxy that is
 * killed while it writes would have half a script committed.
 */
#include <errno.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>
#include <uv.h>

#include "controllers/proxy/kernel.h"

#define NFT_PATH "/usr/sbin/nft" /* otherwise PATH is searched */

struct child {
    uv_process_t process;
    struct task *task;
    bool ended, succeeded, closed;
};

static void on_ended(uv_process_t *process, int64_t status, int signal_number)
{
    struct child *child = CONTAINER_OF(process, struct child, process);
    child->ended = true;
    child->succeeded = status == 0 && signal_number == 0;
    task_wake(child->task);
}

static void on_closed(uv_handle_t *handle)
{
    struct child *child = CONTAINER_OF((uv_process_t *)handle, struct child, process);
    child->closed = true;
    task_wake(child->task);
    loop_again(task_loop(child->task));
}

static enum err run(struct task *task, int input, int output, struct err_ctx *ec)
{
    char *words[] = {"nft", "-f", "-", NULL};
    uv_stdio_container_t files[] = {{.flags = UV_INHERIT_FD, .data.fd = input},
                                    {.flags = UV_IGNORE},
                                    {.flags = UV_INHERIT_FD, .data.fd = output}};
    uv_process_options_t options = {.file = access(NFT_PATH, X_OK) == 0 ? NFT_PATH : "nft",
                                    .args = words,
                                    .stdio = files,
                                    .stdio_count = ARRAY_LEN(files),
                                    .exit_cb = on_ended};
    struct child child = {.task = task};
    int code = uv_spawn(loop_uv(task_loop(task)), &child.process, &options);
    while (code == 0 && !task_await_for(task, &child.ended, SVC_NFT_TIMEOUT_MS)) {
        (void)uv_process_kill(&child.process, SIGKILL); /* it may just have ended */
    }
    uv_close((uv_handle_t *)&child.process, on_closed);
    task_await(task, &child.closed);
    if (code != 0) {
        return err_set(ec, ERR_IO, "run nft of the package nftables: %s", uv_strerror(code));
    }
    if (child.succeeded) {
        return OK;
    }
    char message[ERR_TEXT_MAX] = "";
    bool spoke = pread(output, message, sizeof(message) - 1, 0) > 0;
    return err_set(ec, spoke ? ERR_INVALID : ERR_IO, "nft: %s", spoke ? message : "killed");
}

enum err svc_nft_run(struct task *task, struct slice script, struct err_ctx *ec)
{
    int input = memfd_create("nft-script", MFD_CLOEXEC);
    int output = memfd_create("nft-errors", MFD_CLOEXEC);
    bool ready = input >= 0 && output >= 0 &&
                 pwrite(input, script.data, script.len, 0) == (ssize_t)script.len;
    enum err e = ready ? run(task, input, output, ec)
                       : err_set(ec, ERR_IO, "write a script for nft: %s", strerror(errno));
    (void)close(input);
    (void)close(output);
    return e;
}
