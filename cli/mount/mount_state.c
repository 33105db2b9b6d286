/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/mount/mount_state.h"

#include <errno.h>
#include <limits.h>

#include "base/mount_probe.h"

#define PROBE_MS 2000

bool mount_shares_config(struct cli *cli, const char *config)
{
    char usual[PATH_MAX], ours[PATH_MAX], theirs[PATH_MAX];
    const char *mine = cli_config_path(cli), *its = *config ? config : config_client_path(usual, sizeof(usual));
    if (!mine || !its)
        return mine == its;
    return realpath(mine, ours) && realpath(its, theirs) && strcmp(ours, theirs) == 0;
}

const char *mount_trouble_unseen(const char *point)
{
    return mount_probe_root(point, PROBE_MS) == 0 ? NULL : "dead: cv-fuse ended; the same cv mount brings it back";
}

const char *mount_trouble(const char *point)
{
    switch (-mount_probe_root(point, PROBE_MS)) {
    case ESTALE:
    case ENOENT: return "dead: its directory was detached or removed; unmount it, and mount it again";
    case ENOTCONN: return "dead: its connection was aborted; unmount it, and mount it again";
    case EIO:
    case ETIMEDOUT: return "no answer";
    default: return NULL;
    }
}
