/* bus.h - one connection of sd-bus, served by the task that owns it.
 *
 * What        libsystemd is loaded by the first one, so a process that needs none saves its memory:
 *             docs/internals/libraries.md, "D-Bus". All functions in the table are in systemd 239.
 * Callers     logind.c and systemd.c.
 * Thread      the loop's, in one task. A function that returns an error returns NULL on success.
 */
#ifndef NODE_KUBELET_HOST_BUS_H
#define NODE_KUBELET_HOST_BUS_H

#include <systemd/sd-bus.h>

#include "api/task/task.h"
#include "base/text.h"

#define BUS_SYSTEMD "org.freedesktop.systemd1", "/org/freedesktop/systemd1"
#define BUS_SYSTEMD_MANAGER "org.freedesktop.systemd1.Manager"
#define BUS_PROPERTIES "org.freedesktop.DBus.Properties"
/* A call fails if the bus is silent for this long while it waits for its answer. */
#define BUS_SILENCE_MS 25000u

/* clang-format off */
#define BUS_EACH_FUNCTION(F) \
    F(new) F(set_address) F(start) F(open_system) F(is_bus_client) F(close) F(unref) F(process) \
    F(get_fd) F(get_events) F(match_signal_async) F(call_async) F(call_method_async) F(slot_unref) \
    F(message_new_method_call) F(message_append) F(message_open_container) \
    F(message_close_container) F(message_ref) F(message_unref) F(message_read) \
    F(message_get_error) F(message_get_destination)
/* clang-format on */
#define BUS_DECLARE(name) __typeof__(sd_bus_##name) *name;

struct bus {
    BUS_EACH_FUNCTION(BUS_DECLARE)
    struct task *task;
    struct arena *a;
    sd_bus *link;          /* owned */
    sd_bus_slot *call;     /* owned: the method call that is in progress */
    sd_bus_message *reply; /* owned: the reply to the last call */
    bool answered;
};

/* Connect to the peer at `address`, or else to the system bus. `address` may be NULL.
 * Borrows `task` and `a` until bus_close, which is needed after an error too. */
MUST_CHECK const char *bus_open(struct bus *bus, struct task *task, struct arena *a,
                                const char *address);
void bus_close(struct bus *bus);

/* Returns the text for a negative result of an sd-bus function. */
const char *bus_error(const struct bus *bus, int result);
/* Serve the connection until *flag has the wanted value. */
MUST_CHECK const char *bus_await(struct bus *bus, const bool *flag, bool wanted,
                                 uint64_t silence_max_ms);
/* Pass this as the callback of each asynchronous call, with the bus as its argument and &bus->call
 * as its slot. */
int bus_on_reply(sd_bus_message *message, void *arg, sd_bus_error *error);
/* Wait for the reply to a call. `started` is what sd-bus returned when the call was started. If the
 * reply is a D-Bus error, its text is returned. */
MUST_CHECK const char *bus_await_reply(struct bus *bus, int started);
/* Whether the last call was answered with this error. */
bool bus_has_error(const struct bus *bus, const char *name);

/* Call a method and wait for `reply`. The last arguments are a signature and its values. */
#define BUS_CALL(bus, service, interface, method, ...)                                             \
    bus_await_reply(bus, (bus)->call_method_async((bus)->link, &(bus)->call, service, interface,   \
                                                  method, bus_on_reply, bus, __VA_ARGS__))

#endif
