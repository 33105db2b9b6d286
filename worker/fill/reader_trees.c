/* SPDX-License-Identifier: Apache-2.0 */
/* Detects blocks that many hosts read at once, and arranges their workers in a distribution tree. */
#include "worker/fill/reader_trees.h"

#include <errno.h>
#include <pthread.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/hash.h"
#include "worker/fill/recent_blocks.h"

#define AT_ONCE_NS (10 * NS_PER_S)
/* A tree that nobody has joined for this long starts anew, since its members may have evicted the block. */
#define IDLE_NS (60 * NS_PER_S)
/* Smaller blocks get no tree, whose requests would cost the owner more than sending the block. */
#define LENGTH_MIN   BLOCK_CHUNK_BYTES
#define DIRECT_HOSTS 2
#define CHILDREN     2
#define CHUNKS       (BLOCK_BYTES_MAX / BLOCK_CHUNK_BYTES)

struct tree {
    struct recent_block block;
    uint16_t readers[CHUNKS][DIRECT_HOSTS]; /* for each chunk: hashes of the reading hosts' workers, never 0 */
    uint64_t counted_ns;                    /* when the counting of readers began */
    uint64_t crowded_until_ns, joined_ns;
    struct buf members; /* the ids (u64) of the workers in the tree */
};

struct reader_trees {
    pthread_mutex_t lock;
    struct recent_blocks blocks;
};

static void forget_oldest(struct reader_trees *t)
{
    struct tree *oldest = recent_blocks_oldest(&t->blocks);
    buf_fini(&oldest->members);
    recent_blocks_delete(&t->blocks, &oldest->block);
}

static struct tree *tree_of(struct reader_trees *t, const struct rec_block *b)
{
    const struct block_key key = {.inode = b->inode, .index = b->index, .version = b->version};
    if ((b->epoch ? b->valid_length : b->base_length) < LENGTH_MIN)
        return NULL;
    struct tree *found = recent_blocks_find(&t->blocks, &key);
    if (!found && t->blocks.table.count >= bound(worker_trees))
        forget_oldest(t);
    return found ?: recent_blocks_add(&t->blocks, &key, sizeof(*found));
}

/* Record a host as a reader of one chunk. Returns true if DIRECT_HOSTS other hosts already read it. */
static bool add_reader(uint16_t readers[DIRECT_HOSTS], uint16_t host)
{
    for (unsigned i = 0; i < DIRECT_HOSTS; i++)
        if (!readers[i] || readers[i] == host) {
            readers[i] = host;
            return false;
        }
    return true;
}

static bool count_read(struct tree *tree, uint16_t host, uint64_t chunks, uint64_t now_ns)
{
    if (now_ns > tree->counted_ns + AT_ONCE_NS) {
        memset(tree->readers, 0, sizeof(tree->readers));
        tree->counted_ns = now_ns;
    }
    for (; chunks; chunks &= chunks - 1)
        if (add_reader(tree->readers[__builtin_ctzll(chunks)], host))
            tree->crowded_until_ns = now_ns + AT_ONCE_NS;
    return now_ns < tree->crowded_until_ns;
}

bool reader_trees_read(struct reader_trees *t, const struct rec_block *b, uint64_t home, uint64_t chunks,
                       uint64_t now_ns)
{
    pthread_mutex_lock(&t->lock);
    struct tree *tree = tree_of(t, b);
    bool crowded = tree && count_read(tree, (uint16_t)(hash_u64(home) % UINT16_MAX + 1), chunks, now_ns);
    pthread_mutex_unlock(&t->lock);
    return crowded;
}

/* Returns the member's parent in the tree. A parent has always joined before its child, so no two wait for each
 * other. */
static uint64_t parent_of(struct tree *tree, uint64_t worker, uint64_t now_ns)
{
    if (now_ns > tree->joined_ns + IDLE_NS)
        tree->members.n = 0;
    tree->joined_ns = now_ns;
    size_t count = tree->members.n / sizeof(worker), place = 0;
    while (place < count && ((const uint64_t *)(void *)tree->members.p)[place] != worker)
        place++;
    if (place == count && buf_append(&tree->members, &worker, sizeof(worker)) < 0)
        return 0;
    return place ? ((const uint64_t *)(void *)tree->members.p)[(place - 1) / CHILDREN] : 0;
}

uint64_t reader_trees_join(struct reader_trees *t, const struct rec_block *b, uint64_t worker, uint64_t now_ns)
{
    pthread_mutex_lock(&t->lock);
    struct tree *tree = tree_of(t, b);
    uint64_t parent = tree ? parent_of(tree, worker, now_ns) : 0;
    pthread_mutex_unlock(&t->lock);
    return parent;
}

int reader_trees_new(struct reader_trees **ret)
{
    struct reader_trees *t = calloc(1, sizeof(*t));
    if (!t || recent_blocks_init(&t->blocks) < 0) {
        free(t);
        return -ENOMEM;
    }
    pthread_mutex_init(&t->lock, NULL);
    *ret = t;
    return 0;
}

struct reader_trees *reader_trees_free(struct reader_trees *t)
{
    if (!t)
        return NULL;
    while (t->blocks.table.count)
        forget_oldest(t);
    recent_blocks_fini(&t->blocks);
    pthread_mutex_destroy(&t->lock);
    free(t);
    return NULL;
}
