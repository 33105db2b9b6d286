/* SPDX-License-Identifier: Apache-2.0 */
/* RocksDB inside, so not for the thread sanitizer. */
/*
 * Random changes of one block, at sizes around each boundary of the store, held against a copy in memory. SEED=n runs
 * other ones.
 */
#include "tests/unit/block/block_test.h"

#define CAPACITY (64 * MIB)
#define SEEDS    6
#define STEPS    250

struct model {
    struct block_store *s;
    struct prng random;
    uint64_t seed, epoch, base_version;
    struct block_key key;
    uint32_t length, base_length;
    uint8_t content[TEST_BLOCK], base[TEST_BLOCK], got[TEST_BLOCK];
};

#define model_ok(m, call)                                                                                              \
    do {                                                                                                               \
        int r_ = (call);                                                                                               \
        ck_assert_msg(r_ == 0, "SEED=%llu: %s: %s", (unsigned long long)(m)->seed, #call, cv_error_name(r_));          \
    } while (0)

static uint32_t pick_place(struct model *m)
{
    static const uint32_t edges[] = {0,         4 * KIB,   10000, 64 * KIB, 128 * KIB,
                                     256 * KIB, 500 * KIB, MIB,   2 * MIB,  TEST_BLOCK};
    uint32_t edge = prng_below(&m->random, 4) ? edges[prng_below(&m->random, array_size(edges))] : m->length;
    return min(max(edge + prng_below(&m->random, 3), 1u) - 1, TEST_BLOCK);
}

static bool is_written(const struct model *m)
{
    return m->key.version != m->base_version;
}

/* As a worker does: only these chunks, so that others stay absent. */
static void fetch(struct model *m, uint32_t offset, uint32_t n)
{
    const struct block_shape shape = place_of(m->base_length, m->key.index ? 2 * TEST_BLOCK : m->length);
    uint64_t chunks = bits_touched(offset, n, MIB) & bits_touched(0, m->base_length, MIB), mine;
    for (; chunks; chunks &= chunks - 1) {
        struct block_fill *f cleanup(block_fill_end_p) = NULL;
        uint32_t c = (uint32_t)__builtin_ctzll(chunks);
        int r = block_fill_begin(m->s, &m->key, &shape, c, 1, 0, &f, &mine);
        if (r == -EALREADY)
            continue;
        model_ok(m, r);
        model_ok(m, block_fill_write(f, c * MIB, m->base + c * MIB, min(MIB, block_fill_bytes(f) - c * MIB)));
        model_ok(m, block_fill_checksum(f, c, NULL));
    }
}

static struct block_grant next_grant(struct model *m)
{
    m->key.version = ++m->epoch;
    return (struct block_grant){.key = m->key,
                                .epoch = m->epoch,
                                .place = place_of(m->length, m->length),
                                .base_version = m->base_version,
                                .base_length = m->base_length};
}

static void grant(struct model *m)
{
    const struct block_grant g = next_grant(m);
    model_ok(m, block_write_begin(m->s, &g));
}

static void cut(struct model *m)
{
    uint32_t length = pick_place(m);
    m->length = min(m->length, length);
    m->base_length = min(m->base_length, m->length);
    memset(m->content + m->length, 0, TEST_BLOCK - m->length);
    grant(m);
}

/* how 0: write what m->content has there. */
static int try_change(struct model *m, enum block_space how, uint32_t offset, uint32_t n)
{
    return how ? block_space_change(m->s, &m->key, m->epoch, how, offset, n)
               : block_write(m->s, &m->key, m->epoch, offset, m->content + offset, n);
}

static void change(struct model *m)
{
    enum block_space how = prng_below(&m->random, BLOCK_ZERO + 1);
    uint32_t a = pick_place(m), b = pick_place(m), offset = min(a, b), n = max(a, b) - offset;
    if (!n)
        return;
    if (!is_written(m))
        grant(m);
    if (how != BLOCK_ALLOCATE)
        memset(m->content + offset, how ? 0 : (int)(1 + prng_below(&m->random, 255)), n);
    int r = try_change(m, how, offset, n);
    if (r == -ENODATA) {
        fetch(m, offset, how == BLOCK_ALLOCATE ? n : 1);
        fetch(m, offset + n - 1, 1);
        r = try_change(m, how, offset, n);
    }
    model_ok(m, r);
    if (how != BLOCK_PUNCH)
        m->length = max(m->length, offset + n);
}

/* What was charged was enough. */
static void seal(struct model *m)
{
    uint64_t used = status_of(m->s).used_bytes;
    if (is_written(m))
        model_ok(m, block_write_checksum(m->s, &m->key, m->epoch));
    model_ok(m, status_of(m->s).used_bytes > used ? -CV_NO_SPACE : 0);
}

static void upload(struct model *m)
{
    if (!is_written(m) || !m->length)
        return;
    seal(m);
    model_ok(m, block_write_rebase(m->s, &m->key, m->epoch, m->length, m->epoch + 1));
    m->key.version = m->base_version = ++m->epoch;
    m->base_length = m->length;
    memcpy(m->base, m->content, m->length);
}

static void evict(struct model *m)
{
    uint64_t freed;
    int r = block_store_evict(m->s, CAPACITY, &freed);
    model_ok(m, r == -CV_NO_SPACE ? 0 : r);
}

static void restart(struct model *m)
{
    m->s = test_reopen(m->s, CAPACITY);
}

static void compare(struct model *m)
{
    fetch(m, 0, m->length);
    for (uint32_t at = 0; at < m->length;) {
        int r = block_read(m->s, &m->key, at, m->got + at, m->length - at);
        model_ok(m, r > 0 ? 0 : r ?: -ENODATA);
        at += (uint32_t)r;
    }
    model_ok(m, memcmp(m->got, m->content, m->length) ? -CV_DATA_DAMAGED : 0);
}

/* Another file. Some begin in a bundle. */
static void replace(struct model *m)
{
    compare(m);
    model_ok(m, block_store_remove(m->s, m->key.inode, BLOCK_REMOVE_ALL));
    m->key = key_of(m->key.inode + 1, !prng_below(&m->random, 4), 0);
    m->base_version = m->length = m->base_length = 0;
    memset(m->content, 0, TEST_BLOCK);
    struct block_whole whole = {.data = m->content, .length = pick_place(m)};
    if (m->key.index || !whole.length || whole.length > BLOCK_PACKED_MAX)
        return;
    memset(m->content, 'w', whole.length);
    whole.grant = next_grant(m);
    block_write_wholes(m->s, &whole, 1);
    model_ok(m, whole.result);
    m->length = whole.length;
}

static void run_model(struct block_store *s, uint64_t seeds)
{
    static void (*const steps[])(struct model *) = {change, change, change, change,  change,  change, change, change,
                                                    change, change, grant,  cut,     cut,     seal,   seal,   upload,
                                                    upload, evict,  evict,  compare, replace, replace};
    static struct model m = {.key.inode = 1};
    uint64_t first = getenv("SEED") ? strtoull(getenv("SEED"), NULL, 0) : 1;
    m.s = s;
    for (m.seed = first; m.seed < first + seeds; m.seed++) {
        m.random.state = m.seed;
        replace(&m);
        for (int i = 1; i <= STEPS; i++)
            (i % 83 ? steps[prng_below(&m.random, array_size(steps))] : restart)(&m);
    }
    compare(&m);
    block_store_free(m.s);
}

TEST(block_model_random_changes_keep_content_and_charges_right)
{
    run_model(test_new(CAPACITY), SEEDS);
}

TEST(block_model_random_changes_keep_content_and_charges_right_with_pages_of_64_kib)
{
    struct block_identity_options identity = test_identity;
    identity.page_bytes = 65536;
    ck_ok(mkdir(test_dir(), 0700));
    ck_ok(block_store_format(test_dir(), &identity));
    run_model(test_open(CAPACITY), (SEEDS + 1) / 2);
}
