/* SPDX-License-Identifier: Apache-2.0 */
/* Which headers a task brings to the store in mode fs, in the simulation of writeback_world.h. */
#include "tests/unit/meta/writeback_world.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"

#define FIELDS  "content-type:b\n.tags:b=1\n"
#define RECORD  "etag CRC32 FULL_OBJECT\n.checksum:AAAAAA==\n.parts:5*1\nx-amz-meta-md5chksum:old\n" FIELDS
#define HEADERS "\n.inherited:1\n" FIELDS

#define FS_STORY(name)                                                                                                 \
    static void name##_story(struct world *w);                                                                         \
    TEST(name)                                                                                                         \
    {                                                                                                                  \
        ck_assert_str_eq(play(name##_story, 1, ATTACHMENT_FS), "");                                                    \
    }                                                                                                                  \
    static void name##_story(struct world *w)

static uint64_t file;

static int describe(struct world *w, const char *record)
{
    return ASK(w, setxattr, .inode = file, .name = TEXT(OBJECT_XATTR), .value = text_of(record));
}

/* Without a record, this is how an SDK overwrites a file. */
static void put(struct world *w, const char *record)
{
    DO(w, create, .parent = w->root, .mode = 0644, .flags = O_RDWR | OPEN_UNNAMED);
    struct thing draft = {.inode = file = ANSWER(w, create).attr.inode, .handle = ANSWER(w, create).handle};
    user_write(w, &draft, 0);
    if (record)
        ck_assert_int_eq(describe(w, record), 0);
    DO(w, publish, .inode = file, .parent = w->root, .name = TEXT("f"), .condition = KEY_ANY, .flags = PUBLISH_KEEPS);
    user_close(w, &draft);
}

static void overwrite(struct world *w)
{
    put(w, NULL);
}

static void write_in_place(struct world *w)
{
    DO(w, create, .parent = w->root, .name = TEXT("f"), .mode = 0644, .flags = O_RDWR);
    struct thing t = {.inode = file, .handle = ANSWER(w, create).handle};
    user_write(w, &t, 0);
    user_close(w, &t);
}

static void end_task(struct world *w)
{
    while (w->tasks->phase != FREE)
        task_advance(w, w->tasks);
}

/* Until a worker has the next task that writes the file. A replaced file in a closed generation sends its own
 * record. */
static void expect_record(struct world *w, const char *record)
{
    for (int n = 0; n < 400; n++) {
        end_task(w);
        pass_time(w, 100);
        worker_take(w, 1);
        rec_for_each (writeback_task, t, &ANSWER(w, writeback_take).tasks)
            if (t.inode == file && t.step != WRITEBACK_DELETE) {
                ck_assert_msg(text_equal(t.record, text_of(record)), "got '" TEXT_FMT "', not '%s'", TEXT_ARG(t.record),
                              record);
                return;
            } else if (t.record.n && text_equal(t.key, TEXT("f"))) {
                ck_assert(*record);
                record = "";
            }
    }
    ck_abort_msg("no task");
}

static void store(struct world *w)
{
    put(w, "etag\ncontent-type:a\n");
    expect_record(w, "etag\ncontent-type:a\n");
    end_task(w);
    work_for(w, 10000);
}

static void put_new(struct world *w)
{
    put(w, RECORD);
}

static void put_over(struct world *w)
{
    store(w);
    put(w, RECORD);
}

static void copy_onto_itself(struct world *w)
{
    store(w);
    ck_assert_int_eq(describe(w, RECORD), 0);
}

static void overwrite_often(struct world *w)
{
    for (int n = 0; n < 300; n++)
        overwrite(w);
}

static void write_and_overwrite(struct world *w)
{
    write_in_place(w);
    overwrite(w);
}

static void (*give_record)(struct world *), (*change)(struct world *);

static void play_all(void (*story)(struct world *))
{
    void (*const records[])(struct world *) = {put_new, put_over, copy_onto_itself};
    void (*const changes[])(struct world *) = {write_in_place, overwrite, overwrite_often, write_and_overwrite};
    for (size_t n = 0; n < array_size(records) * array_size(changes); n++) {
        give_record = records[n / array_size(changes)];
        change = changes[n % array_size(changes)];
        ck_assert_str_eq(play(story, 1, ATTACHMENT_FS), "");
    }
}

/* The store takes the step, and the master has not heard of it yet. */
static void arrive(struct world *w)
{
    while (w->tasks->report.outcome != WRITEBACK_DONE)
        task_advance(w, w->tasks);
}

static void before_the_step(struct world *w)
{
    give_record(w);
    change(w);
    rig_flush(&w->rig);
    rig_crash(&w->rig, w->rig.committed);
    expect_record(w, HEADERS);
    arrive(w);
    change(w);
    expect_record(w, "");
}

TEST(headers_that_the_store_lacks_outlast_the_content_and_are_sent_once)
{
    play_all(before_the_step);
}

static void during_the_step(struct world *w)
{
    give_record(w);
    expect_record(w, RECORD);
    arrive(w);
    DO(w, setattr, .inode = file, .valid = SETATTR_MODE, .mode = 0600);
    change(w);
    expect_record(w, "");
}

TEST(headers_that_arrive_while_the_content_changes_are_not_sent_again)
{
    play_all(during_the_step);
}

static void during_a_refused_step(struct world *w)
{
    give_record(w);
    expect_record(w, RECORD);
    task_answered(w->tasks, WRITEBACK_NOT_DONE, EIO);
    change(w);
    expect_record(w, HEADERS);
}

TEST(headers_outlast_a_step_that_was_not_done)
{
    play_all(during_a_refused_step);
}

static void during_an_earlier_step(struct world *w)
{
    give_record(w);
    expect_record(w, RECORD);
    arrive(w);
    ck_assert_int_eq(describe(w, RECORD "expires:0\n"), 0);
    change(w);
    expect_record(w, HEADERS "expires:0\n");
}

TEST(a_step_does_not_save_headers_that_are_newer)
{
    play_all(during_an_earlier_step);
}

FS_STORY(the_headers_of_the_last_put_follow_a_rename)
{
    put_over(w);
    overwrite(w);
    put(w, RECORD "expires:0\n");
    overwrite(w);
    DO(w, rename, .parent = w->root, .name = TEXT("f"), .new_parent = w->root, .new_name = TEXT("g"));
    expect_record(w, HEADERS "expires:0\n");
}

FS_STORY(tags_do_not_replace_headers_that_wait)
{
    put_new(w);
    write_in_place(w);
    ck_assert_int_eq(ASK(w, getxattr, .inode = file, .name = TEXT(OBJECT_XATTR)), -ENODATA);
    ck_assert_int_eq(SEND(&w->rig, object_tag, .inode = file, .tags = TEXT("c=1")), -CV_BUSY);
    ck_assert_int_eq(describe(w, "\n.tags:c=1\n"), -CV_DIRTY);
}

FS_STORY(a_refused_copy_with_new_headers_is_tried_again)
{
    copy_onto_itself(w);
    expect_record(w, RECORD);
    task_answered(w->tasks, WRITEBACK_NOT_DONE, EACCES);
    expect_record(w, RECORD);
}

FS_STORY(a_file_from_the_trash_gets_no_record_that_its_successor_would_inherit)
{
    uint64_t removed_ns = 0;
    DO(w, trash_keep, .attachment = w->attachment, .keep_ms = 100000);
    put_new(w);
    expect_record(w, RECORD);
    const uint64_t restored = file;
    overwrite(w);
    DO(w, trash_list, .attachment = w->attachment);
    rec_for_each (trash_entry, e, &ANSWER(w, trash_list).entries)
        removed_ns = e.removed_ns;
    DO(w, trash_restore, .attachment = w->attachment, .removed_ns = removed_ns, .parent = w->root, .name = TEXT("g"));
    file = restored;
    ck_assert_int_eq(describe(w, RECORD), -CV_DIRTY);
    work_for(w, 20000);
    ck_assert_int_eq(describe(w, RECORD), 0);
}
