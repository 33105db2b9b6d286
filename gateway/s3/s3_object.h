/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How the gateway stores S3 objects in the namespace. An object is a regular file, or a directory if its key ends with
 * a slash. Its *record* (attachment/object_record.h) holds the metadata that a file has no place for. An attached
 * bucket gets the record with the object. For an object that comes from the bucket, the record is fetched once.
 *
 * A write through a mount invalidates the record. Without a record, the ETag is that of the file's object in an
 * attached bucket, or is derived from inode and version. A directory is an object if it was PUT, or if it is empty and
 * the gateway did not create it for the keys below it. Such an *implicit* directory has the tag "-", or none in an
 * attached bucket, and is removed with its last entry.
 */
#pragma once

#include "gateway/s3/s3_call.h"
#include "attachment/object_record.h"

#define PLACE_TRIES 20 /* attempts to place an object; other requests may prune the directories that we create */
#define EMPTY_MD5   "d41d8cd98f00b204e9800998ecf8427e"

#define FIELD_REDIRECT   "x-amz-website-redirect-location"
#define FIELD_CLASS      "x-amz-storage-class"
#define FIELD_ENCRYPTION "x-amz-server-side-encryption" /* the prefix of several header names */
#define FIELD_UPLOAD     ".upload"                      /* the id of the multipart upload that created the object */

struct record {
    const char *tag;
    struct fields fields;
    /* After record_parse(): the text with the ETag and checksum (`tag`), followed by what the bucket reports of the
     * object (attachment/object_record.h). */
    const char *shown;
};

/* Parses an object's record. It modifies `text`, and keeps pointers into it. */
void record_parse(char *text, struct arena *a, struct record *ret);
int record_get(struct account *account, const struct curvine_attr *attr, struct arena *a, struct record *ret);
void record_format(const struct record *record, struct buf *out);
/* Stores a record with an inode. flags: those of setxattr(2). */
int record_put(struct curvine *cv, uint64_t inode, const struct record *record, uint32_t flags);
/* Like record_put(), for the object of this call. Also applies the permissions that another cluster requests
 * (s3_peer.h). */
int record_apply(struct call *c, uint64_t inode, const struct record *record, uint32_t flags);
/* Sets the record's ETag and checksum. kind may be CHECKSUM_NONE. */
void record_describe(struct record *record, struct arena *a, const char *etag, enum checksum_kind kind,
                     const char *checksum);
/* Returns whether the field is about storage class or encryption. A copy does not inherit those, and only an attached
 * bucket has them. */
bool field_is_of_storage(const char *name);
/* Adds the headers of the request that are stored with an object. */
int record_of_request(struct call *c, struct record *record);

struct tag {
    char etag[ETAG_SIZE];
    enum checksum_kind kind;
    const char *type;           /* "FULL_OBJECT" or "COMPOSITE"; NULL without a checksum */
    char other_etag[ETAG_SIZE]; /* a second valid ETag if the store and the record differ; may be empty */
    uint64_t time_ns;
    const char *storage_class;
    /* saved: an attached bucket has the object; undescribed: the bucket has metadata that is not fetched yet. */
    bool saved, undescribed;
};

struct tag tag_of(const struct curvine_attr *attr, const char *text);
/* Like tag_of(), for this call's client. Another cluster (s3_peer.h) reads the permissions again only when the time
 * changes. So it gets the ctime, unless an attached bucket has the object. */
struct tag tag_for(const struct call *c, const struct curvine_attr *attr, const char *text);
/* Returns whether the header lists the ETag or is "*". */
bool etag_matches(const char *header, const char *etag);

/* Maps a bucket and a key to their paths. key may be NULL. A key that cannot be a path is refused by
 * place_find_bucket(), if `strict`; otherwise ret->path is NULL. */
int place_init(struct call *c, const char *bucket, const char *key, bool strict, struct place *ret);
/* Looks up the bucket, and sets bucket_attr. */
int place_find_bucket(struct call *c, struct place *at);
/* Returns whether the bucket uses escaped names (ufs/ufs_escape.h). An attached store may have keys that are not valid
 * paths. */
bool place_escapes(const struct place *at);
void place_escape(struct call *c, struct place *at);
/* Looks up the key's path. The cached listing may be of any age, because the bucket makes the final decision. If a
 * directory has the name, the path becomes that of the object beside the directory, if there is one. */
int place_stat(struct call *c, struct place *at, struct curvine_attr *ret);
/* Below cv mount --rw, revalidates the name against the bucket. Returns whether the name exists now. */
bool place_refresh(struct call *c, const struct place *at);

struct object {
    struct curvine_attr attr;
    struct record record;
    struct tag tag;
    uint64_t size;
    struct curvine_file *file; /* the open file, after object_open(); NULL for a directory or symlink */
};

/* Returns 1 if the directory counts as an S3 object, or else 0. `tag` comes from its record. A directory is an object
 * if it was PUT, or if it is empty and was not created only for the keys below it. */
int directory_is_object(struct curvine *cv, uint64_t inode, const char *tag);
/* Looks up the object of a key. Errors: -ENOENT there is no such object. */
int object_find(struct call *c, struct place *at, struct object *ret);
int object_open(struct call *c, struct place *at, struct object *ret);
/* Like object_find(), but sends no request to an attached bucket. */
int object_peek(struct call *c, struct place *at, struct object *ret);
/* Fetches the object's S3 tags from the bucket, after setting them to `tags` if that is not NULL. If the file has
 * unsaved content that inherits its metadata from an object, this waits for the upload, or refuses the request. Errors:
 * -ENODATA the object is not saved in a bucket. */
int object_sync_tags(struct call *c, struct object *o, const char *tags);
/* Returns the ETag that the header names, among all ETags that the object's content has had, or NULL. */
const char *object_etag_in(struct call *c, const struct object *o, const char *header);
/* Like object_peek(), and checks this If-Match header. The bucket is queried before the check fails. Errors:
 * -CV_CONFLICT. */
int object_match(struct call *c, struct place *at, const char *header, struct object *ret);
/* Changes the record of an object that was found. Errors: -ESTALE its content has changed since. */
int object_update(struct call *c, const struct object *o, const struct record *record);
/* Refuses a request that needs headers which are known only after the next upload. */
int object_refuse_unsaved(struct call *c);

/* The condition under which a new object may take its name. */
struct condition {
    enum curvine_condition when;
    uint64_t inode, version;
};

/* Builds the condition from If-Match and If-None-Match. Refuses a write that cannot succeed in the current state. */
int object_condition(struct call *c, struct condition *ret);
/* Runs a request that creates the name at.path. Missing directories are created as implicit directories. */
int object_place(struct call *c, struct curvine_request *q);
/* object_place() for a rename of `path`. */
int object_rename(struct call *c, const char *path, const struct condition *when);
/* object_place() for a CURVINE_PUBLISH. The caller sets in q only what is published. */
int object_publish_by(struct call *c, struct curvine_request *q, const struct condition *when);
/* Returns the mode of a new copy, before the umask. Clients rename by copying, which must not make a private file
 * public. */
uint32_t object_copy_mode(const struct curvine_attr *source);
/* Publishes a copy that the bucket makes. Errors: -EXDEV the bucket cannot make it; -CV_SOURCE_CHANGED. */
int object_publish_copy(struct call *c, const struct curvine_attr *source, const struct record *record,
                        const struct condition *when);
/* Syncs an unnamed file, sets its record, publishes it under its name, and closes it. */
int object_publish(struct call *c, struct curvine_file **file, const struct record *record,
                   const struct condition *when);
/* Removes a directory if it is empty and implicit at that moment. Errors: -CV_CONFLICT the directory is an object. */
int directory_prune(struct curvine *cv, const char *path);
/* Removes the empty implicit directories between `path` and its ancestor `top`. */
void object_prune(struct account *a, const char *top, const char *path);
