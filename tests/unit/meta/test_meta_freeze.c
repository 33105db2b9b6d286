/* SPDX-License-Identifier: Apache-2.0 */
/* The states of a freeze, and imports that arrive late. */
#include "tests/unit/meta/meta_rig.h"

#include "meta/attachment/meta_changes.h"

static struct rig g;
static uint32_t attachment;
static uint64_t top;

static void start(void)
{
    rig_init(&g, NULL);
    ck_assert_int_eq(SEND(&g, attachment_add, .parent = META_ROOT, .name = TEXT("m"), .path = TEXT("/m"),
                          .uri = TEXT("s3://b"), .mode = ATTACHMENT_CACHE),
                     0);
    attachment = g.q.response.attachment_add.attachment;
    top = g.q.response.attachment_add.attr.inode;
}

static int step(uint8_t state, uint64_t token)
{
    static const char digest[FREEZE_DIGEST_BYTES];
    const struct rec_freeze f = {.state = state,
                                 .versions = FREEZE_HISTORY,
                                 .token = token,
                                 .digest = {digest, state == FREEZE_FROZEN ? sizeof(digest) : 0}};
    return SEND(&g, attachment_update, .attachment = attachment, .freezes = 1, .freeze = f);
}

/* changes: it only compares. */
static int import_file(const char *etag, const char *version, struct meta_changes *changes)
{
    const struct meta_import_name n = {
        .name = TEXT("f"), .size = 1, .etag = text_of(etag), .version = text_of(version)};
    struct meta_import what = {.directory = top,
                               .names = &n,
                               .count = 1,
                               .complete = true,
                               .total = 1,
                               .changes = changes,
                               .compare_only = changes};
    meta_request_reset(&g.q);
    meta_request_import(&g.q, &what);
    return rig_run(&g, &g.q);
}

static bool is_read_as(const char *etag, const char *version)
{
    ck_assert_int_eq(look(&g, top, "f"), 0);
    const struct msg_origin m = {g.q.response.lookup.attr.inode};
    struct buf body cleanup(buf_fini) = {};
    meta_request_reset(&g.q);
    ck_assert_int_eq(msg_origin_encode(&m, &body) ?: meta_request_decode(&g.q, MSG_origin, body.p, body.n), 0);
    ck_assert_int_eq(rig_run(&g, &g.q), 0);
    const struct msg_origin_response *a = &g.q.response.origin;
    return text_equal(a->key, TEXT("f")) && text_equal(a->etag, text_of(etag)) &&
           text_equal(a->object_version, text_of(version));
}

static bool is_listed_as(uint32_t flags, const char *uri)
{
    g.head.flags = flags;
    ck_assert_int_eq(SEND(&g, attachment_list), 0);
    rec_for_each (attachment, a, &g.q.response.attachment_list.attachments)
        if (a.attachment == attachment)
            return text_equal(a.uri, text_of(uri));
    return false;
}

TEST(meta_freeze_gives_older_programs_a_uri_that_no_url_matches)
{
    start();
    ck_assert(is_listed_as(0, "s3://b"));
    ck_assert_int_eq(step(FREEZE_LISTING, 1), 0);
    ck_assert(is_listed_as(0, "frozen+s3://b"));
    ck_assert(is_listed_as(OP_KNOWS_FROZEN, "s3://b"));
}

TEST(meta_freeze_ends_only_the_round_that_was_closed)
{
    start();
    ck_assert_int_eq(step(FREEZE_CLOSED, 1), -CV_CONFLICT);
    ck_assert_int_eq(step(FREEZE_LISTING, 1), 0);
    ck_assert_int_eq(step(FREEZE_FROZEN, 1), -CV_CONFLICT);
    ck_assert_int_eq(step(FREEZE_CLOSED, 1), 0);
    ck_assert_int_eq(step(FREEZE_LISTING, 2), 0);
    ck_assert_int_eq(step(FREEZE_CLOSED, 2), 0);
    ck_assert_int_eq(step(FREEZE_FROZEN, 1), -CV_CONFLICT);
    ck_assert_int_eq(step(FREEZE_THAWED, 1), -CV_CONFLICT);
    ck_assert_int_eq(step(FREEZE_FROZEN, 2), 0);
    ck_assert_int_eq(step(FREEZE_LISTING, 3), -CV_FROZEN);
    ck_assert_int_eq(step(FREEZE_THAWED, 2), -CV_CONFLICT);
    ck_assert_int_eq(step(FREEZE_FROZEN + 1, 2), -EINVAL);
    ck_assert_int_eq(step(FREEZE_THAWED, 0), 0);
    rig_fini(&g);
}

TEST(meta_freeze_takes_no_import_once_it_is_closed)
{
    struct meta_changes changes cleanup(meta_changes_fini) = {};
    start();
    ck_assert_int_eq(step(FREEZE_LISTING, 1) ?: step(FREEZE_CLOSED, 1), 0);
    ck_assert_int_eq(import_file("a", "", NULL), -CV_BUSY);
    ck_assert_int_eq(step(FREEZE_LISTING, 2) ?: import_file("a", "", NULL), 0);
    ck_assert_int_eq(import_file("a", "v1", NULL) ?: step(FREEZE_CLOSED, 2), 0);
    ck_assert_int_eq(import_file("b", "v2", NULL), -ECANCELED);
    ck_assert_int_eq(import_file("a", "v1", &changes), 0);
    ck_assert_uint_eq(changes.counts[STORE_CHANGED], 0);
    ck_assert_int_eq(import_file("a", "v3", &changes), 0);
    ck_assert_uint_eq(changes.counts[STORE_CHANGED], 1);
    ck_assert_int_eq(step(FREEZE_FROZEN, 2), 0);

    rig_commit(&g);
    rig_flush(&g);
    rig_crash(&g, g.log_count);
    ck_assert_int_eq(import_file("b", "v2", NULL), -ECANCELED);
    ck_assert(is_read_as("a", "v1"));
    ck_assert_int_eq(step(FREEZE_THAWED, 0), 0);
    ck_assert(is_read_as("a", ""));
    rig_fini(&g);
}
