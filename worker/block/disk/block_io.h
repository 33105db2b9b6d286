/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file operations of the block store. Each is complete (short writes continue, EINTR is retried), and tests can
 * make each fail here. All block. Results: 0 or a negative code.
 */
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* The operations that a test may hook. ALLOC and INDEX_* have no function here: their callers call block_io_check(). */
enum block_io_op {
    BLOCK_IO_ALLOC,
    BLOCK_IO_OPEN,
    BLOCK_IO_CREATE,
    BLOCK_IO_READ,
    BLOCK_IO_WRITE,
    BLOCK_IO_SYNC,
    BLOCK_IO_FLOW,
    BLOCK_IO_SYNC_DIR,
    BLOCK_IO_PUNCH,
    BLOCK_IO_ALLOCATE,
    BLOCK_IO_TRUNCATE,
    BLOCK_IO_UNLINK,
    BLOCK_IO_LINK,
    BLOCK_IO_INDEX_READ,
    BLOCK_IO_INDEX_WRITE,
    BLOCK_IO_INDEX_SYNC, /* a batch that is synced; tests can fail it apart from BLOCK_IO_INDEX_WRITE */
    BLOCK_IO_OPS
};

#define BLOCK_IO_SKIP 1

/* Tests only, set before the store is used: called before each operation. Returns 0: continue; a negative code: fail
 * with it; BLOCK_IO_SKIP: only pretend to do it, as a lost sync does. */
extern int (*_Atomic block_io_hook)(enum block_io_op op);

/* Tests only: a boot id that replaces the kernel's. */
extern const uint8_t *block_io_boot_id;
extern uint64_t block_io_mount_id; /* tests only: replaces the result of block_io_read_mount_id() */

static inline int block_io_check(enum block_io_op op)
{
    int (*hook)(enum block_io_op) = block_io_hook;
    return hook ? hook(op) : 0;
}

/* Returns whether the error means that only these bytes, or this file, are lost. */
static inline bool block_io_lost(int r)
{
    return r == -EIO || r == -EUCLEAN || r == -EBADMSG;
}

/* calloc() that tests can make fail through block_io_hook. NULL: no memory. */
void *block_io_alloc(size_t n);

/* Open name below dir_fd. flags as for open(2); O_CREAT files get mode 0600. */
int block_io_open(int dir_fd, const char *name, int flags, int *ret_fd);

/* Read n bytes; *ret is less at the end of the file. */
int block_io_read(int fd, void *p, size_t n, uint64_t offset, size_t *ret);
int block_io_load(int fd, size_t n, uint64_t offset); /* reads into the page cache, without a copy */
int block_io_write(int fd, const void *p, size_t n, uint64_t offset);
struct iovec;
int block_io_writev(int fd, const struct iovec *v, unsigned count, uint64_t offset);
[[nodiscard]] int block_io_sync(int fd);                           /* fdatasync */
int block_io_flow(int fd, uint64_t offset, uint64_t n);            /* start writeback; it promises no durability */
int block_io_flow_wait(int fd, uint64_t offset, uint64_t n);       /* start writeback, and wait for it */
[[nodiscard]] int block_io_sync_dir(int dir_fd, const char *name); /* fsync of a folder */
int block_io_punch(int fd, uint64_t offset, uint64_t n);           /* make a hole; the file keeps its size */
int block_io_allocate(int fd, uint64_t offset, uint64_t n);        /* allocate disk space; the file may grow */
int block_io_zero(int fd, uint64_t offset, uint64_t n);            /* allocate disk space, and zero the range */
int block_io_truncate(int fd, uint64_t size);                      /* ftruncate */
int block_io_unlink(int dir_fd, const char *name);                 /* a missing name is no error */
int block_io_link(int dir_fd, const char *from, const char *to);   /* an existing name is no error */

/* The size of the largest file that the file system of fd allows. It moves the descriptor's offset. */
uint64_t block_io_file_bytes_max(int fd);

/* Zero a range for which a single block_io_punch() was refused. This punches only the parts that have data, since the
 * others may lie beyond the file system's largest file size. If that is refused too, as on a full disk, and may_write
 * is set, it overwrites those parts with zeros. */
int block_io_erase(int fd, uint64_t offset, uint64_t end, bool may_write);

/* syncfs, and whether syncfs reports every failure here. It does on a local file system, since Linux 5.17. */
[[nodiscard]] int block_io_sync_all(int dir_fd);
bool block_io_sync_all_works(int dir_fd);

/* Find the first data at or after offset, and the first hole after that data. Both are `end` if there is no data before
 * `end`. Space that is allocated but was never written counts as a hole. */
int block_io_data(int fd, uint64_t offset, uint64_t end, uint64_t *ret_data, uint64_t *ret_hole);

/* Find the end of the last non-zero byte in [offset, end). *ret is offset if there is none. */
int block_io_last_byte(int fd, uint64_t offset, uint64_t end, uint64_t *ret);

/* How much of [offset, offset + n) is allocated on the disk. */
int block_io_allocated(int fd, uint64_t offset, uint64_t n, uint64_t *ret);

/* Replace a small file with n bytes: write a temporary file, sync it, and rename it. */
[[nodiscard]] int block_io_replace(int dir_fd, const char *name, const void *p, size_t n);

/* Remove a folder with its contents. A missing folder is no error. */
int block_io_remove_tree(int dir_fd, const char *name);

/* The kernel's boot id, 16 bytes. */
int block_io_read_boot_id(uint8_t ret[16]);
/* A number that changes when the file system of fd is unmounted and mounted again. 0: not known. */
uint64_t block_io_read_mount_id(int fd);
