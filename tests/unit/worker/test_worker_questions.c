/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An owner asks its peers what they have of a block, and reads that. If those questions fetched or waited for a fetch,
 * two workers whose maps differ would wait for each other. RocksDB inside, so not for the thread sanitizer.
 */
#include "tests/unit/worker/worker_test.h"

static sem_t may_go_on;

static void stand_still(struct loop_job *job)
{
    sem_wait(&may_go_on);
}

static void check_has(struct peer *p, const struct rec_block *b, bool has)
{
    const struct msg_block_verify q = {.block = *b, .count = 1};
    struct msg_block_verify_response m;
    struct answer a = ask(p, MSG_block_verify, msg_block_verify_desc(), &q, NULL, 0);
    ck_ok(a.result);
    ck_ok(msg_block_verify_response_decode(a.body, a.body_n, &m));
    ck_assert_uint_eq(m.missing, !has);
    answer_free(&a);
    ck_assert_int_eq(get(p, b, 0, MIB, BLOCK_NO_FILL, NULL, NULL), has ? (int)MIB : -ENODATA);
}

TEST(a_question_of_an_owner_neither_starts_a_fetch_nor_waits_for_one)
{
    static struct loop_job job = {.run = stand_still};
    const struct msg_block_fill wanted = {.block = clean_block(5, 0, MIB), .count = 1};
    struct pending fetch;
    struct peer p;
    struct rig g;
    rig_begin(&g, "64MiB", "");
    peer_begin(&p, g.address, 0);
    ufs_file(&g, 5, BASE, MIB);
    check_has(&p, &wanted.block, false);
    ck_assert_uint_eq(g.master.origins, 0);

    sem_init(&may_go_on, 0, 0);
    loop_post(g.master.loop, &job); /* so the worker cannot learn where the file lies */
    ask_begin(&p, &fetch, MSG_block_fill, msg_block_fill_desc(), &wanted, NULL, 0);
    for (int i = 0; i < 10; i++)
        check_has(&p, &wanted.block, false);
    sem_post(&may_go_on);
    struct answer a = ask_end(&fetch);
    ck_ok(a.result);
    answer_free(&a);
    check_has(&p, &wanted.block, true);
    peer_end(&p);
    rig_end(&g);
}
