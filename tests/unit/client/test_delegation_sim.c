/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Own directories in a seeded simulation (delegation_world.h): random requests of two mounts and three users, with lost
 * and doubled messages and failovers. Every answer must be the witness's. This file compiles the real rules with their
 * mutants, and each mutant must be caught. OWN_SEEDS=n runs more seeds; OWN_TRACE=1 prints each request.
 */
static enum mutant {
    SOUND,
    call_before_answer,
    owner_not_in_row,
    gap_accepted,
    half_repeated,
    request_overtakes_log,
    sweep_drops_untold,
    sweep_drops_old,
    new_leader_serves,
    handles_not_told,
    terms_never_end,
    MUTANTS
} mutant;
#define OWN_MUTANT(name) (mutant == (name))
// NOLINTBEGIN(bugprone-suspicious-include)
#include "mutated/client/delegation/delegation_dispatch.c"
#include "mutated/client/delegation/delegation_exchange.c"
#include "mutated/client/delegation/delegation_tree.c"
#include "mutated/meta/op/meta_op_changes.c"
#include "mutated/meta/lease/meta_delegation.c"
// NOLINTEND(bugprone-suspicious-include)

#include "tests/unit/amount.h"
#include "tests/unit/client/delegation_world.h"

#define STEPS 1500
#define FILES 3 /* that a mount has open */
#define SEEDS 12

/* Numbers differ between the sides. */
struct thing {
    uint64_t inode[SIDES];
    uint32_t mode, blocks;
    bool written; /* some handle may */
    const struct user *maker;
};

struct file {
    struct thing *thing; /* NULL: not open */
    uint64_t handle[SIDES], epoch[SIDES];
    uint32_t flags, block;
};

/* A mount has one request at a time. */
struct user {
    struct file files[FILES];
    uint16_t type; /* 0: none */
    struct thing *a, *b;
    struct file *file;
    uint32_t uid, x, y;
    bool passed;
    uint64_t after, logged_before;
};

struct sim {
    struct world w;
    struct user users[MOUNTS];
    struct thing things[STEPS + 1];
    uint32_t count, uid;
};

static uint64_t answered_early;

/* ---- requests ---- */

/* Mostly a new one, so that own directories get their share. */
static struct thing *pick(struct sim *s, uint32_t type)
{
    for (uint32_t k = s->count - 1; k; k--)
        if ((!type || (s->things[k].mode & S_IFMT) == type) && roll(&s->w, 3) == 0)
            return &s->things[k];
    return s->things;
}

static void choose(struct sim *s, struct user *u)
{
    static const uint16_t by_name[] = {MSG_create, MSG_create,  MSG_create, MSG_mkdir,  MSG_mkdir,
                                       MSG_mknod,  MSG_symlink, MSG_unlink, MSG_unlink, MSG_rmdir,
                                       MSG_rename, MSG_rename,  MSG_link,   MSG_lookup, MSG_readdir};
    static const uint16_t by_inode[] = {MSG_getattr, MSG_setattr,  MSG_setattr, MSG_open,
                                        MSG_open,    MSG_readlink, MSG_setxattr};
    static const uint16_t by_handle[] = {MSG_close, MSG_layout, MSG_write_commit, MSG_write_commit, MSG_write_grant};
    struct world *w = &s->w;
    u->file = &u->files[roll(w, FILES)];
    u->uid = roll(w, 30) ? s->uid : roll(w, 3);
    u->x = roll(w, UINT32_MAX);
    u->y = roll(w, UINT32_MAX);
    u->passed = false;
    if (u->file->thing && roll(w, 2)) {
        u->type = by_handle[roll(w, u->file->flags & O_ACCMODE ? array_size(by_handle) : 2)];
        u->a = u->b = u->file->thing;
    } else if (roll(w, 3)) {
        u->type = by_name[roll(w, array_size(by_name))];
        u->a = pick(s, S_IFDIR);
        u->b = u->type == MSG_link ? pick(s, S_IFREG) : roll(w, 2) ? u->a : pick(s, S_IFDIR);
    } else {
        u->type = by_inode[roll(w, array_size(by_inode))];
        u->a = u->b = pick(s, u->type == MSG_open ? S_IFREG : 0);
    }
    if ((u->type == MSG_create || u->type == MSG_open) && u->file->thing)
        u->type = 0;
}

static uint32_t open_flags(const struct user *u)
{
    return u->type == MSG_create       ? O_RDWR | O_EXCL
           : u->a->written || u->x % 2 ? O_RDONLY
                                       : O_RDWR | (u->y % 3 ? 0 : O_TRUNC);
}

static struct msg_write_commit commit_of(const struct user *u, enum side side, struct buf *list)
{
    uint64_t epoch = u->file->epoch[side];
    uint32_t n = u->x % 9;
    const struct rec_written_length length = {u->file->block, epoch, epoch, n * 1000, u->y % 3 * 700};
    struct msg_write_commit m = {
        .inode = u->a->inode[side], .handle = u->file->handle[side], .size = n, .mtime_ns = u->y};
    m.valid = COMMIT_SIZE | COMMIT_MTIME | (epoch ? COMMIT_LENGTHS : COMMIT_INLINE);
    if (epoch)
        ck_ok(rec_written_length_append(list, &length));
    else
        m.inline_data = (struct text){&"0123456789abcdefg"[u->y % 8], n};
    m.lengths = wire_list_of(list, epoch != 0);
    return m;
}

static union meta_message message_of(const struct user *u, enum side side, struct buf *list)
{
    static const uint32_t modes[] = {0755, 0755, 0777, 0700, 0775, 02775, 01777, 0744, 0750, 0555, 04755};
    static const uint32_t sets[] = {SETATTR_MODE,
                                    SETATTR_MODE,
                                    SETATTR_UID | SETATTR_GID,
                                    SETATTR_GID,
                                    SETATTR_SIZE,
                                    SETATTR_MTIME | SETATTR_ATIME,
                                    SETATTR_MTIME | SETATTR_MTIME_NOW};
    const struct text acl = TEXT("\2\0\0\0\1\0\7\0\0\0\0\0\4\0\5\0\0\0\0\0\40\0\1\0\0\0\0\0");
    const struct text name = {&"abcd"[u->x % 4], 1}, other = {&"abcd"[u->y % 4], 1};
    const struct rec_op_head h = {};
    uint64_t a = u->a->inode[side], b = u->b->inode[side], handle = u->file->handle[side];
    uint32_t mode = modes[u->y % array_size(modes)];
#define MESSAGE(type, ...)                                                                                             \
    case MSG_##type:                                                                                                   \
        return (union meta_message)                                                                                    \
        {                                                                                                              \
            .type = { h, __VA_ARGS__ }                                                                                 \
        }
    switch (u->type) {
        MESSAGE(create, a, name, mode, 022, open_flags(u));
        MESSAGE(mkdir, a, name, mode, 002);
        MESSAGE(mknod, a, name, S_IFIFO | mode, 022);
        MESSAGE(symlink, a, name, other);
        MESSAGE(link, b, a, name);
        MESSAGE(unlink, a, name);
        MESSAGE(rmdir, a, name);
        MESSAGE(rename, a, name, b, other, u->x % 5 ? 0 : u->x % 3);
        MESSAGE(lookup, a, name);
        MESSAGE(readdir, a, u->y % 2 ? name : TEXT(""), u->y % 3, 0, READDIR_ATTR);
        MESSAGE(setattr, a, sets[u->x % array_size(sets)], mode, u->y % 3, u->y % 2, u->y % 7, u->x, u->y);
        MESSAGE(setxattr, a, u->x % 5 ? TEXT("system.posix_acl_access") : TEXT("user.a"), acl);
        MESSAGE(open, a, open_flags(u));
        MESSAGE(close, a, handle);
        MESSAGE(layout, a);
        MESSAGE(write_grant, a, handle, u->a->blocks, 1);
    case MSG_write_commit: return (union meta_message){.write_commit = commit_of(u, side, list)};
    default: return (union meta_message){.getattr = {h, a}};
    }
}

/* ---- answers ---- */

static bool same_attr(const struct rec_attr *a, const struct rec_attr *b)
{
    return a->mode == b->mode && a->nlink == b->nlink && a->uid == b->uid && a->gid == b->gid && a->size == b->size &&
           (a->blocks == b->blocks || !a->nlink) && a->version == b->version;
}

static bool same_names(struct wire_list a, const struct wire_list *b)
{
    struct rec_dir_entry x;
    rec_for_each (dir_entry, y, b)
        if (!wire_list_next(rec_dir_entry_desc(), &a, &x) || !text_equal(x.name, y.name) || x.type != y.type)
            return false;
    return a.count == 0;
}

/* Most answers begin with attributes. */
static bool same_answer(uint16_t type, const union meta_response *a, const union meta_response *b)
{
    switch (type) {
    case MSG_close:
    case MSG_setxattr: return true;
    case MSG_readlink: return text_equal(a->readlink.target, b->readlink.target);
    case MSG_readdir:
        return same_names(a->readdir.entries, &b->readdir.entries) &&
               same_attr(&a->readdir.directory, &b->readdir.directory);
    case MSG_layout:
        return text_equal(a->layout.layout.inline_data, b->layout.layout.inline_data) &&
               a->layout.layout.extents.count == b->layout.layout.extents.count &&
               same_attr(&a->layout.attr, &b->layout.attr);
    default: return same_attr(&a->getattr.attr, &b->getattr.attr);
    }
}

static void sweep(struct sim *s, const struct file *f)
{
    struct buf list cleanup(buf_fini) = {};
    struct rig *g = &s->w.rigs[REAL];
    const struct rec_held_block b = {
        .inode = f->thing->inode[REAL], .index = f->block, .version = f->epoch[REAL], .epoch = f->epoch[REAL]};
    ck_ok(rec_held_block_append(&list, &b));
    ck_ok(SEND(g, blocks_check, .blocks = wire_list_of(&list, 1)));
    require(&s->w, g->q.response.blocks_check.verdicts.p[0] == BLOCK_KEEP, "a sweep keeps what is not told yet");
}

static void learn(struct sim *s, struct user *u, const union meta_response *const answers[SIDES])
{
    bool made = u->type == MSG_create || u->type == MSG_mkdir || u->type == MSG_mknod || u->type == MSG_symlink;
    struct thing *t = made ? &s->things[s->count++] : u->a;
    struct file *f = u->file;
    if (u->type == MSG_create || u->type == MSG_open)
        *f = (struct file){t, .flags = open_flags(u)};
    for (enum side side = REAL; side < SIDES; side++) {
        const union meta_response *a = answers[side];
        if (made) {
            t->inode[side] = a->getattr.attr.inode;
            t->maker = u;
            t->mode = a->getattr.attr.mode;
        }
        if (u->type == MSG_create || u->type == MSG_open)
            f->handle[side] = made ? a->create.handle : a->open.handle;
        if (u->type == MSG_write_grant)
            rec_for_each (extent, e, &a->write_grant.layout.extents)
                f->epoch[side] = e.epoch;
    }
    if (f->thing && f->flags & O_ACCMODE)
        f->thing->written = u->type != MSG_close;
    if (u->type == MSG_close)
        f->thing = NULL;
    if (u->type == MSG_write_grant) {
        f->block = t->blocks++;
        sweep(s, f);
    }
}

/* These mounts take no turns, so no truncation may wait for one. test_meta_write_lease has that. */
static bool have_no_turn(void *arg, struct session *session)
{
    list_for_each (e, &session->handles)
        list_entry(e, struct handle, of_session)->needs_write_lease = true;
    return true;
}

static int send_to(struct sim *s, enum side side, const struct mount *m, uint16_t type, union meta_message message)
{
    struct rig *g = &s->w.rigs[side];
    session_each(&g->m->sessions, have_no_turn, NULL);
    message.head.session = m->session[side];
    message.head.sequence = ++g->sequence;
    int r = rig_send(g, type, &message);
    if (r != -CV_OWNED)
        rig_commit(g);
    return r;
}

/* A kernel names only what has a name or is open, and nothing that another mount has not told yet. */
static bool is_usable(struct sim *s, const struct user *u, const struct thing *t)
{
    struct rig *g = &s->w.rigs[WITNESS];
    if (t->maker != u && SEND(&s->w.rigs[REAL], getattr, .inode = t->inode[REAL]) == -ESTALE)
        return false;
    return t == u->file->thing ||
           (SEND(g, getattr, .inode = t->inode[WITNESS]) == 0 && g->q.response.getattr.attr.nlink);
}

static void move_request(struct sim *s, struct mount *m, struct user *u)
{
    struct world *w = &s->w;
    struct buf real cleanup(buf_fini) = {}, witness cleanup(buf_fini) = {}, body cleanup(buf_fini) = {};
    while (!u->type || !is_usable(s, u, u->a) || !is_usable(s, u, u->b))
        choose(s, u);
    union meta_message messages[SIDES] = {message_of(u, REAL, &real), message_of(u, WITNESS, &witness)};
    messages[REAL].head = messages[WITNESS].head = (struct rec_op_head){.uid = u->uid, .gid = u->uid};
    struct delegation_request q = {.type = u->type, .response = &body, .after = u->after};
    union meta_response early = {};
    if (!u->passed)
        u->logged_before = delegation_state(m->own).logged;
    enum delegation_verdict verdict = u->passed ? DELEGATION_PASS : ask_mount(w, m, &q, &messages[REAL], &early);
    u->passed = verdict == DELEGATION_PASS;
    u->after = q.after;
    if (verdict == DELEGATION_WAIT || (u->passed && delegation_state(m->own).committed < u->after))
        return;
    if (u->passed && (q.result = send_to(s, REAL, m, u->type, messages[REAL])) == -CV_OWNED)
        return;
    union meta_response *answer = u->passed ? &w->rigs[REAL].q.response : &early;
    const struct delegation_node *newer =
        u->type == MSG_lookup ? delegation_node_find(m->own, answer->lookup.attr.inode) : NULL;
    if (newer) /* as delegation_patch() does */
        answer->lookup.attr = newer->attr;
    answered_early += !u->passed;
    /* Such an open changes only a mark of write-back, which no program sees. */
    const bool only_opens = u->type == MSG_open && !(messages[REAL].open.flags & O_TRUNC);
    require(w,
            !u->passed || !w->rigs[REAL].q.changed || only_opens ||
                delegation_state(m->own).committed >= u->logged_before,
            "the leader has a prefix");
    int expected = send_to(s, WITNESS, m, u->type, messages[WITNESS]);
    if (getenv("OWN_TRACE"))
        printf("mount %td, user %u, %s: %s of %llu: %d, the witness %d\n", m - w->mounts, u->uid,
               u->passed ? "leader" : "early", message_name(u->type), (unsigned long long)u->a->inode[REAL], q.result,
               expected);
    require(w, q.result == expected && (expected || same_answer(u->type, answer, &w->rigs[WITNESS].q.response)),
            message_name(u->type));
    if (!w->broken && !expected && u->type == MSG_mkdir && u->passed)
        delegation_note_mkdir(m->own, answer->mkdir.attr.inode);
    if (!w->broken && !expected)
        learn(s, u, (const union meta_response *const[]){answer, &w->rigs[WITNESS].q.response});
    u->type = 0;
}

/* ---- trouble ---- */

static void drain(struct world *w, struct mount *m)
{
    for (int n = 0; !w->broken && delegation_state(m->own).committed < delegation_state(m->own).logged; n++) {
        require(w, n < 3 * STEPS, "the log gets told");
        move_message(w, m);
    }
}

/* rig_crash() leaves the sessions untold, so nothing is purged before this. */
static void reassert_files(struct sim *s, struct mount *m, const struct user *u)
{
    struct buf list cleanup(buf_fini) = {};
    uint32_t count = 0;
    for (const struct file *f = u->files; f < u->files + FILES; f++)
        if (f->thing)
            count += rec_held_handle_append(
                         &list, &(struct rec_held_handle){f->handle[REAL], f->thing->inode[REAL], f->flags}) == 0;
    const union meta_message message = {.reassert.handles = wire_list_of(&list, count)};
    ck_assert_int_eq(ask_mount(&s->w, m, &(struct delegation_request){.type = MSG_reassert}, &message, NULL),
                     DELEGATION_PASS);
    drain(&s->w, m);
    require(&s->w, send_to(s, REAL, m, MSG_reassert, message) == 0, "handles are told again");
}

/* Times included, which the witness cannot know. */
static void compare_with_leader(struct sim *s, struct mount *m)
{
    drain(&s->w, m);
    for (const struct thing *t = s->things; t < s->things + s->count; t++) {
        const struct delegation_node *n = delegation_node_find(m->own, t->inode[REAL]);
        const struct rec_attr *a = &s->w.rigs[REAL].q.response.getattr.attr;
        if (n)
            require(&s->w,
                    send_to(s, REAL, m, MSG_getattr, (union meta_message){.getattr.inode = t->inode[REAL]}) == 0 &&
                        same_attr(a, &n->attr) && a->atime_ns == n->attr.atime_ns && a->mtime_ns == n->attr.mtime_ns &&
                        a->ctime_ns == n->attr.ctime_ns && a->btime_ns == n->attr.btime_ns,
                    "the leader has what the mount has");
    }
}

static void make_trouble(struct sim *s, struct mount *m)
{
    struct world *w = &s->w;
    switch (roll(w, 12)) {
    case 0:
        fail_over(w);
        for (int k = 0; k < MOUNTS; k++)
            reassert_files(s, &w->mounts[k], &s->users[k]);
        break;
    case 1: m->response.n = 0; break;
    case 2:
        if (m->older.n)
            execute_changes(w, &m->older);
        break;
    case 3: delegation_tick(m->own, w->now_ns += roll(w, 4) * NS_PER_S); break;
    case 4: w->rigs[REAL].wall_ns += 7200 * NS_PER_S; break;
    case 6:
    case 5: compare_with_leader(s, m); break;
    default: rig_flush(&w->rigs[REAL]);
    }
}

/* The host sleeps, and then sends a log that lacks a change. */
static void end_badly(struct sim *s, struct mount *m)
{
    struct world *w = &s->w;
    struct msg_changes changes;
    for (const struct thing *t = s->things; t < s->things + s->count; t++) {
        struct curvine_request q = {.op = CURVINE_GETATTR, .inode = t->inode[REAL]};
        require(w, delegation_lookup(m->own, &q, w->now_ns + 2 * NS_PER_S) != DELEGATION_SERVED,
                "no answer without a leader");
    }
    m->own->logged++;
    delegation_return(m->own, META_ROOT);
    ck_ok(delegation_next_message(m->own, w->now_ns, &changes));
    ck_ok(rig_send(&w->rigs[REAL], MSG_changes, &changes));
    require(w, w->rigs[REAL].q.response.changes.ended == CV_SLOT_BAD, "a gap ends the session");
}

/* Returns the rule that broke, or NULL. */
static const char *simulate(uint64_t seed)
{
    struct sim *s cleanup(freep) = calloc(1, sizeof(*s));
    struct world *w = &s->w;
    world_init(w, seed);
    s->things[s->count++] = (struct thing){{w->top[REAL], w->top[WITNESS]}, S_IFDIR};
    s->uid = roll(w, 2);
    for (enum side side = REAL; seed % 2 && side < SIDES;
         side++) { /* never reached, but its budgets make changes wait */
        ck_ok(SEND(&w->rigs[side], quota_set, .inode = w->top[side], .flags = QUOTA_FILES, .files_limit = STEPS / 4));
        rig_commit(&w->rigs[side]);
    }
    uint32_t second_rare = 2 + roll(w, 40);
    for (int step = 0; step < STEPS && !w->broken; step++, w->now_ns += NS_PER_MS) {
        uint32_t k = roll(w, second_rare) == 0, what = roll(w, 100);
        if (what < 55)
            move_request(s, &w->mounts[k], &s->users[k]);
        else if (what < 88)
            move_message(w, &w->mounts[roll(w, 4) == 0]);
        else if (what < 96)
            deliver_calls(w, &w->mounts[roll(w, MOUNTS)]);
        else
            make_trouble(s, &w->mounts[k]);
    }
    for (struct mount *m = w->mounts; m < w->mounts + MOUNTS; m++) {
        compare_with_leader(s, m);
        end_badly(s, m);
    }
    for (const struct thing *t = s->things; t < s->things + s->count; t++)
        if (SEND(&w->rigs[WITNESS], getattr, .inode = t->inode[WITNESS]) == 0 &&
            w->rigs[WITNESS].q.response.getattr.attr.nlink)
            require(w,
                    SEND(&w->rigs[REAL], getattr, .inode = t->inode[REAL]) == 0 &&
                        same_answer(MSG_getattr, &w->rigs[REAL].q.response, &w->rigs[WITNESS].q.response),
                    "both end alike");
    if (seed % 2 && SEND(&w->rigs[REAL], quota_get, .inode = w->top[REAL]) == 0 &&
        SEND(&w->rigs[WITNESS], quota_get, .inode = w->top[WITNESS]) == 0)
        require(w,
                w->rigs[REAL].q.response.quota_get.quota.directories ==
                    w->rigs[WITNESS].q.response.quota_get.quota.directories,
                "both count alike");
    world_fini(w);
    return w->broken;
}

static void holds_with(const char *bounds)
{
    uint64_t seeds = amount_from("OWN_SEEDS", SEEDS);
    ck_ok(bounds_lower(bounds));
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        const char *broken = simulate(seed);
        ck_assert_msg(!broken, "seed %llu: %s", (unsigned long long)seed, broken);
    }
    ck_assert_uint_gt(answered_early, seeds * 20);
}

TEST_TIMEOUT(every_response_is_the_one_that_a_leader_would_give, 300)
{
    holds_with("own_log_bytes=131072");
}

TEST_TIMEOUT(every_response_is_the_one_that_a_leader_would_give_with_tiny_bounds, 300)
{
    holds_with("own_bytes=4096,own_changes=3,own_message_changes=2,meta_own_ids=2,own_idle_ms=100");
}

TEST_TIMEOUT(each_mutant_is_caught, 300)
{
    for (mutant = SOUND + 1; mutant < MUTANTS; mutant++)
        for (uint64_t seed = 1; !simulate(seed); seed++)
            ck_assert_msg(seed < 300, "mutant %d lives", mutant);
}
