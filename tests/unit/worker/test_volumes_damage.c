/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A flipped bit in each file of the first of two volumes, whatever its name. SEED=n: other bits. test_exports_restart.c
 * and tests/system/workers/scrub.bats have the files of the daemon. RocksDB inside, so not for the thread sanitizer.
 */
#include "tests/unit/worker/volumes_test.h"

#include <fnmatch.h>

#define TWO   "[SSD:64MiB]now/s [HDD:64MiB]now/h"
#define SMALL 3000
#define LARGE (200 * KIB)

/* A new kind of file needs a row. */
static struct {
    const char *pattern;
    bool spare; /* its damage costs no written data */
    unsigned flips;
} kinds[] = {
    {"identity"},         {"lock", true},           {"mounted", true},
    {"volumes", true},    {"index.mark", true},     {"files/*", true},
    {"written/*"},        {"segments/*", true},     {"bundles/*"},
    {"index/*.sst"},      {"index/*.log"},          {"index/CURRENT"},
    {"index/MANIFEST-*"}, {"index/IDENTITY", true}, {"index/OPTIONS-*", true},
};

static struct {
    char names[64][100]; /* below now/ */
    unsigned count;
} files;

static struct rec_block written[3];

static void shell(const char *command)
{
    char line[400];
    snprintf(line, sizeof(line), "cd '%s' && %s", top_dir(), command);
    ck_assert_int_eq(system(line), 0);
}

/* One with two names counts by that in written/. */
static int note_file(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    if (type != FTW_F || !st->st_size || (st->st_nlink > 1 && strstr(path, "/files/")))
        return 0;
    ck_assert_uint_lt(files.count, array_size(files.names));
    snprintf(files.names[files.count++], sizeof(files.names[0]), "%s", path + strlen(path_of("now/")));
    return 0;
}

static size_t kind_of(const char *name)
{
    for (size_t k = 0; k < array_size(kinds); k++)
        if (fnmatch(kinds[k].pattern, name, 0) == 0)
            return k;
    ck_abort_msg("%s is of no known kind", name);
    return 0;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(a, b);
}

static void write_bundled(struct rec_block *b)
{
    char data[SMALL];
    struct block_whole whole = {grant_of(b->inode, 0, b->version, b->epoch, 0), data, SMALL};
    whole.grant.place.block_bytes = b->block_bytes;
    pattern(&whole.grant.key, 0, data, SMALL);
    block_write_wholes(volume_named("now/s")->store, &whole, 1);
    ck_ok(whole.result);
    b->valid_length = SMALL;
}

static void reopen(void)
{
    close_volumes();
    ck_ok(try_open(TWO));
}

static void store_everything(void)
{
    shell("mkdir now");
    format_first(TWO);
    reopen();
    for (uint64_t i = 0; i < array_size(written); i++)
        written[i] = written_block(1 + i, BUCKET);
    for (int i = 0; i < 2; i++) {
        ck_ok(append(&written[i], LARGE, NULL));
        ck_ok(block_write_checksum(volume_named("now/s")->store, &(struct block_key){written[i].inode, 2}, 1));
    }
    ck_ok(move_to(&written[1], "now/s", "now/h"));
    reopen(); /* those rows are in tables, the next ones in the log */
    write_bundled(&written[2]);
    fetch(10, LARGE);
    fetch(11, SMALL);
    close_volumes();
    ck_ok(nftw(path_of("now/s"), note_file, 16, FTW_PHYS));
    qsort(files.names, files.count, sizeof(files.names[0]), compare_names);
    shell("cp -a now saved");
}

/* In a byte that is not zero, so not in a hole. */
static void flip(const char *name, struct prng *random)
{
    static uint8_t bytes[2 * MIB];
    char path[400];
    snprintf(path, sizeof(path), "%s/%s", path_of("now"), name);
    int fd cleanup(closep) = open(path, O_RDWR);
    ssize_t n = read(fd, bytes, sizeof(bytes));
    ck_assert_int_gt(n, 0);
    uint32_t at;
    do
        at = prng_below(random, (uint32_t)n);
    while (!bytes[at]);
    bytes[at] ^= (uint8_t)(1 << prng_below(random, 8));
    ck_assert_int_eq(pwrite(fd, &bytes[at], 1, at), 1);
}

/* As worker_block.c, which takes a written block that is not there for lost. Wrong bytes fail the test. Returns how
 * many are lost. */
static unsigned read_written(void)
{
    unsigned lost = 0;
    for (size_t i = 0; i < array_size(written); i++) {
        int r = read_block(&written[i]);
        ck_assert_msg(r == 0 || r == -CV_DATA_DAMAGED || r == -ENODATA || r == -CV_BAD_CHECKSUM, "%s",
                      cv_error_name(r));
        lost += r < 0;
    }
    return lost;
}

static int heal_clean(uint64_t inode, uint32_t length)
{
    const struct rec_block b = clean_block(inode, length);
    return read_block(&b) == 0 ? 0 : fetch_into(&b, 0) ?: read_block(&b);
}

TEST_TIMEOUT(a_flipped_bit_in_any_file_is_healed_or_gives_an_error, 120)
{
    const uint64_t seed = getenv("SEED") ? strtoull(getenv("SEED"), NULL, 10) : 1;
    struct prng random = {seed};
    printf("seed %llu\n", (unsigned long long)seed);
    fflush(stdout);
    block_io_mount_id = 1;
    store_everything();
    log_set_level((enum log_level) - 1);
    for (unsigned i = 0; i < files.count; i++) {
        const char *name = files.names[i];
        const size_t k = kind_of(name + strlen("s/"));
        kinds[k].flips++;
        shell("find now -type f -delete && cp -a saved/. now");
        flip(name, &random);
        reopen();
        (void)read_written();
        (void)heal_clean(10, LARGE);
        (void)heal_clean(11, SMALL);
        reopen(); /* that heals an index whose damage a read has found */
        ck_assert_msg(read_written() == 0 || !kinds[k].spare, "%s has cost written data", name);
        ck_assert_msg(heal_clean(10, LARGE) == 0 && heal_clean(11, SMALL) == 0, "%s has cost cached data", name);
        const struct volume *vol = volume_named("now/s");
        ck_assert_msg(k == 0 ? strstr(vol->reason, "'identity' is damaged") != NULL : vol->state == VOLUME_SERVING,
                      "%s: %s", name, vol->reason);
        close_volumes();
    }
    for (size_t k = 0; k < array_size(kinds); k++)
        ck_assert_msg(kinds[k].flips, "there is no file %s", kinds[k].pattern);
}
