/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Refuses a new name whose key the store cannot hold (attachment/attachment_key.h).
 *
 * A rename can also make the keys below a directory too long. The leader checks the names that it knows there, up to a
 * limit. With --rw, a worker finds any other such key, and the rename is undone. In mode fs, such a file is blocked
 * (ledger_plan.c).
 */
#include <dirent.h>

#include "attachment/attachment_key.h"
#include "meta/writeback/writeback_item.h"

#define CHECKED_NAMES_MAX       1024u
#define CHECKED_DIRECTORIES_MAX 64u
#define NAMES_PAGE              256u

struct key {
    struct text text;
    char bytes[META_UFS_AT_MAX];
};

static struct text uri_of(const struct run *u, const struct meta_inode *i)
{
    return registry_find(&u->m->attachments, i->attachment)->attachment.uri;
}

static bool has_keys(const struct run *u, const struct meta_inode *dir)
{
    return writeback_is_on(u, dir->attachment) && !(dir->flags & INODE_STAGED) && dir->nlink;
}

/* The key of `path` in the directory. An empty path stands for the directory itself. */
static int read_key(struct run *u, const struct meta_inode *dir, struct text path, struct key *ret)
{
    struct writeback_item t; /* the struct is large, so only the fields for the path are set */
    struct text above;
    t.u = u;
    t.inode = *dir;
    t.attachment = registry_find(&u->m->attachments, dir->attachment);
    t.below_spreading = t.below_new_rights = false;
    t.guard = 0;
    const uint32_t mark = texts_mark(u);
    int r = writeback_item_path(&t, NULL, t.path_bytes, &above);
    texts_release(u, mark);
    const bool has_slash = path.n && dir->id != t.attachment->attachment.inode;
    if (r < 0 || !above.p || above.n + has_slash + path.n >= sizeof(ret->bytes))
        return r ?: -ENAMETOOLONG;
    char *end = mempcpy(ret->bytes, above.p, above.n);
    end = mempcpy(end, "/", has_slash);
    end = mempcpy(end, path.p, path.n);
    ret->text = (struct text){ret->bytes, (uint32_t)(end - ret->bytes)};
    return 0;
}

/* Returns how many bytes may follow this key, within the limits of the store and of the masters. */
static uint32_t space_after(const struct run *u, const struct meta_inode *dir, struct text key)
{
    return min(attachment_key_space(uri_of(u, dir), key), META_UFS_AT_MAX - 1 - key.n);
}

uint32_t writeback_key_space(struct run *u, const struct meta_inode *dir)
{
    struct key key;
    int r = has_keys(u, dir) ? read_key(u, dir, TEXT(""), &key) : -ENODATA;
    return r == 0 ? max(space_after(u, dir, key.text), 1u) : r == -ENAMETOOLONG;
}

static bool needs_check(const struct run *u, const struct meta_inode *dir, uint32_t mode)
{
    return has_keys(u, dir) && !was_acknowledged(u) && (S_ISREG(mode) || S_ISDIR(mode) || S_ISLNK(mode));
}

int writeback_check_name(struct run *u, const struct meta_inode *dir, struct text path, uint32_t mode)
{
    struct key key;
    if (!needs_check(u, dir, mode))
        return 0;
    int r = read_key(u, dir, path, &key) ?: attachment_key_check(uri_of(u, dir), key.text, S_ISDIR(mode));
    return r == -CV_BAD_FORMAT ? 0 : r; /* cv fsck reports a damaged directory */
}

/* --- below a renamed directory --- */

struct walk {
    struct run *u;
    struct text uri;
    uint32_t names, count;
    struct {
        uint64_t inode;
        uint32_t space; /* bytes that a key may have after the directory's key */
    } directories[CHECKED_DIRECTORIES_MAX];
};

static int check_entry(struct walk *w, uint32_t space, struct text name, const struct meta_dentry *d)
{
    const uint32_t length = 1 + attachment_key_space(w->uri, TEXT("")) - attachment_key_space(w->uri, name);
    if (d->type != DT_REG && d->type != DT_DIR && d->type != DT_LNK)
        return 0;
    if (length + (d->type == DT_DIR && attachment_is_bucket(w->uri)) > space)
        return -ENAMETOOLONG;
    if (d->type == DT_DIR && w->count < CHECKED_DIRECTORIES_MAX) {
        w->directories[w->count].inode = d->child;
        w->directories[w->count++].space = space - length;
    }
    return 0;
}

static int check_directory(struct walk *w, uint64_t inode, uint32_t space)
{
    uint8_t prefix[META_KEY_MAX];
    struct scan s;
    struct text key, value;
    struct meta_dentry d;
    const uint32_t n = meta_key_dentry(inode, TEXT(""), prefix);
    int r = scan_init(&s, w->u, META_TABLE_dentry, key_of(prefix, n), n, NAMES_PAGE, false);
    for (; r == 0 && w->names < CHECKED_NAMES_MAX; w->names++)
        if ((r = scan_next(&s, &key, &value) ?: meta_dentry_decode(value, &d)) == 0)
            r = check_entry(w, space, (struct text){key.p + n, key.n - n}, &d);
    scan_fini(&s);
    return r == -ENODATA || r == -CV_BAD_FORMAT ? 0 : r;
}

/*
 * Checks that the keys below a directory fit into `space`. The walk continues after a missing row, so that one fetch
 * gets the rows of a whole level.
 */
static int check_tree(struct run *u, const struct meta_inode *top, uint32_t space)
{
    struct walk w = {u, uri_of(u, top), .count = 1, .directories = {{top->id, space}}};
    int missing = 0;
    for (uint32_t n = 0; n < w.count && w.names < CHECKED_NAMES_MAX; n++) {
        int r = check_directory(&w, w.directories[n].inode, w.directories[n].space);
        if (r < 0 && r != -CV_NOT_PREPARED)
            return r;
        missing = missing ?: r;
    }
    return missing;
}

int writeback_check_move(struct run *u, const struct meta_inode *i, const struct meta_inode *dir, struct text name)
{
    struct key from, to;
    if (writeback_has_intent(i)) /* the rename passed this check when it began, and is now running in the store */
        return 0;
    int r = writeback_check_name(u, dir, name, i->mode);
    if (r < 0 || !S_ISDIR(i->mode) || !i->entries || !needs_check(u, dir, i->mode))
        return r;
    r = read_key(u, i, TEXT(""), &from) ?: read_key(u, dir, name, &to);
    if (r < 0)
        return r == -ENAMETOOLONG || r == -CV_BAD_FORMAT ? 0 : r;
    return to.text.n > from.text.n ? check_tree(u, i, space_after(u, dir, to.text)) : 0;
}
