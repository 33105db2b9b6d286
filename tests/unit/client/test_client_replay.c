/* SPDX-License-Identifier: Apache-2.0 */
/* A replay of provisional changes that the leader refuses as a whole. tests/system/mount/provisional.bats has those
 * that it takes. */
#include "client/api/client_api.h"
#include "tests/unit/client/client_data.h"

#define INODE 7

static int replay_three(void *arg)
{
    struct curvine *cv = arg;
    struct client_provisional *p = &cv->provisional;
    p->log->session = cv->session;
    p->done = 5;
    p->newest = p->newest_of[INODE] = 8;
    client_replay(cv);
    return p->replaying;
}

static int is_replaying(void *cv)
{
    return ((struct curvine *)cv)->provisional.replaying;
}

/* The leader has not counted the lost changes. Its next one is number 6 again, and must not pass for one that a
 * majority has. */
TEST(a_refused_replay_confirms_nothing)
{
    rig_start(&rig, 1, 1, true);
    struct curvine *cv = rig_client(&rig);
    ck_ok(client_provisional_start(cv, NULL, PROVISIONAL_FILES));
    ck_assert(loop_call(cv->loop, replay_three, cv));
    for (uint64_t until = unit_deadline_ns(20); loop_call(cv->loop, is_replaying, cv); usleep(1000))
        ck_assert_uint_lt(clock_ns(), until);
    ck_assert_uint_eq(cv->provisional.done, 5);
    ck_assert_uint_eq(cv->provisional.newest, 5);
    ck_assert(!client_provisional_holds_close(cv, INODE));
    curvine_close(cv);
    rig_stop(&rig);
}
