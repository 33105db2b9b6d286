/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How multipart uploads are stored, so that any gateway can serve any request, and completing needs no copy.
 *
 *      HOME/.curvine-uploads/ID/    an upload. Its record has the key, and what the object is to get
 *          data-L                   sparse: part n of length L lies at (n - 1) * L
 *          00007.slot               empty: part 7 is being written into a data file; with a record: it is there
 *          00007.part               part 7 in a file of its own: it is small or of another length, or its slot was taken. It counts before the slot
 *                                   With --rw it may be empty, and name a range of another object, which the bucket will copy
 *          sealed                   somebody completes the upload: no more slots are taken
 *      HOME/.curvine-uploads/gone-ID/    completed or aborted, and being removed
 *
 * HOME is the bucket, or the first directory towards the key in which the client may write. The masters keep all this from attached
 * buckets (wire/objects.h). A writer takes its slot and then looks for the seal. Who completes makes the seal and then looks for slots
 * without a record. So a data file becomes the object only if nobody can write to it any more.
 */
#pragma once

#include "gateway/s3/s3_object.h"

#define UPLOAD_ID_SIZE                                                                                                 \
    32u /* hex: 12 digits of milliseconds since 1970, 5 of nanoseconds, 12 random ones, 3 of the depth of HOME */

#define FIELD_KEY       ".key" /* these three are only in the record of an upload */
#define FIELD_ALGORITHM ".algorithm"
#define FIELD_TYPE      ".type"

struct upload {
    const char *id, *staging, *path;
    struct curvine_attr attr;
    struct record record;
    enum checksum_kind kind;
    const char *type; /* of its checksum, or NULL */
};

/* For the call's key. Sets ret->id only. */
int upload_create(struct call *c, struct record *record, struct upload *ret);
/* That of the parameter uploadId, if it is for the call's key. Errors: NoSuchUpload. */
int upload_find(struct call *c, struct upload *ret);
const char *upload_path(struct call *c, const struct upload *u, const char *name);
const char *upload_data_path(struct call *c, const struct upload *u, uint64_t part_length);
/* Where the object waits for a moment if it cannot replace another in one step. It goes with the upload. */
const char *upload_temporary_path(struct call *c, const struct upload *u);
/* From now on it is not found. Its files are removed now, or by another helper. */
int upload_end(struct call *c, const struct upload *u, bool now);

bool upload_id_is_valid(const char *id);
uint64_t upload_began_ns(const char *id);

/* Remove what has expired in the staging directory of HOME; `all`: everything. */
void staging_tidy(struct account *a, const char *home, bool all);

/* Set the payload's file and offset for a part of its length. The call's undo gives the slot back. */
int part_begin(struct call *c, const struct upload *u, uint32_t number);
/* After payload_end(). */
int part_end(struct call *c);

/* In place of both: the part is this range of an object, if that still is there at the end. Sets the payload's ETag. */
int part_refer(struct call *c, const struct upload *u, const struct curvine_attr *source, uint64_t offset,
               uint64_t length);

struct part {
    uint32_t number;
    uint64_t size, time_ns;
    uint64_t inode;     /* of its own file; 0: it is in its slot */
    uint64_t slot_size; /* of what its slot holds; 0: nothing */
    bool refers;        /* inode is that of another object, in this version */
    uint64_t version, offset;
    enum checksum_kind kind;
    char etag[ETAG_SIZE], checksum[CHECKSUM_TEXT_SIZE];
};

struct parts {
    struct buf all; /* struct part each, by number */
    uint32_t count;
    bool writing; /* a slot has no record */
};

int parts_load(struct call *c, const struct upload *u, struct parts *ret);
void parts_fini(struct parts *p);

static inline const struct part *part_at(const struct parts *p, uint32_t i)
{
    return (const struct part *)p->all.p + i;
}
