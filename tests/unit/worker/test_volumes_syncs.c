/* SPDX-License-Identifier: Apache-2.0 */
/* The syncs of a move between volumes, which only a power cut would miss. RocksDB inside, so not for the thread
 * sanitizer. */
#include "tests/unit/worker/volumes_test.h"

#include <ctype.h>

static _Thread_local struct block_store *source;
static char calls[256];

static bool has_left(struct block_store *s)
{
    struct block_moving block;
    return block_move_list(s, &(struct block_cursor){}, &block, 1) == 1 && block.role == BLOCK_LEFT;
}

/* A letter for each call of the moving thread; a capital one once the block has left its source. */
static int note_call(enum block_io_op op)
{
    static const char letters[BLOCK_IO_OPS] = {
        [BLOCK_IO_WRITE] = 'w', [BLOCK_IO_SYNC] = 'd', [BLOCK_IO_INDEX_WRITE] = 'r', [BLOCK_IO_INDEX_SYNC] = 'i'};
    if (source && letters[op] && strlen(calls) + 1 < sizeof(calls))
        calls[strlen(calls)] = (char)(has_left(source) ? toupper(letters[op]) : letters[op]);
    return 0;
}

TEST(a_written_block_leaves_its_source_only_when_the_bytes_and_rows_of_its_copy_are_on_disk)
{
    struct rec_block b = written_block(1, BUCKET);
    block_io_hook = note_call;
    start("[SSD:64MiB]s [HDD:64MiB]h");
    ck_ok(append(&b, 3 * MIB, NULL));
    source = volume_named("s")->store;
    ck_ok(move_to(&b, "s", "h"));
    source = NULL;
    const char *written = strrchr(calls, 'w'), *synced = written ? strchr(written, 'd') : NULL;
    /* The copy's rows are synced, the source's row says that it has left, and that is synced. */
    ck_assert_msg(synced && strstr(synced, "irI"), "%s", calls);
    ck_ok(read_block(&b));
    close_volumes();
}
