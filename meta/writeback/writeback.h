/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Write-back uploads the changes of an attachment to its store (docs/guides/checkpoints.md). Operations only mark the
 * inode and queue it. Later a planner compares the inode with its object, and chooses the requests to the store.
 *
 * All state is in database rows, so a new leader has nothing to rebuild. A worker gets a step only after the step is
 * committed, so a deposed leader starts nothing.
 *
 * This header has the hooks that other operations call. writeback_item.h is the internal interface.
 */
#pragma once

#include "meta/meta_core.h"
#include "wire/objects.h"
#include "wire/writeback_flags.h"

/* Does the attachment write back? */
bool writeback_is_on(const struct run *u, uint32_t attachment);
/* Returns the flags that tell a client whether close and fsync wait for the store: ATTR_CLOSE_SAVES,
 * ATTR_FSYNC_SAVES. */
uint32_t writeback_attr_flags(const struct run *u, uint32_t attachment);

/* Can the store hold a new name (writeback_names.c)? `path` lies in `dir`. Errors: those of attachment_key_check() and
 * of read_*. */
int writeback_check_name(struct run *u, const struct meta_inode *dir, struct text path, uint32_t mode);
/* Like writeback_check_name(), for a new name of `i` and for the names below it. */
int writeback_check_move(struct run *u, const struct meta_inode *i, const struct meta_inode *dir, struct text name);
/* Returns how many bytes a key may add to this directory's key. 0: there is no limit, or it is not known. */
uint32_t writeback_key_space(struct run *u, const struct meta_inode *dir);

/* Call the following hooks before put_inode(i). They do nothing unless the inode's attachment writes back. */
void writeback_made(struct run *u, struct meta_inode *i, struct text name);
void writeback_written(struct run *u, struct meta_inode *i); /* `i` already has its new size */
/* Call this after writeback_written() for a commit, which a close may follow. */
void writeback_committed(struct run *u, struct meta_inode *i, bool preallocated);
/* Notes that existing bytes of the file may change. It does nothing for a file that has no unsaved changes yet. */
void writeback_patched(struct run *u, const struct meta_inode *i);
/* Records whether the file has a failed write that no program has repeated. Call this after writeback_written(). */
void writeback_failed(struct run *u, struct meta_inode *i, bool failed);
/* `changed` is a set of enum writeback_change. */
void writeback_attributes(struct run *u, struct meta_inode *i, uint32_t changed);
void writeback_emptied(struct run *u, struct meta_inode *dir); /* the directory has lost its last visible name */
/*
 * Tells write-back that the inode loses its name, and gets new_name unless that is empty. Call writeback_read_leaving()
 * first. `key` must stay valid until the inode is put.
 */
int writeback_read_leaving(struct run *u, struct meta_inode *i, char key[META_ORIGIN_KEY_MAX]);
void writeback_left(struct run *u, struct meta_inode *i, struct text new_name);
/* Tells write-back that `i` has taken the name of `other`. Pass `other` as it was before it lost that name. */
void writeback_replaces(struct meta_inode *i, const struct meta_inode *other);
void writeback_name_taken(struct meta_inode *i); /* another file has taken the inode's name */
/* Queues a file that has returned from the trash with unsaved content. */
void writeback_restored(struct run *u, struct meta_inode *i);

/* Do changes of names go to the attachment's store first (task/writeback_first.h)? The store then evaluates their
 * conditions, too. */
bool writeback_goes_first(const struct run *u, uint32_t attachment);
static inline int key_condition_error(enum key_condition c)
{
    return c == KEY_ABSENT || c == KEY_NOT_FOUND ? -EEXIST : -CV_CONFLICT;
}
bool writeback_has_intent(const struct meta_inode *i);
/* Checks that the inode may be opened, or that a name may be made in it. Errors: -CV_STORE_FIRST a change that is
 * running in the store is about to remove the inode. */
int writeback_read_doomed(struct run *u, const struct meta_inode *i);
int writeback_read_opening(struct run *u, const struct meta_inode *i, bool only_reads);

/* Does a bucket show this directory because of the keys below it, without an object that we know of? */
bool writeback_is_implied(const struct run *u, const struct meta_inode *dir);
/* May a new directory in `parent` exist in the bucket only through the keys below it? */
bool writeback_may_imply(const struct run *u, const struct meta_inode *parent);
/* Can a parent directory that this store creates implicitly remain after its content is deleted, as in HDFS? */
bool writeback_keeps_parents(const struct run *u, uint32_t attachment);
/* Has the store created this directory implicitly, as a parent of our keys, and will it keep the directory when it is
 * empty? Then write-back has to delete it there. */
bool writeback_is_kept_parent(const struct run *u, const struct meta_inode *dir);
/* Does the store have the current content of this regular file, under a known ETag? Returns 1 or 0. */
int writeback_is_saved(struct run *u, const struct meta_inode *i);
/*
 * Is this a named file that the store has, but whose written blocks still exist? Write-back drops those blocks after
 * the close, unless it is paused.
 */
int writeback_has_obsolete_blocks(struct run *u, const struct meta_inode *i);
/* Tells write-back that the inode has a new object record: the headers and metadata of wire/objects.h. Call this before
 * put_inode(i). */
void writeback_described(struct run *u, struct meta_inode *i, struct text record);
bool writeback_record_is_unsaved(const struct meta_inode *i);
bool writeback_is_paused(const struct run *u, uint32_t attachment);

/* The writeback_admit_*() functions check that a change does not disturb an upload that is reading the file
 * (writeback_hold.c). Call them before a change of content, also in the dry run. They may change *i, which the caller
 * puts with its change. Errors: -CV_STORE_WORKS means retry; those of read_*. */
int writeback_admit_truncation(struct run *u, struct meta_inode *i, uint64_t size);
int writeback_admit_commit(struct run *u, struct meta_inode *i, const struct msg_write_commit *msg);
/*
 * Checks whether these blocks may change while an upload runs. With `patient`, the client waits as long as the upload
 * makes progress. Returns 1 if the change invalidates the upload.
 */
int writeback_admit_blocks(struct run *u, struct meta_inode *i, struct block_range blocks, bool patient);
/* Stops protecting the file's upload from writers. Call this for a change of content that no writeback_admit_*()
 * covers. */
void writeback_hold_drop(struct meta_inode *i);
/* Records that the caller has truncated the file to zero, through this handle or by path (NULL). Call it after
 * writeback_written(). */
void writeback_truncated(struct run *u, struct meta_inode *i, struct handle *emptier);

/* What finalizes a file, which marks its content as a finished version (writeback_finalize.c). Call the functions below
 * after writeback_written(). */
enum finalizer {
    FINALIZER_HANDLE,  /* a commit with COMMIT_FINALIZES */
    FINALIZER_PATH,    /* a change without a handle */
    FINALIZER_PUBLISH, /* an unpublished file gets its name */
    FINALIZER_HURRY,   /* a close or fsync waits for the store */
    FINALIZER_LEADER,  /* an upload begins although the file is open */
    FINALIZER_USER,    /* cv sync retry --overwrite */
};
/* writeback_finalize() and writeback_lost() return whether they have changed *i. */
bool writeback_finalize(struct run *u, struct meta_inode *i, enum finalizer by, uint64_t handle);
/* Handles a commit with COMMIT_LOST: the handle's writes were lost. */
bool writeback_lost(struct run *u, struct meta_inode *i, uint64_t handle);
/* Marks the file as unfinished, because the caller has changed its content through this handle. `replaces` says that
 * the change overwrote existing bytes. */
void writeback_unfinalize(struct run *u, struct meta_inode *i, uint64_t handle, bool replaces);

/* Call this before an orphan is purged. Returns 1 if its object has to be deleted first: then write-back requests the
 * purge again later. */
int writeback_keeps_orphan(struct run *u, struct meta_inode *i);
/* May this session open a removed file that nobody has open? Only a worker may, and only while the file still has to be
 * uploaded. */
bool writeback_may_open_removed(const struct session *s, const struct meta_inode *i);
/* Is the ledger about to close its open generation (ledger/ledger_generation.c)? Then the leader delegates no directory
 * to a mount. */
bool writeback_is_at_cutoff(const struct run *u, uint32_t attachment);
/* Builds the key prefix of the write-back rows that a detached attachment has left. They are purged with this orphan.
 * Returns the prefix's length, or 0 if there are no such rows. */
uint32_t writeback_leftovers(const struct run *u, const struct meta_inode *i, uint8_t key[META_KEY_MAX]);

/* Back pressure: must a writer wait because too much data is unsaved? While uploads make progress, opening for writing
 * waits as long as it takes. Otherwise the first write waits, until its deadline. Files that are open for writing do
 * not count, since waiting would not get them uploaded. Both functions return 1, 0 or an error of read_*, so call them
 * in the dry run, too. */
int writeback_delays_open(struct run *u, uint32_t attachment, uint32_t flags);
int writeback_pushes_back(struct run *u, const struct meta_inode *i);
/* A cheap first check for writeback_delays_open(), which reads only the counter row. */
bool writeback_may_delay(const struct run *u, uint32_t attachment);
/* Has a full cache forced an upload of the file since it was opened (MARK_SPILLS)? */
bool writeback_spills(const struct meta_inode *i);
/*
 * Can written data leave the cache for the attachment's store? Then the cache's size is no limit. *ret_bytes gets the
 * unsaved bytes.
 */
bool writeback_makes_space(const struct run *u, uint32_t attachment, uint64_t *ret_bytes);
/* May a worker's request be changing the inode's object now? */
bool writeback_is_busy(const struct meta_inode *i);
/*
 * Keeps a running or finished upload valid when the file's epoch rises without a change of content. Call
 * writeback_restamp_read() first, and reserve a writeback row.
 */
int writeback_restamp_read(struct run *u, const struct meta_inode *i);
void writeback_restamp(struct run *u, const struct meta_inode *before, const struct meta_inode *after);

void writeback_attached(struct run *u, uint32_t attachment);
void writeback_detached(struct run *u, uint32_t attachment);
bool writeback_has_pending(const struct run *u, uint32_t attachment);
/* May a request that a worker has sent still take effect in the store? */
bool writeback_has_fences(const struct run *u, uint32_t attachment);
/* May removed files still have objects at staging keys, which a new leader has yet to delete? These objects do not
 * count as pending. */
bool writeback_may_keep_copies(const struct run *u, uint32_t attachment);

/*
 * May a listing of the store that began at requested_ns replace or remove this inode, or change the names of this
 * directory? It may not if it can predate our last upload.
 */
bool writeback_is_settled(const struct run *u, const struct meta_inode *i, uint64_t requested_ns);
/* Does the store have all changes of the attachment, and has it had them since requested_ns? */
bool writeback_is_idle(const struct run *u, uint32_t attachment, uint64_t requested_ns);
/* Must this name of a store's listing be ignored, because write-back has yet to catch up with it? An example is a name
 * that was removed here. Returns 1 or 0. */
int writeback_hides(struct run *u, const struct meta_inode *dir, const struct meta_import_name *n,
                    uint64_t requested_ns);
/* May a file of this cluster still use this staging key, or this segment of a staged object? Returns 1 or 0. */
int writeback_owns_staging(struct run *u, struct text key);
int writeback_list_kept(struct run *u); /* handles MSG writeback_list for the staging keys of removed files */
