/* SPDX-License-Identifier: Apache-2.0 */
/* cv umount: detaches a path of the namespace for all hosts, or unmounts a directory on this host. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "attachment/store_name.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/host/mounts.h"
#include "cli/host/process.h"
#include "cli/mount/launch.h"
#include "cli/mount/mount.h"
#include "cli/mount/mount_state.h"
#include "cli/mount/unmount.h"
#include "cli/progress/interrupt.h"
#include "cli/rpc/connect.h"
#include "cli/rpc/unsaved.h"
#include "cli/sync/sync.h"
#include "cli/trash/trash.h"
#include "client/rpc/client_query.h"
#include "wire/meta_flags.h"

#define SAVES_MAX  5u /* the most flushes before a detach; needing more means that a program keeps writing */
#define DETACH_MS  60000
#define UNMOUNT_MS 30000
#define POLL_MS    2000 /* a cv-fuse that takes longer to exit may still serve another mount namespace */

/* ---- unmounting on this host ------------------------------------------------------------------------------------ */

static int report_busy(struct cli *cli, const char *point)
{
    struct buf holders cleanup(buf_fini) = {};
    unsigned n = mounts_holders(point, &holders);
    print_text(stderr, "cv %s: '%s' is in use", cli->command->name, point);
    if (n)
        fprintf(stderr, " by\n%.*s", (int)holders.n, (char *)holders.p); /* raw: the lines are escaped already */
    else
        fprintf(stderr, "; only root can see by whom\n");
    cli_say(cli, "  try: end them, or cv umount --lazy %s: hides it now, unmounts when they end\n", SHELL(point));
    return CLI_FAILED;
}

/* Reports that another mount namespace still has the mount, as after unshare --mount or in a container with propagation
 * off. That copy keeps the super block alive, so the kernel does not notify cv-fuse of an unmount here. */
static int report_elsewhere(struct cli *cli, const char *point, pid_t other, pid_t pid)
{
    cli_say(cli,
            "cv %s: '%s' is not mounted here any more, but process %d has it in another mount namespace, and\n"
            "cv-fuse (pid %d) still serves it\n"
            "  try: end that process (a container? a service with mounts of its own?), or let it fail:\n"
            "       cv umount --force %s\n",
            cli->command->name, point, (int)other, (int)pid, SHELL(point));
    return CLI_FAILED;
}

struct leaving {
    const char *point;
    pid_t pid;
};

static void print_leaving(void *arg)
{
    const struct leaving *l = arg;
    print_text(
        stderr,
        "interrupted: '%s' is unmounted; its cv-fuse (pid %d) goes on until what was written is in the cluster\n",
        l->point, (int)l->pid);
}

/* Waits for cv-fuse to exit after the unmount. All written data is then in the cluster. */
static int wait_leaving(struct cli *cli, const char *point, const struct host_mount *m, pid_t pid, enum unmount_how how,
                        uint64_t until)
{
    int r = how == UNMOUNT_NORMAL ? process_wait(pid, min(until, clock_ns() + POLL_MS * NS_PER_MS)) : -CV_DEADLINE;
    pid_t other = r < 0 && how == UNMOUNT_NORMAL ? mounts_elsewhere(m) : 0;
    if (other)
        return report_elsewhere(cli, point, other, pid);
    /* If cv-fuse still runs, signal it to stop; it commits the written data before it exits. After a normal unmount
     * this means that no visible process has the mount, yet the kernel has not notified cv-fuse. Perhaps only a
     * descriptor keeps a dying mount namespace alive. */
    if (r < 0)
        r = process_stop(pid, until);
    if (r < 0)
        return cli_fail(cli, r, "see its log; it ends when all written data is in the cluster",
                        "'%s' is unmounted, but cv-fuse (pid %d) still works", point, (int)pid);
    return CLI_OK;
}

static int wait_for_server(struct cli *cli, const char *point, const struct host_mount *m, pid_t pid,
                           enum unmount_how how, uint64_t until)
{
    struct leaving l = {.point = point, .pid = pid};
    interrupt_catch(print_leaving, &l);
    int status = wait_leaving(cli, point, m, pid, how, until);
    interrupt_clear_message();
    return status;
}

int unmount_here(struct cli *cli, const char *point, const struct host_mount *m, enum unmount_how how)
{
    uint64_t until = clock_ns() + cli_timeout_ms(cli, UNMOUNT_MS) * NS_PER_MS;
    pid_t pid = mounts_server(point, NULL, NULL, 0);
    if (how == UNMOUNT_FORCE) {
        int r = mounts_abort(m);
        if (r < 0 && r != -ENOENT)
            return cli_fail(cli, r, "be root, or the user who mounted it", "end what waits for '%s'", point);
    }
    int r = mounts_unmount(point, how != UNMOUNT_NORMAL);
    if (r == -EBUSY)
        return report_busy(cli, point);
    if (r == -EIO) {
        struct stat mtab; /* fusermount3 reads /etc/mtab, which lists the mounts only if it is a link */
        bool link = lstat("/etc/mtab", &mtab) == 0 && S_ISLNK(mtab.st_mode);
        return cli_fail(cli, r, link ? NULL : "as root: ln -sf ../proc/self/mounts /etc/mtab", "unmount '%s': %s",
                        point, mounts_helper_said());
    }
    if (r < 0)
        return cli_fail(cli, r, r == -EPERM ? "be root, or the user who mounted it" : NULL, "unmount '%s'", point);
    return pid && how != UNMOUNT_LAZY ? wait_for_server(cli, point, m, pid, how, until) : CLI_OK;
}

int unmount_elsewhere(struct cli *cli, const char *point, pid_t pid, enum unmount_how how)
{
    uint64_t until = clock_ns() + cli_timeout_ms(cli, UNMOUNT_MS) * NS_PER_MS;
    struct host_mount m = {.minor = 0};
    snprintf(m.point, sizeof(m.point), "%s", point);
    pid_t other = mounts_elsewhere(&m);
    if (other && how != UNMOUNT_FORCE)
        return report_elsewhere(cli, point, other, pid);
    int status = wait_for_server(cli, point, &m, pid, UNMOUNT_FORCE, until);
    if (status == CLI_OK && cli->form < OUT_AS_JSON)
        print_text(stdout, "ended the cv-fuse of %s, which was not mounted here any more\n", point);
    return status;
}

/* The path that a cv-fuse serves, and its cluster, which may differ from this command's. */
struct served {
    pid_t pid;
    char path[4096], config[4096], masters[4096];
};

static int note_cluster(pid_t pid, const char *const *argv, void *arg)
{
    static const char masters[] = "cluster.masters=";
    struct served *s = arg;
    for (unsigned i = 1; pid == s->pid && argv[i]; i++) {
        if (strncmp(argv[i], masters, strlen(masters)) == 0)
            snprintf(s->masters, sizeof(s->masters), "%s", argv[i] + strlen(masters));
        if (strcmp(argv[i - 1], "-c") == 0 || strcmp(argv[i - 1], "--config") == 0)
            snprintf(s->config, sizeof(s->config), "%s", argv[i]);
    }
    return pid != s->pid;
}

static void say_unsaved(const struct cli *cli, const struct served *s)
{
    struct cli its = {
        .command = cli->command, .sections = cli->sections, .config_path = cli->config_path, .dir = cli->dir};
    if (s->config[0] == '/' && access(s->config, R_OK) == 0)
        its.config_path = s->config;
    its.masters = s->masters[0] ? s->masters : cli->masters;
    if (its.masters || cli_config_path(&its))
        cli_say_unsaved(&its, s->path[0] ? s->path : ":/",
                        "the cluster goes on saving; to wait for that: cv sync flush");
    config_free(its.config);
}

/* Removes a mount from those that its local cluster restores at its start. `config` is the configuration file of the
 * mount's cv-fuse, or "" if unknown. That cluster may differ from this command's. */
static void forget_mount(struct cli *cli, const char *point, const char *config)
{
    char dir[PATH_MAX];
    struct cli its = {.config_path = config};
    if (cli_is_local(*config ? &its : cli, dir, sizeof(dir)))
        launch_forget(dir, point);
}

static int unmount_directory(struct cli *cli, const char *directory, enum unmount_how how, bool wait)
{
    char point[4096];
    struct host_mount m;
    int r = mounts_absolute(directory, point, sizeof(point));
    if (r < 0)
        return cli_fail(cli, r, "what is mounted: cv mount; " CLI_COLON_HINT, "unmount '%s'", directory);
    r = mounts_find(point, &m);
    pid_t pid = r == -ENOENT ? mounts_server(point, NULL, NULL, 0) : 0;
    if (pid)
        return unmount_elsewhere(cli, point, pid, how);
    if (r == -ENOENT) {
        forget_mount(cli, point, "");
        cli_say(cli, "cv umount: nothing is mounted at '%s'\n  try: cv mount, which lists what is\n", point);
        return CLI_FAILED;
    }
    if (r < 0)
        return cli_fail(cli, r, NULL, "read the list of mounts");
    if (!m.ours) {
        print_text(stderr, "cv umount: '%s' is not a Curvine mount: %s (%s)\n  try: umount %s\n", point, m.source,
                   m.type, SHELL(point));
        return CLI_FAILED;
    }
    struct served served = {};
    served.pid = mounts_server(point, served.path, NULL, sizeof(served.path));
    process_each(note_cluster, &served);
    int status = wait ? sync_flush(cli, point, 0) : CLI_OK;
    if (status == CLI_OK)
        status = unmount_here(cli, point, &m, how);
    if (status == CLI_OK)
        forget_mount(cli, point, served.config);
    if (status == CLI_OK && cli->form < OUT_AS_JSON)
        print_text(stdout, "unmounted %s%s\n", point, how == UNMOUNT_LAZY ? "; it ends when nobody uses it" : "");
    fflush(stdout);
    if (status == CLI_OK)
        say_unsaved(cli, &served);
    return status;
}

/* ---- detaching -------------------------------------------------------------------------------------------------- */

struct detaching {
    struct cli *cli;
    struct text path;
    bool prompts;
};

/* Warns of a mount that shows the path which is being detached. Only the mounts of this host are found. */
static int print_mounted(const struct host_mount *m, void *arg)
{
    const struct detaching *d = arg;
    const size_t n = d->path.n;
    char served[4096], config[sizeof(served)];
    if (!m->ours || !mounts_server(m->point, served, config, sizeof(served)) || !*served)
        return 0;
    const bool inside = strncmp(served + 1, d->path.p, n) == 0 && (served[n + 1] == '\0' || served[n + 1] == '/');
    if (inside && mount_shares_config(d->cli, config))
        cli_say(d->cli, "warning: detaching ends the mount of %s at %s\n  afterwards: cv umount %s\n", served, m->point,
                SHELL(m->point));
    else if (d->prompts && (inside || strcmp(served, ":/") == 0))
        print_text(stderr, "It is mounted here: %s shows %s.\n", m->point, served);
    return 0;
}

static int confirm_with_user(const char *path, struct text uri)
{
    print_text(stderr,
               "Detach :%s (" TEXT_FMT ")? Its names disappear on all hosts. Nothing is deleted in the bucket or\n"
               "directory itself. [y/N] ",
               path, TEXT_ARG(uri));
    return cli_reads_yes();
}

/* Warns that unfinished multipart uploads may stay in the store. A detach deletes the attachment's credentials, so no
 * worker can abort those uploads. */
static void warn_of_parts(struct cli *cli, struct text uri)
{
    static const char *const remedies[][2] = {
        {"s3", "abort the incomplete multipart uploads"},  {"oss", "abort the incomplete multipart uploads"},
        {"cos", "abort the incomplete multipart uploads"}, {"gs", "delete .curvine-upload-*"},
        {"az", "wait a week, or write that blob again"},
    };
    struct store_name store;
    if (!store_name_parse(uri, &store))
        return;
    for (size_t i = 0; i < array_size(remedies); i++)
        if (text_equal(store.family, text_of(remedies[i][0])))
            cli_say(cli, "if an upload was running, its parts stay and are billed: %s in " TEXT_FMT "\n",
                    remedies[i][1], TEXT_ARG(uri));
}

static int remove_attachment(struct cli *cli, struct curvine *cv, const struct rec_attachment *attachment,
                             const char *path, bool force, bool *ret_unsaved)
{
    struct msg_attachment_remove m = {
        .head = cli_head(), .attachment = attachment->attachment, .flags = force ? ATTACHMENT_FORCE : 0};
    struct msg_attachment_remove_response response = {};
    struct buf body cleanup(buf_fini) = {};
    int r = client_query(cv, MSG_attachment_remove, msg_attachment_remove_desc(), &m, cli_timeout_ms(cli, DETACH_MS),
                         &body);
    if (r == 0)
        r = msg_attachment_remove_response_decode(body.p, body.n, &response);
    if (r == 0 && response.error)
        r = -(int)response.error;
    if (r == -CV_DIRTY && ret_unsaved) {
        *ret_unsaved = true;
        return CLI_OK;
    }
    if (r == -ENOTEMPTY && attachment->mode == ATTACHMENT_CACHE)
        return cli_fail(cli, r, "cv trash list; then cv trash restore --to, or cv trash purge",
                        "detach :%s, whose trash has files that lost a write conflict", path);
    if (r == -ENOTEMPTY)
        return cli_fail(cli, r, "--wait, which purges it; cv trash list shows what it holds",
                        "detach :%s with files in its trash", path);
    if (r == -CV_DIRTY && attachment->flags & ATTACHMENT_WRITEBACK)
        return cli_fail(cli, r, "--wait, until the bucket has it; or --force, if that data may be lost", "detach :%s",
                        path);
    if (r == -CV_DIRTY)
        return cli_fail(cli, r, "--force, if that data may be lost", "detach :%s", path);
    if (r < 0 && response.reason.n) {
        print_text(stderr, "cv umount: cannot detach :%s: " TEXT_FMT " (%s)\n", path, TEXT_ARG(response.reason),
                   failure_name(r));
        return CLI_FAILED;
    }
    if (r == 0 && force && attachment->flags & ATTACHMENT_WRITEBACK)
        warn_of_parts(cli, attachment->uri);
    return r < 0 ? cli_fail(cli, r, NULL, "detach :%s", path) : CLI_OK;
}

/* Uploads all unsaved changes before a detach. The trash is purged last, when nothing else prevents detaching. */
static int save_all(struct cli *cli, struct curvine *cv, const struct rec_attachment *attachment, const char *argument)
{
    /* First check the caller's rights, by requesting the removal of attachment 0, which never exists. */
    const struct msg_attachment_remove none = {.head = cli_head()};
    struct buf body cleanup(buf_fini) = {};
    int r = client_query(cv, MSG_attachment_remove, msg_attachment_remove_desc(), &none, 0, &body);
    if (r < 0 && r != -ENOENT && r != -CV_OUTSIDE_SUBTREE)
        return cli_fail(cli, r, NULL, "detach %s", argument);
    int status = sync_flush(cli, argument, FLUSH_OPEN_FILES);
    if (status != CLI_OK || attachment->mode != ATTACHMENT_FS)
        return status;
    status = trash_empty(cli, argument);
    return status == CLI_OK ? sync_flush(cli, argument, FLUSH_OPEN_FILES) : status;
}

/* Flushes and detaches, and repeats both while the detach finds unsaved changes. Those can appear after a flush: when
 * the last reader closes a removed file, the master deletes the object that it has kept under a staging key. */
static int save_and_remove(struct cli *cli, struct curvine *cv, const struct rec_attachment *attachment,
                           const char *argument, bool force)
{
    int status = CLI_OK;
    bool unsaved = true;
    for (unsigned n = 1; status == CLI_OK && unsaved; n++) {
        unsaved = false;
        status = save_all(cli, cv, attachment, argument)
                     ?: remove_attachment(cli, cv, attachment, argument + 1, force, n < SAVES_MAX ? &unsaved : NULL);
    }
    return status;
}

static int detach(struct cli *cli, const char *argument, bool force, bool yes, bool wait)
{
    const char *path = argument + 1;
    struct curvine *cv cleanup(curvine_closep) = NULL;
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    size_t n = strlen(path);
    int status = cli_connect(cli, &cv);
    if (status != CLI_OK)
        return status;
    while (n > 1 && path[n - 1] == '/')
        n--;
    int r = cli_attachment_list(cv, &body, &list);
    if (r < 0)
        return cli_fail(cli, r, NULL, "list what is attached");
    rec_for_each (attachment, m, &list.attachments) {
        if (!text_equal(m.path, (struct text){path, (uint32_t)n}))
            continue;
        const bool prompts = !yes && isatty(STDIN_FILENO);
        mounts_each(print_mounted, &(struct detaching){cli, m.path, prompts});
        if (prompts && !confirm_with_user(path, m.uri)) {
            fprintf(stderr, "nothing was changed\n");
            return CLI_FAILED;
        }
        status = wait && m.flags & ATTACHMENT_WRITEBACK ? save_and_remove(cli, cv, &m, argument, force)
                                                        : remove_attachment(cli, cv, &m, path, force, NULL);
        if (status == CLI_OK && cli->form < OUT_AS_JSON)
            print_text(stdout, "detached :%.*s (" TEXT_FMT ")\n", (int)n, path, TEXT_ARG(m.uri));
        return status;
    }
    cli_say(cli, "cv umount: nothing is attached at ':%s'\n  try: cv mount, which lists what is\n", path);
    return CLI_FAILED;
}

int cmd_umount(struct cli *cli, int argc, char **argv)
{
    const enum unmount_how how = cli_flag(cli, "force")  ? UNMOUNT_FORCE
                                 : cli_flag(cli, "lazy") ? UNMOUNT_LAZY
                                                         : UNMOUNT_NORMAL;
    const bool yes = cli_flag(cli, "yes"), wait = cli_flag(cli, "wait");
    if (argc != 1)
        return cli_usage(cli, "expected :/PATH to detach, or DIR to unmount here");
    const char *what = argv[0];
    if (strstr(what, "://"))
        return cli_usage(cli, "name the path it is attached at (cv mount shows it), not %s", what);
    return what[0] == ':' && what[1] == '/' ? detach(cli, what, how == UNMOUNT_FORCE, yes, wait)
                                            : unmount_directory(cli, what, how, wait);
}
