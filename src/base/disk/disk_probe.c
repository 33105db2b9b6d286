/* SPDX-License-Identifier: Apache-2.0 */
/* The test write that detects a hanging or failed disk (disk_probe.h). */
#include "base/disk/disk_probe.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

int disk_probe_write(const char *dir, int *fd)
{
    _Alignas(DISK_PROBE_BYTES) const char page[DISK_PROBE_BYTES] = "probe";
    if (*fd < 0) {
        *fd = open(dir, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
        if (*fd >= 0)
            (void)fcntl(*fd, F_SETFL, O_DIRECT);
    }
    return *fd < 0 || pwrite(*fd, page, sizeof(page), 0) < 0 ? -errno : 0;
}
