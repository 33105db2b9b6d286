/* SPDX-License-Identifier: Apache-2.0 */
/* The files of the audit log, the slow operations of a process, and the roster: what happens at their bounds. */
#include "tests/unit/unit.h"

#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/bound.h"
#include "base/log.h"
#include "base/slow.h"
#include "master/processes/master_audit.h"
#include "master/processes/master_process_list.h"
#include "wire/membership.h"

static char dir[PATH_MAX];
static struct master_options options = {.dir = dir};
static struct master_audit *audit;

static void audit_start(uint64_t file_bytes)
{
    snprintf(dir, sizeof(dir), "%s", unit_tempdir());
    ck_ok(chdir(dir));
    options.audit_bytes = file_bytes;
    ck_ok(master_audit_start(&options, &audit));
}

static void add(enum audit_file file, int number)
{
    char members[32];
    snprintf(members, sizeof(members), "\"n\":%d", number);
    master_audit_add(audit, file, text_of(members));
}

static const char *tail(enum audit_file file, uint32_t count)
{
    static char copy[1 << 20];
    struct buf texts cleanup(buf_fini) = {};
    struct text lines;
    int r = master_audit_tail(audit, file, count, &texts, &lines);
    snprintf(copy, sizeof(copy), TEXT_FMT, r < 0 ? 0 : (int)lines.n, lines.p);
    return copy;
}

TEST(audit_files_are_rotated_and_refusals_leave_changes_alone)
{
    audit_start(4096);
    add(AUDIT_CHANGES, 7);
    for (int i = 0; i < 300; i++) {
        add(AUDIT_REFUSED, i);
        tail(AUDIT_REFUSED, 1); /* writes it */
    }
    size_t retained = strlen(tail(AUDIT_REFUSED, 1000));
    ck_assert(retained > 4096 && retained < 2 * (4096 + 64));
    const char *two = tail(AUDIT_REFUSED, 2);
    ck_assert(!strstr(two, ":297}") && strstr(two, ":298}\n") && strstr(two, ":299}\n"));
    ck_assert(strstr(tail(AUDIT_CHANGES, 1), "\"n\":7}"));
    master_audit_stop(audit);
}

TEST(audit_lines_are_written_or_counted)
{
    enum { LINES = 3000 };
    ck_ok(bounds_lower("master_audit_bytes=4096"));
    audit_start(1 << 20);
    ck_ok(mkdir("audit", 0700));
    ck_ok(mkdir("audit/refused.log", 0700)); /* so it cannot be written */
    add(AUDIT_REFUSED, 0);
    tail(AUDIT_REFUSED, 1);
    ck_ok(rmdir("audit/refused.log"));
    for (int i = 1; i < LINES; i++)
        add(AUDIT_REFUSED, i);
    long written = 0, lost = 0;
    for (const char *p = tail(AUDIT_REFUSED, 2 * LINES); *p; p++) {
        written += p[0] == 'n' && p[1] == '"';
        lost += *p == '=' ? strtol(p + 1, NULL, 10) : 0;
    }
    ck_assert(lost > 0 && written + lost == LINES);
    master_audit_stop(audit);
}

TEST(audit_line_after_a_torn_one_is_whole)
{
    audit_start(1 << 20);
    add(AUDIT_CHANGES, 1);
    tail(AUDIT_CHANGES, 1);
    ck_ok(truncate("audit/changes.log", 5));
    add(AUDIT_CHANGES, 2);
    ck_assert(strstr(tail(AUDIT_CHANGES, 2), "{\"tim\n{\"time\""));
    master_audit_stop(audit);
}

TEST(slow_operations_beyond_the_rate_are_counted_and_the_oldest_are_dropped)
{
    struct hops hops = {.last_ns = clock_ns() + 1000 * NS_PER_S}; /* in the future, so that the clock plays no part */
    struct slow_op s;
    ck_ok(bounds_lower("slow_waiting=2"));
    log_set_level(LOG_LEVEL_WARN);
    for (int i = 1; i <= SLOW_PER_SECOND + 5; i++)
        slow_log("read", 0, &hops, &(struct slow_subject){}, "%d", i);
    hops_note(&hops, HOP_disk, hops.last_ns + NS_PER_S);
    slow_log("read", -EIO, &hops, &(struct slow_subject){.worker = 7}, "a\033b");
    ck_assert(slow_take(&s) && atoi(s.about) == SLOW_PER_SECOND);
    ck_assert(slow_take(&s) && s.skipped == 5 && s.subject.worker == 7 && s.hops.ns[HOP_disk] == NS_PER_S);
    ck_assert_str_eq(s.about, "a?b");
    ck_assert(!slow_take(&s));
}

TEST(a_long_process_list_requests_fewer_check_ins)
{
    enum { PROCESSES = 1000 };
    static struct process_list_entry *entries[PROCESSES];
    struct buf all cleanup(buf_fini) = {};
    struct master_process_list *r;
    struct wire_list list;
    uint32_t silent = 0;
    ck_ok(master_process_list_new(&r));
    for (uint32_t i = 0; i < PROCESSES; i++)
        ck_ok(master_process_list_check_in(r, &entries[i], &(struct msg_check_in){{.pid = i}}, i ? 60 * NS_PER_S : 0));
    ck_assert_uint_eq(master_process_list_interval_ms(r), 10000);
    ck_ok(master_process_list_processes(r, 0, 61 * NS_PER_S, &all, &list));
    rec_for_each (process, p, &list)
        silent += p.state == PROCESS_SILENT;
    ck_assert(list.count == PROCESSES && silent == 1);
    for (uint32_t i = 0; i < PROCESSES; i++)
        master_process_list_leave(r, entries[i]);
    master_process_list_free(r);
}
