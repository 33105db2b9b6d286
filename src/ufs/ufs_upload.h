/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The uploader writes one whole object, up to ufs_object_bytes_max(). A small object takes one request. A large one
 * goes in parts, several at once, and can be resumed. The store copies the ranges that it already has. Conditions, tags
 * and errors:
 * ufs_write.h.
 *
 *      upload:   .key, .size, .source
 *      copy:     .key, .size, .base                            inside the store where it can, else through this process
 *      change:   .key, .size, .source, .base, .unchanged       only parts with a changed byte are sent
 *
 * Each running part holds 16 MiB at most, whatever the object's size. A bucket checks the MD5 of each part. That costs
 * more than all the rest, so the parts of a large object carry a CRC32 instead, if the bucket has refused a wrong one.
 * An upload follows ufs_replace(), and ufs_close() cancels it. Owner: the loop of the ufs.
 */
#pragma once

#include "ufs/ufs_sent.h"
#include "ufs/ufs_write.h"
#include "wire/objects.h"

/* An upload that begins before its size is known sends at most this many parts. The other numbers stay free for larger
 * ones. */
#define UFS_EARLY_PARTS_MAX (UFS_PARTS_MAX / 10 * 9)

/* The caller embeds this struct, zeroes it and fills the input. The input's pointers must stay valid until done. */
struct ufs_upload {
    struct text key;
    uint64_t size;
    const struct ufs_identity *expect;
    bool atomic;  /* fail with -CV_NO_CONDITIONS unless the store itself enforces `expect` */
    uint64_t tag; /* the write's tag; 0: a random one. Give the same one to resume */
    struct ufs_attributes attributes;
    /* Supplies all bytes of the new object, including the unchanged ones; NULL: they come from `base`. */
    struct ufs_source *source;
    struct ufs_from base; /* the object to copy or change, in any store on this loop; identity NULL: none */
    uint64_t base_offset; /* the offset of our first byte in `base`. Only with a source, and in a bucket */
    struct text previous; /* the key of the object whose metadata the new object inherits; empty: none */
    /* Returns whether this range of base is unchanged. NULL: every range is. */
    bool (*unchanged)(struct ufs_upload *up, uint64_t offset, uint64_t n);
    const struct object_part_sums *sums; /* a checksum for each part, or NULL. Only without a base */
    uint64_t part_bytes;                 /* the size of a part; 0: ufs_upload_part_bytes() chooses it */
    /* The parts after the first head_parts have tail_part_bytes, a multiple of part_bytes. 0: all have one size. */
    uint32_t head_parts;
    uint64_t tail_part_bytes;
    bool in_parts; /* use a multipart upload even for a small object; that gives another ETag */
    /* Send the bytes of `base` through this process, never by a server-side copy. */
    bool never_copies;
    unsigned parallel;       /* parts at once; 0: 4 to 64, as the store's other uploads leave connections */
    struct ufs_watch *watch; /* the watch for all requests of the upload; may be NULL */
    uint32_t patience_ms;    /* the time for each request with its retries; 0: eight attempts */

    /* The id of an upload to resume. Given an id, the uploader keeps the parts that the store has: the caller
     * promises that content and size are the same. If the store has forgotten the id, or refuses to list its parts,
     * the upload begins again. */
    char upload_id[UFS_UPLOAD_ID_MAX];
    /* Parts that the store is known to have, so it need not list them. The uploader sets known_count to 0. */
    const struct ufs_part *known;
    size_t known_count;
    /* Set this second source, with the same bytes as `source`, if the content of a resumed upload may have changed. A
     * part in the store is then kept only if its ETag is the MD5 of those bytes. With share_bytes set, only the last
     * part is compared, and a difference gives -CV_SOURCE_CHANGED. */
    struct ufs_source *compare;
    bool only_grew; /* with `compare`: the source was only appended to, so a part of the right size is not compared */
    /* A cache of the hashes of parts that we have sent. With it, a resumed upload checks a part against the source
     * without computing an MD5. The upload adds the parts that it sends. May be NULL. */
    struct ufs_sent *sent;
    /* Called when upload_id is new, so that the caller can record it. With this function or a given id, a failed upload
     * stays open, and the caller resumes or aborts it (UFS_WRITE_ABORT) if upload_id is not "". Otherwise the uploader
     * aborts it. */
    void (*begun)(struct ufs_upload *up);
    /* The range of the object (its *share*) that this run uploads, so that several runs or hosts can work on one
     * upload_id. A run with a share sends only the parts that begin in the range, and does not complete the upload. A
     * last run without one sends the missing parts and completes. share_bytes 0: no share. */
    uint64_t share_offset, share_bytes;
    void (*progress)(struct ufs_upload *up); /* called after each part; may be NULL */
    /* Called for each part, also a resumed one; may be NULL. */
    void (*has_part)(struct ufs_upload *up, const struct ufs_part *part);

    /* The progress. The three counts add up to `size` at the end. */
    uint64_t sent_bytes, copied_bytes, resumed_bytes;
    uint32_t parts, parts_done;
    /* The results of the upload. */
    int result;
    char message[400];
    struct ufs_identity identity;
    /* A request got no clear response, so the store may still execute it. Parts do not count. Never reset. */
    bool in_doubt;

    struct ufs_upload_run *run; /* private */
};

/* Starts the upload. done runs exactly once, later, on the loop. */
void ufs_upload_start(struct ufs *u, struct ufs_upload *up, void (*done)(struct ufs_upload *up));

/* Notifies the upload that the source has grown to `size`. If share_offset and share_bytes cover the whole source, the
 * upload also sends the new parts, and up->size grows. The call has no effect while no part is in flight, or after a
 * short part. */
void ufs_upload_grow(struct ufs_upload *up, uint64_t size);

/* Cancels the upload. done runs with -ECANCELED, unless the upload finishes first. */
void ufs_upload_cancel(struct ufs_upload *up);

/* Returns the size of all parts but the last, for an object of this size. An object that is no larger takes one
 * request. */
uint64_t ufs_upload_part_bytes(const struct ufs *u, uint64_t size);

/* Lays out the parts of an upload that began before its size was known, so that the parts that it has sent stay valid.
 * Changes nothing if up->size needs no larger parts, or if the store cannot take that layout. */
void ufs_upload_keep_early_parts(const struct ufs *u, struct ufs_upload *up);

/* Returns the size of the largest object that the store is known to take. A larger one fails with -EFBIG. */
uint64_t ufs_object_bytes_max(const struct ufs *u);
