/* SPDX-License-Identifier: Apache-2.0 */
/* The handlers for names: looking up, making, linking, renaming, removing. The node of a request is the directory. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/error.h"
#include "fuse/ops/cvfs_ops.h"

static void begin(struct cvfs_request *r, enum curvine_op op)
{
    r->q.op = op;
    r->q.inode = cvfs_inode_of(r->fs, r->in->nodeid);
    r->q.name = r->a;
}

static void begin_change(struct cvfs_request *r, enum curvine_op op)
{
    begin(r, op);
    cvfs_entries_own_change(&r->fs->entries, r->q.inode, r->start_ns);
}

static struct text name_of(const struct cvfs_request *r)
{
    return (struct text){r->a.p, r->a.n};
}

/* ---- look-up ---------------------------------------------------------------------------------------------------- */

static void looked_up(struct cvfs_request *r)
{
    uint64_t negative_ms = min(r->fs->options->negative_timeout_ms, (uint64_t)r->q.lease_ms);
    if (r->q.result == 0) {
        cvfs_reply_entry(r, &r->q.attr);
    } else if (r->q.result == -ENOENT && negative_ms) { /* a negative entry, which has node 0 */
        const struct cvfs_name n = {r->q.inode, name_of(r)};
        negative_ms = cvfs_entries_give(&r->fs->entries, n, true, negative_ms, r->start_ns, clock_ns());
        struct fuse_entry_out none = {
            .entry_valid = negative_ms / 1000,
            .entry_valid_nsec = (uint32_t)(negative_ms % 1000 * NS_PER_MS),
        };
        cvfs_reply_data(r, &none, sizeof(none));
    } else {
        cvfs_reply_error(r, r->q.result);
    }
}

static void look_up(struct cvfs_request *r)
{
    r->as_root = false;
    r->q.flags = 0;
    begin(r, CURVINE_LOOKUP);
    cvfs_submit_or_view(r, looked_up);
}

/* ---- the look-up of a thread that retries (cvfs_retry.h) ---- */

static void look_up_and_pin(struct cvfs_request *r);

/* Responds to a lookup whose file is now held open (cvfs_retry.h). The name may have changed since it was found, so the
 * kernel must not cache it. */
static void on_pinned(struct cvfs_request *r)
{
    if (r->q.result == -ESTALE)
        return look_up_and_pin(r);
    if (r->q.result < 0)
        return look_up(r);
    if (cvfs_retry_pin(r) < 0) {
        r->q.op = CURVINE_RELEASE;
        return cvfs_submit(r, look_up);
    }
    r->q.lease_ms = 0;
    cvfs_reply_entry(r, &r->q.attr);
}

/* Opens the file that a lookup has found, so that it is not deleted under a system call that the kernel retries
 * (cvfs_retry.h). r->scratch is the inode of the last attempt. We try again only if the name has got another inode
 * since. */
static void pin_found_inode(struct cvfs_request *r)
{
    if (r->q.result < 0 || r->q.attr.inode == r->scratch || !cvfs_retry_needs_pin(r))
        return looked_up(r);
    r->q.op = S_ISLNK(r->q.attr.mode) ? CURVINE_READLINK : CURVINE_OPEN;
    r->q.inode = r->scratch = r->q.attr.inode;
    r->q.flags = O_RDONLY | O_PATH;
    cvfs_submit(r, on_pinned);
}

/* A second attempt asks the master, since our cache has the removed inode until the change's response or notice. */
static void look_up_and_pin(struct cvfs_request *r)
{
    r->q.flags = 0;
    begin(r, CURVINE_LOOKUP);
    if (r->scratch)
        return cvfs_submit(r, pin_found_inode);
    cvfs_submit_or_view(r, pin_found_inode);
}

/* ---- look-ups after a listing ---- */

/* Responds from a prefetched page, as a listing would, unless the inode has changed here since. */
static bool respond_from_page(struct cvfs_request *r, const struct cvfs_ahead_response *a)
{
    struct fuse_entry_out out;
    const struct cvfs_options *o = r->fs->options;
    /* The mount's timeouts limit the page's age too, since a timeout of 0 asks for the master's response each time. */
    uint64_t most_ms = min(min(o->entry_timeout_ms, o->attr_timeout_ms), (uint64_t)a->lease_ms);
    uint64_t age_ms = (clock_ns() - a->requested_ns) / NS_PER_MS;
    if (age_ms >= most_ms || cvfs_touched_ns(r->fs, a->attr.inode) >= a->requested_ns)
        return false;
    cvfs_note_plain(r->fs, &a->attr, a->requested_ns, a->lease_ms);
    cvfs_fill_entry(r, r->a, &a->attr, a->requested_ns, (uint32_t)(most_ms - age_ms), &out);
    cvfs_add(r->fs, lookups_ahead, 1);
    cvfs_reply_data(r, &out, sizeof(out));
    return true;
}

static enum cvfs_ahead_how lookup_in_page(struct cvfs_request *r, struct cvfs_ahead_response *ret)
{
    uint64_t directory = cvfs_inode_of(r->fs, r->in->nodeid);
    return cvfs_ahead_lookup(&r->fs->ahead, directory, r->in->pid, name_of(r), cvfs_touched_ns(r->fs, directory), ret);
}

static void got_ahead(struct cvfs_request *r)
{
    struct cvfs_ahead_response a;
    if (r->q.result == 0)
        cvfs_ahead_take(&r->fs->ahead, r->q.inode, r->in->pid, &r->q, r->requested_ns);
    if (r->q.result != 0 || lookup_in_page(r, &a) != CVFS_AHEAD_HIT || !respond_from_page(r, &a))
        look_up(r);
}

/* Fetches a page of names for the lookups that follow. The kernel has checked that the caller may look up names
 * here. */
static void prefetch_page(struct cvfs_request *r, uint32_t names)
{
    char from[CVFS_NAME_MAX];
    r->as_root = true;
    r->q.op = CURVINE_READDIR;
    r->q.inode = cvfs_inode_of(r->fs, r->in->nodeid);
    r->q.name = (struct curvine_text){from, cvfs_ahead_from(name_of(r), from)};
    r->q.max = names;
    r->q.size = names * 300;
    r->q.flags = 1;
    r->requested_ns = clock_ns();
    cvfs_submit(r, got_ahead);
}

/* ---- file handles: the kernel looks up "." of an inode that it has forgotten, and ".." to find its way up ---- */

static void found_by_handle(struct cvfs_request *r)
{
    struct fuse_entry_out out;
    const struct curvine_attr *attr = &r->q.attr;
    if (r->q.result < 0)
        return cvfs_reply_error(r, r->q.result);
    if (!attr->nlink || (attr->inode == CURVINE_ROOT && r->fs->root != CURVINE_ROOT)) /* the inode has left the mount */
        return cvfs_reply_error(r, -ESTALE);
    cvfs_fill_entry(r, (struct curvine_text){}, attr, r->start_ns, r->q.lease_ms, &out);
    if (r->a.n == 1)
        out.nodeid = r->in->nodeid;
    cvfs_reply_data(r, &out, sizeof(out));
}

static bool look_up_by_handle(struct cvfs_request *r)
{
    bool up = text_equal(name_of(r), TEXT(".."));
    if (!up && !text_equal(name_of(r), TEXT(".")))
        return false;
    begin(r, CURVINE_GETATTR);
    if (up && r->in->nodeid != CVFS_ROOT_NODE)
        cvfs_submit_parent(r, found_by_handle);
    else
        cvfs_submit_or_view(r, found_by_handle);
    return true;
}

static void found_for_probe(struct cvfs_request *r)
{
    struct fuse_entry_out out;
    if (r->q.result < 0)
        return cvfs_reply_error(r, r->q.result);
    cvfs_fill_entry(r, (struct curvine_text){}, &r->q.attr, r->start_ns, r->q.lease_ms, &out);
    cvfs_reply_data(r, &out, sizeof(out));
}

static void look_up_long_name(struct cvfs_request *r)
{
    r->q.op = CURVINE_GETATTR;
    r->q.inode = cvfs_size_look_up(r->fs, r->a.p, r->in->pid);
    if (r->q.inode)
        return cvfs_submit_or_view(r, found_for_probe);
    /* Each run of a probe (cvfs_probe.h) ends with a lookup that fails here, so this is not counted as an error. */
    cvfs_send_vector(r, -ENAMETOOLONG, NULL, 0);
    cvfs_reply_none(r);
}

void cvfs_op_lookup(struct cvfs_request *r)
{
    struct cvfs_ahead_response a;
    if (r->a.n > CVFS_NAME_MAX)
        return look_up_long_name(r);
    if (look_up_by_handle(r))
        return;
    if (cvfs_retry_is_active(r))
        return look_up_and_pin(r);
    begin(r, CURVINE_LOOKUP);
    bool listed = cvfs_was_listed(r->fs, r->q.inode);
    if (listed)
        cvfs_scanned(r->fs, r->q.inode);
    bool ahead = listed && !client_key_changes_users(r->fs->client) &&
                 client_delegation_lookup(r->fs->client, &r->q, r->start_ns) == DELEGATION_PASS;
    enum cvfs_ahead_how how = ahead ? lookup_in_page(r, &a) : CVFS_AHEAD_ALONE;
    if (how == CVFS_AHEAD_PAGE)
        prefetch_page(r, a.names);
    else if (how == CVFS_AHEAD_ALONE || !respond_from_page(r, &a))
        look_up(r);
}

/* ---- making ----------------------------------------------------------------------------------------------------- */

static void on_made(struct cvfs_request *r)
{
    if (r->q.result < 0) {
        cvfs_reply_error(r, r->q.result);
        return;
    }
    cvfs_touch(r->fs, r->q.attr.inode);
    if (r->q.op == CURVINE_LINK && S_ISREG(r->q.attr.mode))
        cvfs_node_updated(&r->fs->nodes, r->q.attr.inode);
    cvfs_reply_entry(r, &r->q.attr);
}

void cvfs_op_mknod(struct cvfs_request *r)
{
    const struct fuse_mknod_in *in = r->arg;
    begin_change(r, CURVINE_MKNOD);
    r->q.mode = in->mode;
    r->q.umask = in->umask;
    r->q.rdev = in->rdev;
    cvfs_submit(r, on_made);
}

void cvfs_op_mkdir(struct cvfs_request *r)
{
    const struct fuse_mkdir_in *in = r->arg;
    begin_change(r, CURVINE_MKDIR);
    r->q.mode = in->mode;
    r->q.umask = in->umask;
    cvfs_submit(r, on_made);
}

void cvfs_op_symlink(struct cvfs_request *r)
{
    begin_change(r, CURVINE_SYMLINK);
    r->q.value = r->b;
    cvfs_submit(r, on_made);
}

/* Responds to a LINK, or falls back to a copy. A copy is possible because the kernel accepts a response that names
 * another inode. */
static void on_linked(struct cvfs_request *r)
{
    if (r->q.result != -EPERM)
        return on_made(r);
    r->q.path_flags = CURVINE_LINK_COPY;
    cvfs_submit(r, on_made);
}

void cvfs_op_link(struct cvfs_request *r)
{
    begin_change(r, CURVINE_LINK);
    r->q.inode2 = cvfs_inode_of(r->fs, ((const struct fuse_link_in *)r->arg)->oldnodeid);
    cvfs_submit(r, on_linked);
}

/* ---- removing, renaming ----------------------------------------------------------------------------------------- */

static void on_removed(struct cvfs_request *r)
{
    if (r->q.result == 0)
        cvfs_touch(r->fs, r->q.attr.inode);
    if (r->q.result == 0 && r->q.op == CURVINE_UNLINK)
        cvfs_node_updated(&r->fs->nodes, r->q.attr.inode);
    if (r->q.result == 0 && r->q.op == CURVINE_RMDIR)
        cvfs_node_removed(&r->fs->nodes, r->q.attr.inode);
    cvfs_reply_error(r, r->q.result);
}

void cvfs_op_unlink(struct cvfs_request *r)
{
    begin_change(r, CURVINE_UNLINK);
    cvfs_submit(r, on_removed);
}

void cvfs_op_rmdir(struct cvfs_request *r)
{
    begin_change(r, CURVINE_RMDIR);
    cvfs_submit(r, on_removed);
}

static void reply_to_rename(struct cvfs_request *r)
{
    if (r->q.result == 0 && r->q.replaced)
        cvfs_node_updated(&r->fs->nodes, r->q.replaced);
    cvfs_entries_move_end(&r->fs->entries, r->q.inode, clock_ns());
    if (r->q.flags & RENAME_EXCHANGE)
        cvfs_entries_move_end(&r->fs->entries, r->q.inode2, clock_ns());
    cvfs_reply_error(r, r->q.result);
}

/* Returns until when the kernel's entry of a rename's source may be outdated. The response waits until then: if
 * another host has just replaced the source, the kernel would move the replaced file's entry to the new name. */
static uint64_t source_is_outdated_until_ns(const struct cvfs_request *r)
{
    const uint64_t until_ns = cvfs_forget_outdated_until_ns(r->fs, r->q.inode, name_of(r));
    if (!(r->q.flags & RENAME_EXCHANGE))
        return until_ns;
    return max(until_ns, cvfs_forget_outdated_until_ns(r->fs, r->q.inode2, (struct text){r->b.p, r->b.n}));
}

/* Finishes a rename. It notes both directories as changed, so that listings which still show the replaced file count
 * as old: see cvfs_ops_dir.c. */
static void on_renamed(struct cvfs_request *r)
{
    if (r->q.result == 0) {
        cvfs_touch(r->fs, r->q.attr.inode);
        cvfs_touch(r->fs, r->q.inode);
        cvfs_touch(r->fs, r->q.inode2);
        if (S_ISDIR(r->q.attr.mode) && r->q.replaced && !(r->q.flags & RENAME_EXCHANGE))
            cvfs_node_removed(&r->fs->nodes, r->q.replaced);
    }
    cvfs_forget_await(r, r->q.result == 0 ? source_is_outdated_until_ns(r) : 0, reply_to_rename);
}

static void rename_to(struct cvfs_request *r, uint64_t directory, uint32_t flags)
{
    begin_change(r, CURVINE_RENAME);
    r->q.inode2 = cvfs_inode_of(r->fs, directory);
    r->q.value = r->b;
    r->q.flags = flags;
    const struct cvfs_name from = {r->q.inode, name_of(r)}, to = {r->q.inode2, {r->b.p, r->b.n}};
    cvfs_entries_own_change(&r->fs->entries, to.directory, r->start_ns);
    cvfs_entries_move_begin(&r->fs->entries, from, to);
    if (flags & RENAME_EXCHANGE)
        cvfs_entries_move_begin(&r->fs->entries, to, from);
    cvfs_submit(r, on_renamed);
}

void cvfs_op_rename(struct cvfs_request *r)
{
    rename_to(r, ((const struct fuse_rename_in *)r->arg)->newdir, 0);
}

void cvfs_op_rename2(struct cvfs_request *r)
{
    const struct fuse_rename2_in *in = r->arg;
    rename_to(r, in->newdir, in->flags);
}

/* ---- forgetting: we keep nothing that depends on the kernel's lookup counts ---- */

void cvfs_op_forget(struct cvfs_request *r)
{
    cvfs_node_forget(&r->fs->nodes, cvfs_inode_of(r->fs, r->in->nodeid));
    cvfs_reply_none(r);
}

void cvfs_op_batch_forget(struct cvfs_request *r)
{
    const struct fuse_batch_forget_in *in = r->arg;
    const struct fuse_forget_one *one = (const void *)r->b.p;
    uint32_t count = min(in->count, r->b.n / (uint32_t)sizeof(*one));
    for (uint32_t i = 0; i < count; i++)
        cvfs_node_forget(&r->fs->nodes, cvfs_inode_of(r->fs, one[i].nodeid));
    cvfs_reply_none(r);
}
