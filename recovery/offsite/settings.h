/* settings.h - the uploader's flags, checked and converted.
 *
 * What        The schedule also gives the pace of surveys, and the span that a count stands for.
 * Callers     uploader.c.
 * Thread      any.
 */
#ifndef RECOVERY_OFFSITE_SETTINGS_H
#define RECOVERY_OFFSITE_SETTINGS_H

#include "api/age/age.h"
#include "recovery/offsite/plan.h"

/* Read a duration such as 36h, 7d or 1d12h. "" is 0. false: it is none. */
bool offsite_duration_parse(const char *text, uint64_t *ms);
/* The schedule's time zone goes into `a`. The error names the flag that is wrong. */
MUST_CHECK enum err offsite_settings_read(struct arena *a, const struct uploader_config *config,
                                          struct plan_settings *out,
                                          struct age_recipients *recipients, struct err_ctx *ec);

#endif
