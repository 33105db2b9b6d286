/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The requests that the namespace serves: OP(message, class, slot). class: enum meta_class. slot says whether a request
 * takes a slot of its session, so that it executes only once:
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
    OP(fsck_repair,       APPLIER, ONCE_ADMIN)     \
    OP(mkdir,             APPLIER, ONCE)           \
    OP(mknod,             APPLIER, ONCE)           \
    OP(symlink,           APPLIER, ONCE)           \
    OP(link,              APPLIER, ONCE)           \
    OP(publish,           APPLIER, ONCE)           \
    OP(object_describe,   APPLIER, ONCE_ADMIN)     \
    OP(object_tag,        APPLIER, ONCE_ADMIN)     \
    OP(object_list,       READ,   FREE)           \
    OP(unlink,            APPLIER, ONCE)           \
    OP(unlink_same,       APPLIER, ONCE)           \
    OP(rmdir,             APPLIER, ONCE)           \
    OP(remove_below,      APPLIER, ONCE)           \
    OP(rename,            APPLIER, ONCE)           \
    OP(setattr,           APPLIER, ONCE)           \
    OP(setxattr,          APPLIER, ONCE)           \
    OP(removexattr,       APPLIER, ONCE)           \
    OP(create,            APPLIER, ONCE)           \
    OP(open,              APPLIER, ONCE_MAYBE)     \
    OP(close,             APPLIER, FREE)           \
    OP(compare,           READ,   FREE)           \
    OP(forget_scan,       READ,   FREE)           \
    OP(held_directories,  READ,   FREE)           \
    OP(forget,            APPLIER, ONCE_ADMIN)     \
    OP(object,            READ,   FREE)           \
    OP(layout,            READ,   FREE)           \
    OP(write_grant,       APPLIER, ONCE)           \
    OP(lock,              APPLIER, FREE)           \
    OP(locks_tell,        APPLIER, FREE)           \
    OP(locks_confirm,     APPLIER, FREE)           \
    OP(locks_list,        READ,   FREE)           \
    OP(trash_list,        READ,   FREE)           \
    OP(trash_restore,     APPLIER, ONCE)           \
    OP(trash_purge,       APPLIER, ONCE)           \
    OP(trash_keep,        APPLIER, ONCE)           \
    OP(trash_room,        APPLIER, FREE)           \
    OP(quota_set,         APPLIER, ONCE_ADMIN)     \
    OP(quota_get,         READ,   FREE)           \
    OP(quota_list,        READ,   FREE)           \
    OP(quota_grow,        READ,   FREE)           \
    OP(write_commit,      APPLIER, ONCE)           \
    OP(write_turn,        APPLIER, FREE)           \
    OP(grants_renew,      APPLIER, ONCE_ADMIN)     \
    OP(changes,           APPLIER, ONCE_ADMIN)     \
    OP(replay,            APPLIER, ONCE_ADMIN)     \
    OP(worker_duty,       APPLIER, ONCE_ADMIN)     \
    OP(worker_blocks,     READ,   FREE)           \
    OP(stop_check,        READ,   FREE)           \
    OP(evict,             APPLIER, ONCE_ADMIN)     \
    OP(replica_stale,     APPLIER, FREE)           \
    OP(replica_found,     APPLIER, HEADLESS)       \
    OP(replica_report,    APPLIER, HEADLESS)       \
    OP(replica_list,      READ,   HEADLESS)       \
    OP(replica_accept,    APPLIER, ONCE_ADMIN)     \
    OP(repair_scan,       READ,   FREE)           \
    OP(copy_begin,        APPLIER, HEADLESS)       \
    OP(copy_end,          APPLIER, HEADLESS)       \
    OP(attachment_add,    APPLIER, ONCE_ADMIN)     \
    OP(attachment_remove, APPLIER, ONCE_ADMIN)     \
    OP(attachment_list,   READ,   FREE)           \
    OP(attachment_set,    APPLIER, ONCE_ADMIN)     \
    OP(job_put,           APPLIER, ONCE_ADMIN)     \
    OP(job_list,          READ,   FREE)           \
    OP(job_page,          READ,   FREE)           \
    OP(attachment_update, APPLIER, ONCE_ADMIN)     \
    OP(record_put,        APPLIER, ONCE_ADMIN)     \
    OP(record_delete,     APPLIER, ONCE_ADMIN)     \
    OP(record_get,        READ,   FREE)           \
    OP(record_list,       READ,   FREE)           \
    OP(writeback_take,    APPLIER, HEADLESS)       \
    OP(writeback_report,  APPLIER, HEADLESS)       \
    OP(writeback_wait,    APPLIER, ONCE_ADMIN)     \
    OP(writeback_room,    APPLIER, FREE)           \
    OP(writeback_status,  READ,   FREE)           \
    OP(writeback_list,    READ,   FREE)           \
    OP(writeback_strays,  READ,   FREE)           \
    OP(writeback_control, APPLIER, ONCE_ADMIN)     \
    OP(sync,              READ,   FREE)           \
    OP(reassert,          APPLIER, FREE)           \
    OP(session_resume,    APPLIER, ONCE_ADMIN)     \
    OP(upgrade,           APPLIER, ONCE_ADMIN)     \
    OP(accessed,          APPLIER, FREE)           \
    OP(session_open,      APPLIER, HEADLESS)       \
    OP(session_close,     APPLIER, HEADLESS)       \
    OP(origin,            READ,   HEADLESS)       \
    OP(siblings,          READ,   HEADLESS)       \
    OP(capability,        READ,   HEADLESS)       \
    OP(blocks_check,      READ,   HEADLESS)
// clang-format on
