/* containerd.c - see containerd.h. */
#include "node/kubelet/cri/containerd.h"

#include <ctype.h>
#include <string.h>

static const char *const first_versions[] = {
    [CONTAINERD_ENDS_STALLED_PULLS] = "1.7",
    [CONTAINERD_SYNCS_LAYERS] = "1.7.26",
    [CONTAINERD_TAKES_BIN_DIRS] = "2.1",
    [CONTAINERD_MOUNTS_IMAGES] = "2.1",
    [CONTAINERD_MOUNTS_IMAGE_SUB_PATHS] = "2.2",
    [CONTAINERD_SHARES_SHIMS] = "2.3",
    [CONTAINERD_IS_UNTESTED] = "2.4",
    [CONTAINERD_MAY_IGNORE_CREDENTIALS] = "2.4", /* its first beta still reads them */
};

const char *containerd_since(enum containerd_trait trait)
{
    return first_versions[trait];
}

bool containerd_has(const char *version, enum containerd_trait trait)
{
    for (const char *word = version; *word != '\0'; word += strcspn(word, " ")) {
        word += strspn(word, " v");
        if (isdigit((unsigned char)*word) && word[strspn(word, "0123456789")] == '.') {
            return strverscmp(word, first_versions[trait]) >= 0;
        }
    }
    return false;
}
