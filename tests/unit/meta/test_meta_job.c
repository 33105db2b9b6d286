/* SPDX-License-Identifier: Apache-2.0 */
/* Jobs in the master: ids, versions, owners, bounds. */
#include "tests/unit/meta/meta_rig.h"

#include "base/bound.h"
#include "wire/job.h"

static struct rig g;

/* Returns the id. */
static int create(uint8_t state)
{
    int r = SEND(&g, job_put, .job = {.state = state, .uid = g.head.uid, .gid = g.head.gid}, .content = TEXT("keys"));
    return r < 0 ? r : (int)g.q.response.job_put.id;
}

TEST(meta_job_takes_only_the_next_version_and_survives_a_crash)
{
    rig_init(&g, NULL);
    ck_assert_int_eq(create(JOB_WAITING), 1);
    ck_assert_int_eq(create(JOB_WAITING), 2);
    ck_ok(SEND(&g, job_put, .job = {.id = 1, .version = 1, .state = JOB_RUNNING}));
    ck_error(SEND(&g, job_put, .job = {.id = 1, .version = 1}, .content = TEXT("stale")), -CV_CONFLICT);
    ck_error(SEND(&g, job_put, .job = {.id = 3, .version = 1}), -ENOENT);
    rig_commit(&g);
    ck_ok(SEND(&g, job_put, .job = {.id = 2, .version = 1, .state = JOB_DONE}));
    rig_commit(&g);
    rig_crash(&g, g.log_count);
    ck_ok(SEND(&g, job_page, .id = 1));
    ck_assert(text_equal(g.q.response.job_page.content, TEXT("keys")));
    ck_error(SEND(&g, job_page, .id = 2), -ENOENT);
    ck_ok(SEND(&g, job_list, .active = 1));
    ck_assert_uint_eq(g.q.response.job_list.jobs.count, 1);
    rig_fini(&g);
}

TEST(meta_job_forgets_the_oldest_ended_ones_and_bounds_the_others)
{
    ck_ok(bounds_lower("meta_jobs_open=2,meta_jobs_ended=2,meta_records=16"));
    rig_init(&g, NULL);
    for (int id = 1; id <= 30; id++) {
        ck_assert_int_eq(create(id == 1 ? JOB_PAUSED : JOB_FAILED), id);
        rig_commit(&g);
    }
    ck_ok(SEND(&g, record_list, .kind = RECORD_JOB));
    ck_assert_uint_eq(g.q.response.record_list.records.count, 6); /* three jobs and their pages */
    ck_ok(SEND(&g, job_page, .id = 1));
    ck_assert_int_eq(create(JOB_WAITING), 31);
    ck_error(create(JOB_WAITING), -CV_TABLE_FULL);
    rig_fini(&g);
}

TEST(meta_job_belongs_to_its_user)
{
    rig_init(&g, NULL);
    ck_assert_int_eq(create(JOB_WAITING), 1);
    g.head.uid = g.head.gid = 7;
    ck_assert_int_eq(create(JOB_WAITING), 2);
    rig_commit(&g);
    ck_error(SEND(&g, job_page, .id = 1), -EPERM);
    ck_error(SEND(&g, job_put, .job = {.id = 1, .version = 1, .uid = 7}), -EPERM);
    ck_error(SEND(&g, job_put, .job = {.uid = 0, .gid = 7}), -EPERM);
    ck_error(SEND(&g, job_put, .job = {.uid = 7, .gid = 0}), -EPERM);
    ck_error(SEND(&g, job_put, .job = {.id = 2, .version = 1, .uid = 7, .gid = 7, .flags = JOB_STORES}), -EPERM);
    ck_ok(SEND(&g, job_put, .job = {.id = 2, .version = 1, .uid = 7, .gid = 7}));
    rig_fini(&g);
}
