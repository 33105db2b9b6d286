/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a path so that neither ".." nor a symlink can lead out of a given directory: by openat2(2), or else component
 * by component. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/openat2.h>
#include <sys/syscall.h>

#include "ufs/file/file_job.h"

#define LINKS_MAX 40 /* the most symlinks in one path, as in the kernel */

/* The state of a path walk. The directories on the way stay open, so ".." leads back even if one is moved. */
struct walk {
    int fds[PATH_MAX / 2]; /* the open directories; the first belongs to the caller */
    unsigned depth, links;
    char text[2 * PATH_MAX], *rest; /* the rest of the path lies at the end, so a link's target fits before it */
};

static void walk_fini(struct walk *w)
{
    while (w->depth)
        close(w->fds[w->depth--]);
}

static int put_first(struct walk *w, const char *path, size_t n)
{
    if (n >= PATH_MAX || n > (size_t)(w->rest - w->text))
        return -ENAMETOOLONG;
    w->rest = memcpy(w->rest - n, path, n);
    return *w->rest == '/' ? -EXDEV : w->links++ > LINKS_MAX ? -ELOOP : 0;
}

static int enter(struct walk *w, const char *name)
{
    if (strcmp(name, "..") == 0)
        return w->depth ? min(close(w->fds[w->depth--]), 0) : -EXDEV;
    if (strcmp(name, ".") == 0)
        return 0;
    if (w->depth + 1 == array_size(w->fds))
        return -ENAMETOOLONG;
    const int fd = openat(w->fds[w->depth], name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    w->fds[++w->depth] = fd;
    return 0;
}

int file_walk_beneath(int dir_fd, const char *path, int flags, mode_t mode)
{
    struct walk w cleanup(walk_fini) = {.fds = {dir_fd}};
    char name[NAME_MAX + 1], target[PATH_MAX];
    w.rest = w.text + sizeof(w.text) - 1;
    int r = put_first(&w, path, strlen(path));
    while (r == 0) {
        w.rest += strspn(w.rest, "/");
        const size_t n = strcspn(w.rest, "/");
        if (n > NAME_MAX)
            return -ENAMETOOLONG;
        *(char *)mempcpy(name, w.rest, n) = '\0';
        w.rest += n;
        const bool follows = n && (*w.rest || !(flags & (O_NOFOLLOW | O_EXCL)));
        const ssize_t target_n = follows ? readlinkat(w.fds[w.depth], name, target, sizeof(target)) : 0;
        if (target_n > 0) {
            r = put_first(&w, target, (size_t)target_n);
        } else if (*w.rest || strcmp(name, "..") == 0) {
            r = enter(&w, name);
        } else {
            const int fd = openat(w.fds[w.depth], n ? name : ".", flags | O_NOFOLLOW | O_CLOEXEC, mode);
            return fd < 0 ? -errno : fd;
        }
    }
    return r;
}

/* Returns whether openat2(2) works. Calls it with an oversized argument, which a kernel that has the call refuses with
 * E2BIG. Any other error may come from a seccomp filter. */
static bool has_openat2(void)
{
    return syscall(SYS_openat2, -1, "", &(struct open_how[2]){[1] = {~0ull, ~0ull, ~0ull}},
                   2 * sizeof(struct open_how)) < 0 &&
           errno == E2BIG;
}

int file_beneath(int dir_fd, const char *path, uint64_t flags, uint64_t mode)
{
    struct open_how how = {
        .flags = flags | O_CLOEXEC, .mode = mode, .resolve = RESOLVE_BENEATH | RESOLVE_NO_MAGICLINKS};
    int fd = (int)syscall(SYS_openat2, dir_fd, *path ? path : ".", &how, sizeof(how));
    int r = fd < 0 ? -errno : fd;
    return r >= 0 || r == -ENOENT || has_openat2() ? r : file_walk_beneath(dir_fd, path, (int)flags, (mode_t)mode);
}
