/* controller_manager.h - the controllers as a part of a program.
 *
 * What        kube-controller-manager's flags, and the controllers and settings that they describe.
 * Callers     the commands `controller-manager` and `server`.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_CONTROLLER_MANAGER_H
#define TOOLS_PINTLE_KUBE_CONTROLLER_MANAGER_H

#include "tools/pintle-kube/control.h"

extern const struct kube_command controller_manager_command;
extern const struct option_group controller_options;

/* Both end the program with a message when a flag or a file is wrong. */
void controller_manager_configure(struct program *p, struct controller_settings *settings);
/* Those that --controllers selects, then `extra` unless it is NULL, then NULL. */
const struct controller *const *controller_manager_select(struct program *p,
                                                          const struct controller *extra);

/* Parts of the settings. A bad flag or file ends the program. */
struct node_settings controller_node_settings(struct program *p);
struct access_settings controller_access_settings(struct program *p);
struct autoscaler_settings controller_autoscaler_settings(struct program *p);
/* Whether `items`, the values of --controllers, turn `controller` on. */
bool controller_manager_selects(const struct controller *controller, const char *const *items);

#endif
