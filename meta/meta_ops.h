/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The requests that the namespace serves: OP(message, class, slot). class: enum meta_class. slot says whether a request takes a slot of
 * its session, so that it executes only once:
 *
 *      FREE        never                  ONCE_MAYBE  if it brings a sequence
 *      ONCE        always                 ONCE_ADMIN  if it brings a session; without one, a repetition may get an error
 *      HEADLESS    never: the message does not begin with an op_head
 */
#pragma once

enum meta_once { META_FREE, META_ONCE, META_ONCE_MAYBE, META_ONCE_ADMIN, META_HEADLESS };

// clang-format off
#define META_OPS_(OP) \
    OP(lookup,            READ,   FREE)           \
    OP(walk,              READ,   FREE)           \
    OP(parent,            READ,   FREE)           \
    OP(readlink,          READ,   FREE)           \
    OP(readdir,           READ,   FREE)           \
    OP(catalog_page,      READ,   FREE)           \
    OP(catalog_renew,     READ,   FREE)           \
    OP(getattr,           READ,   FREE)           \
    OP(access,            READ,   FREE)           \
    OP(remove_check,      READ,   FREE)           \
    OP(statfs,            READ,   FREE)           \
    OP(getxattr,          READ,   FREE)           \
    OP(listxattr,         READ,   FREE)           \
    OP(fsck_scan,         READ,   FREE)           \
    OP(fsck_repair,       SCRIBE, ONCE_ADMIN)     \
    OP(mkdir,             SCRIBE, ONCE)           \
    OP(mknod,             SCRIBE, ONCE)           \
    OP(symlink,           SCRIBE, ONCE)           \
    OP(link,              SCRIBE, ONCE)           \
    OP(publish,           SCRIBE, ONCE)           \
    OP(object_describe,   SCRIBE, ONCE_ADMIN)     \
    OP(object_tag,        SCRIBE, ONCE_ADMIN)     \
    OP(object_list,       READ,   FREE)           \
    OP(unlink,            SCRIBE, ONCE)           \
    OP(unlink_same,       SCRIBE, ONCE)           \
    OP(rmdir,             SCRIBE, ONCE)           \
    OP(remove_below,      SCRIBE, ONCE)           \
    OP(rename,            SCRIBE, ONCE)           \
    OP(setattr,           SCRIBE, ONCE)           \
    OP(setxattr,          SCRIBE, ONCE)           \
    OP(removexattr,       SCRIBE, ONCE)           \
    OP(create,            SCRIBE, ONCE)           \
    OP(open,              SCRIBE, ONCE_MAYBE)     \
    OP(close,             SCRIBE, FREE)           \
    OP(compare,           READ,   FREE)           \
    OP(object,            READ,   FREE)           \
    OP(layout,            READ,   FREE)           \
    OP(write_grant,       SCRIBE, ONCE)           \
    OP(lock,              SCRIBE, FREE)           \
    OP(locks_tell,        SCRIBE, FREE)           \
    OP(locks_confirm,     SCRIBE, FREE)           \
    OP(locks_list,        READ,   FREE)           \
    OP(trash_list,        READ,   FREE)           \
    OP(trash_restore,     SCRIBE, ONCE)           \
    OP(trash_purge,       SCRIBE, ONCE)           \
    OP(trash_keep,        SCRIBE, ONCE)           \
    OP(trash_room,        SCRIBE, FREE)           \
    OP(quota_set,         SCRIBE, ONCE_ADMIN)     \
    OP(quota_get,         READ,   FREE)           \
    OP(quota_list,        READ,   FREE)           \
    OP(quota_grow,        READ,   FREE)           \
    OP(write_commit,      SCRIBE, ONCE)           \
    OP(write_turn,        SCRIBE, FREE)           \
    OP(grants_renew,      SCRIBE, ONCE_ADMIN)     \
    OP(changes,           SCRIBE, ONCE_ADMIN)     \
    OP(replay,            SCRIBE, ONCE_ADMIN)     \
    OP(worker_duty,       SCRIBE, ONCE_ADMIN)     \
    OP(worker_blocks,     READ,   FREE)           \
    OP(stop_check,        READ,   FREE)           \
    OP(evict,             SCRIBE, ONCE_ADMIN)     \
    OP(move_begin,        SCRIBE, ONCE_ADMIN)     \
    OP(move_end,          SCRIBE, ONCE_ADMIN)     \
    OP(replica_stale,     SCRIBE, FREE)           \
    OP(replica_found,     SCRIBE, HEADLESS)       \
    OP(replica_report,    SCRIBE, HEADLESS)       \
    OP(replica_list,      READ,   HEADLESS)       \
    OP(replica_accept,    SCRIBE, ONCE_ADMIN)     \
    OP(repair_scan,       READ,   FREE)           \
    OP(copy_begin,        SCRIBE, HEADLESS)       \
    OP(copy_end,          SCRIBE, HEADLESS)       \
    OP(attachment_add,    SCRIBE, ONCE_ADMIN)     \
    OP(attachment_remove, SCRIBE, ONCE_ADMIN)     \
    OP(attachment_list,   READ,   FREE)           \
    OP(attachment_set,    SCRIBE, ONCE_ADMIN)     \
    OP(job_put,           SCRIBE, ONCE_ADMIN)     \
    OP(job_list,          READ,   FREE)           \
    OP(job_page,          READ,   FREE)           \
    OP(attachment_update, SCRIBE, ONCE_ADMIN)     \
    OP(record_put,        SCRIBE, ONCE_ADMIN)     \
    OP(record_delete,     SCRIBE, ONCE_ADMIN)     \
    OP(record_get,        READ,   FREE)           \
    OP(record_list,       READ,   FREE)           \
    OP(writeback_take,    SCRIBE, HEADLESS)       \
    OP(writeback_report,  SCRIBE, HEADLESS)       \
    OP(writeback_wait,    SCRIBE, ONCE_ADMIN)     \
    OP(writeback_room,    SCRIBE, FREE)           \
    OP(writeback_status,  READ,   FREE)           \
    OP(writeback_list,    READ,   FREE)           \
    OP(writeback_strays,  READ,   FREE)           \
    OP(writeback_control, SCRIBE, ONCE_ADMIN)     \
    OP(sync,              READ,   FREE)           \
    OP(reassert,          SCRIBE, FREE)           \
    OP(session_resume,    SCRIBE, ONCE_ADMIN)     \
    OP(upgrade,           SCRIBE, ONCE_ADMIN)     \
    OP(accessed,          SCRIBE, FREE)           \
    OP(session_open,      SCRIBE, HEADLESS)       \
    OP(session_close,     SCRIBE, HEADLESS)       \
    OP(origin,            READ,   HEADLESS)       \
    OP(siblings,          READ,   HEADLESS)       \
    OP(capability,        READ,   HEADLESS)       \
    OP(blocks_check,      READ,   HEADLESS)
// clang-format on
