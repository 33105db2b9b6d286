/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the ids and groups of a process from /proc, and caches them: see cvfs_groups.h. */
#include "fuse/caller/cvfs_groups.h"

#include <stdio.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/hash.h"

#define FIRST_PID_NAMESPACE 0xeffffffcu /* the inode of the initial pid namespace: PROC_PID_INIT_INO */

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

/* Returns the file system id from a line of /proc/PID/status. It follows the real, effective and saved ids. */
static uint32_t id_for_files(const char *status, const char *name)
{
    const char *at = strstr(status, name);
    unsigned long id = CVFS_NOBODY;
    char *end = at ? (char *)(uintptr_t)at + strlen(name) : NULL;
    for (int i = 0; end && i < 4; i++)
        id = strtoul(end, &end, 10);
    return (uint32_t)id;
}

static uint32_t read_status(uint32_t pid, uint32_t *uid, uint32_t *gid, uint32_t *out)
{
    char path[32];
    struct buf status cleanup(buf_fini) = {};
    snprintf(path, sizeof(path), "/proc/%u/status", pid);
    const char *text = pid && file_read_whole(path, 1 << 20, &status) == 0 ? (const char *)status.p : "";
    if (*uid == CVFS_NO_ID) {
        *uid = id_for_files(text, "\nUid:");
        *gid = id_for_files(text, "\nGid:");
    }
    return cvfs_groups_parse(text, out, CVFS_GROUPS_EACH);
}

uint32_t cvfs_groups_of(struct cvfs_groups *g, uint32_t pid, uint32_t *uid, uint32_t *gid, bool anew, uint32_t *out)
{
    struct cvfs_groups_entry *e = &g->entries[hash_u64(pid) % bound(cvfs_groups)];
    uint64_t now = clock_ns();
    uint32_t n = UINT32_MAX;
    if (!pid) /* the process is in no pid namespace of ours */
        return read_status(pid, uid, gid, out);
    pthread_mutex_lock(&g->lock);
    if (!anew && e->read_ns && now - e->read_ns < NS_PER_S && e->pid == pid &&
        (*uid == CVFS_NO_ID || (e->uid == *uid && e->gid == *gid))) {
        n = e->count;
        *uid = e->uid;
        *gid = e->gid;
        memcpy(out, e->groups, n * sizeof(*out));
    }
    pthread_mutex_unlock(&g->lock);
    if (n != UINT32_MAX)
        return n;

    n = read_status(pid, uid, gid, out);
    pthread_mutex_lock(&g->lock);
    *e = (struct cvfs_groups_entry){.read_ns = now, .pid = pid, .uid = *uid, .gid = *gid, .count = n};
    memcpy(e->groups, out, n * sizeof(*out));
    pthread_mutex_unlock(&g->lock);
    return n;
}

bool cvfs_groups_all_visible(void)
{
    struct stat st;
    return stat("/proc/self/ns/pid", &st) == 0 && st.st_ino == FIRST_PID_NAMESPACE && stat("/proc/1/status", &st) == 0;
}
