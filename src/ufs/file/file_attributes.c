/* SPDX-License-Identifier: Apache-2.0 */
/* Sets the mode, owners, times, ACL and xattrs of a file in a file:// store: those that a write names, and those that a
 * new file inherits from the previous one. */
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/xattr.h>

#include "base/clock.h"
#include "base/error.h"
#include "ufs/file/file_write.h"

#define ACCESS_ACL  "system.posix_acl_access"
#define DEFAULT_ACL "system.posix_acl_default"

void file_times_of(const struct ufs_attributes *a, struct timespec ret[2])
{
    const int64_t second = NS_PER_S, ns = store_time_ns(a->mtime_ns), rest = (ns % second + second) % second;
    ret[0] = ret[1] = (struct timespec){.tv_nsec = UTIME_OMIT};
    if (a->mtime_ns)
        ret[1] = (struct timespec){ns / second - (ns % second < 0), rest};
}

/* Sets only "user." attributes, because the others would grant rights on the store's host. */
static void set_xattrs(struct file_write *x, bool has_previous)
{
    const struct ufs_attributes *a = &x->w->attributes;
    for (unsigned i = 0; i < a->xattr_count; i++) {
        char name[XATTR_NAME_MAX + 1];
        if (has_previous && !ufs_sets_xattr(a, a->xattrs[i].name))
            continue;
        snprintf(name, sizeof(name), TEXT_FMT, TEXT_ARG(a->xattrs[i].name));
        x->op->change->xattrs_left_out += !ufs_is_user_xattr(a->xattrs[i].name) ||
                                          fsetxattr(x->fd, name, a->xattrs[i].value.p, a->xattrs[i].value.n, 0) < 0;
    }
}

/* Sets a file's mode and owners. No file may become set-ID on the store's host, so a file keeps only those of these
 * bits that are in `had`. Unless we are root, the mode keeps our own access. Only root can change the owner, so a
 * refused chown is no error. */
static int set_mode_and_owners(int fd, const struct ufs_attributes *a, unsigned unchanged, mode_t had)
{
    bool directory = S_ISDIR(a->mode), ours = geteuid() != 0;
    mode_t mode = a->mode & (directory ? ALLPERMS : ACCESSPERMS | S_ISVTX | (had & (S_ISUID | S_ISGID)));
    if (!(unchanged & UFS_GID) && fchown(fd, (uid_t)-1, a->gid) < 0)
        ours = true;
    if (!(unchanged & UFS_UID) && fchown(fd, a->uid, (gid_t)-1) < 0)
        ours = true;
    if (ours)
        mode |= directory ? S_IRWXU : S_IRUSR;
    return !(unchanged & UFS_MODE) && fchmod(fd, mode) < 0 ? -errno : 0;
}

/* ---- a new file ---- */

static int inherit_user_xattr(void *arg, const char *name, struct text value)
{
    struct file_write *x = arg;
    if (ufs_is_user_xattr(text_of(name)) && ufs_keeps_xattr(&x->w->attributes, text_of(name)))
        x->op->change->xattrs_left_out += fsetxattr(x->fd, name, value.p, value.n, 0) < 0;
    return 0;
}

/* Copies one xattr of the previous file if it is an ACL or a security label. The ACL must be copied: the mode's group
 * bits hold its mask, and without it they would become the rights of the group. */
static int inherit_acl(void *arg, const char *name, struct text value)
{
    struct file_write *x = arg;
    bool acl = strcmp(name, ACCESS_ACL) == 0 || strcmp(name, DEFAULT_ACL) == 0;
    if (!acl && strcmp(name, "system.nfs4_acl") != 0 && strcmp(name, "security.selinux") != 0)
        return 0;
    return fsetxattr(x->fd, name, value.p, value.n, 0) < 0 && acl ? -errno : 0;
}

/* Opens the previous file, and returns its descriptor. Errors: -ENOENT none of the new file's type exists. */
static int open_previous(struct file_write *x)
{
    struct stat st;
    struct ufs_entry entry;
    if (!x->w->previous.n)
        return -ENOENT;
    int fd cleanup(closep) = file_beneath(x->root, x->w->previous.p, O_RDONLY | O_NONBLOCK | O_NOFOLLOW, 0);
    if (fd < 0)
        return fd == -ELOOP || fd == -ENOTDIR || fd == -EACCES ? -ENOENT : fd;
    if (fstat(fd, &st) < 0)
        return -errno;
    if (x->w->kind == UFS_WRITE_MKDIR ? !S_ISDIR(st.st_mode) : !S_ISREG(st.st_mode))
        return -ENOENT;
    file_entry_of(&st, &entry);
    ufs_inherit(&x->op->change->w.attributes, &entry);
    return take_fd(fd);
}

/* Sets the ACL and the mode last, because they may take away our right to set the other attributes. */
int file_finish(struct file_write *x)
{
    const struct ufs_attributes *a = &x->w->attributes;
    struct timespec times[2];
    int previous cleanup(closep) = open_previous(x);
    int r = previous >= 0 ? file_each_xattr(previous, inherit_user_xattr, x) : previous == -ENOENT ? 0 : previous;
    file_times_of(a, times);
    futimens(x->fd, times);
    set_xattrs(x, previous >= 0);
    if (x->w->kind != UFS_WRITE_MKDIR)
        file_set_tag(x->fd, x->w->tag);
    if (r == 0 && previous >= 0) {
        fremovexattr(x->fd, ACCESS_ACL); /* remove the ACL that the file has inherited from its directory */
        fremovexattr(x->fd, DEFAULT_ACL);
        r = file_each_xattr(previous, inherit_acl, x);
    }
    if (r < 0)
        return r;
    if (a->mode)
        (void)set_mode_and_owners(x->fd, a, 0, 0); /* errors are ignored: some file systems have no modes */
    return fsync(x->fd) < 0 || fstat(x->fd, &x->st) < 0 ? -errno : 0;
}

static int remove_user_xattr(void *arg, const char *name, struct text value)
{
    const struct file_write *x = arg;
    return ufs_is_user_xattr(text_of(name)) && fremovexattr(x->fd, name) < 0 && errno != ENODATA ? -errno : 0;
}

static int set_acl(int fd, const char *name, const char *acl, ssize_t n)
{
    if (n > 0)
        return fsetxattr(fd, name, acl, (size_t)n, 0) < 0 ? -errno : 0;
    return fgetxattr(fd, name, NULL, 0) > 0 && fremovexattr(fd, name) < 0 ? -errno : 0;
}

/* Sets both ACLs of the directory from the default ACL of its parent, as mkdir(2) does. */
int file_reset_directory(struct file_write *x)
{
    char *acl cleanup(freep) = malloc(XATTR_SIZE_MAX);
    if (!acl)
        return -ENOMEM;
    const ssize_t n = fgetxattr(x->parent, DEFAULT_ACL, acl, XATTR_SIZE_MAX);
    if (n < 0 && errno != ENODATA && errno != ENOTSUP)
        return -errno;
    return file_each_xattr(x->fd, remove_user_xattr, x)
               ?: set_acl(x->fd, DEFAULT_ACL, acl, n) ?: set_acl(x->fd, ACCESS_ACL, acl, n);
}

/* ---- in place ---- */

static int remove_if_unwanted(void *arg, const char *name, struct text value)
{
    struct file_write *x = arg;
    return !ufs_keeps_xattr(&x->w->attributes, text_of(name)) && fremovexattr(x->fd, name) < 0 ? -errno : 0;
}

int file_set_changed(struct file_write *x)
{
    const struct ufs_attributes *a = &x->w->attributes;
    struct timespec times[2];
    int r = fstat(x->fd, &x->st) < 0 ? -errno : a->removes_xattrs ? file_each_xattr(x->fd, remove_if_unwanted, x) : 0;
    file_times_of(a, times);
    if (!(a->unchanged & UFS_XATTRS))
        set_xattrs(x, true);
    if (!(a->unchanged & UFS_TIME))
        futimens(x->fd, times);
    if (r == 0 && a->mode)
        r = set_mode_and_owners(x->fd, a, a->unchanged, x->st.st_mode);
    return r < 0 ? r : fsync(x->fd) < 0 || fstat(x->fd, &x->st) < 0 ? -errno : 0;
}

static int set_changed_of_symlink(struct file_write *x)
{
    const struct ufs_attributes *a = &x->w->attributes;
    struct timespec times[2];
    file_times_of(a, times);
    if (!(a->unchanged & UFS_TIME))
        utimensat(x->parent, x->name, times, AT_SYMLINK_NOFOLLOW);
    if (fchownat(x->parent, x->name, a->unchanged & UFS_UID ? (uid_t)-1 : a->uid,
                 a->unchanged & UFS_GID ? (gid_t)-1 : a->gid, AT_SYMLINK_NOFOLLOW) < 0 &&
        errno == EDQUOT)
        return -EDQUOT;
    return fstatat(x->parent, x->name, &x->st, AT_SYMLINK_NOFOLLOW) < 0 ? -errno : 0;
}

int file_set_attributes(struct file_write *x)
{
    struct ufs_identity before;
    x->fd = file_beneath(x->parent, x->name, O_RDONLY | O_NONBLOCK | O_NOFOLLOW, 0);
    if (x->fd < 0 && x->fd != -ELOOP)
        return x->fd == -ENOENT ? -CV_STALE_IDENTITY : x->fd;
    if ((x->fd < 0 ? fstatat(x->parent, x->name, &x->st, AT_SYMLINK_NOFOLLOW) : fstat(x->fd, &x->st)) < 0)
        return -errno;
    file_identity_of(&x->st, &before);
    if (!ufs_same_file(&before, x->w->expect))
        return -CV_STALE_IDENTITY;
    x->foreign_write = !ufs_identity_equal(&before, x->w->expect);
    return x->fd < 0 ? set_changed_of_symlink(x) : file_set_changed(x);
}
