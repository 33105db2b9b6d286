/* SPDX-License-Identifier: Apache-2.0 */
/* MSG writeback_strays: finds the staging keys in a bucket that write-back no longer uses. The daemon lists and deletes
 * them (master/writeback/master_staged.h). */
#include "meta/op/meta_op.h"
#include "meta/writeback/writeback.h"

/* Returns the first component of a staging key; empty for any other key. */
static struct text staging_name(struct text key)
{
    const struct text staging = TEXT(WRITEBACK_STAGING);
    if (key.n <= staging.n || memcmp(key.p, staging.p, staging.n) != 0 || memmem(key.p, key.n, "/.", 2))
        return TEXT("");
    const char *slash = memchr(key.p, '/', key.n);
    return (struct text){key.p, slash ? (uint32_t)(slash - key.p) : key.n};
}

/*
 * Is this a staging key that no file owns? Returns 1 or 0. A key that has a name in the namespace is no orphan: a user
 * may have created it, and version 0.4 imported some.
 */
static int is_orphan_key(struct run *u, uint64_t top, struct text key)
{
    const struct text name = staging_name(key);
    struct meta_dentry d;
    int r = name.n && name.n <= META_NAME_MAX ? read_name(u, top, name, &d) : 0;
    if (r != -ENOENT)
        return r;
    r = writeback_owns_staging(u, name);
    return r < 0 ? r : !r;
}

/* Collects the orphaned keys of a listed page. The loop continues after a missing row, so that all are fetched at
 * once. */
static int read_orphan_keys(struct run *u, uint32_t attachment, const struct wire_list *keys, struct wire_list *ret)
{
    const uint64_t top = registry_find(&u->m->attachments, attachment)->attachment.inode;
    uint32_t count = 0, mark = texts_mark(u);
    int missing = 0;
    rec_for_each (listed_object, o, keys) {
        int r = is_orphan_key(u, top, o.key);
        texts_release(u, mark);
        count += r > 0;
        r = r > 0 ? rec_listed_object_append(&u->q->data, &o) : r;
        if (r < 0 && r != -CV_NOT_PREPARED)
            return r;
        missing = missing ?: r;
    }
    *ret = wire_list_of(&u->q->data, count);
    return missing;
}

int op_writeback_strays(struct run *u)
{
    const struct msg_writeback_strays *msg = &u->q->message.writeback_strays;
    const struct msg_writeback_strays_response *staged = u->q->described.staged;
    struct msg_writeback_strays_response *a = &u->q->response.writeback_strays;
    if (!is_root(&u->q->caller))
        return -EPERM;
    if (!writeback_is_on(u, msg->attachment))
        return -ENOENT;
    if (msg->command < ORPHAN_KEYS_LIST || msg->command > ORPHAN_KEYS_DELETE ||
        msg->keys.count > (msg->command == ORPHAN_KEYS_DELETE ? ORPHAN_KEYS_PER_DELETE : ORPHAN_KEYS_PER_PAGE) ||
        max(msg->directory.n, msg->after.n) >= META_UFS_AT_MAX ||
        (msg->directory.n && (!staging_name(msg->directory).n || msg->directory.p[msg->directory.n - 1] != '/')))
        return -EINVAL;
    int r = read_orphan_keys(u, msg->attachment, staged ? &staged->orphan_keys : &msg->keys, &a->orphan_keys);
    a->next = staged ? staged->next : TEXT("");
    if (r < 0 || staged || msg->command == ORPHAN_KEYS_CHECK)
        return r;
    u->q->unlisted = (struct meta_unlisted){.attachment = msg->attachment};
    return -CV_NOT_LISTED; /* the daemon lists keys, or deletes those of a->orphan_keys */
}
