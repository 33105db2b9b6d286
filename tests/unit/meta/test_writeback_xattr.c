/* SPDX-License-Identifier: Apache-2.0 */
/* Which extended attributes a task changes, in the simulation of writeback_world.h. */
#include "base/syntax/xattr_changes.h"
#include "tests/unit/meta/writeback_world.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"

static uint64_t file;

static void set(struct world *w, const char *name)
{
    DO(w, setxattr, .inode = file, .name = text_of(name), .value = TEXT("1"));
}

static void unset(struct world *w, const char *name)
{
    DO(w, removexattr, .inode = file, .name = text_of(name));
}

/* The store has the file, with user.a and user.b. */
static void begin(struct world *w)
{
    preload(w, "f");
    file = inode_at(w, TEXT("f"));
    set(w, "user.a");
    set(w, "user.b");
    settle(w);
}

static void print_effect(const struct rec_writeback_task *t, struct buf *out)
{
    struct text names = {};
    rec_for_each (writeback_xattr, x, &t->xattrs)
        names = text_equal(x.name, TEXT(XATTR_CHANGES)) ? x.value : names;
    for (char name[] = "user.a"; name[5] <= 'z'; name[5]++) {
        const bool named = !names.n || xattr_changes_have(names, text_of(name));
        bool sent = false;
        rec_for_each (writeback_xattr, x, &t->xattrs)
            sent |= text_equal(x.name, text_of(name));
        if (sent ? t->changed & WRITEBACK_SET_XATTR && (named || xattr_changes_have(names, TEXT("")))
                 : t->changed & WRITEBACK_REMOVED_XATTR && named)
            buf_printf(out, "%c%c", sent ? '+' : '-', name[5]);
    }
}

/* "+a-b": the tasks of the last answer set user.a and remove user.b. */
static void expect_effect(struct world *w, const char *effect)
{
    struct buf out cleanup(buf_fini) = {};
    ck_assert(ANSWER(w, writeback_take).tasks.count);
    rec_for_each (writeback_task, t, &ANSWER(w, writeback_take).tasks)
        print_effect(&t, &out);
    buf_append(&out, "", 1);
    ck_assert_str_eq((char *)out.p, effect);
}

static void expect_task(struct world *w, const char *effect)
{
    for (int n = 0; n < 200 && w->tasks->phase == FREE; n++) {
        pass_time(w, 100);
        worker_take(w, 1);
    }
    expect_effect(w, effect);
}

static void end_task(struct world *w)
{
    while (w->tasks->phase != FREE)
        task_advance(w, w->tasks);
}

static const char large[60000] = {META_ROW_VERSION};

/* From user.c on, as an older master allows. */
static void set_large(struct world *w, uint8_t last)
{
    uint8_t key[META_KEY_MAX];
    for (char name[] = "user.c"; (uint8_t)name[5] <= last; name[5]++)
        set(w, name);
    rig_flush(&w->rig);
    for (char name[] = "user.c"; (uint8_t)name[5] <= last; name[5]++)
        store_put(&w->rig.store, META_TABLE_xattr, key_of(key, meta_key_xattr(file, text_of(name), key)),
                  (struct text){large, sizeof(large)});
    rig_crash(&w->rig, w->rig.committed);
}

static int set_bytes(struct world *w, const char *name, uint32_t n)
{
    return ASK(w, setxattr, .inode = file, .name = text_of(name), .value = {large, n});
}

STORY(a_file_above_the_limit_can_shrink_and_takes_small_values)
{
    begin(w);
    set_large(w, 'y');
    settle(w);
    ck_error(set_bytes(w, "user.a", 8193), -ENOSPC);
    ck_ok(set_bytes(w, "user.x", 50000));
    unset(w, "user.y");
    ck_ok(set_bytes(w, "user.z", 8192));
    expect_task(w, "+x-y+z");
}

STORY(above_the_limit_no_more_changes_wait_than_a_task_carries)
{
    begin(w);
    set_large(w, 'k');
    settle(w);
    for (char name[] = "user.c"; name[5] <= 'g'; name[5]++)
        ck_assert_int_eq(set_bytes(w, name, 59000), name[5] == 'g' ? -ENOSPC : 0);
    expect_task(w, "+c+d+e+f");
    end_task(w);
    ck_ok(set_bytes(w, "user.g", 59000));
    expect_task(w, "+g");
}

STORY(many_attributes_are_read_in_few_rounds_and_only_if_the_task_grows)
{
    char name[16];
    begin(w);
    for (int n = 0; n < 1000; n++) {
        snprintf(name, sizeof(name), "user.%d", n);
        set(w, name);
    }
    rig_flush(&w->rig);
    w->rig.store.scanned = w->rig.store.scans = 0;
    set(w, "user.1");
    unset(w, "user.a");
    set(w, "trusted.a");
    ck_assert_uint_eq(w->rig.store.scanned, 0);
    set(w, "user.c");
    ck_assert_uint_le(w->rig.store.scanned, 1010);
    ck_assert_uint_le(w->rig.store.scans, 5);
    expect_task(w, "-a+c");
}

STORY(what_has_arrived_is_not_repeated_while_the_file_stays_queued)
{
    begin(w);
    unset(w, "user.a");
    set(w, "user.c");
    set(w, "user.d");
    expect_task(w, "-a+c+d");
    DO(w, setxattr, .inode = file, .name = TEXT("user.c"), .value = TEXT("2"));
    set(w, "user.d"); /* its old value */
    set(w, "user.e");
    rig_crash(&w->rig, w->rig.committed);
    end_task(w);
    expect_task(w, "+c+e");
    DO(w, setattr, .inode = file, .valid = SETATTR_MODE, .mode = 0600);
    end_task(w);
    expect_task(w, "");
    end_task(w);
    set(w, "user.f");
    expect_task(w, "+f");
}

STORY(a_step_that_was_not_done_keeps_its_names)
{
    begin(w);
    unset(w, "user.a");
    expect_task(w, "-a");
    set(w, "user.c");
    task_answered(w->tasks, WRITEBACK_NOT_DONE, EIO);
    end_task(w);
    expect_task(w, "-a+c");
}

STORY(a_value_that_would_not_fit_the_task_is_refused)
{
    begin(w);
    unset(w, "user.a");
    for (char name[] = "user.c"; name[5] <= 'g'; name[5]++)
        ck_assert_int_eq(ASK(w, setxattr, .inode = file, .name = text_of(name), .value = {large, sizeof(large)}),
                         name[5] == 'g' ? -ENOSPC : 0);
    DO(w, setxattr, .inode = file, .name = TEXT("user.c"), .value = {large, sizeof(large)});
    expect_task(w, "-a+c+d+e+f");
}

STORY(a_value_that_does_not_fit_the_task_is_no_removal)
{
    begin(w);
    unset(w, "user.a");
    set_large(w, 'g');
    expect_task(w, "-a+b+c+d+e+f");
}

STORY(with_too_many_attributes_a_removal_arrives_or_is_refused)
{
    begin(w);
    set_large(w, 0xc0);
    settle(w);
    ck_assert_int_eq(ASK(w, removexattr, .inode = file, .name = TEXT("user.\xc0")), -ENOSPC);
    unset(w, "user.c");
    expect_task(w, "-c");
}

STORY(a_change_by_an_older_master_is_noticed)
{
    uint8_t key[META_KEY_MAX];
    begin(w);
    set(w, "user.c");
    rig_flush(&w->rig);
    store_put(&w->rig.store, META_TABLE_xattr, key_of(key, meta_key_xattr(file, TEXT("user.a"), key)), TEXT("\1new"));
    rig_crash(&w->rig, w->rig.committed);
    unset(w, "user.b");
    expect_task(w, "+a-b+c");
}

/* Until a worker has the task for the new content. */
static void overwrite(struct world *w, const char *name)
{
    bool published = false;
    DO(w, create, .parent = w->root, .mode = 0644, .flags = O_RDWR | OPEN_UNNAMED);
    const struct msg_create_response draft = ANSWER(w, create);
    const struct msg_publish publish = {.inode = draft.attr.inode,
                                        .parent = w->root,
                                        .name = text_of(name),
                                        .condition = KEY_ANY,
                                        .flags = PUBLISH_KEEPS};
    for (int n = 0; n < 200; n++) {
        struct msg_publish again = publish;
        if (!published && (published = ask(w, MSG_publish, &again) == 0))
            user_close(w, &(struct thing){.inode = draft.attr.inode, .handle = draft.handle});
        pass_time(w, 100);
        worker_take(w, 1);
        if (w->tasks->phase == GIVEN && w->tasks->report.inode == draft.attr.inode &&
            strcmp(w->tasks->object.key, name) == 0)
            break;
        end_task(w);
    }
}

static void replace(struct world *w)
{
    begin(w);
    if (!goes_first(w)) {
        unset(w, "user.a");
        set(w, "user.c");
    }
    overwrite(w, "f");
    expect_effect(w, goes_first(w) ? "" : "-a+c");
}

TEST(a_published_file_takes_over_only_the_changes_of_the_one_that_it_replaces)
{
    ck_assert_str_eq(play(replace, 1, ATTACHMENT_CACHE), "");
    ck_assert_str_eq(play(replace, 1, ATTACHMENT_FS), "");
}

static void rename_and_replace(struct world *w)
{
    DO(w, rename, .parent = w->root, .name = TEXT("f"), .new_parent = w->root, .new_name = TEXT("g"));
    overwrite(w, "g");
    expect_effect(w, "");
    rec_for_each (writeback_task, t, &ANSWER(w, writeback_take).tasks)
        ck_assert(text_equal(t.previous.key, TEXT("f")));
}

static void rename_with_xattrs(struct world *w)
{
    begin(w);
    rename_and_replace(w);
}

static void rename_without_xattrs(struct world *w)
{
    preload(w, "f");
    rename_and_replace(w);
}

TEST(a_published_file_inherits_from_one_whose_rename_waits)
{
    ck_assert_str_eq(play(rename_with_xattrs, 1, ATTACHMENT_FS), "");
    ck_assert_str_eq(play(rename_without_xattrs, 1, ATTACHMENT_FS), "");
}

STORY(an_attribute_that_a_published_file_has_no_room_for_is_no_removal)
{
    char name[16];
    begin(w);
    for (int n = 0; n < 1000; n++) {
        snprintf(name, sizeof(name), "user.%d", n);
        set(w, name);
    }
    set(w, "user.z");
    overwrite(w, "f");
    expect_effect(w, "");
}

STORY(users_cannot_reach_the_row_and_it_ends_with_the_upload)
{
    begin(w);
    unset(w, "user.a");
    unset(w, "user.b");
    ck_assert_int_eq(ASK(w, getxattr, .inode = file, .name = TEXT(XATTR_CHANGES)), -EOPNOTSUPP);
    ck_assert_int_eq(ASK(w, setxattr, .inode = file, .name = TEXT(XATTR_CHANGES)), -EOPNOTSUPP);
    ck_assert_int_eq(ASK(w, removexattr, .inode = file, .name = TEXT(XATTR_CHANGES)), -EOPNOTSUPP);
    DO(w, listxattr, .inode = file);
    ck_assert_uint_eq(ANSWER(w, listxattr).names.n, 0);
    settle(w);
    DO(w, getattr, .inode = file);
    ck_assert(!(ANSWER(w, getattr).attr.flags & INODE_HAS_XATTR));
}

STORY(a_new_record_does_not_widen_a_removal)
{
    DO(w, create, .parent = w->root, .name = TEXT("f"), .mode = 0644, .flags = O_RDWR);
    file = ANSWER(w, create).attr.inode;
    user_close(w, &(struct thing){.inode = file, .handle = ANSWER(w, create).handle});
    DO(w, setxattr, .inode = file, .name = TEXT(OBJECT_XATTR), .value = TEXT("tag\n"));
    set(w, "user.a");
    set(w, "user.b");
    unset(w, "user.a");
    expect_task(w, "-a+b");
    set(w, "user.c");
    end_task(w);
    expect_task(w, "-a+b+c"); /* it begins from the same record */
    end_task(w);
    pass_time(w, 5000);
    worker_take(w, 1);
    ck_assert_int_eq(ASK(w, setxattr, .inode = file, .name = TEXT(OBJECT_XATTR), .value = TEXT("tag\n")), -CV_DIRTY);
}

STORY(tags_wait_for_a_step_if_the_headers_of_the_object_are_not_known)
{
    begin(w);
    set(w, "user.c");
    expect_task(w, "+c");
    ck_assert_int_eq(SEND(&w->rig, object_tag, .inode = file, .tags = TEXT("a=b")), -CV_BUSY);
    ck_assert_int_eq(SEND(&w->rig, object_describe, .inode = file, .tags = 1), -CV_BUSY);
    ck_assert_int_eq(SEND(&w->rig, object_describe, .inode = file), -ENODATA); /* a GET does not wait */
    end_task(w);
    ck_assert_int_eq(SEND(&w->rig, object_tag, .inode = file, .tags = TEXT("a=b")), -CV_NOT_LISTED);
}

static void publish_in(struct world *w, uint64_t dir)
{
    DO(w, create, .parent = dir, .mode = 0644, .flags = O_RDWR | OPEN_UNNAMED);
    const struct msg_create_response draft = ANSWER(w, create);
    file = draft.attr.inode;
    DO(w, publish, .inode = file, .parent = dir, .name = TEXT("f"), .condition = KEY_ANY, .flags = PUBLISH_KEEPS);
    user_close(w, &(struct thing){.inode = file, .handle = draft.handle});
}

static void expect_previous(struct world *w, const char *key)
{
    for (int n = 0; n < 200; n++) {
        pass_time(w, 100);
        worker_take(w, 1);
        rec_for_each (writeback_task, t, &ANSWER(w, writeback_take).tasks)
            if (t.inode == file) {
                ck_assert_msg(text_equal(t.previous.key, text_of(key)), "%.*s inherits from '%.*s'", (int)t.key.n,
                              t.key.p, (int)t.previous.key.n, t.previous.key.p);
                return;
            }
        end_task(w);
    }
    ck_abort_msg("no upload");
}

static void move(struct world *w, const char *from, const char *to)
{
    DO(w, rename, .parent = w->root, .name = text_of(from), .new_parent = w->root, .new_name = text_of(to));
}

static void stays(struct world *w)
{
    preload(w, "f");
    publish_in(w, w->root);
    expect_previous(w, "f");
}

static void moves(struct world *w)
{
    preload(w, "f");
    publish_in(w, w->root);
    move(w, "f", "g");
    expect_previous(w, "f");
}

static void returns(struct world *w)
{
    preload(w, "f");
    publish_in(w, w->root);
    move(w, "f", "g");
    move(w, "g", "f");
    expect_previous(w, "f");
}

static void is_carried(struct world *w)
{
    DO(w, mkdir, .parent = w->root, .name = TEXT("d"), .mode = 0755);
    const uint64_t dir = inode_at(w, TEXT("d"));
    publish_in(w, dir);
    for (int n = 0; n < 100; n++) {
        pass_time(w, 100);
        worker_take(w, 1);
        end_task(w);
    }
    publish_in(w, dir);
    move(w, "d", "e");
    expect_previous(w, "d/f");
}

static void is_overwritten_often_while_paused(struct world *w)
{
    preload(w, "g");
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_PAUSE);
    move(w, "g", "f");
    for (int n = 0; n < 300; n++)
        publish_in(w, w->root);
    DO(w, writeback_control, .attachment = w->attachment, .command = WRITEBACK_RESUME);
    expect_previous(w, "g");
}

TEST(a_published_file_inherits_through_more_overwrites_than_a_request_visits)
{
    ck_assert_str_eq(play(is_overwritten_often_while_paused, 1, ATTACHMENT_FS), "");
}

TEST(a_published_file_inherits_from_the_object_that_it_replaces)
{
    ck_assert_str_eq(play(stays, 1, ATTACHMENT_FS), "");
}

TEST(a_published_file_inherits_after_a_rename)
{
    ck_assert_str_eq(play(moves, 1, ATTACHMENT_FS), "");
}

TEST(a_published_file_inherits_after_a_rename_there_and_back)
{
    ck_assert_str_eq(play(returns, 1, ATTACHMENT_FS), "");
}

TEST(a_published_file_inherits_after_a_rename_of_its_directory)
{
    ck_assert_str_eq(play(is_carried, 1, ATTACHMENT_FS), "");
}
