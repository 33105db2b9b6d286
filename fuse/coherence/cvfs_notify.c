/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the leader's notices into invalidations of the kernel's caches: see cvfs_notify.h. */
#include <sys/stat.h>

#include "base/clock.h"
#include "fuse/cvfs_internal.h"

#define LATE_MS 3000 /* a margin, because a commit comes after its ctime, and clocks differ */

static bool is_recent(const struct cvfs *fs, const struct curvine_attr *attr)
{
    uint64_t recently_ns = (fs->options->attr_timeout_ms + LATE_MS) * NS_PER_MS;
    return !(attr->flags & CURVINE_READ_ONLY) && attr->ctime_ns + recently_ns > clock_wall_ns();
}

bool cvfs_notify_opened(struct cvfs *fs, const struct curvine_attr *attr)
{
    const bool has_changed = is_recent(fs, attr);
    if (has_changed)
        cvfs_forget_size(fs, attr->inode, attr->size);
    return has_changed;
}

bool cvfs_notify_received_since(struct cvfs *fs, uint64_t inode, uint64_t since_ns)
{
    return fs->notify.notified_ns >= since_ns && cvfs_touched_ns(fs, inode) >= since_ns;
}

static bool is_new_root(const struct cvfs *fs, uint64_t inode)
{
    return inode == fs->root && fs->notify.root_is_new;
}

bool cvfs_notify_may_cache(struct cvfs *fs, const struct curvine_attr *attr, uint64_t requested_ns)
{
    if (!S_ISDIR(attr->mode))
        return true;
    if (is_new_root(fs, attr->inode) || cvfs_node_is_uncached(&fs->nodes, attr->inode, true))
        return false;
    /* Forbid caching if a notice of a change has come since the request, because these attributes may be older than
     * that change. The kernel may not have had the directory cached then, so that notice invalidated nothing. */
    return !cvfs_notify_received_since(fs, attr->inode, requested_ns);
}

static uint64_t on_names_outdated(struct client_listener *l, const struct rec_notice *n)
{
    struct cvfs *fs = container_of(l, struct cvfs, notify.listener);
    if (n->kind == NOTICE_ALL)
        return cvfs_entries_missed(&fs->entries, clock_ns());
    return cvfs_entries_expire_ns(&fs->entries, (struct cvfs_name){n->inode, n->name});
}

static uint64_t on_changed(struct client_listener *l, const struct rec_notice *n)
{
    struct cvfs *fs = container_of(l, struct cvfs, notify.listener);
    if (n->kind == NOTICE_ALL) /* no invalidation: names and attributes expire, and the library checks each open file */
        return cvfs_access_is_in_doubt(fs, n) ? cvfs_forget_access(fs) : 0;
    cvfs_add(fs, notices, 1);
    cvfs_touch(fs, n->inode);
    if (n->kind == NOTICE_NAME) {
        cvfs_entries_other_change(&fs->entries, n->inode, clock_ns());
        return cvfs_forget_name(fs, n->inode, n->name, on_names_outdated(l, n));
    }
    fs->notify.notified_ns = clock_ns();
    cvfs_plain_set(&fs->plain, n->inode, 0);
    if (is_new_root(fs, n->inode))
        return 0;
    if (text_equal(n->name, TEXT(".")))
        cvfs_forget_permissions(fs, n->inode);
    if (cvfs_node_is_uncached(&fs->nodes, n->inode, false))
        return 0;
    if (cvfs_node_changed(&fs->nodes, n->inode, n->version, n->size))
        return cvfs_forget_content(fs, n->inode, n->version ? n->size : CVFS_EOF_NONE);
    return cvfs_forget_attributes(fs, n->inode);
}

static void on_queried(struct client_listener *l, uint64_t stamp)
{
    cvfs_held_wake(container_of(l, struct cvfs, notify.listener), stamp);
}

int cvfs_notify_start(struct cvfs *fs)
{
    struct cvfs_notify *s = &fs->notify;
    s->listener.changed = on_changed;
    s->listener.names_outdated = on_names_outdated;
    s->listener.queried = on_queried;
    int r = cvfs_forget_start(fs) ?: cvfs_held_start(fs);
    if (r < 0)
        return r;
    s->started = true;
    client_listen(fs->client, &s->listener);
    return 0;
}

void cvfs_notify_stop(struct cvfs *fs)
{
    cvfs_forget_stop(fs);
    if (fs->notify.started)
        client_listen(fs->client, NULL);
    fs->notify.started = false;
    cvfs_held_stop(fs);
}

void cvfs_notify_fini(struct cvfs *fs)
{
    cvfs_notify_stop(fs);
}
