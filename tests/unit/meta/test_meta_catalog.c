/* SPDX-License-Identifier: Apache-2.0 */
/* What the leader gives to catalogs, and what it owes their holders. */
#include <fcntl.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/log.h"
#include "client/cache/client_catalog.h"
#include "tests/unit/meta/meta_rig.h"
#include "wire/catalog.h"

static struct rig g;
static struct leases table;
static uint64_t top;

static struct leases *lock(void *arg, uint64_t *ret_now_ns)
{
    *ret_now_ns = g.as_of_ns;
    return &table;
}

static void unlock(void *arg)
{
}

static void due(struct lease_holder *h, bool urgent)
{
}

static uint64_t renew_session(void)
{
    return leases_renew(&table, g.head.session, LISTENS_LEASES, &table, g.as_of_ns);
}

static void begin_in_mode(uint8_t mode)
{
    rig_init(&g, &(struct meta_options){.lease_ms = 3000, .session_ms = 60000});
    ck_assert_int_eq(SEND(&g, attachment_add, .parent = META_ROOT, .name = TEXT("m"), .path = TEXT("/m"),
                          .uri = TEXT("s3://b"), .mode = mode),
                     0);
    top = g.q.response.attachment_add.attr.inode;
    rig_commit(&g);
    g.as_of_ns = 1000 * NS_PER_S;
    ck_assert_int_eq(leases_init(&table, 3000, due), 0);
    meta_on_leases(g.m, &(struct meta_lease_lock){lock, unlock});
}

static void begin(void)
{
    begin_in_mode(ATTACHMENT_CACHE);
}

static void end(void)
{
    rig_fini(&g);
    leases_fini(&table);
}

/* Returns the inode of the first name. */
static uint64_t list_all(uint64_t directory, struct meta_import_name *names, uint32_t count)
{
    struct meta_import what = {.directory = directory,
                               .requested_ns = ++g.as_of_ns,
                               .names = names,
                               .count = count,
                               .complete = true,
                               .total = count};
    meta_request_reset(&g.q);
    meta_request_import(&g.q, &what);
    ck_assert_int_eq(rig_run(&g, &g.q), 0);
    rig_commit(&g);
    ck_assert_int_eq(SEND(&g, lookup, .parent = directory, .name = names->name), 0);
    return g.q.response.lookup.attr.inode;
}

static uint64_t list(uint64_t directory, struct meta_import_name name)
{
    return list_all(directory, &name, 1);
}

static uint64_t list_file(uint64_t directory, uint64_t size)
{
    return list(directory, (struct meta_import_name){.name = TEXT("f"), .size = size});
}

static uint32_t entries_in_page(uint64_t inode)
{
    const uint64_t holder = renew_session();
    ck_assert_int_eq(SEND(&g, catalog_page, .inode = inode), 0);
    ck_assert_uint_eq(g.q.response.catalog_page.holder, holder);
    return g.q.response.catalog_page.entries.count;
}

/* Returns the first. */
static uint64_t list_directories(uint64_t parent, uint32_t count)
{
    static char texts[CATALOG_PAGE_INODES][12];
    static struct meta_import_name names[CATALOG_PAGE_INODES];
    for (uint32_t i = 0; i < count; i++) {
        snprintf(texts[i], sizeof(texts[i]), "d%04u", i);
        names[i] = (struct meta_import_name){.name = text_of(texts[i]), .directory = true};
    }
    return list_all(parent, names, count);
}

/* To save time, most sessions fetch only the short second page. A lease covers all pages. */
TEST(three_thousand_holders_of_a_thousand_directories_take_no_space_in_the_table_and_all_learn_of_a_change)
{
    begin();
    const uint64_t directory = list_directories(list_directories(top, 1000), CATALOG_PAGE_INODES - 1000);
    const uint64_t file = list_file(directory, 1);
    for (unsigned i = 0; i < 3000; i++) {
        rig_open_session(&g, 1);
        ck_assert(i % 100 || entries_in_page(top) >= 1000);
        ck_assert_uint_ge(entries_in_page(file), 1);
    }
    ck_assert_uint_eq(table.directories.bytes + table.names.bytes, 0);
    list_file(directory, 2);
    unsigned told = 0;
    list_for_each (e, &table.all_holders) {
        const struct lease_holder *h = list_entry(e, struct lease_holder, of_all);
        const struct wire_list notices = wire_list_of(&h->queue, h->queued);
        rec_for_each (notice, n, &notices)
            told += n.kind == NOTICE_CATALOG_NAME && n.inode == file && !n.name.n;
    }
    ck_assert_uint_eq(told, 3000);
    end();
}

#define MOUNTS      3000
#define DIRECTORIES 1000
#define ASKERS      10 /* mounts that send the requests of the one catalog, which stands for all. MOUNTS takes long */

static struct {
    uint64_t sessions[MOUNTS], holders[MOUNTS], first, requests;
    struct client_catalog *catalog;
} crowd;

static void list_crowd_again(void)
{
    fresh_note(&g.m->listed, top, g.as_of_ns);
    for (uint64_t i = 0; i < DIRECTORIES; i++)
        fresh_note(&g.m->listed, crowd.first + i, g.as_of_ns);
}

static void renew_crowd(void)
{
    struct buf all cleanup(buf_fini) = {}, uses cleanup(buf_fini) = {};
    client_catalog_begin_renewal(crowd.catalog, g.as_of_ns, &all);
    const struct rec_catalog_use *use = (const void *)all.p;
    const uint32_t count = (uint32_t)(all.n / sizeof(*use));
    for (uint32_t i = 0; i < count; i++)
        rec_catalog_use_append(&uses, &use[i]);
    for (unsigned i = 0; i < ASKERS; i++, crowd.requests++) {
        g.head.session = crowd.sessions[i];
        ck_assert_int_eq(SEND(&g, catalog_renew, .directories = wire_list_of(&uses, count)), 0);
        ck_assert_uint_eq(g.q.response.catalog_renew.holder, crowd.holders[i]);
    }
    client_catalog_put_renewal(crowd.catalog, &g.q.response.catalog_renew, g.as_of_ns);
    client_catalog_end_renewal(crowd.catalog, g.as_of_ns);
    if (g.q.catalog_uses.n)
        list_crowd_again();
}

/* Two minutes outlast ordinary leases and max_staleness. Returns the requests of one mount. */
static uint64_t read_in_crowd(unsigned files_a_second)
{
    begin();
    crowd.first = list_directories(top, DIRECTORIES);
    crowd.catalog = client_catalog_new(UINT64_MAX);
    crowd.requests = 0;
    uint64_t last = 0, misses = 0, lost = 0;
    for (uint64_t i = 0; i < DIRECTORIES; i++)
        last = list_file(crowd.first + i, 1);
    for (unsigned i = 0; i < MOUNTS; i++) {
        rig_open_session(&g, 1);
        crowd.sessions[i] = g.head.session;
        crowd.holders[i] = renew_session();
        for (uint64_t page = top / CATALOG_PAGE_INODES; i < ASKERS && page <= last / CATALOG_PAGE_INODES; page++) {
            const uint64_t inode = max(top, page * CATALOG_PAGE_INODES);
            entries_in_page(inode);
            client_catalog_put_page(crowd.catalog, inode, &g.q.response.catalog_page, g.as_of_ns);
        }
    }
    for (unsigned n = 0; n < 120 * files_a_second; n++, g.as_of_ns += NS_PER_S / files_a_second) {
        struct curvine_request q = {.op = CURVINE_LOOKUP, .inode = crowd.first + n % DIRECTORIES, .name = {"f", 1}};
        bool renews;
        for (unsigned i = 0; n % files_a_second == 0 && i < MOUNTS; i++)
            lost += leases_renew(&table, crowd.sessions[i], LISTENS_LEASES, &table, g.as_of_ns) != crowd.holders[i];
        misses += !client_catalog_serve(crowd.catalog, &q, g.as_of_ns, UINT64_MAX, &renews);
        if (renews)
            renew_crowd();
    }
    ck_assert(!misses && !lost && !table.directories.bytes && !table.names.bytes);
    client_catalog_free(crowd.catalog);
    end();
    return crowd.requests / ASKERS;
}

TEST(the_requests_of_catalog_holders_do_not_grow_with_their_read_rate)
{
    ck_assert_uint_le(read_in_crowd(10), 6);
    ck_assert_uint_le(read_in_crowd(10000), 6);
}

TEST(a_page_from_the_database_has_only_names_that_the_caller_may_list)
{
    begin();
    const uint64_t closed =
        list(top, (struct meta_import_name){.name = TEXT("d"), .directory = true, .mode = S_IFDIR | 0711});
    const uint64_t file = list_file(closed, 1);
    rig_flush(&g);
    rig_crash(&g, g.committed);
    meta_on_leases(g.m, &(struct meta_lease_lock){lock, unlock});
    ck_assert_uint_eq(entries_in_page(file), 2);
    ck_assert_uint_eq(g.q.response.catalog_page.directories.count, 0); /* a new leader has listed nothing */
    g.head.uid = g.head.gid = 1234;
    ck_assert_uint_eq(entries_in_page(file), 1);
    ck_assert_int_eq(SEND(&g, catalog_page, .inode = META_ROOT), -EINVAL);
    end();
}

TEST(a_replaced_file_stays_for_its_readers_as_long_as_a_silent_session)
{
    begin();
    const uint64_t file = list_file(top, 1);
    entries_in_page(file);
    list_file(top, 2);
    rig_purge_all(&g);
    ck_assert_int_eq(SEND(&g, open, .inode = file), -ESTALE);
    g.head.flags = OP_WAS_OPEN;
    ck_assert_int_eq(SEND(&g, open, .inode = file), 0);
    const uint64_t handle = g.q.response.open.handle;
    ck_assert_int_eq(SEND(&g, close, .inode = file, .handle = handle), 0);
    for (unsigned minutes = 1; minutes <= 2; minutes++) {
        g.wall_ns += 60 * NS_PER_S;
        meta_catalog_tick(g.m, g.wall_ns);
        rig_purge_all(&g);
        ck_assert_int_eq(SEND(&g, layout, .inode = file), minutes == 1 ? 0 : -ESTALE);
    }
    end();
}

/* Returns the file, which a page has given out. */
static uint64_t begin_removal(void)
{
    begin_in_mode(ATTACHMENT_FS);
    const uint64_t file = list_file(top, 1);
    ck_assert_uint_eq(entries_in_page(file), 1);
    ck_assert_uint_eq(g.q.response.catalog_page.recalled, 0);
    g.head.flags = OP_NO_TRASH;
    ck_assert_int_eq(SEND(&g, unlink, .parent = top, .name = TEXT("f")), -CV_OWNED);
    return file;
}

static void answer_recall(void)
{
    struct lease_holder *h = leases_holder(&table, g.head.session);
    leases_acknowledge(&table, h, h->notified);
}

TEST(a_removal_waits_until_the_holders_have_responded)
{
    const uint64_t file = begin_removal();
    ck_assert_int_eq(SEND(&g, unlink, .parent = top, .name = TEXT("f")), -CV_OWNED);
    answer_recall();
    ck_assert_int_eq(SEND(&g, unlink, .parent = top, .name = TEXT("f")), 0);
    ck_assert_int_eq(SEND(&g, layout, .inode = file), -ESTALE);
    end();
}

TEST(a_removal_waits_one_lease_for_a_silent_holder_which_can_still_report_its_open_file)
{
    const uint64_t file = begin_removal();
    g.as_of_ns += table.session_ns;
    ck_assert_int_eq(SEND(&g, unlink, .parent = top, .name = TEXT("f")), 0);
    g.head.flags = OP_WAS_OPEN;
    ck_assert_int_eq(SEND(&g, open, .inode = file), 0);
    end();
}

TEST(a_recalled_group_comes_back_after_a_rest)
{
    const uint64_t file = begin_removal();
    answer_recall();
    entries_in_page(file);
    ck_assert_uint_eq(g.q.response.catalog_page.recalled, catalog_group_bit(file));
    g.as_of_ns += LEASE_TERM_MS * NS_PER_MS;
    entries_in_page(file);
    ck_assert_uint_eq(g.q.response.catalog_page.recalled, 0);
    ck_assert(list_empty(&table.recalls));
    end();
}

/* ---- singles ---- */

static bool opens_as_read(uint64_t file, uint32_t flags, enum catalog_single_use use)
{
    renew_session();
    ck_assert_int_eq(SEND(&g, open, .head = g.head, .inode = file, .flags = flags, .single = use), 0); /* no sequence */
    const struct msg_open_response *a = &g.q.response.open;
    ck_assert(g.q.op_class == META_READ ? a->single.count == 1 && !a->handle : a->handle && !a->single.count);
    return g.q.op_class == META_READ;
}

TEST(an_unchanged_object_opens_as_a_read_for_those_who_may_read_it)
{
    begin();
    const uint64_t file = list(top, (struct meta_import_name){.name = TEXT("f"), .size = 1, .mode = S_IFREG | 0600});
    ck_assert(opens_as_read(file, O_RDONLY, SINGLE_READ_ONLY) && !opens_as_read(file, O_RDONLY, SINGLE_NONE));
    ck_assert_int_eq(SEND(&g, lookup, .parent = top, .name = TEXT("f"), .single = SINGLE_READ_ONLY), 0);
    ck_assert_uint_eq(g.q.response.lookup.single.count, 1);
    g.head.uid = g.head.gid = 1234;
    ck_assert_int_eq(SEND(&g, open, .head = g.head, .inode = file, .single = SINGLE_ANY), -EACCES);
    ck_assert_int_eq(SEND(&g, lookup, .parent = top, .name = TEXT("f"), .single = SINGLE_ANY), 0);
    ck_assert_uint_eq(g.q.response.lookup.single.count, 0);
    end();
}

TEST(a_writable_object_opens_as_a_read_only_on_request_and_its_removal_then_waits_for_a_recall)
{
    begin_in_mode(ATTACHMENT_FS);
    const uint64_t file = list_file(top, 1);
    ck_assert(!opens_as_read(file, O_RDONLY, SINGLE_READ_ONLY) && opens_as_read(file, O_RDONLY, SINGLE_ANY));
    ck_assert_int_eq(SEND(&g, unlink, .parent = top, .name = TEXT("f")), -CV_OWNED);
    ck_assert(!opens_as_read(file, O_RDONLY, SINGLE_ANY));
    answer_recall();
    ck_assert(!opens_as_read(file, O_RDWR, SINGLE_ANY));
    ck_assert_int_eq(SEND(&g, unlink, .parent = top, .name = TEXT("f")), 0);
    end();
}

TEST(a_client_that_has_opened_few_files_needs_no_handle_for_a_writable_one_that_others_have)
{
    begin_in_mode(ATTACHMENT_FS);
    const uint64_t file = list_file(top, 1);
    ck_assert(opens_as_read(file, O_RDONLY, SINGLE_ANY));
    rig_open_session(&g, 1);
    ck_assert(opens_as_read(file, O_RDONLY, SINGLE_READ_ONLY));
    ck_assert_int_eq(SEND(&g, unlink, .parent = top, .name = TEXT("f")), -CV_OWNED);
    ck_assert(!opens_as_read(file, O_RDONLY, SINGLE_READ_ONLY));
    end();
}

static uint32_t name_lease_ms(const char *name)
{
    renew_session();
    ck_assert_int_eq(SEND(&g, lookup, .parent = top, .name = text_of(name)), 0);
    return g.q.response.lookup.lease_ms;
}

/* max_staleness is 60 s. The directory is listed first, and its parent once more after 30 s. */
TEST(the_name_of_a_directory_is_leased_as_long_as_that_of_a_file_but_not_beyond_its_own_listing)
{
    begin();
    struct meta_import_name names[] = {{.name = TEXT("d"), .directory = true}, {.name = TEXT("f"), .size = 1}};
    list_file(list_all(top, names, array_size(names)), 1);
    ck_assert_uint_eq(name_lease_ms("f"), LEASE_TERM_MS);
    ck_assert_uint_eq(name_lease_ms("d"), LEASE_TERM_MS);
    g.as_of_ns += 30 * NS_PER_S;
    list_all(top, names, array_size(names));
    ck_assert_uint_eq(name_lease_ms("f"), LEASE_TERM_MS);
    ck_assert_uint_lt(name_lease_ms("d"), LEASE_TERM_MS);
    end();
}

/* Returns how many of these opens hand their rows to the apply thread. */
static unsigned installs_of_opens(uint64_t first, unsigned count)
{
    unsigned installs = 0;
    for (uint64_t file = first; file < first + count; file++) {
        tree_forget_node(&g.m->tree, file);
        g.as_of_ns++;
        ck_assert(opens_as_read(file, O_RDONLY, SINGLE_READ_ONLY) && g.q.need_count);
        installs += !g.q.skips_install;
    }
    return installs;
}

TEST(a_full_tree_takes_the_rows_of_few_samples)
{
    static char texts[640][8];
    static struct meta_import_name names[array_size(texts)];
    begin();
    for (unsigned i = 0; i < array_size(names); i++) {
        snprintf(texts[i], sizeof(texts[i]), "f%03u", i);
        names[i] = (struct meta_import_name){.name = text_of(texts[i]), .size = 1};
    }
    const uint64_t first = list_all(top, names, array_size(names));
    rig_flush(&g);
    ck_assert_uint_eq(installs_of_opens(first, array_size(names)), array_size(names));
    g.m->tree.budget = 0;
    for (uint64_t absent = 1 << 20; !tree_is_full(&g.m->tree); absent++)
        tree_put_node(&g.m->tree, absent, false, TEXT(""), 0);
    const unsigned installs = installs_of_opens(first, array_size(names));
    ck_assert(installs > 0 && installs < array_size(names) / 16);
    end();
}

/* ---- rights at workers ---- */

/* Asks for one file as a plain user of a worker's host, with one further group. Does the answer cover the other? */
static bool covers(uint32_t uid, uint32_t group, uint64_t subtree, uint64_t asked, uint64_t other)
{
    uint8_t inode[8], groups[4];
    put_le64(inode, asked);
    put_le32(groups, group);
    g.body.n = 0;
    wire_encode(msg_capability_desc(), &(struct msg_capability){.inodes = {(char *)inode, 8}}, &g.body);
    meta_request_reset(&g.q);
    ck_assert_int_eq(meta_request_decode(&g.q, MSG_capability, g.body.p, g.body.n), 0);
    g.q.rights = (struct meta_rights){.holder = HOLDER_USER(uid), .subtree = subtree};
    g.q.caller = (struct meta_caller){.uid = uid, .gid = uid, .groups = groups, .group_count = 1};
    ck_assert_int_eq(rig_run(&g, &g.q), 0);
    const struct text bits = g.q.response.capability.readable;
    return bits.n && (uint8_t)bits.p[other % CAPABILITY_SPAN / 8] >> other % 8 & 1;
}

/* The first attempt begins a recall. */
#define CHANGE(...)                                                                                                    \
    ck_assert_int_eq(SEND(&g, __VA_ARGS__) ? (g.as_of_ns += table.session_ns, SEND(&g, __VA_ARGS__)) : 0, 0)

TEST(an_authorization_covers_the_private_files_of_its_user_and_no_others)
{
    begin_in_mode(ATTACHMENT_FS);
    struct meta_import_name names[] = {{.name = TEXT("a")}, {.name = TEXT("b"), .mode = S_IFREG | 0640}};
    const uint64_t a = list_all(top, names, 2), b = a + 1;
    entries_in_page(a);
    ck_assert(covers(7, 0, 0, a, b));
    ck_assert(covers(7, 9, 0, a, a) && !covers(7, 9, 0, a, b));
    CHANGE(setattr, .inode = b, .valid = SETATTR_MODE, .mode = 0600);
    ck_assert(covers(7, 0, 0, a, a) && !covers(7, 0, 0, a, b) && !covers(7, 0, 0, b, b));
    end();
}

TEST(an_authorization_covers_no_file_whose_grandparent_has_left_the_subtree)
{
    begin_in_mode(ATTACHMENT_FS);
    const uint64_t team = list_directories(top, 2), first = list_directories(team, 2);
    const uint64_t stays = list_file(first, 1), leaves = list_file(list_directories(first + 1, 1), 1);
    const uint64_t outside = list_file(team + 1, 1);
    entries_in_page(stays);
    ck_assert(covers(7, 7, 0, stays, outside));
    ck_assert(covers(7, 7, team, stays, leaves) && !covers(7, 7, team, stays, outside));
    CHANGE(rename, .parent = team, .name = TEXT("d0001"), .new_parent = top, .new_name = TEXT("away"));
    ck_assert(covers(7, 7, team, stays, stays) && !covers(7, 7, team, stays, leaves));
    end();
}

static unsigned warnings;

static void count_warning(enum log_level level, const char *line)
{
    warnings += strstr(line, "master.memory_bytes") != NULL;
}

TEST(a_full_table_of_rights_starts_again_once_and_then_names_its_option)
{
    ck_assert_int_eq(bounds_lower("meta_readable_spans=2"), 0);
    begin();
    log_set_level(LOG_LEVEL_WARN);
    log_set_sink(count_warning);
    const uint64_t file = list_file(top, 1);
    entries_in_page(file);
    for (uint32_t uid = 1; uid < 9; uid++) {
        ck_assert_int_eq(covers(uid, uid, 0, file, file), uid != 3 && uid < 6);
        ck_assert(g.q.response.capability.rights.p[0] & FILE_READ);
        ck_assert_uint_eq(warnings, uid >= 6);
    }
    end();
}

/* ---- paths for tickets ---- */

static struct catalog_state state_of(const char *path)
{
    renew_session();
    g.head.flags = OP_FOR_TICKET;
    ck_assert_int_eq(SEND(&g, walk, .start = META_ROOT, .path = text_of(path)), 0);
    g.head.flags = 0;
    const struct catalog_state s = catalog_state_decode(g.q.response.walk.target.p, g.q.response.walk.target.n);
    ck_assert(s.attachment_state && s.directory_state);
    return s;
}

TEST(a_changed_file_outdates_the_tickets_of_its_directory_and_any_number_of_loaders_keep_their_lease)
{
    begin();
    const uint64_t first = list_directories(top, 2);
    list_file(first, 1);
    list_file(first + 1, 1);
    const struct catalog_state a = state_of("m/d0000/f"), b = state_of("m/d0001/f");
    for (unsigned i = 0; i < 100; i++) {
        rig_open_session(&g, 1);
        ck_assert_uint_eq(state_of("m/d0000/f").attachment_state, a.attachment_state);
    }
    ck_assert_uint_eq(table.directories.bytes + table.names.bytes, 0);
    list_file(first, 2);
    list_for_each (e, &table.all_holders)
        ck_assert(list_entry(e, struct lease_holder, of_all)->queued);
    ck_assert_uint_ne(state_of("m/d0000/f").directory_state, a.directory_state);
    ck_assert_uint_eq(state_of("m/d0001/f").directory_state, b.directory_state);
    ck_assert_uint_ne(state_of("m/d0001/f").attachment_state, b.attachment_state);
    end();
}

/* All zero: it gets none. */
static struct catalog_state renewed(const char *path)
{
    struct buf paths cleanup(buf_fini) = {};
    rec_catalog_path_append(&paths, &(struct rec_catalog_path){TEXT("/m/none/")});
    rec_catalog_path_append(&paths, &(struct rec_catalog_path){text_of(path), 1});
    renew_session();
    ck_assert_int_eq(SEND(&g, catalog_renew, .paths = wire_list_of(&paths, 2)), 0);
    struct catalog_state s = {};
    rec_for_each (catalog_path_state, e, &g.q.response.catalog_renew.states) {
        ck_assert_uint_eq(e.index, 1);
        s = catalog_state_decode(e.state.p, e.state.n);
    }
    return s;
}

TEST(a_renewal_gives_the_states_of_a_walk_while_the_path_is_fresh_and_the_caller_may_pass)
{
    begin();
    list_file(list(top, (struct meta_import_name){.name = TEXT("d"), .directory = true, .mode = S_IFDIR | 0744}), 1);
    const struct catalog_state s = renewed("/m/d/"), walked = state_of("m/d/f");
    ck_assert(s.directory_state == walked.directory_state && s.attachment_state == walked.attachment_state);
    ck_assert(!renewed("/m/d/f/").directory && !renewed("/m/d/../d/").directory && !renewed("/").attachment_state);
    g.as_of_ns = s.until_ns - NS_PER_S;
    ck_assert(renewed("/m/d/").until_ns == s.until_ns && g.q.catalog_uses.n);
    g.as_of_ns = s.until_ns + NS_PER_S;
    ck_assert_uint_eq(renewed("/m/d/").until_ns, s.until_ns);
    ck_assert_int_eq(SEND(&g, walk, .start = META_ROOT, .path = TEXT("m/d/f")), -CV_NOT_LISTED);
    g.head.uid = g.head.gid = 1234;
    ck_assert(renewed("/m/").directory && !renewed("/m/d/").directory);
    end();
}

/* Returns the notices about inodes that our session gets. */
static unsigned import_alone(struct meta_import_name name)
{
    struct meta_import what = {.directory = top, .requested_ns = ++g.as_of_ns, .names = &name, .count = 1};
    const uint64_t before = table.stamp;
    meta_request_reset(&g.q);
    meta_request_import(&g.q, &what);
    ck_assert_int_eq(rig_run(&g, &g.q), 0);
    rig_commit(&g);
    const struct lease_holder *h = leases_holder(&table, g.head.session);
    const struct wire_list notices = wire_list_of(&h->queue, h->queued);
    unsigned told = 0;
    rec_for_each (notice, n, &notices)
        told += n.stamp > before && n.kind != NOTICE_NAME;
    return told;
}

TEST(a_listing_that_only_finds_and_confirms_names_outdates_no_entry)
{
    begin();
    renew_session();
    import_alone((struct meta_import_name){.name = TEXT("f"), .size = 1, .unchecked = true});
    ck_assert_uint_eq(entries_in_page(top), 0);
    ck_assert_int_eq(SEND(&g, catalog_page, .inode = top, .flags = CATALOG_UNCHECKED), 0);
    ck_assert_uint_eq(g.q.response.catalog_page.entries.count, 1);
    ck_assert_uint_eq(import_alone((struct meta_import_name){.name = TEXT("e"), .size = 1}), 0);
    ck_assert_uint_eq(import_alone((struct meta_import_name){.name = TEXT("f"), .size = 1}), 0);
    ck_assert_uint_eq(entries_in_page(top), 2);
    ck_assert_uint_ge(import_alone((struct meta_import_name){.name = TEXT("f"), .size = 2}), 2);
    end();
}

TEST(a_listing_outdates_a_path_by_new_rights_but_not_by_new_names)
{
    begin();
    struct meta_import_name names[] = {{.name = TEXT("d"), .directory = true, .mode = S_IFDIR | 0755},
                                       {.name = TEXT("e")}};
    list_file(list_all(top, names, 1), 1);
    const uint64_t state = state_of("m/d/f").attachment_state;
    list_all(top, names, 2);
    ck_assert_uint_eq(state_of("m/d/f").attachment_state, state);
    names->mode = S_IFDIR | 0700;
    list_all(top, names, 2);
    ck_assert_uint_ne(state_of("m/d/f").attachment_state, state);
    end();
}

TEST(a_second_change_waits_for_a_loader_too_and_later_ones_do_not)
{
    begin_in_mode(ATTACHMENT_FS);
    const uint64_t file = list_file(top, 1), loader = g.head.session;
    state_of("m/f");
    rig_open_session(&g, 1);
    for (uint32_t i = 0; i < 3; i++, g.as_of_ns += 2 * NS_PER_S) {
        leases_renew(&table, loader, LISTENS_LEASES, &table, g.as_of_ns);
        ck_assert_int_eq(SEND(&g, setattr, .inode = file, .valid = SETATTR_MODE, .mode = 0600 + i), 0);
        ck_assert_int_eq(leases_settled(&table, &g.q.barrier, g.as_of_ns), i == 2);
    }
    end();
}

/* Returns the inode of its object, or 0. */
static uint64_t resolved(const char *name)
{
    struct buf paths cleanup(buf_fini) = {};
    uint64_t inode = 0;
    rec_catalog_path_append(&paths, &(struct rec_catalog_path){TEXT("/m/"), 1, text_of(name)});
    renew_session();
    ck_assert_int_eq(SEND(&g, catalog_renew, .paths = wire_list_of(&paths, 1)), 0);
    ck_assert_uint_eq(g.q.response.catalog_renew.states.count, 1);
    rec_for_each (catalog_path_state, e, &g.q.response.catalog_renew.states)
        inode = e.object.inode;
    return inode;
}

TEST(a_renewal_resolves_readable_objects_from_the_database_and_workers_get_the_rights_to_their_neighbours)
{
    begin();
    struct meta_import_name names[] = {{.name = TEXT("a"), .size = 1},
                                       {.name = TEXT("b"), .size = 1},
                                       {.name = TEXT("c"), .size = 1, .mode = S_IFREG | 0600},
                                       {.name = TEXT("d"), .directory = true}};
    const uint64_t a = list_all(top, names, array_size(names));
    rig_flush(&g);
    rig_crash(&g, g.committed);
    meta_on_leases(g.m, &(struct meta_lease_lock){lock, unlock});
    ck_assert(!covers(7, 7, 0, a, a + 1));
    g.head.uid = g.head.gid = 7;
    ck_assert(resolved("a") == a && !resolved("c") && !resolved("d") && !resolved("none") && !resolved(".."));
    ck_assert(covers(7, 7, 0, a, a + 1) && !covers(7, 7, 0, a, a + 2));
    end();
}
