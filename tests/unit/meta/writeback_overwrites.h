/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Overwrites as the SDKs make them: a draft without a name is published with PUBLISH_KEEPS. Its object must end with
 * the lineage that a write in place would have kept. WRITEBACK_IN_PLACE=1 writes in place instead, which tests that
 * expectation.
 */
#pragma once

#include "tests/unit/amount.h"
#include "tests/unit/meta/writeback_world.h"
#include "wire/objects.h"

static bool overwrites, gateway_records; /* random lives have them */

static const struct writeback_item *item_at(struct world *w, const char *key)
{
    static struct writeback_item item;
    const uint64_t inode = inode_at(w, text_of(key));
    struct run u = {.m = w->rig.m, .q = &w->rig.q, .dry = true};
    int r;
    meta_request_reset(u.q);
    need_check(u.m, u.q);
    while ((r = writeback_item_read_any(&item, &u, inode)) == -CV_NOT_PREPARED)
        ck_ok(meta_fetch(&w->rig.base, u.q, false));
    return r == 0 ? &item : NULL;
}

static bool rests_at_its_key(struct world *w, const struct thing *t)
{
    const struct writeback_item *item = item_at(w, t->key);
    return item && !item->inode.writeback_due_ns && !item->below_spreading && text_equal(item->at.key, text_of(t->key));
}

static bool has_calls(const struct world *w)
{
    each_of (c, w->calls)
        if (c->kind)
            return true;
    return false;
}

/* Another program gives a lineage to the objects of saved files. Like tags, that changes no etag. */
static void label_objects(struct world *w)
{
    each_of (t, w->names) {
        struct thing *o = t->key[0] && S_ISREG(t->mode) ? find(w->bucket, t->key) : NULL;
        if (!o || has_calls(w) || !rests_at_its_key(w, t))
            continue;
        check_lineage(w, t, o);
        t->keeps_key = !goes_first(w);
        t->was_trashed = false;
        if (o->lineage)
            continue;
        t->lineage = o->lineage = ++w->next_lineage;
        TRACE("label '%s': lineage %u", t->key, t->lineage);
    }
}

static struct thing *draft_new(struct world *w)
{
    DO(w, create, .parent = w->root, .mode = 0644, .flags = O_RDWR | OPEN_UNNAMED);
    const struct msg_create_response *a = &ANSWER(w, create);
    TRACE("draft %" PRIu64, a->attr.inode);
    return add(w->names,
               &(struct thing){.mode = S_IFREG | 0644, .inode = a->attr.inode, .handle = a->handle, .is_draft = true});
}

/* The writer finds the cache full. It may get room, and go on, at any stage of its spill. */
static void draft_spills(struct world *w, struct thing *t)
{
    t->spills = true;
    for (uint32_t n = roll(w, 6);; n--) {
        DO(w, writeback_room, .inode = t->inode, .handle = t->handle, .requester = REQUESTER_IDLE);
        TRACE("room for %" PRIu64 ": outlook %d", t->inode, ANSWER(w, writeback_room).outlook);
        if (!n || ANSWER(w, writeback_room).outlook != OUTLOOK_THIS_FILE)
            break;
        worker_take(w, TASKS);
        each_of (task, w->tasks)
            for (uint32_t k = task->report.inode == t->inode && !task->orphaned ? 1 + roll(w, 6) : 0; k; k--)
                task_advance(w, task);
    }
    if (roll(w, 2))
        user_write(w, t, roll(w, 2));
}

enum content { EMPTY, TINY, SMALL, LARGE, SPILLED, CONTENTS };

static struct thing *draft_with(struct world *w, enum content content)
{
    struct thing *t = draft_new(w);
    if (content == TINY)
        user_write_inline(w, t, INLINED | ++w->next_block);
    if (content >= SMALL)
        user_write(w, t, 0);
    if (content >= LARGE)
        user_write(w, t, 1);
    if (content == SPILLED)
        draft_spills(w, t);
    return t;
}

static struct thing *write_in_place(struct world *w, struct thing *draft, const char *key)
{
    struct thing *t = user_open(w, key);
    if (!t)
        return draft;
    user_empties(w, t);
    DO(w, getattr, .inode = draft->inode);
    const uint64_t size = ANSWER(w, getattr).attr.size;
    if (size % BLOCK)
        user_write_inline(w, t, draft->blocks[0]);
    for (uint32_t b = 0; b < size / BLOCK; b++)
        user_write(w, t, b);
    user_close(w, draft);
    return t;
}

/* Sometimes a gateway gives the file a new lineage, in a record. Returns whether it has. */
static bool gateway_describes(struct world *w, struct thing *t)
{
    char record[48];
    if (!gateway_records || goes_first(w) || !begins(world_uri, "s3:") || roll(w, 3))
        return false;
    snprintf(record, sizeof(record), "etag\n.tags:lineage=%u\n", ++w->next_lineage);
    int r = ASK(w, setxattr, .inode = t->inode, .name = TEXT(OBJECT_XATTR), .value = text_of(record));
    EXPECT(w, r == 0 || r == -CV_DIRTY, "a record: %s", cv_error_name(r));
    t->lineage = r == 0 ? w->next_lineage : t->lineage;
    TRACE("describe %" PRIu64 ": %d, lineage %u", t->inode, r, t->lineage);
    return r == 0;
}

/* Returns the file, which is still open. It stays a draft if a bucket that goes first refuses it. */
static struct thing *user_publishes(struct world *w, struct thing *draft, const char *key, bool with_reader)
{
    if (getenv("WRITEBACK_IN_PLACE"))
        return write_in_place(w, draft, key);
    struct thing *old = find(w->names, key);
    const uint64_t parent = parent_of(w, key);
    if (old)
        old->inode = inode_at(w, text_of(key));
    if (old && !old->handle && with_reader) {
        DO(w, open, .inode = old->inode, .flags = O_RDONLY);
        old->handle = ANSWER(w, open).handle;
        old->only_reads = true;
    }
    const bool is_put = gateway_describes(w, draft);
    TRACE("publish %" PRIu64 " as '%s' over %" PRIu64 "%s", draft->inode, key, old ? old->inode : 0,
          old && old->handle ? ", which is open" : "");
    int r;
    for (int round = 0;; round++) {
        r = ASK(w, publish, .inode = draft->inode, .parent = parent, .name = last_name(key), .condition = KEY_ANY,
                .flags = PUBLISH_KEEPS);
        if (!goes_first(w) || !is_again(r))
            break;
        EXPECT(w, round < 3000, "a publish does not end");
        work(w);
        pass_time(w, 60);
    }
    EXPECT(w, r == 0 || (r == -EACCES && goes_first(w)), "publish '%.96s': %s", key, cv_error_name(r));
    if (r < 0 && old && old->only_reads)
        user_close(w, old);
    if (r < 0)
        return draft;
    strcpy(draft->key, key);
    draft->is_draft = false;
    if (old) {
        draft->mode = old->mode;
        draft->lineage = is_put ? draft->lineage : old->lineage;
        draft->keeps_key = old->keeps_key;
        draft->was_trashed = old->was_trashed;
        forget_name(w, old);
    }
    return draft;
}

/* A draft may wait for a later call, and the files may stay open. */
static inline void user_overwrites(struct world *w, const char *key)
{
    struct thing *t = NULL;
    uint32_t open = 0;
    if (has_calls(w))
        return;
    label_objects(w);
    each_of (n, w->names) {
        if (n->handle && !n->key[0] && ++open > 4)
            user_close(w, n);
        t = n->handle && n->is_draft ? n : t;
    }
    t = user_publishes(w, t ?: draft_with(w, roll(w, CONTENTS)), key, roll(w, 4) == 0);
    each_of (n, w->names)
        if (n->key[0] && S_ISREG(n->mode) && n->inode)
            gateway_describes(w, n);
    if (t->is_draft || roll(w, 4))
        user_close(w, t);
    if (roll(w, 4) == 0)
        draft_with(w, roll(w, CONTENTS));
}

/* Plays all seeds, and lists those that fail. */
static inline void play_overwrites(const char *(*life)(uint64_t seed), uint64_t seeds)
{
    const uint64_t first = strtoull(getenv("WRITEBACK_SEED") ?: "1", NULL, 10),
                   count = amount_from("WRITEBACK_SEEDS", seeds);
    uint32_t failed = 0;
    overwrites = true;
    for (uint64_t seed = first; seed < first + count; seed++) {
        const char *why = life(seed);
        if (*why)
            fprintf(stderr, "WRITEBACK_SEED=%" PRIu64 " in %s: %s\n", seed, world_uri, why);
        failed += *why != '\0';
    }
    ck_assert_uint_eq(failed, 0);
}
