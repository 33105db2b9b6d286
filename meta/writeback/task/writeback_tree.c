/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks whether a directory's rename may start in the store, and how far a running rename has got. Each name below the
 * directory reserves its old key until that key is deleted. So the first few reservations below the old key are enough
 * to tell, however large the directory is. Nothing here changes a row.
 */
#include "meta/meta_staleness.h"
#include "meta/step/meta_step.h"
#include "meta/writeback/task/writeback_task.h"

#define LAGGING_MAX 64u /* names whose errors and progress one check reads */

struct tree_check {
    const struct writeback_item *directory;
    struct writeback_tree *tree;
    uint32_t count;
    int missing;
};

/* Returns whether the walk stops. It continues after a missing row, so that all rows are fetched at once. */
static int walk_stops(struct tree_check *l, int r)
{
    if (r == -CV_NOT_PREPARED) {
        l->missing = r;
        l->count++;
    } else if (r < 0 && r != -ENOENT) {
        return r;
    }
    return l->count >= LAGGING_MAX || l->tree->locked;
}

static int visit_intent(void *arg, uint64_t inode)
{
    struct tree_check *l = arg;
    struct meta_inode i;
    const uint32_t mark = texts_mark(l->directory->u);
    int r = read_inode(l->directory->u, inode, &i);
    texts_release(l->directory->u, mark);
    l->tree->locked = r == 0 && writeback_has_intent(&i);
    return walk_stops(l, r);
}

/*
 * Notes the error and progress of an inode whose old key lies below the directory. A file that left the directory
 * earlier is ignored, although it may still have a key there.
 */
static int visit_lagging(void *arg, uint64_t inode)
{
    struct tree_check *l = arg;
    struct run *u = l->directory->u;
    struct meta_inode i;
    struct meta_writeback_row row;
    const uint32_t mark = texts_mark(u);
    int r = read_inode(u, inode, &i);
    if (r == 0 && writeback_has_name(&i) && i.writeback_due_ns && i.id != l->directory->inode.id)
        r = is_above(u, l->directory->inode.id, &i);
    if (r > 0 && (r = writeback_row_read(u, &i, &row)) == 0) {
        l->count++;
        l->tree->lags = true;
        l->tree->error = l->tree->error ?: row.error;
        l->tree->progress +=
            row.done_bytes + (u->now_ns < max(row.fence_until_ns, row.late_until_ns) || row.running ? u->now_ns : 0);
    }
    texts_release(u, mark);
    return walk_stops(l, r);
}

/* Lists the directory once during the call, so that the rename moves the objects that the store has now. */
static int require_current_listing(struct run *u, const struct meta_inode *i)
{
    const uint64_t began_ns = u->q->as_of_ns - min(u->q->as_of_ns, meta_request_age_ns(u->q));
    const bool is_current =
        fresh_at(&u->m->listed, i->id) >= began_ns || max_staleness_ns(u, i->attachment) == UINT64_MAX;
    const int r = is_current ? require_listing(u, i, true) : require_comparison(u, i, false);
    return r == -ENOENT ? 0 : r;
}

int writeback_tree_read(const struct writeback_item *directory, struct writeback_tree *ret)
{
    struct run *u = directory->u;
    const struct meta_inode *i = &directory->inode;
    const struct meta_writeback_counters counters = writeback_counters(u, i->attachment);
    struct tree_check l = {directory, ret};
    const bool moving = writeback_has_intent(i);
    *ret = (struct writeback_tree){.progress =
                                       counters.queued + counters.copied + counters.uploaded + 2 * counters.deleted};
    ret->lags = i->entries && counters.spreading; /* the directory's names may not all be queued yet */
    if ((moving && ret->lags) || !directory->path.n)
        return 0;
    int r = moving ? 0 : require_current_listing(u, i);
    if (r == 0)
        r = writeback_each_below(u, i->attachment, KEYSPACE_BELOW, directory->path,
                                 moving ? visit_lagging : visit_intent, &l);
    return r < 0 ? r : l.missing;
}
