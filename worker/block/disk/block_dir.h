/* SPDX-License-Identifier: Apache-2.0 */
/* The directory of a block store on the file system: its identity, its lock and its file names. All functions block. */
#pragma once

#include "worker/block/disk/block_format.h"
#include "worker/block/block_store.h"

#define BLOCK_NAME_MAX 48

struct block_dir {
    int fd, lock_fd; /* -1: not open */
    struct block_identity identity;
};
#define BLOCK_DIR_NONE ((struct block_dir){.fd = -1, .lock_fd = -1})

/* Make the folders in an empty directory. block_dir_finish_format() writes the identity last, so an interrupted format
 * leaves no store. Errors: -CV_ALREADY_FORMATTED; -ENOTEMPTY; -EOPNOTSUPP no holes can be punched. */
int block_dir_format(const char *path, struct block_dir *ret);
void block_dir_set_identity(struct block_dir *d, const struct block_identity_options *o);
int block_dir_finish_format(struct block_dir *d);

/* Raise the format to BLOCK_FORMAT_BUNDLES. A worker before 0.2 would take bundled data for cache, so it must refuse
 * the directory. */
int block_dir_allow_bundles(struct block_dir *d);

/* Read only the identity. Errors: -CV_NOT_FORMATTED; -CV_BAD_FORMAT and others if it is damaged. */
int block_dir_identity(const char *path, struct block_identity *ret);

/* Lock the directory and check its identity. Errors: -CV_NOT_FORMATTED; -CV_LOCKED; -CV_WRONG_CLUSTER;
 * -CV_FORMAT_TOO_NEW; -CV_BAD_CHECKSUM. */
int block_dir_open(const char *path, const uint8_t cluster[16], uint64_t worker_id, struct block_dir *ret);
void block_dir_close(struct block_dir *d);

/* Make the empty folders for backing files and segments. Formatting calls this, and so does the rebuilding of a damaged
 * index. */
int block_dir_make_folders(struct block_dir *d);

/* These build names such as "files/2a/000000000000002a", "segments/000000000000002b" and
 * "written/0000000000000007.000000000000002a". */
void block_dir_name(enum block_file_type type, uint64_t id, char out[BLOCK_NAME_MAX]);
void block_dir_folder(enum block_file_type type, uint64_t id, char out[BLOCK_NAME_MAX]);
void block_dir_written_name(uint64_t inode, uint64_t id, char out[BLOCK_NAME_MAX]);

/* Call visit() for each name in written/, until it fails. */
int block_dir_each_written(const struct block_dir *dir,
                           int (*visit)(void *arg, uint64_t inode, uint64_t id, const char *name), void *arg);

/* Call visit() for each bundle, the newest first, until it fails. */
int block_dir_each_bundle(const struct block_dir *dir, int (*visit)(void *arg, uint64_t id), void *arg);

/* Detects a remount. *ret is 0 while the file system is mounted as at the first call in this boot. After a remount, or
 * if the file `mounted` is damaged, each mount has another number. path is for the log. */
int block_dir_remount_id(const struct block_dir *d, const char *path, uint64_t boot, uint64_t *ret);

/* Record a failed sync, and get the id of the last one. The id is 0 until a sync has failed, and changes with each
 * noted failure. It is the mtime of an empty file. That file needs no sync, since it matters only until the host boots
 * again. */
void block_dir_note_failed_sync(const struct block_dir *d);
uint64_t block_dir_failed_sync_id(const struct block_dir *d);
