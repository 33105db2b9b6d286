/* SPDX-License-Identifier: Apache-2.0 */
/* Classifies each FLUSH and FSYNC by the process that sends it: see cvfs_closer.h. */
#include "fuse/caller/cvfs_closer.h"
#include "client/client_open_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Returns whether two threads belong to different processes. False if that is unknown: a thread is outside our pid
 * namespace, or the earlier one has ended. */
static bool is_other_process(uint32_t thread, uint32_t earlier)
{
    char path[48];
    if (!thread || !earlier || thread == earlier)
        return false;
    snprintf(path, sizeof(path), "/proc/%u/task/%u", thread, earlier);
    if (access(path, F_OK) == 0 || errno != ENOENT)
        return false;
    snprintf(path, sizeof(path), "/proc/%u", earlier);
    return access(path, F_OK) == 0;
}

/* Notes which process writes. The writing thread may end before the next FLUSH, so we identify its process now. */
void cvfs_closer_write(struct cvfs_closer *c, uint32_t thread, enum cvfs_write_kind kind, uint64_t end)
{
    const bool by_mapping = kind == CVFS_WRITES_MAPPING;
    if (!by_mapping && (!c->has_written || c->stretched_to)) {
        c->stretched_to = !c->has_written && kind == CVFS_WRITES_STRETCH ? end : 0;
        c->has_written = true;
    }
    if (!by_mapping && !c->unflushed)
        c->unflushed = true;
    if (by_mapping)
        c->mapped = true;
    else if (c->follows_writers && atomic_exchange(&c->writer, thread) != thread)
        c->writer_is_other = is_other_process(thread, c->opener);
}

/* Returns the start of a thread's file in /proc, or "". */
static const char *read_about(uint32_t thread, const char *file, char *out, size_t size)
{
    snprintf(out, size, "/proc/%u/%s", thread, file);
    const int fd = open(out, O_RDONLY | O_CLOEXEC);
    const ssize_t n = fd < 0 ? 0 : read(fd, out, size - 1);
    out[n > 0 ? n : 0] = '\0';
    if (fd >= 0)
        close(fd);
    return out;
}

/* Returns whether a thread's descriptor refers to the inode. With AT_STATX_DONT_SYNC, FUSE sends us no request. fdinfo
 * names the inode only from Linux 5.14. */
static bool is_descriptor_of(uint32_t thread, const char *number, uint64_t inode)
{
    char path[48];
    struct statx about;
    snprintf(path, sizeof(path), "/proc/%u/fd/%.16s", thread, number);
    return statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_INO, &about) == 0 && about.stx_ino == inode;
}

#define ANY_POSITION    UINT64_MAX
#define GENERATIONS_MAX 3 /* levels of child processes that are searched for a descriptor */

static uint64_t number_after(const char *text, const char *label, int base)
{
    const char *at = strstr(text, label);
    return at ? strtoull(at + strlen(label), NULL, base) : 0;
}

/* Has the thread a descriptor that can write the file? Returns 1 or 0, or a negative errno if we cannot see the
 * process. */
static int has_descriptor(uint32_t thread, uint64_t inode, uint64_t position)
{
    char text[256], file[32];
    bool found = false;
    snprintf(file, sizeof(file), "/proc/%u/fdinfo", thread);
    DIR *all = opendir(file);
    if (!all)
        return -errno;
    for (const struct dirent *e; !found && (e = readdir(all));) {
        snprintf(file, sizeof(file), "fdinfo/%.16s", e->d_name);
        read_about(thread, file, text, sizeof(text));
        if ((number_after(text, "flags:", 8) & O_ACCMODE) == O_RDONLY ||
            (position != ANY_POSITION && number_after(text, "pos:", 10) != position))
            continue;
        const uint64_t shown = number_after(text, "\nino:", 10);
        found = shown ? shown == inode : is_descriptor_of(thread, e->d_name, inode);
    }
    closedir(all);
    return found;
}

/* Returns whether the process or a child may still have a descriptor that writes the file. For example, a shell keeps a
 * duplicate, and a program that starts another passes one to its child. True if we cannot find out. */
static bool may_stay_open(uint32_t thread, uint64_t inode, unsigned generation)
{
    char children[1024], file[48];
    const int r = has_descriptor(thread, inode, ANY_POSITION);
    if (r != 0 || generation == GENERATIONS_MAX)
        return r > 0 || (r < 0 && !generation);
    snprintf(file, sizeof(file), "task/%u/children", thread);
    read_about(thread, file, children, sizeof(children));
    char *next = children;
    for (uint32_t child; (child = (uint32_t)strtoul(next, &next, 10));)
        if (may_stay_open(child, inode, generation + 1))
            return true;
    return false;
}

/* Classifies a FLUSH by its process. A write that only sets the size (CVFS_WRITES_STRETCH) does not finalize a file,
 * just as a truncation does not. But with --rw, the program's last close has to wait for the store. */
uint32_t cvfs_closer_flush(struct cvfs_closer *c, uint32_t thread, uint64_t inode)
{
    c->unflushed = false;
    if (is_other_process(thread, c->opener))
        return c->writer_is_other && !is_other_process(thread, c->writer) ? CLIENT_FLUSH_BY_WRITER
                                                                          : CLIENT_FLUSH_BY_OTHER;
    c->closed = true;
    const uint64_t size = atomic_exchange(&c->stretched_to, 0);
    /* Python keeps a descriptor for each mapping, so this close may not be the last. */
    if (size && (!c->follows_writers || has_descriptor(thread, inode, size) > 0))
        return CLIENT_FLUSH_BY_OTHER;
    c->mapped = false;
    if (c->follows_writers && c->truncated && !c->has_written && !may_stay_open(thread, inode, 0))
        return CLIENT_FLUSH_OF_LAST;
    return CLIENT_FLUSH_BY_OPENER;
}

/* Returns whether the thread belongs to an NFS server. NFS version 3 has no close, so a server keeps its descriptor. A
 * client's close reaches it as a COMMIT, and us as an FSYNC. Ganesha's threads have their own names. To read a command
 * line, the kernel would need a lock that a page fault on our files can hold. */
static bool is_nfs_server(uint32_t thread)
{
    char text[256];
    const char *process = strstr(read_about(thread, "status", text, sizeof(text)), "\nTgid:");
    if (!process)
        return false;
    const char *name = read_about((uint32_t)strtoul(process + strlen("\nTgid:"), NULL, 10), "comm", text, sizeof(text));
    return strcmp(name, "ganesha.nfsd\n") == 0 || strcmp(name, "nfsd\n") == 0;
}

uint32_t cvfs_closer_sync(struct cvfs_closer *c, uint32_t thread)
{
    if ((c->closed || !c->opener) && atomic_exchange(&c->mapped, false))
        return CLIENT_FSYNC_OF_MAPPING;
    if (!c->is_program)
        c->is_program = !is_nfs_server(thread);
    return c->is_program ? 0 : CLIENT_FSYNC_OF_NFS;
}

bool cvfs_closer_has_finished(const struct cvfs_closer *c)
{
    return c->closed && !c->unflushed;
}
