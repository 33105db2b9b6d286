/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The driver of hdfs://, webhdfs:// and swebhdfs://. It uses the REST API that NameNodes and HttpFS serve ("WebHDFS
 * REST API" in Hadoop's documentation). A NameNode redirects reads and writes to a DataNode. A file's identity is its
 * file id, mtime and size.
 *
 *      hdfs.c          the store, stat, get and directories
 *      hdfs_write.c    writes; its header lists the files below it
 *      hdfs_describe.c extended attributes and symlinks, on request
 *      hdfs_job.c      one call: the active NameNode, retries, the meaning of exceptions
 *      hdfs_kerberos.c signs in, and fetches delegation tokens
 *      hdfs_status.c   FileStatus, owners and extended attributes
 *
 * Owner: the loop of its ufs.
 */
#pragma once

#include <jansson.h>

#include "ufs/ufs_tree.h"
#include "ufs/web/ufs_web.h"

#define HDFS_NODES_MAX  8
#define HDFS_URL_BYTES  300
#define HDFS_NAME_BYTES 128 /* the size of a user's or group's name */

struct hdfs {
    struct ufs_http *pool;
    struct keyring keys; /* its session_token is the delegation token */
    char nodes[HDFS_NODES_MAX][HDFS_URL_BYTES];
    unsigned node_count, active;
    bool no_owners; /* set once HDFS has refused to set a new file's owner */
};

/* One operation on HDFS. It is the first member of the operation's state. */
struct hdfs_job {
    struct web_job web;
    char *key;                        /* the operation's key, without a final '/' */
    void (*fini)(struct hdfs_job *j); /* may be NULL */
    /* The parameters of the next call. */
    const char *path;
    struct buf query;
    struct ufs_body *body;
    uint64_t offset, left; /* the range of an OPEN */
    void (*then)(struct hdfs_job *j, int result);
    bool guarded;
    const char *operation;
    unsigned node, nodes_tried, guarded_attempts;
    /* The call's response, which is parsed on a file thread, because looking up an owner may block. */
    struct io_op io;
    json_t *json;
    struct ufs_entry entry;  /* the result of a GETFILESTATUS */
    struct ufs_level *level; /* receives the names of a listing; may be NULL */
};

static inline struct hdfs *hdfs_of(const struct hdfs_job *j)
{
    return j->web.op->ufs->impl;
}

keys_fetch_fn hdfs_fetch_token;

void hdfs_write(struct ufs *u, struct ufs_op *op);

/* Sets e's xattrs, or its target if it emulates a symlink, from a response to GETXATTRS. They borrow from `texts`,
 * which must be empty. Errors: -ENOMEM. */
int hdfs_describe(const json_t *response, struct ufs_entry *e, struct buf *texts);
/* Fetches the xattrs and symlink targets of all entries in listing->level, and then ends the listing. */
void hdfs_describe_level(struct hdfs_job *listing);

/* Allocates the job of an operation. `size` is that of the struct that embeds the job. */
void *hdfs_job_new(struct ufs_op *op, struct text key, size_t size);
/* Adds "&name=value" to the next call. The name is in lower case, since Hadoop 3.5 ignores any other. */
void hdfs_argument(struct hdfs_job *j, const char *name, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Sends one WebHDFS operation for a path below the prefix. `path` must stay valid until then() runs. The reason of a
 * failure is in op->message. */
void hdfs_call(struct hdfs_job *j, const char *operation, const char *path, void (*then)(struct hdfs_job *, int));
/* Like hdfs_call(), for a change that relies on an earlier check of the key. It is never retried by itself: after the
 * pause, then() gets -EAGAIN and must check the key again. */
void hdfs_call_guarded(struct hdfs_job *j, const char *operation, const char *path,
                       void (*then)(struct hdfs_job *, int));
/* Forgets the parameters of a call. Only a call that was cancelled needs this. */
void hdfs_call_clear(struct hdfs_job *j);

/* Returns the array of FileStatus in a listing, or NULL if the response is no listing. */
json_t *hdfs_statuses(const json_t *response);
/* Return a text or a number of a JSON object: "" or 0 if the member is missing. */
const char *hdfs_text(const json_t *object, const char *name);
uint64_t hdfs_number(const json_t *object, const char *name);
/* Parses j->json into j->entry and j->level. Blocks. Errors: -CV_BAD_MESSAGE, -ENOMEM. */
int hdfs_take_statuses(struct hdfs_job *j);
/* Writes this host's names of the owners, or else their numbers. May block. */
void hdfs_owner_names(const struct ufs_attributes *a, char user[HDFS_NAME_BYTES], char group[HDFS_NAME_BYTES]);
/* Copies one attribute from the response to GETXATTRS, or "" if it is missing. */
void hdfs_xattr(const json_t *response, const char *name, char *out, size_t size);
/* Returns the tag (the idempotency token) of the write that made the file, from a response to GETXATTRS. A tag is valid
 * only while the file still has the identity that this write gave it. */
uint64_t hdfs_tag(const json_t *response, const struct ufs_identity *identity);
