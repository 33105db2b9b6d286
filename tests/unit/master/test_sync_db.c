/* SPDX-License-Identifier: Apache-2.0 */
/* sync.db, read as an administrator reads it. */
#include "tests/unit/unit.h"

#include <sqlite3.h>
#include <stdio.h>

#include "base/bound.h"
#include "base/cleanup.h"
#include "master/writeback/sync_db.h"
#include "wire/writeback_flags.h"

static const char *query(const char *sql)
{
    static char answer[256];
    sqlite3 *db;
    sqlite3_stmt *s;
    ck_assert_int_eq(sqlite3_open("sync.db", &db), SQLITE_OK);
    ck_assert_int_eq(sqlite3_prepare_v2(db, sql, -1, &s, NULL), SQLITE_OK);
    snprintf(answer, sizeof(answer), "%s",
             sqlite3_step(s) == SQLITE_ROW ? (const char *)sqlite3_column_text(s, 0) : "");
    sqlite3_finalize(s);
    sqlite3_close(db);
    return answer;
}

static void add_steps(const char *const *migrations, int count)
{
    const struct msg_writeback_report r = {.outcome = WRITEBACK_DONE, .object.key = TEXT("it's; --"), .sent_bytes = 10};
    struct sync_db *db;
    ck_ok(sync_db_open("sync.db", migrations, &db));
    sync_db_begin(db, true, 125 * NS_PER_S);
    while (count-- > 0)
        sync_db_step(db, &r);
    ck_ok(sync_db_commit(db));
    sync_db_free(db);
}

TEST(the_history_is_bounded_and_rates_count_all)
{
    ck_ok(chdir(unit_tempdir()));
    bounds_lower("sync_rows=4");
    add_steps(sync_db_migrations, 9);
    ck_assert_str_eq(query("select count(*) || ' ' || min(id) || ' ' || key from history"), "4 6 it's; --");
    ck_assert_str_eq(query("select minute || ' ' || steps || ' ' || sent_bytes from rates"), "120 9 90");
    ck_assert_str_eq(query("pragma journal_mode"), "wal");
}

TEST(a_file_of_schema_1_keeps_its_history_and_gets_a_table_of_parts)
{
    sqlite3 *old;
    ck_ok(chdir(unit_tempdir()));
    ck_assert_int_eq(sqlite3_open("sync.db", &old), SQLITE_OK);
    ck_assert_int_eq(sqlite3_exec(old, sync_db_migrations[0], NULL, NULL, NULL), SQLITE_OK);
    sqlite3_close(old);
    query("pragma user_version = 1");
    query("insert into history (key) values ('old')");
    add_steps(sync_db_migrations, 1);
    ck_assert_str_eq(query("pragma user_version"), "2");
    ck_assert_str_eq(query("select group_concat(key) from history left join parts"), "old,it's; --");
}

TEST(a_file_of_a_later_schema_is_set_aside)
{
    ck_ok(chdir(unit_tempdir()));
    add_steps(sync_db_migrations, 2);
    query("pragma user_version = 99");
    add_steps(sync_db_migrations, 1);
    ck_assert_str_eq(query("select count(*) from history"), "1");
    ck_ok(access("sync.db.old", F_OK));
}

static void add_parts(const char *upload_id, uint32_t count)
{
    struct buf list cleanup(buf_fini) = {};
    struct sync_db *db;
    for (uint32_t n = 1; n <= count; n++)
        ck_ok(rec_writeback_part_append(&list, &(struct rec_writeback_part){n, 5, TEXT("e")}));
    ck_ok(sync_db_open("sync.db", sync_db_migrations, &db));
    sync_db_begin(db, true, 0);
    sync_db_attachment(db, &(struct rec_writeback_attachment){}, 0);
    sync_db_object(db, 0, 1, &(struct rec_writeback_entry){.upload_id = text_of(upload_id)});
    sync_db_step(db, &(struct msg_writeback_report){.outcome = WRITEBACK_RUNNING,
                                                    .upload_id = text_of(upload_id),
                                                    .part_list = wire_list_of(&list, count)});
    ck_ok(sync_db_commit(db));
    sync_db_free(db);
}

TEST(parts_are_bounded_and_end_with_their_upload)
{
    ck_ok(chdir(unit_tempdir()));
    bounds_lower("sync_rows=4");
    add_parts("a", 6);
    ck_assert_str_eq(query("select group_concat(upload_id || number) from parts"), "a3,a4,a5,a6");
    add_parts("b", 1);
    ck_assert_str_eq(query("select group_concat(upload_id || number) from parts"), "b1");
    add_parts("", 0);
    ck_assert_str_eq(query("select count(*) + (select count(*) from history) from parts"), "0");
}

TEST(a_damaged_file_is_replaced)
{
    ck_ok(chdir(unit_tempdir()));
    for (long offset = 0; offset <= 16384; offset += 8192) {
        add_steps(sync_db_migrations, 5);
        FILE *f = fopen("sync.db", "r+");
        ck_assert(f && fseek(f, offset, SEEK_SET) == 0 && fprintf(f, "%4000d", 1) > 0 && fclose(f) == 0);
        add_steps(sync_db_migrations, 1);
        ck_assert_str_eq(query("select count(*) from history"), "1");
    }
    query("drop table objects");
    add_steps(sync_db_migrations, 0);
    ck_assert_str_eq(query("select count(*) from objects"), "0");
}
