/* SPDX-License-Identifier: Apache-2.0 */
/* A client's map of the workers, fed by the master's own table. It connects to none of them. */
#include "client/content/client_content.h"
#include "client/rpc/client_query.h"
#include "tests/unit/client/client_data.h"
#include "tests/unit/master/worker_table.h"

static void answer_map(struct rpc_request *q)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_workers m;
    ck_ok(msg_workers_decode(q->body, q->header.body_len, &m));
    table_answer(&m, &body);
    rpc_respond_body(q, 0, 0, body.p, (uint32_t)body.n);
}

static int use_table(void *arg)
{
    rig.answer_map = answer_map;
    return 0;
}

/* Also asks for the map again, which brings no entry unless one has changed. */
static int count_up(void *arg)
{
    struct curvine *cv = arg;
    int up = 0;
    for (unsigned i = 0; i < cv->content->worker_count; i++)
        up += cv->content->workers[i]->up;
    client_map_refresh(cv);
    return up;
}

TEST(a_change_of_one_worker_brings_only_its_part_of_the_map_and_the_others_stay)
{
    rig_start(&rig, 1, 1, false);
    const uint32_t part = table_begin(7);
    loop_call(rig.loop, use_table, NULL);
    struct curvine *cv = rig_client(&rig);
    until(loop_call(cv->loop, count_up, cv) == TABLE_WORKERS);

    entries_sent = 0;
    master_workers_set_duty(table, 7, WORKER_REMOVED);
    until(loop_call(cv->loop, count_up, cv) == TABLE_WORKERS - 1);
    ck_assert_uint_eq(entries_sent, part - 1);

    /* A job may still have a block for the worker that has left. */
    struct buf body cleanup(buf_fini) = {};
    ck_assert_int_eq(client_query_worker(cv, 7, MSG_held_inodes, msg_held_inodes_desc(), &(struct msg_held_inodes){},
                                         NULL, 0, 30000, &body),
                     -CV_NO_WORKER);
    curvine_close(cv);
    rig_stop(&rig);
    master_workers_free(table);
}
