/* disk.c - drivers and handles of volumes. */
#include "controllers/manager/volume/disk.h"

#include "api/kube/object/well_known.h"
#include "controllers/manager/volume/volumes.h"

#define ZONE_SEPARATOR "__" /* in the label of a disk that is in several zones */

/* "aws://zone/vol-1" is "vol-1". */
static const char *aws_handle(struct arena *a, const struct val *volume, const char *id)
{
    (void)a;
    (void)volume;
    return str_starts(id, "aws://") ? strrchr(id, '/') + 1 : id;
}

static const char *gce_handle(struct arena *a, const struct val *volume, const char *name)
{
    const char *zones = meta_label(volume, LABEL_BETA_ZONE);
    if (zones == NULL || zones[0] == '\0') {
        zones = meta_label(volume, LABEL_ZONE);
    }
    if (zones == NULL || zones[0] == '\0') {
        zones = "UNSPECIFIED";
    }
    const char *end = strstr(zones, ZONE_SEPARATOR);
    if (end == NULL) {
        return str_printf(a, "projects/UNSPECIFIED/zones/%s/disks/%s", zones, name);
    }
    while (end > zones && *end != '-') { /* the region of "us-east1-b" is "us-east1" */
        end--;
    }
    return str_printf(a, "projects/UNSPECIFIED/regions/%.*s/disks/%s", (int)(end - zones), zones,
                      name);
}

static const struct {
    const char *source;
    const char *plugin, *id; /* NULL: it has no successor */
    const char *(*handle)(struct arena *a, const struct val *volume, const char *id);
} old_sources[] = {
    {"awsElasticBlockStore", "kubernetes.io/aws-ebs", "volumeID", aws_handle},
    {"azureDisk", "kubernetes.io/azure-disk", "diskURI", NULL},
    {"cinder", "kubernetes.io/cinder", "volumeID", NULL},
    {"gcePersistentDisk", "kubernetes.io/gce-pd", "pdName", gce_handle},
    {"portworxVolume", "kubernetes.io/portworx-volume", "volumeID", NULL},
    {"vsphereVolume", "kubernetes.io/vsphere-volume", "volumePath", NULL},
    {"fc", NULL, NULL, NULL},
    {"iscsi", NULL, NULL, NULL},
};

struct disk disk_of(struct arena *a, const struct val *volume)
{
    const struct val *spec = val_at(volume, "spec");
    for (size_t i = 0; i < ARRAY_LEN(old_sources); i++) {
        const struct val *source = val_get(spec, old_sources[i].source);
        if (source != NULL && old_sources[i].plugin != NULL) {
            const char *id = val_str(source, old_sources[i].id);
            return (struct disk){
                volume_migrated_driver(old_sources[i].plugin),
                old_sources[i].handle != NULL ? old_sources[i].handle(a, volume, id) : id};
        }
    }
    return (struct disk){val_str(spec, "csi.driver"), val_str(spec, "csi.volumeHandle")};
}

const char *disk_name(struct arena *a, const struct val *volume)
{
    struct disk disk = disk_of(a, volume);
    return str_printf(a, DISK_PREFIX "%s^%s", disk.driver, disk.handle);
}

const char *disk_old_source(const struct val *source)
{
    for (size_t i = 0; i < ARRAY_LEN(old_sources); i++) {
        if (val_get(source, old_sources[i].source) != NULL) {
            return old_sources[i].source;
        }
    }
    return NULL;
}
