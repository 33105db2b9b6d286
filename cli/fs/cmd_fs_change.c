/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv fs mkdir, touch, rm, mv, ln, chmod, chown and truncate change the namespace. In a tree, many names are changed in
 * parallel.
 */
#include <errno.h>
#include <limits.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/error.h"
#include "cli/fs/modes.h"
#include "cli/progress/interrupt.h"
#include "cli/rpc/connect.h"
#include "cli/rpc/fan.h"
#include "client/tree/tree_walk.h"

#define ERROR_PATH 4400

/* Connects, and runs one() for each path argument until the first failure. */
static int each_path(struct cli *cli, char **arguments,
                     int (*one)(struct cli *, struct curvine *, const char *, void *), void *arg)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    int status = CLI_OK;
    for (char **a = arguments; status == CLI_OK && *a; a++) {
        const char *path;
        status = cli_path(cli, *a, &path);
    }
    if (status == CLI_OK)
        status = cli_connect(cli, &cv);
    for (char **a = arguments; status == CLI_OK && *a; a++)
        status = one(cli, cv, *a + 1, arg);
    return status;
}

/* ---- mkdir ------------------------------------------------------------------------------------------------------ */

struct mkdir_options {
    bool parents;
    uint32_t mode;
};

static int mkdir_one(struct cli *cli, struct curvine *cv, const char *path, void *arg)
{
    const struct mkdir_options *o = arg;
    int r = o->parents ? curvine_mkdirs(cv, path, o->mode) : curvine_mkdir(cv, path, o->mode);
    if (r == -ENOENT)
        return cli_fail(cli, r, "make the directories above it, too: cv fs mkdir -p", "mkdir :%s", path);
    return r < 0 ? cli_fail_path(cli, r, "mkdir", path) : CLI_OK;
}

int cmd_fs_mkdir(struct cli *cli, int argc, char **argv)
{
    struct mkdir_options o = {.mode = 0755, .parents = cli_flag(cli, "parents")};
    for_each_flag (f, cli, "mode")
        if (mode_parse(f->value, S_IFDIR | 0777, 0, &o.mode) < 0)
            return cli_expected(cli, f, "e.g. 755 or u=rwx,go=rx");
    if (argc == 0)
        return cli_usage(cli, "which directory?");
    return each_path(cli, argv, mkdir_one, &o);
}

/* ---- touch ------------------------------------------------------------------------------------------------------ */

static int touch_one(struct cli *cli, struct curvine *cv, const char *path, void *arg)
{
    const bool *no_create = arg;
    uint64_t now = clock_wall_ns();
    int r = curvine_utimens(cv, path, now, now, CURVINE_FOLLOW);
    if (r == -ENOENT && !*no_create) {
        struct curvine_request q = {.op = CURVINE_CREATE, .mode = 0644, .flags = O_CREAT | O_WRONLY};
        r = curvine_resolve_parent(cv, path, &q.inode, &q.name);
        if (r == 0)
            r = curvine_run(cv, &q);
        if (r == 0) {
            struct curvine_request close = {.op = CURVINE_RELEASE, .inode = q.attr.inode, .handle = q.handle};
            curvine_run(cv, &close);
            curvine_request_free(&close);
        }
        curvine_request_free(&q);
    }
    return r < 0 && !(r == -ENOENT && *no_create) ? cli_fail_path(cli, r, "touch", path) : CLI_OK;
}

int cmd_fs_touch(struct cli *cli, int argc, char **argv)
{
    bool no_create = cli_flag(cli, "no-create");
    if (argc == 0)
        return cli_usage(cli, "which file?");
    return each_path(cli, argv, touch_one, &no_create);
}

/* ---- rm --------------------------------------------------------------------------------------------------------- */

struct rm {
    bool recursive, force;
    char **unchecked; /* the arguments that have yet to be checked */
    struct fan fan;
    _Atomic uint64_t removed;
    uint64_t shown_ns; /* when progress was last shown: twice a second on a terminal */
};

static void show_progress(struct rm *rm)
{
    uint64_t now = clock_ns();
    if (now - rm->shown_ns < NS_PER_S / 2 || !isatty(STDERR_FILENO))
        return;
    rm->shown_ns = now;
    fprintf(stderr, "\r%llu removed\033[K", (unsigned long long)rm->removed);
}

static void print_removed(void *arg)
{
    const struct rm *rm = arg;
    fprintf(stderr, "%scv fs rm: interrupted: %llu names were removed, the others are still there\n",
            isatty(STDERR_FILENO) ? "\r\033[K" : "", (unsigned long long)rm->removed);
}

/* Removes one entry of a tree. Before it removes a directory, it waits for the pending removals of its content. */
static int rm_entry(const struct tree_entry *e, void *arg)
{
    struct rm *rm = arg;
    if (e->depth == 0)
        return fan_wait(&rm->fan);
    bool directory = S_ISDIR(e->attr.mode);
    int r = directory ? fan_wait(&rm->fan) : rm->fan.first_error;
    if (r < 0)
        return r;
    struct curvine_request *q = fan_next(&rm->fan, e->name);
    q->op = directory ? CURVINE_RMDIR : CURVINE_UNLINK;
    q->inode = e->parent;
    fan_start(&rm->fan, q);
    rm->removed++;
    show_progress(rm);
    return 0;
}

static void count_removed(uint64_t names, void *arg)
{
    struct rm *rm = arg;
    rm->removed += names;
    show_progress(rm);
}

static int rm_below(struct curvine *cv, const char *path, struct rm *rm, char where[ERROR_PATH])
{
    struct curvine_attr attr;
    snprintf(where, ERROR_PATH, "%s", path);
    int r = curvine_stat(cv, path, 0, &attr);
    if (r == 0 && S_ISDIR(attr.mode))
        r = tree_remove_below(cv, NULL, attr.inode, count_removed, rm);
    const struct tree_walk how = {cv, NULL, TREE_AFTER, UINT32_MAX, rm_entry, rm, .removes = true};
    return r ? min(r, 0) : tree_walk_run(&how, path, where, ERROR_PATH);
}

static int rm_tree(struct cli *cli, struct curvine *cv, const char *path, struct rm *rm)
{
    char where[ERROR_PATH];
    fan_init(&rm->fan, cv);
    rm->fan.gone_is_good = true;
    rm->shown_ns = clock_ns();
    int r = rm_below(cv, path, rm, where);
    int waited = fan_wait(&rm->fan);
    r = r ? r : waited;
    if (isatty(STDERR_FILENO) && rm->removed)
        fprintf(stderr, "\r\033[K");
    if (rm->fan.first_error)
        snprintf(where, sizeof(where), "%s (at '%s')", path, rm->fan.first_name);
    fan_fini(&rm->fan);
    if (r == 0) {
        struct curvine_attr attr;
        r = curvine_stat(cv, path, 0, &attr);
        if (r == 0)
            r = S_ISDIR(attr.mode) ? curvine_rmdir(cv, path) : curvine_unlink(cv, path);
        snprintf(where, sizeof(where), "%s", path);
    }
    return r < 0 && !(r == -ENOENT && rm->force) ? cli_fail_path(cli, r, "remove", where) : CLI_OK;
}

static bool ends_in_dots(const char *path)
{
    size_t n = strlen(path);
    while (n && path[n - 1] == '/')
        n--;
    const char *end = path + n, *name = n ? memrchr(path, '/', n) : NULL;
    size_t length = name ? (size_t)(end - name - 1) : 0;
    return (length == 1 || length == 2) && strncmp(name + 1, "..", length) == 0;
}

static int rm_status(struct cli *cli, const struct rm *rm, int r, const char *path)
{
    if (r == -EISDIR)
        return cli_fail(cli, r, "for a directory and everything in it: cv fs rm -r", "remove :%s", path);
    if (r == -EBUSY)
        return cli_fail(cli, r, "cv mount lists the attachments, and cv umount detaches one",
                        "remove :%s, which is or contains an attachment", path);
    return r < 0 && !(r == -ENOENT && rm->force) ? cli_fail_path(cli, r, "remove", path) : CLI_OK;
}

static int rm_check(struct cli *cli, struct curvine *cv, const char *path, const struct rm *rm)
{
    struct curvine_attr attr;
    if (strspn(path, "/") == strlen(path))
        return cli_usage(cli, "the root of the namespace cannot be removed; name what is in it");
    if (ends_in_dots(path)) /* the name itself could not be removed, but all below it would be */
        return cli_usage(cli, "':%s' ends in '.' or '..': name what is to be removed", path);
    int r = tree_check_removal(cv, NULL, path, 0, &attr);
    char refused[PATH_MAX] = "";
    if (r == 0 && rm->recursive && (r = tree_check_below(cv, NULL, path, &attr, refused, sizeof(refused))) < 0)
        return rm_status(cli, rm, r, refused[0] ? refused : path);
    return rm_status(cli, rm, r == 0 && S_ISDIR(attr.mode) && !rm->recursive ? -EISDIR : r, path);
}

/* Removes one argument. All arguments are checked before the first is removed. */
static int rm_one(struct cli *cli, struct curvine *cv, const char *path, void *arg)
{
    struct rm *rm = arg;
    for (; *rm->unchecked; rm->unchecked++) {
        int status = rm_check(cli, cv, *rm->unchecked + 1, rm);
        if (status != CLI_OK)
            return status;
    }
    return rm->recursive ? rm_tree(cli, cv, path, rm) : rm_status(cli, rm, curvine_unlink(cv, path), path);
}

int cmd_fs_rm(struct cli *cli, int argc, char **argv)
{
    static struct rm rm;
    rm.recursive = cli_flag(cli, "recursive");
    rm.force = cli_flag(cli, "force");
    if (argc == 0)
        return cli_usage(cli, "remove what?");
    rm.unchecked = argv;
    interrupt_catch(print_removed, &rm);
    int status = each_path(cli, argv, rm_one, &rm);
    interrupt_clear_message();
    return status;
}

/* ---- mv, ln ----------------------------------------------------------------------------------------------------- */

/* Computes the target's path, which is `to` itself, or a name below it if it is a directory. */
static int target_path(struct curvine *cv, const char *from, const char *to, char *out, size_t size)
{
    struct curvine_attr attr;
    size_t n = strlen(from);
    while (n > 1 && from[n - 1] == '/')
        n--;
    const char *name = memrchr(from, '/', n);
    bool into = curvine_stat(cv, to, CURVINE_FOLLOW, &attr) == 0 && S_ISDIR(attr.mode);
    int length =
        into ? snprintf(out, size, "%s/%.*s", to, (int)(from + n - name - 1), name + 1) : snprintf(out, size, "%s", to);
    return length >= (int)size ? -ENAMETOOLONG : 0;
}

int cmd_fs_mv(struct cli *cli, int argc, char **argv)
{
    const uint32_t flags =
        (cli_flag(cli, "no-clobber") ? RENAME_NOREPLACE : 0) | (cli_flag(cli, "exchange") ? RENAME_EXCHANGE : 0);
    if (argc != 2)
        return cli_usage(cli, "expected what to move and where to");
    if (flags == (RENAME_NOREPLACE | RENAME_EXCHANGE))
        return cli_usage(cli, "--no-clobber and --exchange exclude each other");
    const char *from, *to;
    struct curvine *cv cleanup(curvine_closep) = NULL;
    int status = cli_path(cli, argv[0], &from);
    if (status == CLI_OK)
        status = cli_path(cli, argv[1], &to);
    if (status == CLI_OK)
        status = cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    char target[4400];
    int r = flags & RENAME_EXCHANGE ? (int)(snprintf(target, sizeof(target), "%s", to) < 0)
                                    : target_path(cv, from, to, target, sizeof(target));
    if (r == 0)
        r = curvine_rename(cv, from, target, flags);
    return r < 0 ? cli_fail(cli, r, NULL, "move :%s to :%s", from, target) : CLI_OK;
}

int cmd_fs_ln(struct cli *cli, int argc, char **argv)
{
    const bool symbolic = cli_flag(cli, "symbolic");
    if (argc != 2)
        return cli_usage(cli, "expected what to link to and the new name");
    const char *existing = argv[0], *path;
    struct curvine *cv cleanup(curvine_closep) = NULL;
    int status = symbolic ? CLI_OK : cli_path(cli, argv[0], &existing);
    if (symbolic && existing[0] == ':')
        existing++; /* drop the colon of ":/path", so that the symlink's target is "/path" */
    if (status == CLI_OK)
        status = cli_path(cli, argv[1], &path);
    if (status == CLI_OK)
        status = cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    int r = symbolic ? curvine_symlink(cv, existing, path) : curvine_link(cv, existing, path);
    return r < 0 ? cli_fail_path(cli, r, "link", path) : CLI_OK;
}

/* ---- chmod, chown ----------------------------------------------------------------------------------------------- */

struct change {
    bool recursive;
    const char *mode; /* the mode argument of chmod */
    uint32_t uid, gid;
    struct fan fan;
};

static int change_request(struct change *ch, const struct curvine_attr *attr, struct curvine_request *q)
{
    q->op = CURVINE_SETATTR;
    q->inode = attr->inode;
    if (ch->mode) {
        q->valid = CURVINE_SET_MODE;
        return mode_parse(ch->mode, attr->mode, 022, &q->mode);
    }
    q->valid = (ch->uid != UINT32_MAX ? CURVINE_SET_UID : 0) | (ch->gid != UINT32_MAX ? CURVINE_SET_GID : 0);
    q->uid = ch->uid;
    q->gid = ch->gid;
    return 0;
}

static int change_entry(const struct tree_entry *e, void *arg)
{
    struct change *ch = arg;
    if (ch->mode && S_ISLNK(e->attr.mode))
        return 0; /* symlinks have no mode */
    struct curvine_request *q = fan_next(&ch->fan, e->name);
    int r = change_request(ch, &e->attr, q);
    if (r == 0)
        fan_start(&ch->fan, q);
    return r ? r : ch->fan.first_error;
}

static int fail_change(struct cli *cli, int r, const char *what, const char *path)
{
    if (r != -CV_READ_ONLY_MOUNT)
        return cli_fail_path(cli, r, what, path);
    return cli_fail(
        cli, r,
        "the store cannot keep this restriction. Restrict the attachment's top directory, attach this part by "
        "itself, or use cv mount update :/PATH --param uid=UID --param umask=077",
        "%s :%s", what, path);
}

static int change_one(struct cli *cli, struct curvine *cv, const char *path, void *arg)
{
    struct change *ch = arg;
    const char *what = ch->mode ? "chmod" : "chown";
    if (!ch->recursive) {
        struct curvine_attr attr;
        struct curvine_request q = {};
        int r = curvine_stat(cv, path, CURVINE_FOLLOW, &attr);
        if (r == 0)
            r = change_request(ch, &attr, &q);
        if (r == 0)
            r = curvine_run(cv, &q);
        curvine_request_free(&q);
        return r < 0 ? fail_change(cli, r, what, path) : CLI_OK;
    }
    char where[ERROR_PATH];
    fan_init(&ch->fan, cv);
    ch->fan.gone_is_good = true;
    int r = tree_walk(cv, path, TREE_BEFORE, UINT32_MAX, change_entry, ch, where, sizeof(where));
    int waited = fan_wait(&ch->fan);
    if (ch->fan.first_error)
        snprintf(where, sizeof(where), "%s (at '%s')", path, ch->fan.first_name);
    fan_fini(&ch->fan);
    r = r ? r : waited;
    return r < 0 ? fail_change(cli, r, what, where) : CLI_OK;
}

static int change(struct cli *cli, int argc, char **argv, bool mode)
{
    static struct change ch;
    ch.uid = ch.gid = UINT32_MAX;
    ch.recursive = cli_flag(cli, "recursive");
    if (argc < 2)
        return cli_usage(cli, mode ? "expected a mode and paths" : "expected an owner and paths");
    char why[160];
    uint32_t ignored;
    if (mode && mode_parse(argv[0], 0, 022, &ignored) < 0)
        return cli_usage(cli, "'%s' is not a mode: expected e.g. 644 or u+x,go-w", argv[0]);
    if (!mode && owner_parse(argv[0], &ch.uid, &ch.gid, why, sizeof(why)) < 0)
        return cli_usage(cli, "%s", why);
    ch.mode = mode ? argv[0] : NULL;
    return each_path(cli, argv + 1, change_one, &ch);
}

int cmd_fs_chmod(struct cli *cli, int argc, char **argv)
{
    return change(cli, argc, argv, true);
}

int cmd_fs_chown(struct cli *cli, int argc, char **argv)
{
    return change(cli, argc, argv, false);
}

/* ---- truncate --------------------------------------------------------------------------------------------------- */

struct truncate {
    uint64_t size;
    bool allocate;
};

/* Reserves space, so that later writes cannot fail for lack of it. */
static int allocate(struct curvine *cv, const char *path, uint64_t size)
{
    struct curvine_file *f;
    int r = curvine_file_open(cv, path, O_WRONLY, 0, &f);
    if (r < 0)
        return r;
    r = size ? curvine_allocate(f, CURVINE_ALLOCATE_ROOM, 0, size) : 0;
    int closed = curvine_file_close(f);
    return r < 0 ? r : closed;
}

static int truncate_one(struct cli *cli, struct curvine *cv, const char *path, void *arg)
{
    const struct truncate *t = arg;
    struct curvine_attr attr = {};
    int r = t->allocate ? curvine_stat(cv, path, CURVINE_FOLLOW, &attr) : 0;
    if (r == 0 && t->allocate) /* allocate first, so that a lack of space changes nothing */
        r = allocate(cv, path, t->size);
    if (r < 0)
        return cli_fail_path(cli, r, "allocate", path);
    r = t->allocate && attr.size <= t->size ? 0 : curvine_truncate(cv, path, t->size);
    return r < 0 ? cli_fail_path(cli, r, "truncate", path) : CLI_OK;
}

int cmd_fs_truncate(struct cli *cli, int argc, char **argv)
{
    struct truncate t = {.size = cli_number(cli, "size", UINT64_MAX), .allocate = cli_flag(cli, "allocate")};
    if (t.size == UINT64_MAX || argc == 0)
        return cli_usage(cli, "expected --size and paths");
    return each_path(cli, argv, truncate_one, &t);
}
