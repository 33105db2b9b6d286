/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A manifest lists the files of one snapshot of the metadata, with checksums that prove that every byte has arrived.
 * The master that makes the checkpoint writes it beside the files as MANIFEST.cv. Its journal adds the fields that come
 * from the log (term, chain, configuration). Receivers, backup and restore verify the files against it.
 *
 *      magic u64 | version u32 | body bytes u32 | body | crc32c u32 of all before
 *      body: the fields of struct manifest in order; conf as u32 length, bytes; u32 files, each: name as u8 length,
 *      bytes; size u64; hash u64; crc32c u32 of each 4 MiB of it
 *
 * The format is little-endian and strict: an unknown version or an extra byte is refused. Names are in ascending order
 * and plain (letters, digits, '.', '_', '-'; not beginning with '.'), so that no manifest names a file outside of its
 * directory.
 *
 * Only the functions at the end do I/O and may block. Any thread may call the functions.
 */
#pragma once

#include "base/cleanup.h"
#include "base/text.h"
#include "base/uuid.h"

#define MANIFEST_FILE     "MANIFEST.cv"
#define MANIFEST_CHUNK    (4u << 20) /* the bytes that one checksum covers */
#define MANIFEST_NAME_MAX 63

enum {
    MANIFEST_FILES_MAX = 100000,
    MANIFEST_BYTES_MAX = 16 << 20, /* the limit of an encoded manifest: about 4 M chunks, 16 TiB */
};

struct manifest_file {
    char name[MANIFEST_NAME_MAX + 1];
    uint64_t size;
    /* The file's hash: a chain of XXH64 over its chunks, each seeded with the previous result; 0: an empty file. */
    uint64_t hash;
    uint32_t *crcs; /* the CRC32C of each chunk; owned by the manifest */
};

struct manifest {
    uint64_t id;         /* random: distinguishes this snapshot from every other, even of the same index */
    struct uuid cluster; /* the cluster whose state this is */
    uint64_t index;      /* the snapshot has the state after this log entry */
    /* The term of log entry `index`, and the log's running hash there; 0: no journal has added them yet. */
    uint64_t term, chain;
    uint64_t conf_index;    /* the log index of the Raft configuration in force at `index` */
    uint64_t created_ns;    /* wall clock, only for display */
    uint32_t state_version; /* LINK_STATE_VERSION of the master that made it */
    uint32_t incarnation;   /* the incarnation of the cluster */
    struct buf conf;        /* the result of raft_conf_encode(); empty: no journal has added it yet */
    struct manifest_file *files;
    uint32_t file_count, file_capacity;
};

/* Frees the manifest's memory. Also accepts a zeroed manifest. */
void manifest_fini(struct manifest *m);

static inline uint32_t manifest_chunks(uint64_t size)
{
    return (uint32_t)((size + MANIFEST_CHUNK - 1) / MANIFEST_CHUNK);
}

/* Returns the total size of the files. */
uint64_t manifest_bytes(const struct manifest *m);

/* Adds a file, whose name must sort after all others. The caller fills in its crcs. Errors: -EINVAL the name is invalid
 * or out of order; -ENOMEM. */
int manifest_add(struct manifest *m, struct text name, uint64_t size, struct manifest_file **ret);

/* Returns the file of this name, or NULL. */
const struct manifest_file *manifest_find(const struct manifest *m, const char *name);

/* Appends the encoded manifest. Errors: -ENOMEM; -EFBIG over MANIFEST_BYTES_MAX. */
int manifest_encode(const struct manifest *m, struct buf *out);

/* Decodes a manifest of exactly n bytes. Free *ret with manifest_fini(). Errors: -CV_BAD_FORMAT; -CV_BAD_CHECKSUM;
 * -CV_FORMAT_TOO_NEW; -ENOMEM. */
[[nodiscard]] int manifest_decode(const void *p, size_t n, struct manifest *ret);

/* ---- files: these functions may block ---- */

/* Adds every regular file of `dir` with its checksums, except MANIFEST.cv and RocksDB's LOCK and LOG files. Reads every
 * file once. Errors: errno; -EINVAL a name is not valid in a manifest. */
int manifest_scan(const char *dir, struct manifest *m);

/* Read or write the MANIFEST.cv of `dir`. The write is atomic and synced. */
int manifest_read(const char *dir, struct manifest *ret);
int manifest_write(const char *dir, const struct manifest *m);

/* Sets *ret to the length of the file's prefix that matches the manifest: whole chunks, or the whole file. A missing
 * file gives 0. Errors: errno. */
int manifest_check_prefix(const char *dir, const struct manifest_file *f, uint64_t *ret);

/* Verifies the sizes, chunks and hashes of all files against the manifest. *ret_bad (may be NULL) receives the first
 * bad file. Errors: -CV_BAD_CHECKSUM; -ENOENT; errno. */
int manifest_verify(const char *dir, const struct manifest *m, const char **ret_bad);

/* Copies all files to an empty directory, and then the manifest. Each chunk is verified while it is copied. `copied`
 * (may be NULL) is called with the progress in bytes, and its error ends the copy. After the return, the copy survives
 * a power cut. Errors: -CV_BAD_CHECKSUM; errno. *ret_bad is set as above. */
int manifest_copy(const char *from, const char *to, const struct manifest *m, int (*copied)(void *arg, uint64_t bytes),
                  void *arg, const char **ret_bad);

/* Syncs the files and the directory, so that they survive a power cut. */
[[nodiscard]] int manifest_sync(const char *dir, const struct manifest *m);

/* Removes a directory with its files. It must have no subdirectories. A missing directory is not an error. */
int manifest_remove_dir(const char *dir);

/* Calls fsync() on a directory. */
[[nodiscard]] int manifest_sync_dir(const char *dir);
