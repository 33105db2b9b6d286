/* SPDX-License-Identifier: Apache-2.0 */
#include "base/cleanup.h"
#include "rpc/rpc_share.h"
#include "tests/unit/unit.h"

static struct rpc_shares all;

static uint32_t fill(struct rpc_share *s, uint32_t bytes)
{
    uint32_t n = 0;
    for (; !rpc_share_is_full(&all, s, n); n++)
        rpc_share_begin(&all, s, bytes);
    return n;
}

static void leave(struct rpc_share *s)
{
    while (s->requests)
        rpc_share_end(&all, s, (uint32_t)(s->bytes / s->requests));
    rpc_share_put(&all, s);
}

TEST(a_client_is_a_holder_at_an_address)
{
    struct rpc_share *s[] = {rpc_share_get(&all, 5, "127.0.0.1:1"), rpc_share_get(&all, 5, "127.0.0.1:2"),
                             rpc_share_get(&all, 5 + SHARE_BUCKETS, "127.0.0.1:3"),
                             rpc_share_get(&all, 5, "127.0.0.2:1")};
    ck_assert(s[0] == s[1] && s[0] != s[2] && s[0] != s[3]);
    for (size_t i = 0; i < array_size(s); i++)
        leave(s[i]);
    for (size_t i = 0; i < SHARE_BUCKETS; i++)
        ck_assert(!all.buckets[i]);
}

TEST(busy_clients_divide_the_requests_and_every_connection_gets_some)
{
    struct rpc_share *a = rpc_share_get(&all, 1, "a:1"), *b = rpc_share_get(&all, 1, "b:1");
    ck_assert_uint_eq(fill(a, 10), SHARE_REQUESTS);
    ck_assert_uint_eq(fill(a, 10), SHARE_FLOOR);
    ck_assert_uint_eq(fill(b, 10), SHARE_REQUESTS / 2);
    leave(a);
    ck_assert_uint_eq(fill(b, 10), SHARE_REQUESTS / 2);
    leave(b);
    ck_assert_uint_eq(all.busy, 0);
}

TEST(bytes_and_work_per_iteration_are_bounded)
{
    struct rpc_share *a = rpc_share_get(&all, 1, "a:1");
    ck_assert_uint_eq(fill(a, SHARE_BYTES / 8), 8);
    ck_assert_uint_eq(fill(a, SHARE_BYTES / 8), 1);
    for (uint32_t i = 1; i <= SHARE_PER_ITERATION; i++)
        ck_assert(rpc_share_must_yield(a, 7) == (i == SHARE_PER_ITERATION));
    ck_assert(!rpc_share_must_yield(a, 8));
    leave(a);
}
