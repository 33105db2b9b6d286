/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How the gateway stores unfinished S3 multipart uploads in the namespace, so that any gateway can serve any request,
 * and completing needs no copy.
 *
 *      HOME/.curvine-uploads/ID/    an upload. Its record has the key, and the metadata of the future object
 *          data-L                   sparse: part n of length L lies at (n - 1) * L
 *          00007.slot               empty: part 7 is being written into a data file; with a record: the part is complete
 *          00007.part               part 7 in a separate file: it is small or of another length, or its slot was taken.
 *                                   This file overrides the slot. With --rw it may be empty, and name a range of
 *                                   another object, which the bucket will copy
 *          sealed                   a request is completing the upload: no more slots are taken
 *      HOME/.curvine-uploads/gone-ID/    completed or aborted, and being removed
 *
 * HOME is the bucket, or the first directory towards the key in which the client may write. The masters write none of
 * this to attached buckets (wire/objects.h). A writer takes its slot and then checks for "sealed". A completion creates
 * "sealed" and then checks for slots without a record. So a data file becomes the object only if nobody can write to it
 * any more.
 */
#pragma once

#include "gateway/s3/s3_object.h"

#define UPLOAD_ID_SIZE                                                                                                 \
    32u /* hex: 12 digits of milliseconds since 1970, 5 of nanoseconds, 12 random ones, 3 of the depth of HOME */

#define FIELD_KEY       ".key" /* this field and the next two are only in the record of an upload */
#define FIELD_ALGORITHM ".algorithm"
#define FIELD_TYPE      ".type"

struct upload {
    const char *id, *staging, *path;
    struct curvine_attr attr;
    struct record record;
    enum checksum_kind kind;
    const char *type; /* the type of the upload's checksum, or NULL */
};

/* Creates an upload for the call's key. Sets ret->id only. */
int upload_create(struct call *c, struct record *record, struct upload *ret);
/* Finds the upload that the parameter uploadId names, if it is for the call's key. Errors: NoSuchUpload. */
int upload_find(struct call *c, struct upload *ret);
const char *upload_path(struct call *c, const struct upload *u, const char *name);
const char *upload_data_path(struct call *c, const struct upload *u, uint64_t part_length);
/* Returns the temporary name of an object that cannot replace another in one step. The name is removed with the
 * upload. */
const char *upload_temporary_path(struct call *c, const struct upload *u);
/* Ends the upload, so that it is no longer found. Its files are removed at once if `now`, or else by another helper. */
int upload_end(struct call *c, const struct upload *u, bool now);

bool upload_id_is_valid(const char *id);
uint64_t upload_began_ns(const char *id);

/* Removes the expired uploads in the staging directory of HOME, or everything if `all`. */
void staging_tidy(struct account *a, const char *home, bool all);

/* Chooses the file and offset that receive a part of the payload's length, and sets them in the payload. If the part
 * takes a slot in the shared data file, the call's `undo` releases that. */
int part_begin(struct call *c, const struct upload *u, uint32_t number);
/* Records the part as complete. Call this after payload_end(). */
int part_end(struct call *c);

/* Replaces part_begin() and part_end(): the part refers to this range of an object, which must be unchanged at
 * completion. Sets the payload's ETag. */
int part_refer(struct call *c, const struct upload *u, const struct curvine_attr *source, uint64_t offset,
               uint64_t length);

struct part {
    uint32_t number;
    uint64_t size, time_ns;
    uint64_t inode;     /* the inode of the part's separate file; 0: the part is in the upload's shared data file */
    uint64_t slot_size; /* the bytes that the part has in a shared data file; 0: none */
    bool refers;        /* the part is a range of another object, which `inode`, `version` and `offset` identify */
    uint64_t version, offset;
    enum checksum_kind kind;
    char etag[ETAG_SIZE], checksum[CHECKSUM_TEXT_SIZE];
};

struct parts {
    struct buf all; /* an array of struct part, sorted by number */
    uint32_t count;
    bool writing; /* a part is still being written into a shared data file */
};

int parts_load(struct call *c, const struct upload *u, struct parts *ret);
void parts_fini(struct parts *p);

static inline const struct part *part_at(const struct parts *p, uint32_t i)
{
    return (const struct part *)p->all.p + i;
}
