/* settings.h - what the flags of the programs tell the controllers.
 *
 * What        Plain values. A file is given by its content, because controllers read none.
 * Callers     tools/kube fills it; controllers read it.
 * Thread      immutable.
 */
#ifndef CONTROLLERS_FRAME_SETTINGS_H
#define CONTROLLERS_FRAME_SETTINGS_H

#include "api/kube/object/val.h"

struct controller_settings {
    const char *instance; /* this host's name, for events */
};

#endif
