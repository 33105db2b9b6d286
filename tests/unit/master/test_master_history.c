/* SPDX-License-Identifier: Apache-2.0 */
/* The history of a running master: the paths of removals, floods, its bounds, and damage. */
#include "tests/unit/master/master_test.h"

#include <sys/stat.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "wire/membership.h"
#include "wire/record.h"

static struct cluster k;
static uint32_t uid, damaged;

static void begin(const char *bounds)
{
    if (bounds)
        ck_ok(bounds_lower(bounds));
    uid = 0;
    cluster_init(&k);
    k.options.history_ms = 3600000;
    cluster_start(&k);
}

static void restart(void)
{
    caller_free(k.c);
    master_free(k.master);
    cluster_start(&k);
}

static struct rec_op_head head(void)
{
    struct rec_op_head h = head_of(k.c, 0);
    h.uid = uid;
    return h;
}

#define DO(type, ...) ck_ok(finish(ask(k.c, MSG_##type, &(struct msg_##type){head(), __VA_ARGS__})))

static uint64_t make_directory(uint64_t parent, const char *name)
{
    struct msg_mkdir_response made;
    struct asked *a = ask(k.c, MSG_mkdir, &(struct msg_mkdir){head(), parent, text_of(name), 0777});
    ck_ok(asked_wait(a));
    ck_ok(msg_mkdir_response_decode(a->body, a->n, &made));
    asked_free(a);
    return made.attr.inode;
}

static void make_file(uint64_t parent, const char *name)
{
    DO(mknod, parent, text_of(name), S_IFREG | 0644);
}

static void make_and_remove(uint64_t parent, int number)
{
    char name[16];
    snprintf(name, sizeof(name), "f%d", number);
    make_file(parent, name);
    DO(unlink, parent, text_of(name));
}

static int by_time(const void *a, const void *b)
{
    const struct rec_history_entry *x = a, *y = b;
    return (x->wall_ns > y->wall_ns) - (x->wall_ns < y->wall_ns);
}

/* A line for each entry, oldest first. *ret_names: the sum of their counts. */
static const char *removals(uint64_t *ret_names)
{
    static char lines[1 << 16];
    static struct rec_history_entry entries[1024];
    struct msg_slow_log_response answer;
    struct asked *a = ask(k.c, MSG_slow_log, &(struct msg_slow_log){.stream = HISTORY_REMOVALS});
    size_t count = 0, n = 0;
    ck_ok(asked_wait(a));
    ck_ok(msg_slow_log_response_decode(a->body, a->n, &answer));
    ck_assert_uint_lt(answer.entries.count, array_size(entries));
    rec_for_each (history_entry, e, &answer.entries)
        entries[count++] = e;
    qsort(entries, count, sizeof(*entries), by_time);
    lines[0] = '\0';
    for (const struct rec_history_entry *e = entries; e < entries + count; e++) {
        n += (size_t)snprintf(lines + n, sizeof(lines) - n, TEXT_FMT " " TEXT_FMT "%s" TEXT_FMT "\n", TEXT_ARG(e->op),
                              TEXT_ARG(e->path), e->new_path.n ? " " : "", TEXT_ARG(e->new_path));
        if (ret_names)
            *ret_names += e->count;
    }
    damaged = answer.damaged;
    asked_free(a);
    return lines;
}

static struct wire_list pages(struct asked **ret_asked)
{
    struct msg_record_list_response answer;
    *ret_asked = ask(k.c, MSG_record_list, &(struct msg_record_list){.kind = RECORD_HISTORY});
    ck_ok(asked_wait(*ret_asked));
    ck_ok(msg_record_list_response_decode((*ret_asked)->body, (*ret_asked)->n, &answer));
    return answer.records;
}

static uint32_t bytes_of_removals(void)
{
    struct asked *a;
    const struct wire_list all = pages(&a);
    uint32_t bytes = 0;
    rec_for_each (record, r, &all)
        bytes += r.key.p[0] == HISTORY_REMOVALS ? r.value.n : 0;
    asked_free(a);
    return bytes;
}

TEST(a_removal_has_the_path_of_its_moment_and_outlives_the_master)
{
    static const char expected[] = "remove /a/tmp/x\nreplace /a/tmp/y /a/z\nrename /a/tmp /a/final\nrename /a /b\n"
                                   "remove /b/final\n";
    begin(NULL);
    const uint64_t a = make_directory(META_ROOT, "a"), tmp = make_directory(a, "tmp");
    make_file(tmp, "x");
    make_file(tmp, "y");
    make_file(a, "z");
    DO(unlink, tmp, TEXT("x"));
    DO(rename, tmp, TEXT("y"), a, TEXT("z"));
    DO(rename, a, TEXT("tmp"), a, TEXT("final"));
    DO(rename, META_ROOT, TEXT("a"), META_ROOT, TEXT("b"));
    DO(rmdir, a, TEXT("final"));
    ck_assert_int_eq(unlink_name(k.c, "never"), -ENOENT);
    restart();
    ck_assert_str_eq(removals(NULL), expected);
    cluster_fini(&k);
}

TEST_TIMEOUT(a_flood_is_counted_and_leaves_the_removals_of_others, 60)
{
    uint64_t names = 0;
    begin("history_bytes=32768,history_notes=8,history_burst=4");
    const uint64_t top = make_directory(META_ROOT, "top"), one = make_directory(top, "one"),
                   two = make_directory(top, "two");
    make_and_remove(top, 0);
    removals(NULL);
    uid = 1000;
    for (int i = 0; i < 400; i++) {
        make_and_remove(i % 2 ? one : two, i);
        if (i == 3) /* this spends the burst, even if the rest fits into one turn */
            removals(NULL);
    }
    const char *lines = removals(&names);
    ck_assert_msg(strstr(lines, "remove /top/f0\n") == lines && strstr(lines, "several /top\n"), "%s", lines);
    ck_assert_uint_eq(names, 401);
    ck_assert_uint_lt(bytes_of_removals(), 4096);
    cluster_fini(&k);
}

TEST(a_tree_that_one_request_removes_is_one_entry)
{
    uint64_t names = 0;
    begin("history_notes=8");
    const uint64_t top = make_directory(META_ROOT, "top"), tree = make_directory(top, "tree");
    for (char name[] = "a"; name[0] <= 'z'; name[0]++)
        make_file(make_directory(tree, name), "file");
    DO(remove_below, top);
    ck_assert_str_eq(removals(&names), "remove /top/tree\n");
    ck_assert_uint_eq(names, 53);
    cluster_fini(&k);
}

TEST_TIMEOUT(the_oldest_pages_go_when_it_is_full_and_all_go_with_time, 60)
{
    begin("history_bytes=32768");
    for (int i = 0; i < 400; i++) {
        make_and_remove(META_ROOT, i);
        if (i % 20 == 19)
            removals(NULL);
    }
    const char *lines = removals(NULL);
    ck_assert_msg(!strstr(lines, "/f0\n") && strstr(lines, "/f399\n"), "%s", lines);
    ck_assert_uint_le(bytes_of_removals(), 16384 + 8192);
    k.options.history_ms = 1;
    make_and_remove(META_ROOT, 400);
    until(bytes_of_removals() == 0);
    cluster_fini(&k);
}

TEST(a_history_that_is_off_notes_no_removal)
{
    begin(NULL);
    k.options.history_ms = 0;
    make_and_remove(META_ROOT, 1);
    k.options.history_ms = 3600000;
    make_and_remove(META_ROOT, 2);
    ck_assert_str_eq(removals(NULL), "remove /f2\n");
    cluster_fini(&k);
}

TEST(damaged_pages_are_counted_and_the_rest_is_served)
{
    uint8_t key[9] = {HISTORY_REMOVALS};
    begin(NULL);
    make_and_remove(META_ROOT, 1);
    put_be64(key + 1, 5);
    DO(record_put, RECORD_HISTORY, {(const char *)key, sizeof(key)}, TEXT("\1\xff\xff\xff\xff no list"));
    put_be64(key + 1, UINT64_MAX);
    DO(record_put, RECORD_HISTORY, {(const char *)key, sizeof(key)}, TEXT(""));
    DO(record_put, RECORD_HISTORY, TEXT("no key of a page"), TEXT("x"));
    restart();
    make_and_remove(META_ROOT, 2);
    ck_assert_str_eq(removals(NULL), "remove /f1\nremove /f2\n");
    ck_assert_uint_eq(damaged, 2);
    ck_assert_int_eq(finish(ask(k.c, MSG_slow_log, &(struct msg_slow_log){.stream = HISTORY_STREAMS})), -EINVAL);
    cluster_fini(&k);
}
