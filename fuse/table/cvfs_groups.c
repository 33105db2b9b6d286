/* SPDX-License-Identifier: Apache-2.0 */
#include "fuse/table/cvfs_groups.h"

#include <stdio.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/hash.h"

void cvfs_groups_init(struct cvfs_groups *g)
{
    memset(g, 0, sizeof(*g));
    pthread_mutex_init(&g->lock, NULL);
}

void cvfs_groups_fini(struct cvfs_groups *g)
{
    pthread_mutex_destroy(&g->lock);
}

uint32_t cvfs_groups_parse(const char *status, uint32_t *out, uint32_t most)
{
    const char *line = strstr(status, "\nGroups:");
    uint32_t n = 0;
    if (!line)
        return 0;
    line += strlen("\nGroups:");
    while (n < most) {
        while (*line == ' ' || *line == '\t')
            line++;
        if (*line < '0' || *line > '9')
            break;
        char *end;
        out[n++] = (uint32_t)strtoul(line, &end, 10);
        line = end;
    }
    return n;
}

static uint32_t read_groups(uint32_t pid, uint32_t *out)
{
    char path[32];
    struct buf status cleanup(buf_fini) = {0};
    snprintf(path, sizeof(path), "/proc/%u/status", pid);
    if (file_read_whole(path, 1 << 20, &status) < 0)
        return 0;
    return cvfs_groups_parse((const char *)status.p, out, CVFS_GROUPS_EACH);
}

uint32_t cvfs_groups_of(struct cvfs_groups *g, uint32_t pid, uint32_t uid, uint32_t gid, uint32_t *out)
{
    struct cvfs_groups_entry *e = &g->entries[hash_u64(pid) % bound(cvfs_groups)];
    uint64_t now = clock_ns();
    uint32_t n = UINT32_MAX;
    if (!pid) /* in no pid namespace of ours */
        return 0;
    pthread_mutex_lock(&g->lock);
    if (e->read_ns && now - e->read_ns < NS_PER_S && e->pid == pid && e->uid == uid && e->gid == gid) {
        n = e->count;
        memcpy(out, e->groups, n * sizeof(*out));
    }
    pthread_mutex_unlock(&g->lock);
    if (n != UINT32_MAX)
        return n;

    n = read_groups(pid, out);
    pthread_mutex_lock(&g->lock);
    *e = (struct cvfs_groups_entry){.read_ns = now, .pid = pid, .uid = uid, .gid = gid, .count = n};
    memcpy(e->groups, out, n * sizeof(*out));
    pthread_mutex_unlock(&g->lock);
    return n;
}
