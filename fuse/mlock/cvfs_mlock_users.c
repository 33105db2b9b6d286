/* SPDX-License-Identifier: Apache-2.0 */
/* Searches the mount's handles and all processes' mappings for locked files: see cvfs_mlock_users.h. */
#include "fuse/mlock/cvfs_mlock_users.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "base/clock.h"
#include "base/data/search.h"

struct search {
    struct cvfs_mlocked *files; /* sorted by inode */
    size_t count, unused;
};

static void mark(struct search *s, uint64_t inode, pid_t user)
{
    for (size_t i = search_first(k, s->count, s->files[k].inode >= inode); i < s->count && s->files[i].inode == inode;
         i++) {
        s->unused -= !s->files[i].is_used;
        s->files[i].is_used = true;
        s->files[i].user = user ?: s->files[i].user;
    }
}

static FILE *open_maps(pid_t pid)
{
    char path[32];
    snprintf(path, sizeof(path), "/proc/%d/maps", pid);
    return fopen(path, "re");
}

bool cvfs_mlock_can_search(pid_t thread)
{
    char self[16] = "";
    const bool is_our_proc = readlink("/proc/self", self, sizeof(self) - 1) > 0 && strtol(self, NULL, 10) == getpid();
    FILE *maps = is_our_proc ? open_maps(thread) : NULL;
    return maps && fclose(maps) == 0;
}

/* A line of the maps reads "RANGE PERMISSIONS OFFSET MAJOR:MINOR INODE PATH". */
static int search_process(struct search *s, pid_t pid)
{
    char *line cleanup(freep) = NULL;
    size_t capacity = 0;
    FILE *maps = open_maps(pid);
    if (!maps)
        return errno == ENOENT || errno == ESRCH || errno == EACCES || errno == EPERM ? 0 : -errno;
    while (getline(&line, &capacity, maps) > 0) {
        char *at = line;
        for (int field = 0; field < 3; field++)
            at = strchrnul(at + !!*at, ' ');
        const unsigned major = (unsigned)strtoul(at, &at, 16), minor = (unsigned)strtoul(at + !!*at, &at, 16);
        if (makedev(major, minor) == s->files->device)
            mark(s, strtoull(at, NULL, 10), pid);
    }
    fclose(maps);
    return 0;
}

static int search_processes(struct search *s)
{
    DIR *all = opendir("/proc");
    int r = all ? 0 : -errno;
    for (const struct dirent *e; r == 0 && s->unused && (e = readdir(all));) {
        const pid_t pid = (pid_t)strtol(e->d_name, NULL, 10);
        r = pid ? search_process(s, pid) : 0;
    }
    if (all)
        closedir(all);
    return r;
}

static int compare_inodes(const void *a, const void *b)
{
    const struct cvfs_mlocked *x = a, *y = b;
    return (x->inode > y->inode) - (x->inode < y->inode);
}

/* The handles come first, since a program maps a file before it closes it. The processes are searched twice, because
 * a mapping can escape one search: its process forks and exits, and the child has a lower pid. If a search fails, all
 * files count as used. */
void cvfs_mlock_find_users(struct cvfs_mlocked *files, size_t count, const struct cvfs_state *state)
{
    struct search s = {files, count};
    qsort(files, count, sizeof(*files), compare_inodes);
    for (struct cvfs_mlocked *f = files; f < files + count; f++) {
        f->is_used = state && clock_ns() < f->until_ns;
        s.unused += !f->is_used;
    }
    for (uint32_t i = 0; state && s.unused && i < state->handles_used; i++)
        if (state->handles[i].generation & 1 && state->handles[i].backing)
            mark(&s, state->handles[i].inode, 0);
    for (struct cvfs_mlocked *f = files; f < files + count; f++)
        if (!f->is_used && f->user)
            (void)search_process(&s, f->user);
    const int r = search_processes(&s) ?: search_processes(&s);
    for (size_t i = 0; r < 0 && i < count; i++)
        files[i].is_used = true;
}
