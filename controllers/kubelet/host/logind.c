/* logind.c - calls and one signal of org.freedesktop.login1(5). Nothing here blocks. */
#include "controllers/kubelet/host/logind.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <systemd/sd-bus.h>

#include "api/kube/rpc/dial.h"

#define LIBRARY "libsystemd.so.0"
#define SILENCE_MAX_MS 25000u /* while a call waits for its answer */
#define LOGIN "org.freedesktop.login1", "/org/freedesktop/login1"
#define MANAGER "org.freedesktop.login1.Manager"
#define SYSTEMD "org.freedesktop.systemd1", "/org/freedesktop/systemd1"

/* clang-format off */
#define EACH_FUNCTION(F) \
    F(open_system) F(close_unref) F(process) F(get_fd) F(get_events) F(match_signal_async) \
    F(call_method_async) F(slot_unref) F(message_ref) F(message_unref) F(message_read) \
    F(message_get_error) F(message_get_destination)
/* clang-format on */
#define DECLARE(name) __typeof__(sd_bus_##name) *name;
#define LOCATE(name) {"sd_bus_" #name, offsetof(struct logind, name)},

struct logind {
    EACH_FUNCTION(DECLARE)
    struct task *task;
    struct arena *a;
    sd_bus *bus;           /* owned */
    sd_bus_slot *call;     /* owned: the one that is running */
    sd_bus_message *reply; /* owned: to the last call */
    bool answered, is_shutting_down;
};

static const struct {
    const char *name;
    size_t offset;
} functions[] = {EACH_FUNCTION(LOCATE)};

/* sd-bus returns a negative errno. */
static const char *fault_of(const struct logind *l, int result)
{
    return result < 0 ? str_printf(l->a, "system bus: %s", str_lower(l->a, strerror(-result)))
                      : NULL;
}

/* The bus checks the sender only of a broadcast. Any user can send a signal to one receiver. */
static int on_signal(sd_bus_message *message, void *arg, sd_bus_error *error)
{
    (void)error;
    struct logind *l = arg;
    int begins = 0;
    if (l->message_get_destination(message) == NULL && l->message_read(message, "b", &begins) > 0) {
        l->is_shutting_down = begins != 0;
    }
    return 0;
}

static int on_reply(sd_bus_message *message, void *arg, sd_bus_error *error)
{
    (void)error;
    struct logind *l = arg;
    l->message_unref(l->reply);
    l->reply = l->message_ref(message);
    l->answered = true;
    return 0;
}

/* Serve the bus until *flag has the wanted value. */
static int pump(struct logind *l, const bool *flag, bool wanted, uint64_t silence_max_ms)
{
    int result = 0;
    while (*flag != wanted && (result = l->process(l->bus, NULL)) >= 0) {
        int events = POLLIN | (l->get_events(l->bus) & POLLOUT);
        if (result == 0 && !rpc_await_socket(l->task, l->get_fd(l->bus), events, silence_max_ms)) {
            return -ETIMEDOUT;
        }
    }
    return result;
}

/* `started` is the result of call_method_async. */
static const char *await_reply(struct logind *l, int started)
{
    l->answered = false;
    int result = started < 0 ? started : pump(l, &l->answered, true, SILENCE_MAX_MS);
    l->call = l->slot_unref(l->call);
    const sd_bus_error *error = result < 0 ? NULL : l->message_get_error(l->reply);
    return error != NULL ? str_copy(l->a, error->message != NULL ? error->message : error->name)
                         : fault_of(l, result);
}

const char *logind_open(struct task *task, struct arena *a, struct logind **out)
{
    struct logind *l = *out = xarena_calloc(a, 1, sizeof(*l));
    l->task = task;
    l->a = a;
    void *library = dlopen(LIBRARY, RTLD_NOW); /* it stays loaded */
    for (size_t i = 0; i < ARRAY_LEN(functions); i++) {
        void *function = library != NULL ? dlsym(library, functions[i].name) : NULL;
        if (function == NULL) {
            return str_copy(a, dlerror());
        }
        memcpy((char *)l + functions[i].offset, &function, sizeof(function));
    }
    int result = l->open_system(&l->bus);
    return fault_of(l, result < 0
                           ? result
                           : l->match_signal_async(l->bus, NULL, LOGIN, MANAGER,
                                                   "PrepareForShutdown", on_signal, NULL, l));
}

void logind_close(struct logind **logind)
{
    struct logind *l = *logind;
    if (l != NULL && l->bus != NULL) {
        l->message_unref(l->reply);
        l->close_unref(l->bus);
    }
    *logind = NULL;
}

const char *logind_delay_max(struct logind *l, uint64_t *us)
{
    const char *fault = await_reply(
        l, l->call_method_async(l->bus, &l->call, LOGIN, "org.freedesktop.DBus.Properties", "Get",
                                on_reply, l, "ss", MANAGER, "InhibitDelayMaxUSec"));
    return fault != NULL ? fault : fault_of(l, l->message_read(l->reply, "v", "t", us));
}

const char *logind_reload(struct logind *l)
{
    return await_reply(l, l->call_method_async(l->bus, &l->call, SYSTEMD,
                                               "org.freedesktop.systemd1.Manager", "KillUnit",
                                               on_reply, l, "ssi", "systemd-logind.service", "all",
                                               SIGHUP));
}

const char *logind_inhibit(struct logind *l, int *lock)
{
    int borrowed = -1;
    const char *fault = await_reply(
        l, l->call_method_async(l->bus, &l->call, LOGIN, MANAGER, "Inhibit", on_reply, l, "ssss",
                                "shutdown", "kubelet", "Pods need time to stop", "delay"));
    fault = fault != NULL ? fault : fault_of(l, l->message_read(l->reply, "h", &borrowed));
    if (fault != NULL) {
        return fault;
    }
    *lock = fcntl(borrowed, F_DUPFD_CLOEXEC, 0);
    int result = *lock < 0 ? -errno : 0;
    l->reply = l->message_unref(l->reply); /* its descriptor would hold the lock too */
    return fault_of(l, result);
}

const char *logind_await(struct logind *l, bool shutdown)
{
    return fault_of(l, pump(l, &l->is_shutting_down, shutdown, UINT64_MAX));
}
