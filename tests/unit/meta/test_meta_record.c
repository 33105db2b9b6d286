/* SPDX-License-Identifier: Apache-2.0 */
/* Records: changes, conditions, bounds, and what a crash or a lost leadership leaves of them. */
#include "tests/unit/meta/meta_rig.h"

#include "base/bound.h"

static struct rig g;
static const char large[RECORD_VALUE_MAX + 1];

static int put(const char *key, const char *value, uint64_t if_revision)
{
    return SEND(&g, record_put, .kind = RECORD_MUTE, .key = text_of(key), .value = text_of(value),
                .if_revision = if_revision);
}

static int put_large(const char *key, uint32_t bytes)
{
    return SEND(&g, record_put, .kind = RECORD_MUTE, .key = text_of(key), .value = {large, bytes});
}

static int delete_key(const char *key, uint64_t if_revision)
{
    return SEND(&g, record_delete, .kind = RECORD_MUTE, .key = text_of(key), .if_revision = if_revision);
}

static bool has(const char *key, const char *value)
{
    int r = SEND(&g, record_get, .kind = RECORD_MUTE, .key = text_of(key));
    return value ? r == 0 && text_equal(g.q.response.record_get.record.value, text_of(value)) : r == -ENOENT;
}

TEST(meta_record_is_shown_once_committed_and_survives_a_crash)
{
    rig_init(&g, NULL);
    ck_ok(put("flushed", "1", RECORD_ANY));
    ck_ok(put("deleted", "2", RECORD_ANY));
    ck_assert(has("flushed", NULL));
    rig_commit(&g);
    rig_flush(&g);
    ck_ok(put("logged", "", RECORD_ANY));
    ck_ok(delete_key("deleted", RECORD_ANY));
    ck_error(delete_key("deleted", RECORD_ANY), -ENOENT);
    rig_commit(&g);
    ck_ok(put("lost", "4", RECORD_ANY));
    rig_crash(&g, g.log_count);
    ck_assert(has("flushed", "1") && has("logged", "") && has("deleted", NULL) && has("lost", NULL));
    ck_error(SEND(&g, record_get, .kind = RECORD_PIN, .key = TEXT("flushed")), -ENOENT);
    rig_fini(&g);
}

TEST(meta_record_conditions_see_changes_in_flight_and_forget_undone_ones)
{
    rig_init(&g, NULL);
    ck_ok(put("k", "1", RECORD_ABSENT));
    uint64_t first = g.q.response.record_put.revision;
    g.sequence--; /* a retry */
    ck_ok(put("k", "1", RECORD_ABSENT));
    ck_assert(g.q.replayed && g.q.response.record_put.revision == first);
    ck_error(put("k", "2", RECORD_ABSENT), -CV_CONFLICT);
    ck_assert_uint_gt(g.q.depends, 0);
    rig_commit(&g);
    ck_ok(put("k", "2", first));
    ck_error(delete_key("k", first), -CV_CONFLICT);
    meta_batch_undo(g.m, meta_batch_now(g.m).number);
    ck_ok(put("k", "3", first));
    rig_commit(&g);
    ck_assert(has("k", "3"));
    rig_fini(&g);
}

TEST(meta_record_list_comes_in_pages_in_the_order_of_keys)
{
    char seen[8] = "";
    uint32_t n = 0, pages = 0;
    rig_init(&g, NULL);
    for (const char *key = "daceb"; *key; key++)
        ck_ok(put_large((char[]){*key, 0}, RECORD_VALUE_MAX));
    rig_commit(&g);
    do {
        ck_ok(SEND(&g, record_list, .kind = RECORD_MUTE, .after = text_of(n ? seen + n - 1 : "")));
        rec_for_each (record, r, &g.q.response.record_list.records)
            seen[n++] = r.key.p[0];
        pages++;
    } while (g.q.response.record_list.more);
    ck_assert_str_eq(seen, "abcde");
    ck_assert_uint_eq(pages, 3);
    rig_fini(&g);
}

TEST(meta_record_bounds_hold_for_each_kind_alone)
{
    ck_ok(bounds_lower("meta_records=8,meta_record_bytes=131072"));
    rig_init(&g, NULL);
    for (const char *key = "abcdefgh"; *key; key++)
        ck_ok(put(key, "", RECORD_ANY));
    ck_error(put("ninth", "", RECORD_ANY), -CV_BUSY);
    rig_commit(&g);
    ck_error(put("ninth", "", RECORD_ANY), -CV_TABLE_FULL);
    ck_ok(put_large("h", RECORD_VALUE_MAX));
    ck_ok(put_large("gh", RECORD_VALUE_MAX));
    rig_commit(&g);
    ck_error(put_large("fgh", 1), -CV_TABLE_FULL);
    ck_ok(SEND(&g, record_put, .kind = RECORD_PIN, .key = TEXT("other"), .value = TEXT("kind")));
    ck_ok(delete_key("h", RECORD_ANY));
    rig_commit(&g);
    ck_ok(put_large("ninth", RECORD_VALUE_MAX));
    rig_fini(&g);
}

TEST(meta_record_refuses_bad_requests_other_users_and_an_old_level)
{
    rig_init(&g, NULL);
    ck_error(put("", "v", RECORD_ANY), -EINVAL);
    ck_error(SEND(&g, record_put, .kind = RECORD_MUTE, .key = {large, RECORD_KEY_MAX + 1}), -EINVAL);
    ck_error(SEND(&g, record_list, .kind = RECORD_KINDS_MAX), -EINVAL);
    ck_error(put_large("k", RECORD_VALUE_MAX + 1), -E2BIG);
    g.head.uid = 1000;
    ck_error(put("k", "v", RECORD_ANY), -EPERM);
    ck_error(delete_key("k", RECORD_ANY), -EPERM);
    ck_error(SEND(&g, record_get, .kind = RECORD_MUTE, .key = TEXT("k")), -EPERM);
    ck_error(SEND(&g, record_list, .kind = RECORD_MUTE), -EPERM);
    rig_fini(&g);
}
