/* SPDX-License-Identifier: Apache-2.0 */
/* The inodes that differ, and what they wait for. */
#include "meta/access/meta_subtree.h"
#include "meta/writeback/rounds/rounds_plan.h"

struct reasons {
    struct writeback_order order;
    struct writeback_item awaited;
};

/* The older inode that it waits for. The key is borrowed from `awaited`. */
static int read_awaited(struct writeback_item *t, const struct writeback_order *order, struct writeback_item *awaited,
                        struct rec_writeback_entry *e)
{
    struct writeback_plan plan;
    if (e->state != WRITEBACK_WAITING || t->row.step || is_cached(t->u, t->inode.attachment))
        return 0;
    int r = writeback_decide(t, order, &plan);
    if (r < 0 || !plan.awaited)
        return r == -CV_NOT_PREPARED ? r : 0;
    r = writeback_item_read(awaited, t->u, plan.awaited);
    e->awaited = plan.awaited;
    r = r ?: subtree_check_inode(t->u, plan.awaited);
    e->awaited_key = r == 0 && writeback_is_callers(awaited) ? writeback_key_to_show(awaited) : TEXT("");
    return r == -CV_NOT_PREPARED ? r : 0;
}

static int describe(void *reasons, struct writeback_item *t, struct rec_writeback_entry *ret)
{
    struct reasons *s = reasons;
    const int open = writeback_is_open(t);
    if (open < 0)
        return open;
    *ret = writeback_item_shown(t, open);
    return s ? read_awaited(t, &s->order, &s->awaited, ret) : 0;
}

int rounds_list(struct run *u)
{
    const struct msg_writeback_list *msg = &u->q->message.writeback_list;
    struct writeback_window window;
    struct reasons s;
    int r = msg->reasons ? writeback_window_read(u, msg->attachment, UINT64_MAX, &window) : 0;
    if (r == 0 && msg->reasons)
        r = writeback_order_read(u, msg->attachment, &window, &s.order);
    return r < 0 ? r : writeback_list_queue(u, describe, msg->reasons ? &s : NULL);
}
