/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names of a store that changes behind the namespace: what is shown was true at most max_staleness ago, for as long as
 * its lease says. A model remembers what the store had when; a small daemon answers what the core asks, also late and
 * out of order.
 */
#include "tests/unit/amount.h"
#include "tests/unit/meta/meta_rig.h"

#include "wire/objects.h"

#include "meta/table/meta_fresh.h"

#define MS 1000000ull

/* --- the store, and what it had when ----------------------------------------------------------------------------- */

#define TOP   6
#define BELOW 3
#define PATHS (TOP * (BELOW + 1)) /* "n0", "n0/x0", "n0/x1" ... */

enum { NOTHING = 0, DIRECTORY = -1 }; /* else the version of a file, which is its size */

struct moment {
    uint64_t from_ns;
    int state;
};

struct world {
    struct rig g;
    struct prng prng;
    uint64_t now_ns, staleness_ns, top, seed;
    uint32_t attachment;
    int version;
    struct moment *past[PATHS];
    uint32_t moments[PATHS];
    int shown[PATHS]; /* the newest version that anybody saw since the name was last made */
    struct late {
        struct meta_import what;
        struct meta_import_name names[TOP];
        char texts[TOP][12];
        uint64_t total;
        bool listing, there[TOP];
        const char *prefix;
    } late[4]; /* answers of the store that are on their way; some overtake others */
    uint32_t late_count;
};

static uint32_t path_of(uint32_t top, uint32_t below)
{
    return top * (BELOW + 1) + below; /* below 0: the name itself */
}

static int state_of(const struct world *w, uint32_t path)
{
    return w->past[path][w->moments[path] - 1].state;
}

static void set_state(struct world *w, uint32_t path, int state)
{
    w->past[path] = realloc(w->past[path], (w->moments[path] + 1) * sizeof(struct moment));
    w->past[path][w->moments[path]++] = (struct moment){w->now_ns, state};
    if (state <= 0)
        w->shown[path] = 0;
}

static void pass(struct world *w)
{
    w->now_ns += (1 + prng_below(&w->prng, 8)) * MS;
}

static void change_store(struct world *w)
{
    uint32_t top = prng_below(&w->prng, TOP), below = 1 + prng_below(&w->prng, BELOW), kind = prng_below(&w->prng, 4);
    if (state_of(w, path_of(top, 0)) == DIRECTORY && kind) {
        uint32_t path = path_of(top, below);
        set_state(w, path, kind == 1 ? NOTHING : ++w->version);
        return;
    }
    int state = kind == 0 ? NOTHING : kind == 1 ? DIRECTORY : ++w->version;
    for (uint32_t i = 1; i <= BELOW; i++)
        set_state(w, path_of(top, i), state == DIRECTORY && i == 1 ? ++w->version : NOTHING);
    set_state(w, path_of(top, 0), state);
}

/* Had the store this at any time from `from` on? */
static bool was_so(const struct world *w, uint32_t path, int state, uint64_t from)
{
    for (uint32_t i = 0; i < w->moments[path]; i++) {
        bool over = i + 1 < w->moments[path] && w->past[path][i + 1].from_ns < from;
        if (!over && w->past[path][i].state == state)
            return true;
    }
    return false;
}

/* --- the daemon -------------------------------------------------------------------------------------------------- */

static uint32_t number_of(struct text name)
{
    return (uint32_t)(name.p[1] - '0');
}

/* The store answers now. */
static void ask_store(struct world *w, const struct meta_unlisted *u, struct late *l)
{
    bool inside = u->key.n > 0;
    uint32_t top = inside ? number_of(u->key) : 0, count = inside ? BELOW : TOP;
    *l = (struct late){.what = {.directory = u->directory, .requested_ns = w->now_ns}, .listing = u->name.n == 0};
    for (uint32_t i = 0; i < count; i++) {
        int state = state_of(w, inside ? path_of(top, i + 1) : path_of(i, 0));
        if (!l->listing && number_of(u->name) != i)
            continue;
        l->there[i] = state != NOTHING;
        if (state == NOTHING && l->listing)
            continue;
        snprintf(l->texts[i], sizeof(l->texts[i]), "%c%u", inside ? 'x' : 'n', i);
        l->names[l->what.count++] = (struct meta_import_name){.name = text_of(l->texts[i]),
                                                              .gone = state == NOTHING,
                                                              .directory = state == DIRECTORY,
                                                              .size = state > 0 ? (uint64_t)state : 0,
                                                              .mtime_ns = 1};
        l->total++;
    }
}

/* A file that is being asked for is written once more. */
static void overwrite(struct world *w, const struct meta_unlisted *u)
{
    uint32_t path = !u->name.n ? 0
                    : u->key.n ? path_of(number_of(u->key), number_of(u->name) + 1)
                               : path_of(number_of(u->name), 0);
    if (state_of(w, path) > 0)
        set_state(w, path, ++w->version);
}

static bool had_listed(void *arg, struct text name)
{
    return ((const struct late *)arg)->there[number_of(name)];
}

static void take_in(struct world *w, struct late *l)
{
    for (uint32_t i = 0, k = 0; i < TOP; i++) /* it may have moved */
        if (l->texts[i][0])
            l->names[k++].name = text_of(l->texts[i]);
    struct meta_request q;
    meta_request_init(&q);
    l->what.names = l->names;
    l->what.complete = l->listing;
    l->what.total = l->total;
    meta_request_import(&q, &l->what);
    int r = rig_run(&w->g, &q);
    ck_assert(r == 0 || r == -ESTALE || r == -ENOTDIR);
    if (r == 0 && l->listing && l->what.more_here) {
        struct meta_import sweep = {
            .directory = l->what.directory, .requested_ns = l->what.requested_ns, .listed = had_listed, .arg = l};
        meta_request_reset(&q);
        meta_request_sweep(&q, &sweep);
        ck_assert_int_eq(rig_run(&w->g, &q), 0);
        ck_assert(sweep.end);
    }
    meta_request_fini(&q);
}

/* Run a request to its end: the store is asked what the core asks for. */
static int finish(struct world *w, int r)
{
    for (int asked = 0; r == -CV_NOT_LISTED; asked++) {
        ck_assert_msg(asked < 20, "seed %lu: asked again and again", w->seed);
        struct late l;
        ask_store(w, &w->g.q.unlisted, &l);
        if (prng_below(&w->prng, 3) == 0)
            change_store(w);
        pass(w);
        if (w->late_count < array_size(w->late) && prng_below(&w->prng, 4) == 0) {
            w->late[w->late_count++] = l; /* it is on its way for longer; another answer comes before it */
            overwrite(w, &w->g.q.unlisted);
            ask_store(w, &w->g.q.unlisted, &l);
            pass(w);
        }
        take_in(w, &l);
        meta_unlisted_requested(&w->g.q);
        r = rig_run(&w->g, &w->g.q);
    }
    return r;
}

/* --- clients ----------------------------------------------------------------------------------------------------- */

static void expect(struct world *w, uint32_t path, int state, uint64_t as_of, uint32_t lease_ms)
{
    uint64_t until = as_of + lease_ms * MS, from = until > w->staleness_ns ? until - w->staleness_ns : 0;
    ck_assert_msg(was_so(w, path, state, from),
                  "seed %lu, at %lu ms: path %u is %d, which the store had not since %lu ms", w->seed,
                  (unsigned long)(w->now_ns / MS), path, state, (unsigned long)(from / MS));
    if (state <= 0 || w->g.options.fresh_slots) /* who forgets may show an older one again, that is not too old */
        return;
    ck_assert_msg(state >= w->shown[path], "seed %lu: path %u is %d again, after %d", w->seed, path, state,
                  w->shown[path]);
    w->shown[path] = state_of(w, path) > 0 ? state : 0;
}

static int state_seen(const struct rec_attr *a)
{
    return S_ISDIR(a->mode) ? DIRECTORY : (int)a->size;
}

static void look_up(struct world *w)
{
    uint32_t top = prng_below(&w->prng, TOP), below = prng_below(&w->prng, BELOW + 1);
    char path[16];
    int n = snprintf(path, sizeof(path), "m/n%u", top);
    if (below)
        snprintf(path + n, sizeof(path) - (size_t)n, "/x%u", below - 1);
    w->g.as_of_ns = w->now_ns;
    int r = finish(w, SEND(&w->g, walk, .start = META_ROOT, .path = text_of(path)));
    const struct msg_walk_response *a = &w->g.q.response.walk;
    if (r == -ENOTDIR || r == -ENOENT)
        expect(w, path_of(top, below), NOTHING, w->g.as_of_ns, 0);
    else
        expect(w, path_of(top, below), state_seen(&a->attr), w->g.as_of_ns, a->lease_ms);
    ck_assert(r == 0 || r == -ENOTDIR || r == -ENOENT);
}

static void list_top(struct world *w)
{
    bool seen[TOP] = {};
    w->g.as_of_ns = w->now_ns;
    ck_assert_int_eq(finish(w, SEND(&w->g, readdir, .inode = w->top, .flags = READDIR_ATTR)), 0);
    const struct msg_readdir_response *a = &w->g.q.response.readdir;
    rec_for_each (dir_entry, e, &a->entries) {
        seen[number_of(e.name)] = true;
        expect(w, path_of(number_of(e.name), 0), state_seen(&e.attr), w->g.as_of_ns, a->lease_ms);
    }
    for (uint32_t i = 0; i < TOP; i++)
        if (!seen[i])
            expect(w, path_of(i, 0), NOTHING, w->g.as_of_ns, a->lease_ms);
}

static void play(uint64_t seed, const char *staleness, uint64_t ms, uint32_t slots)
{
    struct world w = {.seed = seed, .prng = {seed}, .now_ns = 1000 * MS, .staleness_ns = ms * MS};
    struct buf params = {};
    rec_attachment_param_append(&params, &(struct rec_attachment_param){TEXT("max_staleness"), text_of(staleness)});
    rig_init(&w.g, &(struct meta_options){.lease_ms = 30, .fresh_slots = slots});
    w.g.evict_chance = seed % 3 ? 0 : 20;
    ck_assert_int_eq(SEND(&w.g, attachment_add, .parent = META_ROOT, .name = TEXT("m"), .path = TEXT("/m"),
                          .uri = TEXT("s3://b"), .mode = ATTACHMENT_CACHE, .params = wire_list_of(&params, 1)),
                     0);
    w.top = w.g.q.response.attachment_add.attr.inode;
    rig_commit(&w.g);
    for (uint32_t i = 0; i < PATHS; i++)
        set_state(&w, i, NOTHING);
    for (int step = 0; step < 400; step++) {
        pass(&w);
        switch (prng_below(&w.prng, 8)) {
        case 0:
        case 1: change_store(&w); break;
        case 2: list_top(&w); break;
        case 3:
            if (w.late_count)
                take_in(&w, &w.late[--w.late_count]);
            break;
        default: look_up(&w);
        }
        rig_commit(&w.g);
    }
    for (uint32_t i = 0; i < PATHS; i++)
        free(w.past[i]);
    buf_fini(&params);
    rig_fini(&w.g);
}

TEST(meta_fresh_shows_nothing_that_is_older_than_the_attachment_allows)
{
    for (uint64_t seed = 1; seed <= amount(60); seed++) {
        play(seed, "100ms", 100, 0);
        play(seed, "0", 0, 0);
    }
}

TEST(meta_fresh_keeps_its_promise_when_it_forgets_what_was_compared)
{
    for (uint64_t seed = 1; seed <= amount(40); seed++) {
        play(seed, "100ms", 100, 1);
        play(seed, "0", 0, 1);
    }
}

/* --- single rules ------------------------------------------------------------------------------------------------ */

static struct rig g;

static uint64_t attached(const char *staleness)
{
    struct buf params = {};
    rec_attachment_param_append(&params, &(struct rec_attachment_param){TEXT("max_staleness"), text_of(staleness)});
    rig_init(&g, &(struct meta_options){.lease_ms = 1000});
    int r = SEND(&g, attachment_add, .parent = META_ROOT, .name = TEXT("m"), .path = TEXT("/m"), .uri = TEXT("s3://b"),
                 .mode = ATTACHMENT_CACHE, .params = wire_list_of(&params, 1));
    buf_fini(&params);
    return r < 0 ? 0 : g.q.response.attachment_add.attr.inode;
}

static struct meta_import import(uint64_t directory, uint64_t asked_ns, struct meta_import_name name, bool complete)
{
    struct meta_import what = {.directory = directory,
                               .requested_ns = asked_ns,
                               .names = &name,
                               .count = 1,
                               .complete = complete,
                               .total = !name.gone};
    meta_request_reset(&g.q);
    meta_request_import(&g.q, &what);
    ck_assert_int_eq(rig_run(&g, &g.q), 0);
    return what;
}

TEST(meta_fresh_keeps_what_did_not_change_and_removes_what_is_gone)
{
    uint64_t top = attached("1m");
    const struct meta_import_name f = {.name = TEXT("f"), .size = 5, .etag = TEXT("e")};
    import(top, 1000 * MS, f, true);
    g.as_of_ns = 2000 * MS;
    ck_assert_int_eq(look(&g, top, "f"), 0);
    uint64_t inode = g.q.response.lookup.attr.inode;
    ck_assert_uint_eq(g.q.response.lookup.lease_ms, 1000);
    ck_assert_int_eq(look(&g, top, "no"), -ENOENT);
    g.as_of_ns = 60600 * MS; /* 400 ms are left */
    ck_assert_int_eq(look(&g, top, "f"), 0);
    ck_assert_uint_eq(g.q.response.lookup.lease_ms, 400);
    g.as_of_ns = 61001 * MS;
    ck_assert_int_eq(look(&g, top, "f"), -CV_NOT_LISTED);
    ck_assert(g.q.unlisted.known && g.q.unlisted.oldest_ns == 1001 * MS);
    ck_assert_int_eq(look(&g, top, "no"), -CV_NOT_LISTED);
    ck_assert(g.q.unlisted.known);
    ck_assert_int_eq(SEND(&g, readdir, .inode = top), -CV_NOT_LISTED);
    import(top, 61000 * MS, f, false);
    ck_assert(!g.q.changed);
    ck_assert_int_eq(look(&g, top, "f"), 0);
    ck_assert_uint_eq(g.q.response.lookup.attr.inode, inode);
    ck_assert_int_eq(look(&g, top, "no"), -CV_NOT_LISTED); /* only f was looked at */
    g.as_of_ns = 0;
    ck_assert_int_eq(look(&g, top, "no"), -ENOENT); /* the store does not answer */
    struct meta_import gone =
        import(top, 70000 * MS, (struct meta_import_name){.name = TEXT("f"), .gone = true}, false);
    ck_assert_uint_eq(gone.removed, 1);
    ck_assert_int_eq(look(&g, top, "f"), -ENOENT);
    rig_fini(&g);
}

static int look_for_file(uint64_t directory, const char *name)
{
    g.head.flags |= OP_WANTS_FILE;
    const int r = look(&g, directory, name);
    g.head.flags &= ~OP_WANTS_FILE;
    return r;
}

static const struct meta_import_name unchecked = {.name = {"f", 1}, .size = 5, .etag = {"e", 1}, .unchecked = true};

TEST(meta_fresh_lets_only_readers_use_an_unchecked_file)
{
    const uint64_t top = attached("never");
    g.as_of_ns = 1000 * MS;
    ck_assert(look_for_file(top, "f") == -CV_NOT_LISTED && g.q.unlisted.sought == SOUGHT_FILE);
    import(top, 1000 * MS, unchecked, false);
    ck_assert_int_eq(look_for_file(top, "f"), 0);
    const uint64_t inode = g.q.response.lookup.attr.inode;
    ck_assert(look(&g, top, "f") == -CV_NOT_LISTED && g.q.unlisted.sought == SOUGHT_ANY);
    import(top, 900 * MS, (struct meta_import_name){.name = TEXT("f"), .size = 5, .etag = TEXT("e")}, false);
    ck_assert(look(&g, top, "f") == 0 && g.q.response.lookup.attr.inode == inode);
    import(top, 3000 * MS, (struct meta_import_name){.name = TEXT("f"), .size = 6, .unchecked = true}, false);
    ck_assert(look(&g, top, "f") == 0 && g.q.response.lookup.attr.size == 6); /* the name stays checked */
    rig_fini(&g);
}

TEST(meta_fresh_gives_the_name_to_a_directory_in_any_order_of_responses)
{
    for (int head_first = 0; head_first < 2; head_first++) {
        const uint64_t top = attached("1m");
        if (head_first)
            import(top, 2000 * MS, unchecked, false);
        import(top, 1000 * MS, (struct meta_import_name){.name = TEXT("f"), .directory = true}, false);
        if (!head_first)
            import(top, 2000 * MS, unchecked, false);
        ck_assert(look(&g, top, "f") == 0 && S_ISDIR(g.q.response.lookup.attr.mode));
        rig_fini(&g);
    }
}

TEST(meta_fresh_checks_a_witness_that_the_path_passes_through)
{
    const uint64_t top = attached("1m");
    import(top, 1000 * MS, (struct meta_import_name){.name = TEXT("d"), .directory = true}, false);
    ck_assert_int_eq(look(&g, top, "d"), 0);
    const uint64_t d = g.q.response.lookup.attr.inode;
    import(d, 1000 * MS, unchecked, false);
    g.as_of_ns = 70000 * MS;
    g.head.flags |= OP_WANTS_FILE;
    ck_assert_int_eq(SEND(&g, walk, .start = top, .path = TEXT("d/f/below")), -CV_NOT_LISTED);
    ck_assert(g.q.unlisted.directory == d && g.q.unlisted.sought == SOUGHT_KNOWN_FILE);
    meta_unlisted_requested(&g.q);
    struct meta_import what = {.directory = d, .requested_ns = g.as_of_ns, .names = &unchecked, .count = 1};
    struct meta_request other;
    meta_request_init(&other);
    meta_request_import(&other, &what);
    ck_assert_int_eq(rig_run(&g, &other), 0);
    meta_request_fini(&other);
    ck_assert_int_eq(rig_run(&g, &g.q), -CV_NOT_LISTED);
    ck_assert(g.q.unlisted.directory == d && g.q.unlisted.sought == SOUGHT_ANY);
    rig_fini(&g);
}

TEST(meta_fresh_never_refreshes_a_store_that_does_not_change)
{
    uint64_t top = attached("never");
    import(top, 1 * MS, (struct meta_import_name){.name = TEXT("f"), .size = 5}, true);
    g.as_of_ns = 1000000000 * MS;
    ck_assert_int_eq(look(&g, top, "f"), 0);
    ck_assert_int_eq(look(&g, top, "no"), -ENOENT);
    ck_assert_int_eq(SEND(&g, readdir, .inode = top), 0);
    rig_fini(&g);
}

TEST(meta_fresh_refuses_a_staleness_that_is_none)
{
    for (const char *const *s = (const char *const[]){"soon", "", "-1", "1m ", "1e3s", NULL}; *s; s++) {
        ck_assert_msg(attached(*s) == 0, "'%s'", *s);
        ck_assert_int_eq(g.q.error, -EINVAL);
        rig_fini(&g);
    }
}

TEST(the_table_of_times_grows_with_its_inodes_up_to_its_limit)
{
    struct fresh f;
    uint32_t lost = 0;
    ck_assert_int_eq(fresh_init(&f, 1 << 19), 0);
    for (uint64_t inode = 1; inode <= 100000; inode++)
        fresh_note(&f, inode, inode);
    for (uint64_t inode = 1; inode <= 100000; inode++)
        lost += fresh_at(&f, inode) != inode;
    ck_assert_uint_eq(lost, 0);
    ck_assert_uint_eq(f.sets, (1 << 18) / FRESH_WAYS);
    for (uint64_t inode = 100001; inode <= 400000; inode++)
        fresh_note(&f, inode, inode);
    ck_assert_uint_eq(f.sets, (1 << 19) / FRESH_WAYS);
    fresh_fini(&f);
}
