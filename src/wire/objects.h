/* SPDX-License-Identifier: Apache-2.0 */
/* The flags and reserved names with which the masters let a gateway present files as S3 objects, from feature level 8
 * on. */
#pragma once

/* The extended attribute that describes a file or directory as an object: its *record* (object_record.h). It has the
 * permissions of user.*, but it is not listed. A file's record becomes invalid when its content changes. A file without
 * a record shows the ETag of its object in the store, once it is uploaded. The first line of the value is the object's
 * *tag*. */
#define OBJECT_XATTR "curvine.object"

/* The first line of OBJECT_XATTR for a directory that a gateway has made only to hold the keys below it. */
#define TAG_IMPLICIT "-"
/* The first line of OBJECT_XATTR for a directory for which another program has written the object "dir/". */
#define TAG_MARKED "/"
/* op_head.flags of an rmdir, beside enum op_flag: -CV_CONFLICT unless the directory has TAG_IMPLICIT. */
#define OP_IF_IMPLICIT (1u << 28)
/* op_head.flags of an unlink_same: fail with -CV_CONFLICT if the file is open. With this flag or OP_IF_IMPLICIT, so
 * does the removal of a directory that has a quota or an access key's subtree at or below it. In a quota_get, the flag
 * marks the query of the worker that evicts scratch files. The response's bytes_used then has only the bytes that count
 * for eviction (eviction_counted()). */
#define OP_IF_UNUSED (1u << 30)

/* readdir.flags, for gateways: do not fetch the times of subdirectories from the store. With READDIR_TAGS, an entry's
 * ETag is the first line of its OBJECT_XATTR. */
#define READDIR_OBJECTS 0x100u

/* A directory that is made under this name is *staged*, and so is everything that is made below it. Staged inodes get
 * no key in a store, and never go to the trash. A rename or a publish may move a regular file out of it. Moving
 * anything else out, or anything in, fails with -EXDEV. */
#define STAGING_NAME ".curvine-uploads"
#define ATTR_STAGED  0x100000u /* attr.flags: INODE_STAGED */

/* The prefix of a file's temporary name just before it replaces another file. Used if the client or the cluster lacks
 * MSG publish. */
#define TEMPORARY_NAME ".curvine-publish-"

/* --- from feature level 12 on --- */

#define ATTR_UNLISTED  64u         /* attr.flags: no name of this directory has been imported */
#define ATTR_PUBLISHES 0x04000000u /* attr.flags: its attachment writes back, and takes MSG publish */
#define ATTR_IN_BUCKET 0x02000000u /* attr.flags: the inode's store has objects with headers, and no real directories */

#define OBJECT_BYTES_MAX (5ull << 40) /* write-back uploads no larger file */

/* Returns whether this size is too large for the store of a file with these attr.flags. The files of a delegated
 * directory lack ATTR_PUBLISHES. */
static inline bool exceeds_object(uint32_t attr_flags, uint64_t size)
{
    return size > OBJECT_BYTES_MAX && attr_flags & (ATTR_PUBLISHES | ATTR_IN_BUCKET);
}

/* Bits of op_head.flags. */
#define OP_MAY_BE_OLD  (1u << 25) /* a listing of any age will do: the bucket will check the condition */
#define OP_QUERY_STORE (1u << 26) /* lookup with --rw: query the store for this one name */
/* Follow S3's rules: an unlink deletes whatever object the key has, and neither an unlink nor a mkdir creates an object
 * for a directory. A publish takes escaped names (ufs/ufs_escape.h). A lookup fetches no time for a directory. */
#define OP_AS_OBJECT (1u << 27)
/* For a lookup or walk, from level 13 on: the caller wants to read the last name as a file. Finding its object is
 * enough, even if the bucket also has a directory of that name. With OP_AS_OBJECT, -ENOENT only says that there is no
 * such object. */
#define OP_WANTS_FILE  (1u << 29)
#define ATTR_UNCHECKED 0x200000u /* attr.flags: INODE_UNCHECKED. The name is only good for OP_WANTS_FILE */

/* The precondition that a store's key must meet for a change. Each value is enum curvine_condition plus one. */
enum key_condition {
    /* The key must hold the object that was last known there, unless the attachment lets the last writer win. */
    KEY_AS_KNOWN,
    KEY_ANY,
    KEY_ABSENT,
    KEY_SAME,
    /* Like KEY_ABSENT, but if the store cannot enforce the condition, a check beforehand is enough
     * (worker/writeback/writeback_condition.c). */
    KEY_NOT_FOUND,
};

/* The bits of publish.flags. */
enum publish_flag {
    PUBLISH_KEEPS = 1, /* the file gets the owner, permissions and user.* attributes of the one that it replaces */
    PUBLISH_LIKE = 2,  /* the file gets the owner, permissions and user.* attributes of `source` */
};
#define PUBLISH_DEPTH_MAX 32u /* the most directories that one publish creates */
