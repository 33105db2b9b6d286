/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes to a store in single steps: put, copy, delete, rename, and the steps of a multipart upload. To write or copy a
 * whole object of any size, use ufs_upload.h.
 *
 *      ufs_write(u, &op, &(struct ufs_write){.kind = UFS_WRITE_DELETE, .key = key, .expect = &identity}, done);
 *
 * Operations run and end as in ufs.h. An object appears whole or not at all, and missing parent directories appear with
 * it.
 *
 * Conditions. `expect` says what the key must hold: NULL anything, &ufs_absent nothing, else that object. Otherwise the
 * result is -CV_STALE_IDENTITY and nothing changes. Where a store is not known to enforce a condition, we check the key
 * first: then only a change between the two requests goes unnoticed. An ETag without size and time is enough. With
 * `atomic` that check is not enough: if the store does not enforce the condition, the result is -CV_NO_CONDITIONS.
 *
 * Lost responses. Each write has a `tag`, an idempotency token that the store keeps with the object. A write whose
 * condition fails because the key already holds its tag and size has succeeded. So a caller that gives the same tag may
 * repeat a write after a crash. After a failure other than -CV_STALE_IDENTITY, or a cancellation, the write may still
 * have happened: ufs_stat() shows that in entry.tag and entry.unfinished.
 *
 * Temporary files. A store that renames writes a file under a hidden name beside its key. A write that fails or is
 * cancelled deletes that file before it ends, which can take a few seconds. UFS_WRITE_SWEEP deletes what a killed
 * process has left.
 *
 * Inheritance. A write changes only what it names. Everything else comes from the *previous* object, which is the
 * source of a copy, or else the one at `previous`: a bucket's headers, metadata, encryption, storage class, tags and
 * ACL; a file's ACL and xattrs.
 *
 * Descriptions. All that a bucket knows of an object besides its bytes is described by lines "name: value\n", with the
 * names of S3's headers in every store: content-type, -encoding, -language, -disposition, cache-control, expires,
 * x-amz-meta-NAME, x-amz-tagging, x-amz-storage-class, x-amz-server-side-encryption*, x-amz-acl, x-amz-checksum-*. Only
 * NAME may have capitals. A write that succeeds names in op->message what the store could not hold. With
 * "x-amz-tagging-directive: COPY", a copy prefers the tags of its source.
 *
 * Errors of all kinds: -CV_STALE_IDENTITY; -EACCES; -EROFS the store only reads; -EOPNOTSUPP see ufs_abilities();
 * -ENOSPC; -ENAMETOOLONG; -CV_ARCHIVED; -CV_BAD_CHECKSUM; -CV_UNREACHABLE, -CV_DEADLINE, -CV_UFS_FAILED; those of the
 * source.
 */
#pragma once

#include "ufs/ufs_source.h"

#define UFS_UPLOAD_ID_MAX 1024 /* bytes of an upload's id, with its final zero */
#define UFS_PARTS_MAX     10000

/* Begins the message of a UFS_WRITE_PROBE that could not delete its object. */
#define UFS_PROBE_LEFT "a test object may be left"

extern const struct ufs_identity ufs_absent; /* all zero: the condition that the key holds no object */

struct ufs_xattr {
    struct text name, value;
};

enum ufs_attribute { UFS_MODE = 1, UFS_UID = 2, UFS_GID = 4, UFS_TIME = 8, UFS_XATTRS = 16, UFS_ALL_ATTRIBUTES = 31 };

/* The attributes of a new object. Buckets keep them as metadata that rclone and s3fs read. Other stores set them as
 * far as they may. All zero: none. */
struct ufs_attributes {
    uint32_t mode; /* st_mode; without type bits a file (of MKDIR: a directory). 0: no mode and no owners */
    uint32_t uid, gid;
    uint64_t mtime_ns;  /* the content's modification time (store_time.h); 0: none */
    struct text target; /* PUT: the object is a symlink to this; source and size are not used */
    const struct ufs_xattr
        /* Extended attributes, borrowed until done. Those that do not fit are left out, with a remark in
         * op->message. */
        *xattrs;
    unsigned xattr_count;
    unsigned unchanged;  /* bits of enum ufs_attribute that nobody has set, so the previous object's values stay */
    bool removes_xattrs; /* remove those "user.*" attributes of the previous object that `xattrs` lacks */
    struct text
        xattr_changes; /* unless empty, only these xattrs are set or removed (base/syntax/xattr_changes.h). Borrowed */
    /* The new object's headers. If set, only a file's owners and ACL are inherited. Borrowed until done. */
    struct text description;
    bool new_content; /* `description` was set for earlier content, so its Content-Encoding may be wrong */
    bool foreign;     /* the headers are from another service, whose classes, KMS keys and ACLs mean nothing here */
};

struct ufs_part {
    uint32_t number; /* parts count from 1 */
    uint64_t size;
    char etag[72];
};

/* An upload in parts that is neither completed nor aborted. Borrowed while the callback runs. */
struct ufs_open_upload {
    struct text key, id;
    uint64_t begun_ns; /* when the upload began, since 1970 */
};

/* Each kind names the fields of struct ufs_write that it uses. "Returns an identity" means that op->entry.identity
 * becomes the new object's. A bucket may leave its mtime_ns 0. */
enum ufs_write_kind {
    /* Writes an object in one request. Uses key, expect, tag, attributes, source and size. Returns an identity. */
    UFS_WRITE_PUT,
    /* Copies an object within the store. Uses key, expect, tag, attributes and from. A copy onto the same key sets new
     * attributes. Returns an identity. */
    UFS_WRITE_COPY,
    /* Deletes an object, and succeeds if there is none. Uses key and expect. A key "a/" names a directory or its
     * marker; a real directory that has entries gives -ENOTEMPTY. */
    UFS_WRITE_DELETE,
    /* Creates a directory, or sets the attributes of an existing one. Uses key, with or without its '/', and
     * attributes. */
    UFS_WRITE_MKDIR,
    /* Renames a file or directory. Uses key, expect and from, whose identity may be NULL. Returns an identity, or
     * -ENOENT if the source is missing. */
    UFS_WRITE_RENAME,
    /* Sets a file's attributes in place, in a store that renames. Uses key, attributes and expect (required; compared
     * by ufs_same_file()). Returns an identity. If another program has written to the file, the identity stays that of
     * expect, so that a reader notices the change. */
    UFS_WRITE_ATTRIBUTES,
    /* Reads the description of `key` into ret_description, with its tags, and changes nothing. With attributes.foreign
     * it includes the ACL, for a copy to another service. */
    UFS_WRITE_DESCRIBE,
    /* Replaces the tags of `key` with the x-amz-tagging of attributes.description. The object's identity stays. A
     * missing object gives -ENOENT. */
    UFS_WRITE_TAGS,
    /* Completes an earlier write whose entry is `unfinished`. Uses key, size and that write's tag. Returns an
     * identity. */
    UFS_WRITE_FINISH,
    /* Appends the source's bytes from expect->size on, not atomically. Uses key, expect (required), source and size.
     * Returns an identity. */
    UFS_WRITE_APPEND,
    /* Deletes the temporary files that interrupted writes with this tag have left beside the key, in a store that
     * renames. Uses key and tag. No such write may still run. */
    UFS_WRITE_SWEEP,
    /* Tests that we may write and delete: creates and removes an object that listings hide. op->message may get a
     * remark. A failed or cancelled probe still removes the object, which can take a few seconds; ufs_close() does not.
     * With atomic, it fails with -EOPNOTSUPP if the store ignores conditions, unless the parameter "conditions" is
     * given. With expect, it tests that COMPLETE enforces such a condition, and otherwise fails with
     * -CV_NO_CONDITIONS. */
    UFS_WRITE_PROBE,

    /* Uploads in parts. -CV_UPLOAD_GONE: the store does not know upload_id.
     * -CV_NO_PARTS: it takes this key only in one request. */
    UFS_WRITE_BEGIN, /* Begins a multipart upload. Uses key, tag, attributes and ret_upload_id. */
    /* Uploads one part, whose ETag goes to op->entry.identity.etag. Uses key, upload_id, number, source, offset and
     * size. */
    UFS_WRITE_PART,
    UFS_WRITE_PART_COPY,  /* like UFS_WRITE_PART, but copies the bytes at the same offset of `from` */
    UFS_WRITE_LIST_PARTS, /* Calls each_part for the uploaded parts, by rising number. Uses key and upload_id. */
    /* Joins the parts into the object. Uses key, upload_id, expect, parts and size, and the same tag and attributes as
     * UFS_WRITE_BEGIN. Returns an identity. */
    UFS_WRITE_COMPLETE,
    UFS_WRITE_ABORT, /* Aborts an upload, and succeeds if the store does not know it. Uses key and upload_id. */
    /* Calls each_upload for the open uploads below the prefix `key`. A bucket also lists those of other programs. */
    UFS_WRITE_LIST_UPLOADS,
    UFS_WRITE_KINDS
};

/* The checksum by which a bucket verifies an uploaded part. The two kinds with a CRC need UFS_MAY_CHECK_CRC. */
enum ufs_part_check {
    UFS_PART_MD5,
    /* A CRC if the store is known to check those, else an MD5. At COMPLETE: parts may have had a CRC. */
    UFS_PART_CRC,
    UFS_PART_WRONG_CRC, /* a deliberately wrong CRC. The response sets UFS_CHECKS_CRC, or clears UFS_MAY_CHECK_CRC */
};

/* The source object of a copy or rename. The write fails with -CV_SOURCE_CHANGED if it was deleted or has changed. */
struct ufs_from {
    /* The source's store; NULL: the one that is written, or else one of ufs_same_store(). Used only during the call. */
    struct ufs *ufs;
    struct text key;
    const struct ufs_identity *identity;
    bool may_be_written; /* RENAME: the source's content may have changed, if ufs_same_file() holds */
};

/* The parameters of a write. ufs_write() copies them with their texts and identities. source, parts, xattrs and
 * ret_upload_id must stay valid until done. */
struct ufs_write {
    enum ufs_write_kind kind;
    struct text key;
    const struct ufs_identity *expect;
    uint64_t tag; /* the idempotency token; use it only for this content and these attributes. 0: a random one */
    bool atomic;
    bool same_content; /* the new object has exactly the bytes of `from` */
    bool replaces;     /* MKDIR: an existing directory first loses its ACL and "user." attributes, as if it were new */
    bool of_anybody;   /* ABORT, after -CV_NO_PARTS: also drop the parts that other programs have left at the key */
    bool may_fail;     /* ABORT: the caller can do without it, so give up early if the store declines */
    struct ufs_attributes attributes;
    struct ufs_source *source;
    uint64_t offset, size; /* `offset` applies both to the object and to the source */
    struct ufs_from from;
    struct text previous; /* PUT, MKDIR, BEGIN, COMPLETE: the key to inherit from, which may be `key`; empty: none */
    struct buf *ret_description;
    /* Set to true if a request had no clear response, so the store may execute it later, even after a success. Also set
     * if a temporary file may be left. May be NULL. */
    bool *in_doubt;
    struct text upload_id;
    char *ret_upload_id; /* receives the upload's id, up to UFS_UPLOAD_ID_MAX bytes */
    uint32_t number;
    enum ufs_part_check check;
    uint64_t *ret_hash;           /* PART, in a bucket: ufs_body.hash of what was sent. May be NULL */
    const struct ufs_part *parts; /* the parts to complete, in order */
    uint32_t part_count;
    const struct object_part_sums
        *sums; /* BEGIN, PART, COMPLETE: checksums for S3 to verify and keep, or NULL. Borrowed until done */
    int (*each_part)(struct ufs_op *op, const struct ufs_part *part);
    int (*each_upload)(struct ufs_op *op, const struct ufs_open_upload *upload);
};

void ufs_write(struct ufs *u, struct ufs_op *op, const struct ufs_write *w, void (*done)(struct ufs_op *));

enum ufs_ability {
    UFS_CAN_WRITE = 1,
    UFS_CAN_COPY = 2,
    UFS_CAN_COPY_PARTS = 4,
    UFS_CAN_RENAME = 8, /* such a store has real directories: they stay when their last file goes */
    UFS_CAN_APPEND = 16,
    UFS_HAS_TREE = 32,     /* no key is both a file and a directory */
    UFS_CHECKS_FIRST = 64, /* a get of an object that has changed fails before its first byte */
    UFS_CAN_DESCRIBE = 128,
    UFS_GUARDS_ABSENT = 256, /* the store itself refuses to replace an object if the write expects none */
    UFS_GUARDS_MATCH = 512,  /* the store itself refuses a write that expects another object */
    UFS_GUARDS_COPY = 1024,  /* the store enforces both kinds of conditions for a copy, too */
    UFS_CAN_TAG = 2048,
    UFS_SETS_METADATA = 1 << 24,     /* a COPY onto itself without a description moves no bytes, whatever the size */
    UFS_PARTS_ARE_OBJECTS = 1 << 25, /* parts are ordinary objects, so the store never expires abandoned ones */
    /* Set by the parameter exclusive=look. If the store cannot refuse to replace an object (UFS_GUARDS_ABSENT), the
     * user accepts that we check that the key is free just before we write. */
    UFS_MAY_CHECK_FIRST = 1 << 15,
    UFS_GUARDS_DELETE = 1 << 16,
    UFS_GUARDS_PARTS_ABSENT = 1 << 17, /* UFS_GUARDS_ABSENT is known to hold at COMPLETE, too */
    UFS_GUARDS_PARTS_MATCH = 1 << 18,
    UFS_MAY_CHECK_CRC = 1 << 20,  /* the API has CRCs for parts, and the store has not failed the test */
    UFS_CHECKS_CRC = 1 << 21,     /* the store has refused a wrong CRC */
    UFS_DISLIKES_CRC = 1 << 22,   /* the store has also refused a correct CRC, or the parts that had one */
    UFS_LISTS_METADATA = 1 << 19, /* a listing with op->attributes needs no HEAD for an object */
    UFS_LISTS_SORTED = 1 << 26,   /* listings are known to be in the bytewise order of keys */
    UFS_UNIQUE_NAMES = 1 << 30,   /* the user says that no object has the name of a directory */
};
unsigned ufs_abilities(const struct ufs *u);
const char *ufs_uri(const struct ufs *u);
/* Returns whether the store is known to enforce this condition at COMPLETE. UFS_WRITE_PROBE tests that. */
bool ufs_guards_parts(const struct ufs *u, const struct ufs_identity *expect);

/* Returns whether `to` can copy objects of `from` inside the store. */
bool ufs_same_store(const struct ufs *to, const struct ufs *from);

/* After UFS_WRITE_PROBE, returns which conditional writes the store enforces, as a value for the parameter
 * "conditions", or NULL. An attachment that stores this parameter saves a request for each write. */
const char *ufs_conditions(const struct ufs *u);
