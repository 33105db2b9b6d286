/* SPDX-License-Identifier: Apache-2.0 */
/* The handlers of cv-fuse: what each operation asks of the library, and what it answers. */
#include "tests/unit/unit.h"

#include <stdio.h>
#include <sys/mman.h>

#include "tests/unit/fuse/cvfs_rig.h"

/* ---- names and attributes ---- */

static struct curvine_request synced;

static bool answer_sync(struct curvine_request *q)
{
    synced = *q;
    q->result = q->op == CURVINE_FSYNC ? -ETIMEDOUT : 0;
    return true;
}

/* fsync of a directory goes to the master, and says what that says. */
TEST(cvfs_syncs_a_directory)
{
    start_rig();
    fake.response = answer_sync;
    const struct fuse_fsync_in in = {.fh = 5};
    ask(FUSE_FSYNCDIR, 1, &in, sizeof(in), NULL, 0);
    next_reply();
    ck_assert_int_eq(reply.head.error, -ETIMEDOUT);
    ck_assert(synced.op == CURVINE_FSYNC && synced.inode == ROOT && !synced.file);
    stop_rig();
}

TEST(looking_up_keeps_to_the_lease_and_knows_the_root)
{
    fake.response = knows_file;
    start_rig();
    ask(FUSE_LOOKUP, 1, "f", 2, NULL, 0);
    ck_assert_uint_eq(next_reply(), sizeof(struct fuse_entry_out));
    ck_assert_uint_eq(reply.entry.nodeid, 1234);
    ck_assert_uint_eq(reply.entry.entry_valid, 0);
    ck_assert_uint_eq(reply.entry.entry_valid_nsec, 300 * NS_PER_MS);
    ck_assert_uint_eq(reply.entry.attr.size, 10);
    ask(FUSE_LOOKUP, 1, "g", 2, NULL, 0); /* none: no longer than the lease */
    ck_assert_uint_eq(next_reply(), sizeof(struct fuse_entry_out));
    ck_assert_uint_eq(reply.entry.nodeid, 0);
    ck_assert_uint_eq(reply.entry.entry_valid_nsec, 300 * NS_PER_MS);
    stop_rig();
}

static bool answer_times(struct curvine_request *q)
{
    q->attr = (struct curvine_attr){
        .inode = q->inode, .mode = S_IFREG | 0644, .atime_ns = q->atime_ns, .mtime_ns = q->mtime_ns, .ctime_ns = 1};
    return true;
}

TEST(times_before_1970_are_kept_and_those_beyond_64_bits_of_nanoseconds_are_clamped)
{
    static const struct {
        int64_t s;
        uint32_t ns;
        int64_t then_s;
        uint32_t then_ns;
    } times[] = {
        {0, 0, 0, 0},
        {-1, 0, -1, 0},
        {-1, 999999999, -1, 999999999},
        {-2147483648, 5, -2147483648, 5},
        {1ll << 33, 7, 1ll << 33, 7},
        {10413792000, 0, 9223372036, 854775807}, /* the year 2300: the last we know */
        {-20000000000, 3, -9223372037, 145224192},
        {INT64_MAX, 0, 9223372036, 854775807},
    };
    fake.response = answer_times;
    start_rig();
    for (size_t i = 0; i < array_size(times); i++) {
        struct fuse_setattr_in in = {.valid = FATTR_ATIME | FATTR_MTIME,
                                     .atime = (uint64_t)times[i].s,
                                     .atimensec = times[i].ns,
                                     .mtime = (uint64_t)times[i].s,
                                     .mtimensec = times[i].ns};
        ask(FUSE_SETATTR, 1234, &in, sizeof(in), NULL, 0);
        ck_assert_uint_eq(next_reply(), sizeof(struct fuse_attr_out));
        ck_assert_int_eq((int64_t)reply.attr.attr.mtime, times[i].then_s);
        ck_assert_uint_eq(reply.attr.attr.mtimensec, times[i].then_ns);
        ck_assert_int_eq((int64_t)reply.attr.attr.atime, times[i].then_s);
        ck_assert_uint_eq(reply.attr.attr.atimensec, times[i].then_ns);
    }
    stop_rig();
}

static int create_error;
static uint32_t create_mode;
static unsigned released;

static bool found_something(struct curvine_request *q)
{
    released += q->op == CURVINE_RELEASE;
    q->result = q->op == CURVINE_CREATE ? create_error : 0;
    q->attr = (struct curvine_attr){.inode = 1234, .mode = create_mode};
    q->file = (void *)(uintptr_t)(q->op == CURVINE_CREATE && !create_error);
    return true;
}

/* The kernel looks again and finds what another host made there. */
TEST(creating_over_what_is_no_file_has_the_kernel_look_it_up_again)
{
    static const struct fuse_create_in in = {.flags = O_CREAT | O_RDWR, .mode = S_IFREG | 0644};
    fake.response = found_something;
    start_rig();
    create_error = -ELOOP;
    for (unsigned i = 0; i < 2; i++) {
        ask(FUSE_CREATE, 1, &in, sizeof(in), "f", 2);
        next_reply();
        ck_assert_int_eq(reply.head.error, -ESTALE);
        ck_assert_uint_eq(released, i);
        create_error = 0;
        create_mode = S_IFIFO | 0644;
    }
    create_error = -EACCES;
    ask(FUSE_CREATE, 1, &in, sizeof(in), "f", 2);
    next_reply();
    ck_assert_int_eq(reply.head.error, -EACCES);
    stop_rig();
}

static int asked_xattr;
static uint32_t attr_flags;

static bool counts_xattr(struct curvine_request *q)
{
    if (q->op == CURVINE_SETXATTR)
        return true;
    if (q->op != CURVINE_GETXATTR) {
        bool r = knows_file(q);
        q->attr.flags = attr_flags;
        q->lease_ms = 60000;
        return r;
    }
    asked_xattr++;
    q->result = -ENODATA;
    return true;
}

static void ask_xattr(const char *name, int asked)
{
    struct fuse_getxattr_in in = {};
    ask(FUSE_GETXATTR, 1234, &in, sizeof(in), name, strlen(name) + 1);
    next_reply();
    ck_assert_int_eq(reply.head.error, -ENODATA);
    ck_assert_int_eq(asked_xattr, asked);
}

/* The kernel asks before the first write to each file. */
TEST(a_file_without_extended_attributes_costs_no_request_for_its_capabilities)
{
    struct fuse_setxattr_in set = {};
    fake.response = counts_xattr;
    options.attr_timeout_ms = 60000;
    start_rig();
    ask_xattr("security.capability", 1); /* nothing is known of it */
    open_file(O_RDWR);
    ask_xattr("security.capability", 1);
    ask_xattr("user.colour", 2); /* whom others gave one a moment ago is told so */
    ask(FUSE_SETXATTR, 1234, &set, FUSE_COMPAT_SETXATTR_IN_SIZE, "security.capability\0", 21);
    next_reply();
    ck_assert_int_eq(reply.head.error, 0);
    ask_xattr("security.capability", 3);
    attr_flags = CURVINE_HAS_XATTR;
    open_file(O_RDWR);
    ask_xattr("security.capability", 4);
    attr_flags = 0;
    open_file(O_RDWR);
    ask_xattr("security.capability", 4);
    stop_rig();
}

/* ---- reading ---- */

TEST(pages_are_kept_while_the_version_is_the_same)
{
    fake.response = knows_file;
    start_rig();
    uint64_t fh = open_file(O_RDONLY);
    ck_assert(!(reply.open.open_flags & CVFS_FOPEN_KEEP_CACHE));
    ck_assert(reply.open.open_flags & CVFS_FOPEN_NOFLUSH);
    struct fuse_flush_in flush = {.fh = fh}; /* shows that the open has dropped the older pages */
    ask(FUSE_FLUSH, 1234, &flush, sizeof(flush), NULL, 0);
    next_reply();
    uint64_t other = open_file(O_RDWR);
    ck_assert_uint_ne(fh, other);
    ck_assert(reply.open.open_flags & CVFS_FOPEN_KEEP_CACHE);
    ck_assert(!(reply.open.open_flags & CVFS_FOPEN_NOFLUSH));
    struct fuse_release_in release = {.fh = fh};
    ask(FUSE_RELEASE, 1234, &release, sizeof(release), NULL, 0);
    next_reply();
    ck_assert_int_eq(reply.head.error, 0);
    ask(FUSE_RELEASE, 1234, &release, sizeof(release), NULL, 0); /* a number that means nothing any more */
    next_reply();
    ck_assert_int_eq(reply.head.error, -EBADF);
    stop_rig(); /* the other is open: released by stopping */
}

static uint8_t *mapped;
static int mapped_fd = -1;

static int64_t give_pieces(uint64_t offset, uint32_t length, struct curvine_piece *pieces, unsigned *ret_count)
{
    pieces[0] = (struct curvine_piece){.p = mapped, .fd = mapped_fd, .n = 100};
    pieces[1] = (struct curvine_piece){.fd = -1, .n = 100000 - 40000};
    *ret_count = 2;
    return 100 + 60000;
}

static bool reads_sevens(struct curvine_request *q)
{
    if (q->op != CURVINE_READ)
        return knows_file(q);
    memset(q->buffer, 7, q->length);
    q->result = (int)q->length;
    return true;
}

static bool opens_beside_write(struct curvine_request *q)
{
    if (q->op == CURVINE_OPEN)
        cvfs_touch(rig.fs, 1234);
    return knows_file(q);
}

TEST(an_open_counts_a_write_that_has_ended_since_the_library_took_the_size)
{
    fake.response = opens_beside_write;
    fake.file_size = 5000;
    start_rig();
    open_file(O_RDONLY);
    const uint64_t size_max = cvfs_node_lock(&rig.fs->nodes, 1234)->size_max;
    cvfs_node_unlock(&rig.fs->nodes, 1234);
    ck_assert_uint_eq(size_max, 5000);
    stop_rig();
}

TEST(reads_are_served_from_mapped_pieces)
{
    mapped = malloc(100);
    memset(mapped, 9, 100);
    fake.response = reads_sevens;
    fake.pieces = give_pieces;
    fake.file_size = 60100;
    start_rig();
    struct fuse_read_in in = {.fh = open_file(O_RDONLY), .size = 61440};
    ask(FUSE_READ, 1234, &in, sizeof(in), NULL, 0);
    ck_assert_uint_eq(next_reply(), 60100);
    ck_assert_uint_eq(reply.bytes[99], 9);
    ck_assert_uint_eq(reply.bytes[100], 0);
    /* Shorter than the file: to the kernel that would be its end, so it is read. */
    fake.file_size = 70000;
    ask(FUSE_READ, 1234, &in, sizeof(in), NULL, 0);
    ck_assert_uint_eq(next_reply(), 61440);
    ck_assert_uint_eq(reply.bytes[99], 7);
    stop_rig();
    ck_assert_uint_eq(fake.pins, 0);
    free(mapped);
}

TEST(warm_reads_go_on_while_the_lock_of_the_channel_is_held)
{
    mapped = calloc(1, 100);
    fake.response = reads_sevens;
    fake.pieces = give_pieces;
    fake.file_size = 60100;
    options.threads = 1;
    start_rig();
    struct fuse_read_in in = {.fh = open_file(O_RDONLY), .size = 60100};
    for (int i = 0; i < 20; i++) {
        if (i == 1)
            pthread_mutex_lock(&rig.fs->channel.lock);
        ask(FUSE_READ, 1234, &in, sizeof(in), NULL, 0);
        ck_assert_uint_eq(next_reply(), 60100);
    }
    pthread_mutex_unlock(&rig.fs->channel.lock);
    stop_rig();
    free(mapped);
}

TEST(pieces_whose_generation_has_changed_are_read_elsewhere)
{
    mapped = calloc(1, 100);
    fake.response = reads_sevens;
    fake.pieces = give_pieces;
    fake.file_size = 60100;
    fake.generation = 2;
    start_rig();
    struct fuse_read_in in = {.fh = open_file(O_RDONLY), .size = 61440};
    ask(FUSE_READ, 1234, &in, sizeof(in), NULL, 0);
    ck_assert_uint_eq(next_reply(), 61440);
    ck_assert_uint_eq(reply.bytes[0], 7);
    stop_rig();
    ck_assert_uint_eq(fake.pins, 0);
    fake.generation = 0;
    free(mapped);
}

/* To the kernel an answer that it cannot copy is one, and ends the request with EIO. So nothing is answered from a
 * mapping: its file may be cut, to nothing or within the page, before or while it is read. */
TEST(a_mapped_file_that_is_truncated_is_read_elsewhere)
{
    static const off_t lengths[] = {100, 99, 0};
    static const uint8_t expected[] = {9, 7, 7};
    char path[256];
    snprintf(path, sizeof(path), "%s/mapped", unit_tempdir());
    mapped_fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    uint8_t nines[100];
    memset(nines, 9, sizeof(nines));
    mapped = mmap(NULL, 4096, PROT_READ, MAP_SHARED, mapped_fd, 0);
    fake.response = reads_sevens;
    fake.pieces = give_pieces;
    fake.file_size = 60100;
    start_rig();
    struct fuse_read_in in = {.fh = open_file(O_RDONLY), .size = 61440};
    for (size_t i = 0; i < array_size(lengths); i++) {
        ck_assert_int_eq(pwrite(mapped_fd, nines, sizeof(nines), 0), sizeof(nines));
        ck_assert_int_eq(ftruncate(mapped_fd, lengths[i]), 0);
        ask(FUSE_READ, 1234, &in, sizeof(in), NULL, 0);
        ck_assert_uint_eq(next_reply(), expected[i] == 9 ? 60100 : 61440);
        ck_assert_int_eq(reply.head.error, 0);
        ck_assert_uint_eq(reply.bytes[0], expected[i]);
        ck_assert_uint_eq(reply.bytes[99], expected[i]);
    }
    stop_rig();
    ck_assert_uint_eq(fake.pins, 0);
    munmap(mapped, 4096);
    close(mapped_fd);
}

/* ---- writing ---- */

static _Atomic uint32_t mode_set;
static uint8_t written[65536];

static bool takes_writes(struct curvine_request *q)
{
    knows_file(q);
    q->attr.mode = S_IFREG | (mode_set ? mode_set : 06775);
    if (q->op == CURVINE_SETATTR) {
        ck_assert_uint_eq(q->valid, CURVINE_SET_MODE);
        ck_assert_uint_eq(q->caller->uid, 0);
        mode_set = q->mode;
        q->attr.mode = S_IFREG | q->mode;
    }
    if (q->op == CURVINE_WRITE) {
        memcpy(written, q->value.p, q->value.n);
        q->result = (int)q->value.n;
    }
    return true;
}

TEST(writes_come_whole_and_clear_set_id_bits_once)
{
    static uint8_t data[65536];
    fake.response = takes_writes;
    start_rig();
    for (size_t i = 0; i < sizeof(data); i++)
        data[i] = (uint8_t)(i * 7);
    struct fuse_write_in in = {.fh = open_file(O_RDWR), .size = sizeof(data), .write_flags = CVFS_WRITE_KILL_SUIDGID};
    ask(FUSE_WRITE, 1234, &in, sizeof(in), data, sizeof(data));
    next_reply();
    ck_assert_int_eq(reply.head.error, FUSE_NOTIFY_INVAL_INODE);
    ck_assert_uint_eq(next_reply(), sizeof(struct fuse_write_out));
    ck_assert_uint_eq(reply.write.size, sizeof(data));
    ck_assert_mem_eq(written, data, sizeof(data));
    ck_assert_uint_eq(mode_set, 0775);
    mode_set = 0777;                                  /* would be seen again */
    ask(FUSE_WRITE, 1234, &in, sizeof(in), data, 16); /* shorter than it says */
    next_reply();
    ck_assert_int_eq(reply.head.error, -EINVAL);
    in.size = 16;
    ask(FUSE_WRITE, 1234, &in, sizeof(in), data, 16);
    next_reply();
    ck_assert_uint_eq(mode_set, 0777);
    stop_rig();
}

static uint32_t mode_there; /* by now */

static bool mode_changed(struct curvine_request *q)
{
    takes_writes(q);
    if (q->op == CURVINE_GETATTR)
        q->attr.mode = S_IFREG | mode_there;
    return true;
}

TEST(clearing_set_id_bits_gives_back_nothing_that_was_taken_away_meanwhile)
{
    fake.response = mode_changed;
    start_rig();
    struct fuse_write_in in = {.fh = open_file(O_RDWR), .size = 1, .write_flags = CVFS_WRITE_KILL_SUIDGID};
    mode_there = 04700; /* 06775 when it was opened */
    ask(FUSE_WRITE, 1234, &in, sizeof(in), "x", 1);
    next_reply();
    ck_assert_int_eq(reply.head.error, FUSE_NOTIFY_INVAL_INODE);
    ck_assert_uint_eq(next_reply(), sizeof(struct fuse_write_out));
    ck_assert_uint_eq(mode_set, 0700);
    stop_rig();
}

static uint32_t where;

static bool tells_where(struct curvine_request *q)
{
    if (q->op != CURVINE_WRITE)
        return takes_writes(q);
    where = q->flags;
    q->result = (int)q->value.n;
    return true;
}

/* The kernel takes any file that is open for writing to bring pages of a mapping back: they belong where they are
 * from. */
TEST(writes_go_to_the_end_when_their_caller_appends_and_pages_where_they_are_from)
{
    static const struct {
        uint32_t opened, flags, write_flags, where;
    } writes[] = {
        {O_RDWR, O_RDWR, 0, CURVINE_WRITE_AT_OFFSET},
        {O_RDWR | O_APPEND, O_RDWR | O_APPEND, 0, CURVINE_WRITE_AT_END},
        {O_RDWR | O_APPEND, O_RDWR, 0, CURVINE_WRITE_AT_OFFSET}, /* fcntl(2) took it away */
        {O_RDWR, O_RDWR | O_APPEND, 0, CURVINE_WRITE_AT_END},
        {O_RDWR | O_APPEND, 0, CVFS_WRITE_CACHE, CURVINE_WRITE_AT_OFFSET},
        {O_RDWR | O_APPEND, O_RDWR | O_APPEND, CVFS_WRITE_CACHE, CURVINE_WRITE_AT_OFFSET},
    };
    fake.response = tells_where;
    start_rig();
    for (size_t i = 0; i < array_size(writes); i++) {
        struct fuse_write_in in = {.fh = open_file(writes[i].opened),
                                   .size = 5,
                                   .flags = writes[i].flags,
                                   .write_flags = writes[i].write_flags};
        ask(FUSE_WRITE, 1234, &in, sizeof(in), "hello", 5);
        if (writes[i].opened & O_APPEND && !writes[i].write_flags) { /* it went around the pages of a reader */
            next_reply();
            ck_assert_int_eq(reply.head.error, FUSE_NOTIFY_INVAL_INODE);
        }
        ck_assert_uint_eq(next_reply(), sizeof(struct fuse_write_out));
        ck_assert_uint_eq(where, writes[i].where);
    }
    stop_rig();
}

static _Atomic int syncs, sync_result;

static bool counts_syncs(struct curvine_request *q)
{
    if (q->op != CURVINE_FSYNC)
        return tells_where(q);
    atomic_fetch_add(&syncs, 1);
    q->result = sync_result;
    return true;
}

/* The kernel sends an FSYNC after writes through the page cache only. */
TEST(a_synchronous_write_around_the_page_cache_is_synced_before_it_is_acknowledged)
{
    static const struct {
        uint32_t opened, flags, write_flags;
        int syncs;
    } writes[] = {
        {O_RDWR | O_DIRECT, O_RDWR | O_DIRECT, 0, 0},
        {O_RDWR | O_DIRECT | O_DSYNC, O_RDWR | O_DIRECT | O_DSYNC, 0, 1},
        {O_RDWR | O_DIRECT | O_SYNC, O_RDWR | O_DIRECT | O_SYNC, 0, 1},
        {O_RDWR | O_DIRECT, O_RDWR | O_DIRECT | O_DSYNC, 0, 1}, /* RWF_DSYNC */
        {O_RDWR | O_DIRECT, O_RDWR | O_DSYNC, 0, 1},            /* fcntl(2) took O_DIRECT away: still around it */
        {O_RDWR, O_RDWR | O_DIRECT | O_DSYNC, 0, 1},            /* and gave it */
        {O_RDWR | O_SYNC, O_RDWR | O_SYNC, 0, 0},
        {O_RDWR | O_DIRECT | O_SYNC, O_SYNC, CVFS_WRITE_CACHE, 0}, /* pages of a mapping */
    };
    fake.response = counts_syncs;
    start_rig();
    struct fuse_write_in in = {.size = 5};
    for (size_t i = 0; i < array_size(writes); i++) {
        in.fh = open_file(writes[i].opened);
        in.flags = writes[i].flags;
        in.write_flags = writes[i].write_flags;
        syncs = 0;
        ask(FUSE_WRITE, 1234, &in, sizeof(in), "hello", 5);
        ck_assert_uint_eq(next_reply(), sizeof(struct fuse_write_out));
        ck_assert_uint_eq(reply.write.size, 5);
        ck_assert_int_eq(syncs, writes[i].syncs);
    }
    sync_result = -EIO;
    in.fh = open_file(O_RDWR | O_DIRECT);
    in.flags = O_RDWR | O_DIRECT | O_DSYNC;
    in.write_flags = 0;
    ask(FUSE_WRITE, 1234, &in, sizeof(in), "hello", 5);
    next_reply();
    ck_assert_int_eq(reply.head.error, -EIO);
    stop_rig();
}

/* The kernel may hide the first error behind a short count. */
TEST(an_append_whose_sync_failed_is_not_written_again_without_an_error)
{
    static const struct {
        int sync_result, error, syncs;
    } appends[] = {{-EIO, -EIO, 1}, {0, -EIO, 0}, {0, 0, 1}};
    const uint32_t flags = O_WRONLY | O_APPEND | O_DSYNC;
    fake.response = counts_syncs;
    start_rig();
    struct fuse_write_in in = {.size = 5, .fh = open_file(flags), .flags = flags};
    for (size_t i = 0; i < array_size(appends); i++) {
        sync_result = appends[i].sync_result;
        syncs = 0;
        ask(FUSE_WRITE, 1234, &in, sizeof(in), "hello", 5);
        next_reply();
        ck_assert_int_eq(reply.head.error, appends[i].error);
        ck_assert_int_eq(syncs, appends[i].syncs);
    }
    stop_rig();
}

/* The kernel knows the option, but does not put it into the flags of a write. */
TEST(on_a_mount_with_sync_every_write_around_the_page_cache_is_synced)
{
    static char first[] = "async", last[] = "sync", *items[] = {first, last};
    options.mount_options = (struct option_list){.items = items, .n = 2};
    fake.response = counts_syncs;
    start_rig();
    struct fuse_write_in in = {.size = 5, .fh = open_file(O_RDWR | O_DIRECT), .flags = O_RDWR | O_DIRECT};
    syncs = 0;
    ask(FUSE_WRITE, 1234, &in, sizeof(in), "hello", 5);
    ck_assert_uint_eq(next_reply(), sizeof(struct fuse_write_out));
    ck_assert_int_eq(syncs, 1);
    stop_rig();
}
