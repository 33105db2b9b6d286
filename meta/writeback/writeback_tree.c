/* SPDX-License-Identifier: Apache-2.0 */
/* Looks at everything below a directory whose rename goes to the store first: may it begin, and how far is it? Changes nothing. */
#include "meta/writeback/writeback_item.h"

#include "base/bound.h"

#define NAMES_MAX 2048u /* files may be created in it while it moves */
#define PAGE      256u

struct walk {
    struct run *u;
    struct writeback_tree *tree;
    bool moving;
    uint64_t inodes[1 + NAMES_MAX]; /* the directory, then tree->names more */
};

static int see_names(struct walk *w, const struct meta_inode *dir)
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    struct meta_dentry d;
    uint64_t most = w->moving ? NAMES_MAX : min(bound(writeback_rename), (uint64_t)NAMES_MAX);
    int r = w->moving ? 0 : see_listed(w->u, dir, true);
    if (r < 0 || !dir->entries)
        return r;
    r = scan_init(&s, w->u, META_TABLE_dentry, key_of(key, meta_key_dentry(dir->id, TEXT(""), key)), 8, PAGE, false);
    while (r == 0 && (r = scan_next(&s, &k, &value)) == 0) {
        r = w->tree->names < most ? meta_dentry_decode(value, &d) : -EXDEV;
        if (r == 0)
            w->inodes[++w->tree->names] = d.child;
    }
    scan_fini(&s);
    return r == -ENODATA ? 0 : r;
}

/* A file that has no object yet does not lag: its upload will go to the new key. */
static int see_queued(struct walk *w, const struct meta_inode *i)
{
    struct writeback_item t;
    struct writeback_tree *tree = w->tree;
    tree->intents += (i->writeback_flags & MARK_INTENT) != 0;
    tree->queued += (i->writeback_flags & MARK_CARRIED) != 0;
    if (!w->moving || (tree->lags && !(i->writeback_flags & (MARK_BLOCKED | MARK_BUSY))))
        return 0;
    int r = writeback_item_see(&t, w->u, i->id);
    if (r < 0)
        return r;
    if (t.row.spare_key.n || (t.at.key.n && !text_equal(t.at.key, t.wanted)) ||
        (t.row.step && !text_equal(t.row.key, t.wanted))) {
        tree->lags = true;
        tree->error = tree->error ? tree->error : t.row.error;
        tree->done_bytes += t.row.done_bytes;
    }
    return 0;
}

int writeback_tree_see(struct run *u, uint64_t directory, bool moving, struct writeback_tree *ret)
{
    struct walk w = {u, ret, moving, {directory}};
    int missing = 0;
    *ret = (struct writeback_tree){0};
    for (uint32_t n = 0, mark = see_mark(u); n <= ret->names; n++) {
        struct meta_inode i;
        int r = see_inode(u, w.inodes[n], &i);
        if (r == 0 && S_ISDIR(i.mode))
            r = see_names(&w, &i);
        if (r == 0 && n && i.writeback_due_ns)
            r = see_queued(&w, &i);
        see_release(u, mark);
        if (r < 0 && r != -CV_NOT_PREPARED)
            return missing ? missing : r == -ENOENT ? -CV_BAD_FORMAT : r;
        missing = r < 0 ? r : missing;
    }
    return missing;
}
