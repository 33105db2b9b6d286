/* SPDX-License-Identifier: Apache-2.0 */
/* Tests whether a mount of this host responds, and describes its state (mount_state.h). */
#include "cli/mount/mount_state.h"

#include <errno.h>
#include <limits.h>

#include "base/os/mount_probe.h"

#define PROBE_MS 2000

bool mount_shares_config(struct cli *cli, const char *config)
{
    char usual[PATH_MAX], ours[PATH_MAX], theirs[PATH_MAX];
    const char *mine = cli_config_path(cli), *its = *config ? config : config_client_path(usual, sizeof(usual));
    if (!mine || !its)
        return mine == its;
    return realpath(mine, ours) && realpath(its, theirs) && strcmp(ours, theirs) == 0;
}

uint32_t mount_patience_ms(const struct cli *cli)
{
    return min(cli_timeout_ms(cli, PROBE_MS), (uint32_t)PROBE_MS);
}

const char *mount_trouble_without_daemon(const char *point, uint32_t wait_ms)
{
    const int r = mount_probe_root(point, wait_ms);
    return r == 0 ? NULL : r == -ETIMEDOUT ? "no answer" : "dead: cv-fuse ended; the same cv mount brings it back";
}

const char *mount_trouble(const char *point, uint32_t wait_ms)
{
    switch (-mount_probe_root(point, wait_ms)) {
    case ESTALE:
    case ENOENT: return "dead: its directory was detached or removed; unmount it, and mount it again";
    case ENOTCONN: return "dead: its connection was aborted; unmount it, and mount it again";
    case EIO:
    case ETIMEDOUT: return "no answer";
    default: return NULL;
    }
}
