/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A simulated world around the real namespace core and its write-back: a bucket, workers that die, requests that arrive
 * late, reports that come twice, and a plain list of paths that says what users expect. A file has one or two blocks,
 * and each block is a number.
 */
#pragma once

#include <fcntl.h>
#include <inttypes.h>
#include <setjmp.h>

#include "meta/attachment/meta_changes.h"
#include "meta/writeback/writeback_item.h"
#include "attachment/early_upload.h"
#include "tests/unit/meta/meta_rig.h"
#include "wire/check.h"

#define SHIFT    21 /* two blocks make a large file */
#define BLOCK    (1u << SHIFT)
#define INLINED  (1u << 31) /* in a first block: the file has only these four bytes, in the master */
#define TASKS    32
#define FENCE_NS (2000 * WRITEBACK_MS)
#ifndef THINGS
#define THINGS 256
#define KEY    96
#endif

/* An object, or a name as users expect it. An empty key: a free slot, or a removed file that is still open. */
struct thing {
    char key[KEY]; /* of a directory: with a final '/' */
    uint32_t blocks[2], mode;
    uint64_t tag, inode, handle;
    uint32_t file;    /* in a store that renames: its number there */
    uint32_t lineage; /* stands for the headers and extended attributes that only the store knows; 0: none */
    bool in_segments; /* an object */
    bool keeps_key;   /* a name that was saved and has not moved since: the store must always have its key */
    bool was_trashed; /* the trash keeps an object only for its bytes, so the lineage may be gone */
    bool is_draft, spills, only_reads;
    uint32_t finalized[2]; /* these four only in ledger_world.h: its last finished version */
    bool is_sealed, is_broken, goes_open;
};

enum phase { FREE, GIVEN, SENT, ANSWERED };
struct task {
    enum phase phase;
    struct msg_writeback_report report;
    struct thing object;
    char expect[24], base_key[KEY], base_etag[24], previous_key[KEY], previous_etag[24];
    char upload_id[32]; /* of an early upload: it ends with 1 + the lineage that it began with */
    uint32_t flags;
    uint32_t lineage; /* in its record */
    uint64_t lease_ns;
    bool orphaned; /* its worker is dead, and its request is still on the way */
};

/* A change of names whose caller waits for the bucket. */
struct call {
    enum call_kind { NO_CALL, MKDIR, REMOVE, RENAME, EXCHANGE } kind;
    char key[KEY], to[KEY];
};

struct world {
    struct rig rig;
    struct prng prng;
    uint32_t attachment, next_block, next_lineage;
    uint64_t root, responded_ns;
    struct thing bucket[THINGS], names[THINGS];
    struct thing removed[1024]; /* the latest first: a closed generation may still upload them */
    struct task tasks[TASKS], old_reports[TASKS];
    struct early_upload {
        uint64_t tag, size;
        uint32_t blocks[2];
    } early[64]; /* by tag: what the first attempt has sent */
    struct call calls[3];
    bool renames;                                             /* the store does, like a directory */
    bool (*refuses)(struct world *w, const struct task *t);   /* the bucket; NULL: it takes everything */
    uint32_t (*clash)(struct world *w, const struct task *t); /* its error; NULL: it can have "x" and "x/" */
    bool vacates, compares; /* a listing keeps directories for mounts; is cv refresh */
    const char *unlistable; /* a prefix */
    jmp_buf broken;
    char why[256];
};

#define EXPECT(w, condition, ...)                                                                                      \
    do {                                                                                                               \
        if (!(condition)) {                                                                                            \
            snprintf((w)->why, sizeof((w)->why), __VA_ARGS__);                                                         \
            longjmp((w)->broken, 1);                                                                                   \
        }                                                                                                              \
    } while (0)
#define TRACE(format, ...) (getenv("WRITEBACK_TRACE") ? (void)fprintf(stderr, format "\n", ##__VA_ARGS__) : (void)0)
#define each_of(x, array)  for (typeof(&(array)[0]) x = (array); x < (array) + array_size(array); x++)

static inline uint32_t roll(struct world *w, uint32_t n)
{
    return prng_below(&w->prng, n);
}

static struct thing *find(struct thing *all, const char *key)
{
    for (struct thing *t = all; t < all + THINGS; t++)
        if (t->key[0] == key[0] && strcmp(t->key, key) == 0 && (key[0] || !t->handle))
            return t;
    return NULL;
}

static struct thing *add(struct thing *all, const struct thing *what)
{
    struct thing *t = find(all, what->key) ?: find(all, "");
    assert(t);
    *t = *what;
    return t;
}

static uint64_t size_of(const struct thing *t)
{
    if (t->blocks[0] & INLINED)
        return sizeof(t->blocks[0]);
    return t->blocks[1] ? 2 * BLOCK : t->blocks[0] ? BLOCK : 0;
}

/* As in S3, equal contents have equal etags. "": no object. */
static const char *etag_of(const struct thing *t, char out[24])
{
    out[0] = '\0';
    if (t)
        snprintf(out, 24, "%x-%x-%x", t->blocks[0] & 0xffffff, t->blocks[1] & 0xffffff, t->file & 0xffffff);
    return out;
}

static bool begins(const char *key, const char *prefix)
{
    return strncmp(key, prefix, strlen(prefix)) == 0;
}

static char *string(char *out, struct text t)
{
    *(char *)mempcpy(out, t.n ? t.p : "", t.n) = '\0';
    return out;
}

/* --- the master -------------------------------------------------------------------------------------------------- */

static bool was_listed(void *arg, struct text name)
{
    const struct meta_import *page = arg;
    for (uint32_t n = 0; n < page->count; n++)
        if (text_equal(page->names[n].name, name))
            return true;
    return false;
}

/* Import a listing of `bucket`, which may be an old copy. */
static void list(struct world *w, struct thing *bucket, uint64_t directory, const char *prefix, uint64_t asked_ns)
{
    struct meta_import_name names[THINGS];
    char etags[THINGS][24];
    struct meta_import page = {directory, asked_ns, names, .complete = true, .listed = was_listed, .arg = &page};
    struct meta_request q;
    for (struct thing *o = bucket; o < bucket + THINGS; o++) {
        const char *rest = begins(o->key, prefix) ? o->key + strlen(prefix) : "";
        struct text name = {rest, (uint32_t)strcspn(rest, "/")};
        if (!name.n || was_listed(&page, name))
            continue;
        names[page.count] = (struct meta_import_name){name, .etag = text_of(etag_of(o, etags[page.count])),
                                                      .directory = rest[name.n] == '/', .size = size_of(o)};
        page.total = ++page.count;
    }
    struct buf vacated cleanup(buf_fini) = {};
    struct meta_changes changes cleanup(meta_changes_fini) = {};
    page.vacated = w->vacates ? &vacated : NULL;
    page.changes = w->compares ? &changes : NULL;
    meta_request_init(&q);
    meta_request_import(&q, &page);
    for (bool sweeps = rig_run(&w->rig, &q) == 0 && page.more_here; sweeps || vacated.n; sweeps = false) {
        if (!sweeps) {
            page =
                (struct meta_import){.requested_ns = asked_ns, .listed = was_listed, .arg = &page, .vacated = &vacated};
            vacated.n -= sizeof(page.directory);
            memcpy(&page.directory, vacated.p + vacated.n, sizeof(page.directory));
        }
        meta_request_reset(&q);
        meta_request_sweep(&q, &page);
        rig_run(&w->rig, &q);
    }
    meta_request_fini(&q);
}

static int ask(struct world *w, uint16_t type, void *message)
{
    struct rig *g = &w->rig;
    char prefix[KEY];
    g->as_of_ns = g->wall_ns;
    int r = rig_send(g, type, message);
    while (r == -CV_NOT_LISTED) {
        if (!g->q.unlisted.undated.n) /* this bucket has no times */
            list(w, w->bucket, g->q.unlisted.directory, string(prefix, g->q.unlisted.key), g->wall_ns);
        meta_unlisted_requested(&g->q);
        r = rig_run(g, &g->q);
    }
    rig_commit(g);
    return r;
}
#define ASK(w, name, ...) ask(w, MSG_##name, &(struct msg_##name){__VA_ARGS__})
#define DO(w, name, ...)  EXPECT(w, ASK(w, name, __VA_ARGS__) == 0, #name ": %s", cv_error_name((w)->rig.q.error))
#define ANSWER(w, name)   ((w)->rig.q.response.name)

static struct meta_writeback_counters tally(const struct world *w)
{
    return writeback_counters(&(struct run){.m = w->rig.m}, w->attachment);
}

static struct meta_writeback_row row_of(struct world *w, uint64_t inode)
{
    struct meta_writeback_row row = {};
    struct run u = {.m = w->rig.m, .q = &w->rig.q, .dry = true};
    meta_request_reset(u.q);
    need_check(u.m, u.q);
    while (writeback_row_read(&u, &(struct meta_inode){.id = inode, .attachment = w->attachment}, &row) ==
           -CV_NOT_PREPARED)
        ck_ok(meta_fetch(&w->rig.base, u.q, false));
    return row;
}

static bool goes_first(const struct world *w)
{
    return writeback_goes_first(&(struct run){.m = w->rig.m}, w->attachment);
}

static bool is_again(int r)
{
    return r == -CV_STORE_FIRST || r == -CV_STORE_WORKS;
}

static const char *world_uri = "s3://b";
static uint32_t world_directory_mode = 0755;
static void (*world_reset)(void); /* of a test's own state, before each play */
static const char *world_dirty_age = "8s";

static struct world *world_new(uint64_t seed, uint8_t mode, uint32_t flags)
{
    struct world *w = calloc(1, sizeof(*w));
    struct buf params cleanup(buf_fini) = {};
    w->prng = (struct prng){hash_u64(seed)};
    rig_init(&w->rig, &(struct meta_options){.block_shift = SHIFT, .fresh_slots = 256});
    w->rig.head.flags = OP_PATIENT;
    rec_attachment_param_append(&params, &(struct rec_attachment_param){TEXT("fence"), TEXT("2s")});
    rec_attachment_param_append(&params,
                                &(struct rec_attachment_param){TEXT("max_dirty_age"), text_of(world_dirty_age)});
    rec_attachment_param_append(&params, &(struct rec_attachment_param){TEXT("max_staleness"), TEXT("1s")});
    ck_assert_int_eq(ASK(w, attachment_add, .parent = META_ROOT, .name = TEXT("m"), .path = TEXT("/m"),
                         .uri = text_of(world_uri), .mode = mode, .flags = flags,
                         .params = flags ? wire_list_of(&params, 3) : (struct wire_list){}),
                     0);
    w->attachment = ANSWER(w, attachment_add).attachment;
    w->root = ANSWER(w, attachment_add).attr.inode;
    return w;
}

static void world_free(struct world *w)
{
    rig_fini(&w->rig);
    free(w);
}

/* --- users ------------------------------------------------------------------------------------------------------- */

static uint64_t inode_at(struct world *w, struct text path)
{
    DO(w, walk, .start = w->root, .path = path);
    return ANSWER(w, walk).attr.inode;
}

static struct text last_name(const char *key)
{
    uint32_t end = (uint32_t)strlen(key) - (key[strlen(key) - 1] == '/'), at = end;
    while (at && key[at - 1] != '/')
        at--;
    return (struct text){key + at, end - at};
}

static uint64_t parent_of(struct world *w, const char *key)
{
    return inode_at(w, (struct text){key, (uint32_t)(last_name(key).p - key)});
}

/* What was in the bucket before it was attached. */
static inline void preload(struct world *w, const char *key)
{
    struct thing t = {.mode = key[strlen(key) - 1] == '/' ? S_IFDIR | 0755 : S_IFREG | 0644};
    strcpy(t.key, key);
    for (int b = 0; b < 2 && S_ISREG(t.mode); b++)
        t.blocks[b] = ++w->next_block;
    t.file = w->renames && S_ISREG(t.mode) ? ++w->next_block : 0;
    add(w->bucket, &t);
    add(w->names, &t);
}

static int user_mkdir(struct world *w, const char *key)
{
    struct thing t = {.mode = S_IFDIR | world_directory_mode};
    int r = ASK(w, mkdir, .parent = parent_of(w, key), .name = last_name(key), .mode = world_directory_mode);
    EXPECT(w, r == 0 || is_again(r) || r == -EACCES, "mkdir %.96s: %s", key, cv_error_name(r));
    strcpy(t.key, key);
    if (r == 0)
        add(w->names, &t);
    return r;
}

static void pass_time(struct world *w, uint32_t ms);

static void user_empties(struct world *w, struct thing *t)
{
    while (is_again(ASK(w, setattr, .inode = t->inode, .valid = SETATTR_SIZE)))
        pass_time(w, 1000); /* until the upload has lost its hold */
    EXPECT(w, !w->rig.q.error, "setattr: %s", cv_error_name(w->rig.q.error));
    t->blocks[0] = t->blocks[1] = 0;
}

/* NULL: it has to wait for a change of names. */
static struct thing *user_open(struct world *w, const char *key)
{
    struct thing fresh = {.mode = S_IFREG | 0644};
    strcpy(fresh.key, key);
    struct thing *t = find(w->names, key);
    if (t && t->blocks[0] & INLINED) /* writers here cannot move inline bytes to a block */
        user_empties(w, t);
    if (t && t->handle)
        return t;
    int r = ASK(w, create, .parent = parent_of(w, key), .name = last_name(key), .mode = 0644, .flags = O_RDWR);
    if (is_again(r))
        return NULL;
    EXPECT(w, r == 0 && ANSWER(w, create).created == !t, "open %.96s: %s", key, cv_error_name(r));
    t = t ?: add(w->names, &fresh);
    t->inode = ANSWER(w, create).attr.inode;
    t->handle = ANSWER(w, create).handle;
    TRACE("open %" PRIu64 " '%s'", t->inode, key);
    return t;
}

/* Tasks here have their content from the start, so their worker lets any block go. In test_writeback_hold.c they read
 * it. */
static int user_gets_grant(struct world *w, const struct thing *t, uint32_t block)
{
    const uint32_t flags = t->blocks[block] ? GRANT_IN_PLACE | GRANT_OVERWRITE : 0;
    int r;
    while ((r = ASK(w, write_grant, .inode = t->inode, .handle = t->handle, .first_block = block, .count = 1,
                    .flags = flags)) == -CV_STORE_WORKS)
        DO(w, writeback_report, .worker = 1, .attachment = w->attachment, .inode = t->inode,
           .task_id = row_of(w, t->inode).task_id, .outcome = WRITEBACK_READ, .copied_end = UINT64_MAX);
    return r;
}

static void user_write(struct world *w, struct thing *t, uint32_t block)
{
    uint8_t bytes[64];
    struct buf lengths = {bytes, 0, sizeof(bytes)};
    EXPECT(w, user_gets_grant(w, t, block) == 0, "write_grant: %s", cv_error_name(w->rig.q.error));
    rec_for_each (extent, e, &ANSWER(w, write_grant).layout.extents)
        rec_written_length_append(&lengths, &(struct rec_written_length){block, e.version, e.epoch, BLOCK});
    const uint32_t flags = t->blocks[block] || t->blocks[1] ? 0 : OP_ONLY_APPENDED;
    t->blocks[block] = ++w->next_block;
    TRACE("write %" PRIu64 " block %u: %x", t->inode, block, t->blocks[block]);
    DO(w, write_commit, .head.flags = flags, .inode = t->inode, .handle = t->handle,
       .valid = COMMIT_SIZE | COMMIT_LENGTHS, .size = size_of(t), .lengths = wire_list_of(&lengths, 1));
}

static inline void user_write_inline(struct world *w, struct thing *t, uint32_t number)
{
    uint8_t bytes[4];
    put_le32(bytes, number);
    DO(w, write_commit, .inode = t->inode, .handle = t->handle, .valid = COMMIT_INLINE,
       .inline_data = key_of(bytes, 4));
    t->blocks[0] = number;
}

static inline uint32_t open_flags(const struct thing *t)
{
    return t->only_reads ? O_RDONLY : O_RDWR | (t->is_draft ? OPEN_UNNAMED : 0);
}

/* Closes the handle without finalizing the file, as after a crash. */
static void user_releases(struct world *w, struct thing *t)
{
    DO(w, close, .inode = t->inode, .handle = t->handle);
    t->handle = 0;
    t->only_reads = false;
    TRACE("close %" PRIu64, t->inode);
}

static void user_close(struct world *w, struct thing *t)
{
    if (!t->only_reads)
        DO(w, write_commit, .inode = t->inode, .handle = t->handle, .finalize = COMMIT_FINALIZES);
    user_releases(w, t);
}

static inline void close_all(struct world *w)
{
    each_of (t, w->names)
        if (t->handle)
            user_close(w, t);
}

static inline void user_save(struct world *w, const char *key, uint32_t blocks)
{
    struct thing *t = user_open(w, key);
    for (uint32_t b = 0; b < blocks; b++)
        user_write(w, t, b);
    user_close(w, t);
}

static void forget_name(struct world *w, struct thing *t)
{
    t->key[0] = '\0';
    memmove(w->removed + 1, w->removed, sizeof(w->removed) - sizeof(*t));
    w->removed[0] = *t;
}

static int user_remove(struct world *w, struct thing *t)
{
    uint64_t parent = parent_of(w, t->key);
    int r = S_ISDIR(t->mode) ? ASK(w, rmdir, .parent = parent, .name = last_name(t->key))
                             : ASK(w, unlink, .parent = parent, .name = last_name(t->key));
    EXPECT(w, r == 0 || r == -ENOTEMPTY || is_again(r) || r == -EACCES, "remove %.96s: %s", t->key, cv_error_name(r));
    TRACE("remove '%s': %d", t->key, r);
    if (r == 0)
        forget_name(w, t);
    return r;
}

static bool is_at_or_below(const char *key, const char *name)
{
    return begins(key, name) && (!key[strlen(name)] || name[strlen(name) - 1] == '/');
}

static int user_rename(struct world *w, const char *from, const char *to, bool exchange)
{
    uint64_t parent = parent_of(w, from), new_parent = parent_of(w, to);
    int r = ASK(w, rename, .parent = parent, .name = last_name(from), .new_parent = new_parent,
                .new_name = last_name(to), .flags = exchange ? RENAME_EXCHANGE : 0);
    if (r < 0)
        return r;
    TRACE("%s '%s' '%s'", exchange ? "swap" : "rename", from, to);
    each_of (t, w->names) {
        const struct thing was = *t;
        t->keeps_key &= !is_at_or_below(was.key, from) && !is_at_or_below(was.key, to);
        if (is_at_or_below(was.key, from))
            strcpy(stpcpy(t->key, to), was.key + strlen(from));
        else if (is_at_or_below(was.key, to) && exchange)
            strcpy(stpcpy(t->key, from), was.key + strlen(to));
        else if (is_at_or_below(was.key, to))
            forget_name(w, t);
    }
    return 0;
}

static bool has_parent(struct world *w, const char *key)
{
    char parent[KEY];
    return !*string(parent, (struct text){key, (uint32_t)(last_name(key).p - key)}) || find(w->names, parent);
}

/* Asks once. A change that goes to the bucket first must be there when it succeeds. */
static int user_calls(struct world *w, const struct call *c)
{
    struct thing *t = find(w->names, c->key);
    const char *made = c->kind == MKDIR ? c->key : c->to;
    if ((c->kind == MKDIR) != !t || (c->kind != REMOVE && !has_parent(w, made)) || strcmp(c->key, c->to) == 0)
        return -ECANCELED;
    int r = c->kind == MKDIR    ? user_mkdir(w, c->key)
            : c->kind == REMOVE ? user_remove(w, t)
                                : user_rename(w, c->key, c->to, c->kind == EXCHANGE);
    EXPECT(w, r != -CV_UFS_FAILED && r != -CV_BAD_FORMAT, "'%.96s': %s", c->key, cv_error_name(r));
    EXPECT(w, r < 0 || !goes_first(w) || c->kind == REMOVE || find(w->bucket, made), "'%.96s' came here first", made);
    return r;
}

/* --- workers ----------------------------------------------------------------------------------------------------- */

/* The answer to the worker stays as it is. */
static void list_renamed(struct world *w)
{
    const struct meta_request answered = w->rig.q;
    char prefix[KEY];
    if (!answered.to_list_count)
        return;
    meta_request_init(&w->rig.q);
    for (uint32_t n = 0; n < answered.to_list_count; n++)
        if (ASK(w, origin, answered.to_list[n]) == 0 &&
            strcmp(string(prefix, ANSWER(w, origin).key), w->unlistable ?: "") != 0)
            list(w, w->bucket, answered.to_list[n], prefix, w->rig.wall_ns);
    rig_commit(&w->rig);
    meta_request_fini(&w->rig.q);
    w->rig.q = answered;
}

/* With WRITEBACK_ONLY_GREW, the worker keeps the parts of earlier attempts without reading them again. */
static void check_early_parts(struct world *w, const struct task *t, uint64_t size)
{
    struct early_upload *sent = &w->early[t->object.tag / 2 % array_size(w->early)];
    if (sent->tag == t->object.tag && t->flags & WRITEBACK_ONLY_GREW)
        for (uint64_t b = 0; (b + 1) * BLOCK <= min(size, sent->size); b++)
            EXPECT(w, sent->blocks[b] == t->object.blocks[b], "'%.96s' keeps an old part", t->object.key);
    if (sent->tag != t->object.tag && t->flags & WRITEBACK_EARLY)
        *sent = (struct early_upload){t->object.tag, size, {t->object.blocks[0], t->object.blocks[1]}};
}

static void worker_take(struct world *w, uint32_t slots)
{
    uint32_t unused = 0;
    each_of (t, w->tasks)
        unused += t->phase == FREE;
    DO(w, writeback_take, .worker = 1, .attachment = w->attachment, .slots = min(slots, unused), .slots_large = 2,
       .early = true, .responded_ns = w->responded_ns);
    w->responded_ns = max(w->responded_ns, ANSWER(w, writeback_take).time_ns);
    struct task *t = w->tasks;
    rec_for_each (writeback_task, given, &ANSWER(w, writeback_take).tasks) {
        while (t->phase != FREE)
            t++;
        *t = (struct task){GIVEN,
                           {.worker = 1,
                            .attachment = w->attachment,
                            .inode = given.inode,
                            .task_id = given.task_id,
                            .step = given.step},
                           {.mode = given.mode, .tag = given.tag},
                           .flags = given.flags,
                           .lease_ns = w->rig.wall_ns + FENCE_NS};
        strcat(string(t->object.key, given.key), S_ISDIR(given.mode) ? "/" : "");
        string(t->expect, given.expect.etag);
        string(t->previous_key, given.previous.key);
        string(t->previous_etag, given.previous.etag);
        t->object.file = w->renames ? ++w->next_block : 0;
        string(t->base_key, given.base.key);
        string(t->base_etag, given.base.etag);
        string(t->upload_id, given.upload_id);
        const char *tag = given.record.n ? memmem(given.record.p, given.record.n, "lineage=", 8) : NULL;
        t->lineage = tag ? (uint32_t)strtoul(tag + 8, NULL, 10) : 0;
        TRACE("%" PRIu64 " step %d given: '%s'", given.inode, given.step, t->object.key);
        each_of (n, w->removed)
            if (n->inode == given.inode) {
                memcpy(t->object.blocks, n->blocks, sizeof(n->blocks));
                break;
            }
        each_of (n, w->names)
            if (n->inode == given.inode)
                memcpy(t->object.blocks, n->blocks, sizeof(n->blocks));
        if (given.flags & WRITEBACK_INLINE) {
            t->object.blocks[0] = given.data.n ? get_le32(given.data.p) : 0;
            t->object.blocks[1] = 0;
        }
        for (uint32_t b = 0; b < 2 && given.step == WRITEBACK_UPLOAD; b++) /* it may have grown since its seal */
            t->object.blocks[b] = given.size > (uint64_t)b * BLOCK ? t->object.blocks[b] : 0;
        check_early_parts(w, t, given.size);
    }
    list_renamed(w);
}

static void task_answered(struct task *t, uint8_t outcome, uint32_t error)
{
    TRACE("%" PRIu64 " step %d flags %x '%s' from '%s' base '%s' expects %s: outcome %d error %u lineage %u",
          t->report.inode, t->report.step, t->flags, t->object.key, t->previous_key, t->base_key, t->expect, outcome,
          error, t->object.lineage);
    t->phase = t->orphaned ? FREE : ANSWERED;
    t->report.outcome = outcome;
    t->report.error = error;
}

/* Is this the task's previous object, in a store that renames? */
static bool is_previous(const struct world *w, const struct task *t, const struct thing *o)
{
    char etag[24];
    return w->renames && o && !o->in_segments && !S_ISDIR(t->object.mode) &&
           strcmp(etag_of(o, etag), t->previous_etag) == 0;
}

static void task_places(struct task *t, struct thing *o)
{
    strcpy(o->key, t->object.key);
    o->mode = t->object.mode;
    t->object = *o;
    task_answered(t, WRITEBACK_DONE, 0);
}

static const struct thing *object_at(struct world *w, const char *key)
{
    return *key ? find(w->bucket, key) : NULL;
}

/*
 * As in ufs_write.h, a write inherits from whatever is at the previous key: no driver compares its identity. A bucket
 * prefers a base that is one object, and fixes the headers when an upload begins. Segments have the lineage of the
 * first one.
 */
static void task_inherits(struct world *w, struct task *t)
{
    const struct thing *there = object_at(w, t->object.key), *base = object_at(w, t->base_key);
    const struct thing *from = base && !base->in_segments && !w->renames ? base : object_at(w, t->previous_key);
    t->object.in_segments = *t->expect ? there && there->in_segments && t->report.step != WRITEBACK_COPY
                                       : (t->flags & (WRITEBACK_SEGMENTS | WRITEBACK_INLINE)) == WRITEBACK_SEGMENTS;
    if (t->object.in_segments && base && base == there && base->blocks[0] == t->object.blocks[0])
        from = base;
    t->object.lineage = from && S_ISREG(t->object.mode) ? from->lineage : 0;
    if (t->lineage && !t->object.in_segments)
        t->object.lineage = t->lineage;
    if (begins(t->upload_id, WRITEBACK_EARLY_ID) && !w->renames && !t->object.in_segments)
        t->object.lineage = (uint32_t)strtoul(t->upload_id + strlen(WRITEBACK_EARLY_ID), NULL, 10) - 1;
}

static void task_send(struct world *w, struct task *t)
{
    struct thing *there = find(w->bucket, t->object.key);
    bool checks_rename = t->flags & WRITEBACK_CHECK && strcmp(t->object.key, t->previous_key) != 0;
    t->phase = SENT;
    task_inherits(w, t);
    if (t->flags & WRITEBACK_EARLY) {
        snprintf(t->upload_id, sizeof(t->upload_id), WRITEBACK_EARLY_ID "%u", 1 + t->object.lineage);
        t->report.parts = 1;
        t->report.done_bytes = size_of(&t->object);
        task_answered(t, WRITEBACK_FAILED, 0);
    } else if (t->flags & WRITEBACK_AGAIN && there && there->tag == t->object.tag) {
        t->object = *there;
        task_answered(t, WRITEBACK_DONE, 0);
    } else if (t->flags & WRITEBACK_AGAIN && (t->flags & WRITEBACK_MAY_MOVE || checks_rename) &&
               is_previous(w, t, there)) {
        task_places(t, there);
    } else if (t->flags & WRITEBACK_CHECK) {
        task_answered(t, WRITEBACK_NOT_DONE, 0);
    } else if (t->flags & WRITEBACK_IF_MISSING && there) {
        t->object = *there;
        task_answered(t, WRITEBACK_DONE, 0);
    } else if (w->refuses && w->refuses(w, t)) {
        task_answered(t, WRITEBACK_FAILED, EACCES);
    } else if (t->flags & WRITEBACK_OVERWRITE || (!there && t->report.step != WRITEBACK_DELETE)) {
        etag_of(there, t->expect);
    }
}

static void check_key_may_go(struct world *w, const struct task *t, const char *key)
{
    const struct thing *name = find(w->names, key);
    EXPECT(w, !name || !name->keeps_key, "'%.96s' goes missing by step %d of %" PRIu64, key, t->report.step,
           t->report.inode);
}

static void task_arrive(struct world *w, struct task *t)
{
    struct thing *there = find(w->bucket, t->object.key), *base = find(w->bucket, t->base_key);
    bool deletes = t->report.step == WRITEBACK_DELETE, copies = t->report.step == WRITEBACK_COPY;
    char etag[24];
    bool expected = S_ISDIR(t->object.mode) || (deletes && !there) || strcmp(etag_of(there, etag), t->expect) == 0;
    struct thing *previous = t->flags & WRITEBACK_MAY_MOVE ? find(w->bucket, t->previous_key) : NULL;
    const uint32_t error = w->clash ? w->clash(w, t) : 0;
    if (error)
        return task_answered(t, error == ENOTEMPTY ? WRITEBACK_NOT_DONE : WRITEBACK_FAILED, error);
    if (expected && is_previous(w, t, previous)) {
        if (previous != there)
            check_key_may_go(w, t, previous->key);
        if (there)
            there->key[0] = '\0';
        return task_places(t, previous);
    }
    if (!expected || (copies && strcmp(etag_of(base, etag), t->base_etag) != 0))
        return task_answered(t, WRITEBACK_NOT_DONE, CV_SYNC_CONFLICT);
    if (copies && base)
        memcpy(t->object.blocks, base->blocks, sizeof(base->blocks));
    if (deletes)
        check_key_may_go(w, t, t->object.key);
    if (!deletes)
        add(w->bucket, &t->object);
    else if (there)
        there->key[0] = '\0';
    task_answered(t, WRITEBACK_DONE, 0);
}

static void task_report(struct world *w, const struct task *t)
{
    char etag[24];
    struct msg_writeback_report m = t->report;
    if (t->flags & WRITEBACK_EARLY && m.parts && !m.upload_id.n)
        m.upload_id = text_of(t->upload_id);
    m.object = (struct rec_writeback_object){text_of(t->object.key), .etag = text_of(etag_of(&t->object, etag)),
                                             .size = size_of(&t->object)};
    int r = ask(w, MSG_writeback_report, &m);
    EXPECT(w, r == 0 || r == -ESTALE, "report: %s", cv_error_name(r));
}

static void task_advance(struct world *w, struct task *t)
{
    if (t->phase == GIVEN) {
        task_send(w, t);
    } else if (t->phase == SENT) {
        task_arrive(w, t);
    } else if (t->phase == ANSWERED) {
        task_report(w, t);
        w->old_reports[prng_below(&w->prng, TASKS)] = *t;
        t->phase = FREE;
    }
}

/* A worker sends nothing after its lease, and a request does not outlive the fence after that. */
static void pass_time(struct world *w, uint32_t ms)
{
    uint64_t then = w->rig.wall_ns + ms * WRITEBACK_MS;
    each_of (t, w->tasks) {
        if (t->phase == GIVEN && then >= t->lease_ns)
            t->phase = FREE;
        if (t->phase == SENT && then + WRITEBACK_MS >= t->lease_ns + FENCE_NS)
            task_arrive(w, t);
    }
    w->rig.wall_ns = then;
    each_of (c, w->calls)
        if (c->kind && !is_again(user_calls(w, c)))
            c->kind = NO_CALL;
    rig_purge_all(&w->rig);
    rig_commit(&w->rig);
}

/* All tasks that are due run to their end. */
static void work(struct world *w)
{
    worker_take(w, TASKS);
    each_of (t, w->tasks)
        while (t->phase != FREE && !t->orphaned)
            task_advance(w, t);
}

static inline void work_for(struct world *w, uint32_t ms)
{
    for (; ms; ms -= 100) {
        work(w);
        pass_time(w, 100);
    }
}

static inline bool is_pending(const struct world *w)
{
    return tally(w).pending || tally(w).entries || tally(w).converting;
}

static inline void settle(struct world *w)
{
    for (int round = 0; pass_time(w, 300), is_pending(w) || round < 15; round++) {
        EXPECT(w, round < 3000, "the queue does not drain");
        work(w);
    }
}

/* Asks until the call has ended. */
static inline int user_waits(struct world *w, struct call c)
{
    int r;
    for (int round = 0; is_again(r = user_calls(w, &c)); round++) {
        EXPECT(w, round < 1000, "a call does not end");
        work(w);
        pass_time(w, 60);
    }
    return r;
}

/* --- what must hold ---------------------------------------------------------------------------------------------- */

/* A listing neither brings a name back nor takes one away. */
static inline void check_name_is_as_expected(struct world *w, const char *key)
{
    int r = ASK(w, walk, .start = w->root, .path = text_of(key));
    EXPECT(w, r == (find(w->names, key) ? 0 : -ENOENT), "'%.96s' is %s", key, r ? "lost" : "back");
}

/* Each block is written here, or is in the object that the master names. */
static inline void check_readable(struct world *w, const struct thing *t)
{
    char key[KEY], etag[24];
    bool here[2] = {!t->blocks[0] || t->blocks[0] & INLINED, !t->blocks[1]};
    DO(w, layout, .inode = t->inode);
    rec_for_each (extent, e, &ANSWER(w, layout).layout.extents)
        here[e.block] = true;
    if ((here[0] && here[1]) || (!t->handle && row_of(w, t->inode).doomed))
        return;
    DO(w, origin, t->inode);
    const struct msg_origin_response *a = &ANSWER(w, origin);
    const struct thing *o = find(w->bucket, string(key, a->key));
    if (!o && a->moving && w->renames) /* readers wait for the end of the step */
        return;
    EXPECT(w, o && (a->moving || text_equal(a->etag, text_of(etag_of(o, etag)))), "'%.96s' has lost its object",
           t->key);
    for (int b = 0; b < 2; b++)
        EXPECT(w, here[b] || o->blocks[b] == t->blocks[b], "'%.96s' reads other bytes", t->key);
}

/* cv fsck raises no false alarm at any moment. */
static inline void check_fsck(struct world *w)
{
    for (int range = FSCK_INODES; range < FSCK_RANGES; range++) {
        DO(w, fsck_scan, .range = (uint8_t)range);
        rec_for_each (fsck_row, row, &ANSWER(w, fsck_scan).rows)
            EXPECT(w, !row.damage, "fsck finds damage %u", row.damage);
    }
}

static inline void check_lineage(struct world *w, const struct thing *t, const struct thing *o)
{
    EXPECT(w, o->lineage == t->lineage || (t->was_trashed && !o->lineage),
           "'%.96s' (%" PRIu64 ") has lineage %u, not %u", t->key, t->inode, o->lineage, t->lineage);
}

static inline void check_equal(struct world *w)
{
    const struct meta_writeback_counters n = tally(w);
    EXPECT(w,
           !n.queued && !n.pending && !n.pending_bytes && !n.blocked && !n.moving && !n.spreading && !n.unrecorded &&
               !n.entries && !n.entries_pending && !n.entries_blocked && !n.outdated,
           "something is left");
    each_of (t, w->names) {
        const struct thing *o = t->key[0] ? find(w->bucket, t->key) : t;
        EXPECT(w, o, "the bucket lacks '%.96s'", t->key);
        EXPECT(w, o->mode == t->mode && memcmp(o->blocks, t->blocks, sizeof(o->blocks)) == 0, "'%.96s' differs",
               t->key);
        check_lineage(w, t, o);
    }
    each_of (o, w->bucket)
        EXPECT(w, find(w->names, o->key), "the bucket still has '%.96s'", o->key);
}

static inline void check_no_rows(struct world *w)
{
    pass_time(w, 0);
    rig_flush(&w->rig);
    for (size_t n = 0; n < w->rig.store.count; n++)
        EXPECT(w, w->rig.store.cells[n].key[0] != META_FAMILY_queue, "a row of lane %d is left",
               w->rig.store.cells[n].key[1 + WRITEBACK_ATTACHMENT_PREFIX]);
    EXPECT(w, !w->rig.m->now.orphans, "an orphan is left");
}

/* With WRITEBACK_SHOW=1, a story that fails shows the queue and the bucket. WRITEBACK_TRACE=1 shows all steps. */
static void show(struct world *w)
{
    static struct writeback_item t;
    struct run u = {.m = w->rig.m, .q = &w->rig.q, .dry = true};
    fprintf(stderr, "%s\n", w->why);
    for (uint64_t from = 1; tally(w).generation && from; from = ANSWER(w, writeback_list).next) {
        ASK(w, writeback_list, .attachment = w->attachment, .from = from, .reasons = true);
        rec_for_each (writeback_entry, e, &ANSWER(w, writeback_list).entries)
            fprintf(stderr, "%" PRIu64 " %s '" TEXT_FMT "' %s, error %u, waits for %s '" TEXT_FMT "'\n", e.inode,
                    e.removed ? "delete" : "write", TEXT_ARG(e.key), writeback_state_name(e.state), e.error,
                    writeback_reason_text(e.reason) ?: "-", TEXT_ARG(e.awaited_key));
    }
    for (uint64_t from = 0; !tally(w).generation &&
                            ASK(w, writeback_list, .attachment = w->attachment, .from = from, .reasons = true) == 0;) {
        struct rec_writeback_entry first = {};
        rec_for_each (writeback_entry, e, &ANSWER(w, writeback_list).entries)
            first = first.inode ? first : e;
        if (!first.inode)
            break;
        while (writeback_item_read(&t, &u, first.inode) == -CV_NOT_PREPARED)
            ck_ok(meta_fetch(&w->rig.base, u.q, false));
        char keys[4][KEY];
        fprintf(stderr,
                "%" PRIu64 " path '%s' wanted '%s' at '%s' spare '%s' marks %x step %d error %u awaits %" PRIu64 "\n",
                first.inode, string(keys[0], t.path), string(keys[1], t.wanted), string(keys[2], t.at.key),
                string(keys[3], t.row.obsolete_key), t.inode.writeback_flags, t.row.step, t.row.error, first.awaited);
        from = first.inode + 1;
    }
    each_of (o, w->bucket)
        if (o->key[0])
            fprintf(stderr, "%s=%u(lineage %u) ", o->key, o->blocks[0], o->lineage);
    fputc('\n', stderr);
}

/* Returns what went wrong, or "". */
static const char *play(void (*story)(struct world *), uint64_t seed, uint8_t mode)
{
    static char why[256];
    struct world *volatile w =
        world_new(seed, mode, ATTACHMENT_WRITEBACK | (mode == ATTACHMENT_CACHE ? ATTACHMENT_WRITABLE : 0));
    if (world_reset)
        world_reset();
    if (setjmp(w->broken) == 0)
        story(w);
    strcpy(why, w->why);
    if (*why && getenv("WRITEBACK_SHOW"))
        show(w);
    world_free(w);
    return why;
}

/* A test with --rw. */
#define STORY(name)                                                                                                    \
    static void name##_story(struct world *w);                                                                         \
    TEST(name)                                                                                                         \
    {                                                                                                                  \
        ck_assert_str_eq(play(name##_story, 1, ATTACHMENT_CACHE), "");                                                 \
    }                                                                                                                  \
    static void name##_story(struct world *w)
