/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The format of a redo record, which is the payload of one log entry. It holds one batch of operations, as the rows
 * that they have changed. The notation is that of meta_format.h, and decoding is as strict: an unknown version, kind,
 * table or flag is -CV_FORMAT_TOO_NEW, a missing or trailing byte -CV_BAD_FORMAT; neither is ever skipped over. The
 * functions have no state, so any thread may call them.
 *
 *      header   REDO_HEADER_SIZE bytes, fixed (below)
 *      ops      op count x { kind u8, uid v, session v, inode v, other v, extra v }       for people, audit and effects
 *      rows     row count x { table u8 (| 0x80: the row is deleted), key bytes, [value bytes] }  the result: all that
 *               applying means. Each key once, in order of first change within the batch.
 */
#pragma once

#include "meta/format/meta_format.h"

#define REDO_MAGIC       0x4452 /* "RD" */
#define REDO_VERSION     1
#define REDO_HEADER_SIZE 72
#define REDO_DELETE      0x80

/*  0 u16 magic      8 u32 op count     24 u64 directories   48 u64 time ns
 *  2 u8  version   12 u32 row count    32 u64 orphans       56 u32 incarnation
 *  3 u8  flags (0) 16 u64 inodes       40 u64 bytes         60 u32 ops length
 *  4 u32 feature level                                      64 u64 reserved (0)
 * The totals are the results after this batch. */
struct redo_header {
    uint32_t feature_level, op_count, row_count, incarnation, ops_length;
    uint64_t inodes, directories, orphans, bytes, time_ns;
};

/* KIND(name, code): what an operation of a redo record was. Codes are retired, never reused. */
// clang-format off
#define REDO_KINDS_(KIND)                                                                                               \
    KIND(format, 1) KIND(grant, 2) KIND(session_open, 3) KIND(session_close, 4) KIND(create, 5) KIND(mkdir, 6)          \
    KIND(mknod, 7) KIND(symlink, 8) KIND(link, 9) KIND(unlink, 10) KIND(rmdir, 11) KIND(rename, 12)                     \
    KIND(setattr, 13) KIND(truncate, 14) KIND(setxattr, 15) KIND(removexattr, 16) KIND(purge, 17) KIND(write_grant, 18)  \
    KIND(write_commit, 19) KIND(attachment_add, 20) KIND(attachment_remove, 21) KIND(worker, 22)  \
    KIND(import, 23) KIND(sweep, 24) KIND(fence, 25) KIND(level, 26) KIND(attachment_set, 27) \
    KIND(record_put, 31) KIND(record_delete, 32) KIND(writeback, 33) KIND(clean, 34) \
    KIND(locks_tell, 40) KIND(trash_purge, 41) KIND(changes, 44) KIND(quota, 47) KIND(replicas, 50) \
    KIND(silence, 51)
// clang-format on
enum redo_kind {
#define KIND(name, code) REDO_##name = code,
    REDO_KINDS_(KIND)
#undef KIND
        REDO_KIND_COUNT /* the list is in the order of its codes, which may have gaps */
};
const char *redo_kind_name(uint8_t kind);

/* What an operation was about, for people, audit and effects; applying looks at rows only:
 *
 *      kind                              inode            other                 extra
 *      create, mkdir, mknod, symlink,
 *      link                              the new one      its parent
 *      unlink, rmdir                     the one          its parent            0 it has other names, 1 it is gone, 2 it is an
 *                                                                               orphan, 3 gone and never was at a
 *                                                                               worker
 *      rename                            the moved one    its new parent        replaced inode (its unlink or rmdir follows)
 *      truncate                          the file         new size              its epoch after that
 *      setattr                           the inode        what was set: the message's `valid`
 *      setxattr                          the inode                              bytes of the value
 *      removexattr                       the inode
 *      write_grant                       the file         first block           epoch
 *      write_commit                      the file         size                  enum commit_valid
 *      purge                             the orphan       1 workers may have    1 rows are left, 0 it is gone
 *                                                         blocks of it
 *      changes                           a claimed one    the session           number of its last change
 *      quota                             the inode        its quota             enum quota_flag; 0: it was counted
 *      fence                             the file         rows                  their epoch
 *      replicas                          the file         rows                  the worker that failed
 *      attachment_add, attachment_remove its directory    the attachment
 *      attachment_set                    its directory    the attachment        its enum attachment_ack
 *      import                            the directory    names that are new    names other objects took over (each with an
 *                                                                               unlink or rmdir)
 *      sweep                             the directory    names removed (likewise)
 *      writeback                         the inode        enum writeback_step   1 somebody may wait for this
 *      clean                             the file         extent rows removed   its new base_version
 *      worker                            the worker       its enum worker_duty  1 it is in
 *      session_open, session_close       the session
 *      record_put, record_delete                          its kind              bytes of the value
 *      locks_tell                        the session                            1 it uses locks
 *      silence                           the session                            1 it is silent
 *      trash_purge                       the one that leaves the trash as an orphan (one that is restored: link)
 *      format                            the root         incarnation
 *      grant                                                                    the limit
 *      level                                                                    the feature level from this batch on */
struct redo_op {
    uint8_t kind;
    uint32_t uid;
    uint64_t session, inode, other, extra;
};
uint32_t redo_op_encode(const struct redo_op *op, uint8_t *out); /* writes at most 64 bytes */

struct redo_row {
    enum meta_table table;
    bool deleted;
    struct text key, value;
};

void redo_header_encode(const struct redo_header *h, uint8_t out[REDO_HEADER_SIZE]);

/* Reads a payload from front to back: call init, then read each op and each row. The results point into the payload. */
struct redo_reader {
    struct redo_header header;
    const uint8_t *at, *end, *ops_end;
    uint32_t ops_left, rows_left;
};
int redo_reader_init(struct redo_reader *r, struct text payload);
/* Like redo_reader_init(), but skips to the first row. */
int redo_reader_rows(struct redo_reader *r, struct text payload);
int redo_next_op(struct redo_reader *r, struct redo_op *ret); /* -ENODATA after the last */
/* Returns -ENODATA after the last row, if no bytes follow. Unread ops are skipped unchecked. */
int redo_next_row(struct redo_reader *r, struct redo_row *ret);

/* Does the value decode as a row of its table? Errors: those of its decoder. */
int redo_row_check(const struct redo_row *row);

/* Decode a whole payload: header, ops, rows and their values. For fuzzing, and for untrusted bytes. 0 means that
 * applying it cannot fail. */
int redo_check(struct text payload);
