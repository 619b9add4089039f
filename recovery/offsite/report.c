/* report.c - see report.h. */
#include "recovery/offsite/report.h"

const char *offsite_fault_name(enum offsite_fault fault)
{
    static const char *const names[OFFSITE_FAULTS] = {
        [OFFSITE_FAULT_LAG] = "lag",       [OFFSITE_FAULT_SNAPSHOT_OVERDUE] = "snapshot-overdue",
        [OFFSITE_FAULT_LIST] = "list",     [OFFSITE_FAULT_UPLOAD] = "upload",
        [OFFSITE_FAULT_FULL] = "full",     [OFFSITE_FAULT_NO_RECIPIENTS] = "no-recipients",
        [OFFSITE_FAULT_REMOVE] = "remove", [OFFSITE_FAULT_UNENCRYPTED] = "unencrypted",
    };
    return names[fault];
}

const char *offsite_encryption_name(enum offsite_encryption encryption)
{
    static const char *const names[] = {[OFFSITE_PLAIN] = "none",
                                        [OFFSITE_PARTLY_ENCRYPTED] = "partial",
                                        [OFFSITE_ENCRYPTED] = "full"};
    return names[encryption];
}
