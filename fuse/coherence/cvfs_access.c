/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the kernel's read-only flag in step with the mount's attachment: see cvfs_access.h. */
#include "fuse/coherence/cvfs_access.h"

#include <unistd.h>

#include "base/error.h"
#include "base/log.h"
#include "fuse/cvfs_internal.h"

static bool was_mounted_read_only(const struct cvfs_options *o)
{
    bool is = o->read_only;
    for (uint32_t i = 0; i < o->mount_options.n; i++)
        if (strcmp(o->mount_options.items[i], "ro") == 0 || strcmp(o->mount_options.items[i], "rw") == 0)
            is = o->mount_options.items[i][1] == 'o';
    return is;
}

/* Returns whether a notice may have changed the mount's writability. A notice without an attachment says that we have
 * missed other notices, as after each failover. A mount that is known to be writable ignores that notice: if it wrongly
 * stays writable, it still refuses no valid write. */
bool cvfs_access_is_in_doubt(const struct cvfs *fs, const struct rec_notice *n)
{
    const enum cvfs_access now = fs->notify.access;
    return now != CVFS_ACCESS_FIXED && !n->version && (n->attachment || now != CVFS_ACCESS_WRITABLE);
}

void cvfs_access_follow(struct cvfs *fs)
{
    if (!fs->config.mount || cvfs_mount_abort_fd(fs->config.mount) < 0 || fs->root == CURVINE_ROOT ||
        was_mounted_read_only(fs->options)) {
        fs->notify.access = CVFS_ACCESS_FIXED;
        return;
    }
    struct curvine_request q = {
        .op = CURVINE_ACCESS, .inode = fs->root, .mode = W_OK, .timeout_ms = (uint32_t)fs->options->deadline_ms};
    int r = curvine_run(fs->client, &q);
    const enum cvfs_access wanted = r == -CV_READ_ONLY_MOUNT ? CVFS_ACCESS_READ_ONLY : CVFS_ACCESS_WRITABLE;
    if ((r < 0 && r != -CV_READ_ONLY_MOUNT && r != -EACCES && r != -EPERM) || wanted == fs->notify.access)
        return;
    r = cvfs_mount_set_read_only(fs->config.mount, wanted == CVFS_ACCESS_READ_ONLY);
    if (r == 0)
        fs->notify.access = wanted;
    else if (r == -EPERM || r == -ENOSYS)
        fs->notify.access = CVFS_ACCESS_FIXED;
    else
        log_warn(r, "make the mount %s, like its attachment",
                 wanted == CVFS_ACCESS_READ_ONLY ? "read-only" : "writable");
}
