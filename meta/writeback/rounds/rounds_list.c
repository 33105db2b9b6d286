/* SPDX-License-Identifier: Apache-2.0 */
/* The inodes that differ, and what they wait for. */
#include "base/bound.h"
#include "meta/meta_subtree.h"
#include "meta/writeback/rounds/rounds_plan.h"

#define PAGE_MAX 128u

/* The older inode that it waits for. The key is borrowed from `awaited`. */
static int see_awaited(struct writeback_item *t, const struct writeback_order *order, struct writeback_item *awaited,
                       struct rec_writeback_entry *e)
{
    struct writeback_plan plan;
    if (e->state != WRITEBACK_WAITING || t->row.step || is_cached(t->u, t->inode.attachment))
        return 0;
    int r = writeback_decide(t, order, &plan);
    if (r < 0 || !plan.awaited)
        return r == -CV_NOT_PREPARED ? r : 0;
    r = writeback_item_see(awaited, t->u, plan.awaited);
    e->awaited = plan.awaited;
    r = r ?: subtree_check_inode(t->u, plan.awaited);
    e->awaited_key = r == 0 && writeback_is_callers(awaited) ? writeback_key_to_show(awaited) : TEXT("");
    return r == -CV_NOT_PREPARED ? r : 0;
}

/* Returns how many entries it appended: 1 or 0. */
static int list_one(struct run *u, uint64_t inode, const struct writeback_order *order)
{
    struct writeback_item t, awaited;
    see_release(u, 0);
    int r = writeback_item_see(&t, u, inode);
    if (r < 0 || t.inode.writeback_flags & MARK_SAVED)
        return r;
    /* One whose directory was removed may have been the caller's: a flush must wait for it, but gets no name. */
    const int own = subtree_check_inode(u, inode);
    if (own < 0 && (own != -ESTALE || t.inode.nlink == 1 || (t.inode.nlink && S_ISDIR(t.inode.mode))))
        return own == -ESTALE ? 0 : own;
    int open = writeback_is_open(&t);
    if (open < 0)
        return open;
    struct rec_writeback_entry e = writeback_item_shown(&t, open);
    if (own < 0 || !writeback_is_callers(&t))
        e.key = e.message = e.upload_id = TEXT("");
    r = order ? see_awaited(&t, order, &awaited, &e) : 0;
    if (r == 0)
        r = rec_writeback_entry_append(&u->q->data, &e);
    return r < 0 ? r : 1;
}

int rounds_list(struct run *u)
{
    const struct msg_writeback_list *msg = &u->q->message.writeback_list;
    struct msg_writeback_list_answer *a = &u->q->answer.writeback_list;
    struct writeback_place page[PAGE_MAX];
    uint32_t most = (uint32_t)min(bound(writeback_page), (uint64_t)PAGE_MAX), listed = 0;
    struct writeback_window window;
    struct writeback_order order;
    struct run timed = *u; /* the rules need a time, which only the scribe has */
    timed.now_ns = max(u->now_ns, u->m->time_ns);
    int r = msg->reasons ? writeback_window_see(u, msg->attachment, &window) : 0;
    if (r == 0 && msg->reasons)
        r = writeback_order_see(u, msg->attachment, &window, &order);
    if (r < 0)
        return r;
    int count = writeback_lane_see(u, msg->attachment, LANE_ITEM, (struct writeback_place){0, msg->from}, most, page);
    int missing = min(count, 0);
    for (int n = 0; n < count; n++) {
        r = list_one(&timed, page[n].b, msg->reasons ? &order : NULL);
        if (r < 0 && r != -CV_NOT_PREPARED)
            return r;
        missing = r < 0 ? r : missing;
        listed += r > 0;
    }
    a->entries = wire_list_of(&u->q->data, listed);
    a->next = count == (int)most ? page[count - 1].b + 1 : 0;
    return missing;
}
