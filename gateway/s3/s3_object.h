/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How objects are stored. An object is a regular file, or a directory under a key that ends with a slash. What a file cannot say is in its
 * *record* (attachment/object_record.h). An attached bucket gets the record with the object, and is asked once for that of its own objects.
 *
 * A write through a mount ends the record. Without one, the ETag is that of the file's object in an attached bucket, or is made of inode
 * and version. A directory is an object if it was PUT, or if it is empty and the gateway has not made it for the keys below it. Such an
 * *implicit* directory has the tag "-", or none in an attached bucket, and goes with its last name.
 */
#pragma once

#include "gateway/s3/s3_call.h"
#include "attachment/object_record.h"

#define PLACE_TRIES 20 /* while others prune the directories that we make */
#define EMPTY_MD5   "d41d8cd98f00b204e9800998ecf8427e"

#define FIELD_REDIRECT   "x-amz-website-redirect-location"
#define FIELD_CLASS      "x-amz-storage-class"
#define FIELD_ENCRYPTION "x-amz-server-side-encryption" /* begins several names */
#define FIELD_UPLOAD     ".upload"                      /* the id of the multipart upload that made it */

struct record {
    const char *tag;
    struct fields fields;
    const char *shown; /* after record_parse(): the tag with its facts */
};

/* text is changed and borrowed. */
void record_parse(char *text, struct arena *a, struct record *ret);
int record_get(struct account *account, const struct curvine_attr *attr, struct arena *a, struct record *ret);
void record_format(const struct record *record, struct buf *out);
/* flags: those of setxattr(2). */
int record_put(struct curvine *cv, uint64_t inode, const struct record *record, uint32_t flags);
/* The same for the object of this call, with the rights that a peer asks for (s3_peer.h). */
int record_apply(struct call *c, uint64_t inode, const struct record *record, uint32_t flags);
/* Set tag and checksum. kind may be CHECKSUM_NONE. */
void record_describe(struct record *record, struct arena *a, const char *etag, enum checksum_kind kind,
                     const char *checksum);
/* Class and encryption: a copy does not inherit them, and only an attached bucket has them. */
bool field_is_of_storage(const char *name);
/* Add the headers of the request that an object keeps. */
int record_of_request(struct call *c, struct record *record);

struct tag {
    char etag[ETAG_SIZE];
    enum checksum_kind kind;
    const char *type;           /* "FULL_OBJECT" or "COMPOSITE"; NULL without a checksum */
    char other_etag[ETAG_SIZE]; /* the store and the record differ: this one counts, too. May be empty */
    uint64_t time_ns;
    const char *storage_class;
    bool saved, undescribed; /* in an attached bucket; which knows more of it than we do */
};

struct tag tag_of(const struct curvine_attr *attr, const char *text);
/* As this client sees it. A peer reads the rights again when the time changes, so it gets that of the last change. */
struct tag tag_for(const struct call *c, const struct curvine_attr *attr, const char *text);
/* Is the ETag in this header's list, or is that "*"? */
bool etag_matches(const char *header, const char *etag);

/* key may be NULL. A key that cannot be a path is refused by place_find_bucket(), if `strict`; otherwise ret->path is NULL. */
int place_init(struct call *c, const char *bucket, const char *key, bool strict, struct place *ret);
/* Sets bucket_attr. */
int place_find_bucket(struct call *c, struct place *at);
/* An attached store may have keys that are no paths. They have escaped names (ufs/ufs_escape.h). */
bool place_escapes(const struct place *at);
void place_escape(struct call *c, struct place *at);
/* What has the key's name, by a listing of any age if the bucket will judge. If a directory has it, the path becomes that of an
 * object beside this one. */
int place_stat(struct call *c, struct place *at, struct curvine_attr *ret);
/* Below cv mount --rw: bring the name in line with the bucket. Returns whether something has it now. */
bool place_refresh(struct call *c, const struct place *at);

struct object {
    struct curvine_attr attr;
    struct record record;
    struct tag tag;
    uint64_t size;
    struct curvine_file *file; /* after object_open(); NULL for a directory or symlink */
};

/* Is a directory with this tag an object? 1 or 0. */
int directory_is_object(struct curvine *cv, uint64_t inode, const char *tag);
/* Errors: -ENOENT there is no such object. */
int object_find(struct call *c, struct place *at, struct object *ret);
int object_open(struct call *c, struct place *at, struct object *ret);
/* Only what is here: no bucket is asked. */
int object_peek(struct call *c, struct place *at, struct object *ret);
/* Have the bucket asked for its tags, after it has been given these if they are not NULL. Unsaved content that inherits
 * from an object waits for its upload, or is refused. Errors: -ENODATA it is not saved there. */
int object_sync_tags(struct call *c, struct object *o, const char *tags);
/* The one that this header names, of all ETags that its content has had; NULL: none. */
const char *object_etag_in(struct call *c, const struct object *o, const char *header);
/* As object_peek(), but the bucket is asked before this If-Match fails. Errors: -CV_CONFLICT. */
int object_match(struct call *c, struct place *at, const char *header, struct object *ret);
/* Change the record of what was found. Errors: -ESTALE its content has changed since. */
int object_update(struct call *c, const struct object *o, const struct record *record);
/* For a request that needs headers which only the next upload will tell. */
int object_refuse_unsaved(struct call *c);

/* On what a new object may take its name. */
struct condition {
    enum curvine_condition when;
    uint64_t inode, version;
};

/* From If-Match and If-None-Match. It refuses what cannot succeed as things are. */
int object_condition(struct call *c, struct condition *ret);
/* Run a request that gives something the name at.path. Missing directories are made, as implicit ones. */
int object_place(struct call *c, struct curvine_request *q);
/* That for a rename of this path. */
int object_rename(struct call *c, const char *path, const struct condition *when);
/* That for a CURVINE_PUBLISH, of which q has only what is published. */
int object_publish_by(struct call *c, struct curvine_request *q, const struct condition *when);
/* Of a new copy, before the umask. Clients rename by a copy, which must not make a private file public. */
uint32_t object_copy_mode(const struct curvine_attr *source);
/* That for a copy which the bucket makes. Errors: -EXDEV it cannot; -CV_SOURCE_CHANGED. */
int object_publish_copy(struct call *c, const struct curvine_attr *source, const struct record *record,
                        const struct condition *when);
/* Sync an unnamed file, give it its record and its name, and close it. */
int object_publish(struct call *c, struct curvine_file **file, const struct record *record,
                   const struct condition *when);
/* Remove a directory if it is empty and implicit at that moment. Errors: -CV_CONFLICT it is an object. */
int directory_prune(struct curvine *cv, const char *path);
/* Remove the implicit directories between a path and its beginning `top`, as far as they are empty. */
void object_prune(struct account *a, const char *top, const char *path);
