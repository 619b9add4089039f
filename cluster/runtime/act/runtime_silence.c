/* runtime_silence.c - tells a stalled image pull from a slow one, for a containerd that cannot.
 *
 * containerd writes a download in pieces of a megabyte, so the sizes of its files do not show slow
 * progress. Instead, this borrows its sockets with pidfd_getfd, and asks the kernel when each
 * connection last received data.
 */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/files.h"
#include "base/string_list.h"
#include "cluster/runtime/act/runtime_repair.h"

struct connection {
    uint8_t state; /* 0: it is no TCP socket */
    uint16_t own_port;
    uint32_t silence_ms;
};

/* Examines the descriptor `number` of the process with the pidfd `process`. A connection with
 * unread bytes does not count as silent, since it is then containerd that is slow, and not the
 * registry. */
static struct connection examine(int process, int64_t number)
{
    struct tcp_info info = {0};
    struct sockaddr_in own = {0}; /* sockaddr_in6 has its port at the same offset */
    int unread = 0;
    int fd = (int)syscall(SYS_pidfd_getfd, process, (int)number, 0);
    if (fd >= 0 && getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof(info)}) == 0) {
        (void)getsockname(fd, (struct sockaddr *)&own, &(socklen_t){sizeof(own)});
        (void)ioctl(fd, FIONREAD, &unread);
    }
    file_close(fd);
    bool waits = info.tcpi_state == TCP_ESTABLISHED && unread == 0;
    return (struct connection){info.tcpi_state, own.sin_port, waits ? info.tcpi_last_data_recv : 0};
}

uint64_t runtime_silence_ms(struct arena *a, pid_t pid)
{
    const char *folder = str_printf(a, "/proc/%d/fd", pid);
    const char *const *names = file_list(a, folder, NULL);
    struct connection *all = xarena_calloc(a, string_list_count(names) + 1, sizeof(*all));
    bool *listens = xarena_calloc(a, UINT16_MAX + 1, sizeof(*listens));
    int process = (int)syscall(SYS_pidfd_open, pid, 0);
    uint64_t least_ms = UINT64_MAX;
    for (size_t i = 0; names[i] != NULL; i++) {
        char target[PATH_MAX] = "";
        int64_t number = 0;
        (void)!readlink(path_join(a, folder, names[i]), target, sizeof(target) - 1);
        if (strstr(target, ".content/blobs/") != NULL) {
            least_ms = 0;
        } else if (str_starts(target, "socket:") && str_to_int(names[i], &number)) {
            all[i] = examine(process, number);
            listens[all[i].own_port] |= all[i].state == TCP_LISTEN;
        }
    }
    file_close(process);
    for (size_t i = 0; names[i] != NULL; i++) {
        /* Skip incoming connections, such as those of exec sessions, which have a listener's
         * port. */
        if (all[i].state != 0 && !listens[all[i].own_port]) {
            least_ms = MIN(least_ms, all[i].silence_ms);
        }
    }
    return least_ms != UINT64_MAX ? least_ms : 0;
}
