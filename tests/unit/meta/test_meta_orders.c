/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The orders that make a worker truncate, evict or delete written blocks. None may hit bytes that were written after it
 * was decided. Every short sequence of calls runs on a new file in mode fs. rig_check_orders() then reads the orders in
 * the log, and the answers to blocks_check are checked after each call.
 */
#include "tests/unit/meta/writeback_world.h"

enum call_on_file { TRUNCATE, OPEN_TRUNCATING, SET_TIME, GRANT, COMMIT, SAVE, FAIL_OVER, CALLS };
#define LENGTH 3

struct file {
    uint64_t inode, handle;
    struct rec_extent granted; /* epoch 0: there is no grant */
};

static void check_worker_keeps(struct world *w, const struct file *f)
{
    struct buf held cleanup(buf_fini) = {};
    ck_ok(rec_held_block_append(
        &held, &(struct rec_held_block){.inode = f->inode, .version = f->granted.version, .epoch = f->granted.epoch}));
    DO(w, blocks_check, .worker = 901, .blocks = wire_list_of(&held, 1));
    EXPECT(w, ANSWER(w, blocks_check).verdicts.p[0] == BLOCK_KEEP, "a block that is being written may go");
}

static void commit(struct world *w, struct file *f)
{
    struct buf lengths cleanup(buf_fini) = {};
    ck_ok(rec_written_length_append(&lengths,
                                    &(struct rec_written_length){0, f->granted.version, f->granted.epoch, BLOCK}));
    DO(w, write_commit, .inode = f->inode, .handle = f->handle, .valid = COMMIT_SIZE | COMMIT_LENGTHS, .size = BLOCK,
       .lengths = wire_list_of(&lengths, 1));
    find(w->names, "f")->blocks[0] = ++w->next_block;
}

static void call(struct world *w, struct file *f, enum call_on_file what)
{
    struct thing *t = find(w->names, "f");
    switch (what) {
    case TRUNCATE:
        DO(w, setattr, .inode = f->inode, .handle = f->handle, .valid = SETATTR_SIZE);
        f->granted.epoch = t->blocks[0] = 0;
        break;
    case OPEN_TRUNCATING:
        DO(w, open, .inode = f->inode, .flags = O_WRONLY | O_TRUNC);
        f->granted.epoch = t->blocks[0] = 0;
        break;
    case SET_TIME: DO(w, setattr, .inode = f->inode, .valid = SETATTR_MTIME, .mtime_ns = 1); break;
    case GRANT:
        DO(w, write_grant, .inode = f->inode, .handle = f->handle, .count = 1);
        rec_for_each (extent, e, &ANSWER(w, write_grant).layout.extents)
            f->granted = e;
        break;
    case COMMIT:
        if (f->granted.epoch)
            commit(w, f);
        break;
    case SAVE:
        if (!f->granted.epoch)
            work_for(w, 10000); /* beyond max_dirty_age */
        break;
    default:
        rig_crash(&w->rig, w->rig.committed);
        meta_allow_purge(w->rig.m);
        DO(w, open, .inode = f->inode, .flags = O_RDWR);
        *f = (struct file){f->inode, ANSWER(w, open).handle};
    }
}

static uint32_t sequence;

static void story(struct world *w)
{
    w->rig.head.flags |= OP_KEEPS | OP_PROVISIONAL;
    user_save(w, "first", 0); /* it brings the ids that provisional changes need */
    const struct thing *t = user_open(w, "f");
    EXPECT(w, w->rig.q.provision.number, "the file was not made provisionally");
    struct file f = {t->inode, t->handle};
    for (uint32_t i = 0, rest = sequence; i < LENGTH; i++, rest /= CALLS) {
        call(w, &f, rest % CALLS);
        if (f.granted.epoch)
            check_worker_keeps(w, &f);
    }
}

TEST(no_order_hits_what_is_written_later)
{
    for (sequence = 0; sequence < CALLS * CALLS * CALLS; sequence++) {
        const char *why = play(story, 1, ATTACHMENT_FS);
        ck_assert_msg(!*why, "sequence %u: %s", sequence, why);
    }
}
