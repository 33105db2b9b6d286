/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The asynchronous API through which the cache reads the stores behind it (under file systems, UFS): buckets, HDFS, web
 * servers and directories. Each kind of store has a driver in its own folder. ufs_write.h and ufs_upload.h have the
 * writes.
 *
 *      struct ufs *u;
 *      r = ufs_open(loop, "s3://bucket/prefix", params, n, &u, message, sizeof(message));
 *      ufs_get(u, &op, key, identity, offset, length, piece, done);
 *
 * A ufs belongs to one loop; everything runs on it and nothing blocks it. An operation is a struct ufs_op, embedded in
 * the caller's state. A call below starts it, and its done function runs exactly once, later, on the loop. op->result
 * is 0 or a negative code, and then op->message describes the request, its response and the remedy.
 *
 * Keys are relative to the URI's prefix, without a leading '/', and are what the store calls the object. ufs_escape.h
 * maps them to names in the namespace. The ufs retries transient failures (connections, 429, 5xx) with backoff and
 * jitter, until op->deadline_ns or while a caller waits (struct ufs_watch). It counts every request by verb.
 *
 * A request fails if the response exceeds one of these limits. But a link that is too long is ignored, and an error
 * text is truncated.
 *
 *      headers                                                     1 MiB
 *      a page of a bucket's listing                                32 MiB
 *      an index page, a manifest, a response of WebHDFS            64 MiB
 *      a line of a manifest, a link in an index page, an error     16 KiB
 *      a response of a token service                               64 KiB
 *      one XML value; the names of all open elements together      16 KiB
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"
#include "io/loop.h"
#include "attachment/store_time.h"
#include "attachment/store_usage.h"

struct ufs;

/* The size, ETag and mtime of an object. Like HTTP's validators, they show whether it has changed or was replaced. */
struct ufs_identity {
    char etag[72];     /* without quotes; "" when the store has none */
    uint64_t mtime_ns; /* the time of the last change, since 1970 */
    uint64_t size;
};

bool ufs_identity_equal(const struct ufs_identity *a, const struct ufs_identity *b);
/* For a store that renames: returns whether both identities name the same file, even if its content has changed. */
bool ufs_same_file(const struct ufs_identity *a, const struct ufs_identity *b);

/* UFS_OTHER is a pipe, socket or device. Only listings return it, so that the caller can count the skipped entries. */
enum ufs_type { UFS_FILE = 1, UFS_DIRECTORY = 2, UFS_SYMLINK = 3, UFS_OTHER = 4 };

#define UFS_VERSION_SIZE 128

struct ufs_entry {
    struct text key; /* in a listing: the whole key below the prefix, a directory's with a final '/'; borrowed */
    enum ufs_type type;
    struct ufs_identity identity;
    uint64_t mtime_ns;       /* the content's time, where the store keeps one (store_time.h); 0: that of the identity */
    uint32_t mode, uid, gid; /* permission bits and owners; mode 0: the store has none */
    /* A symlink's target; "": the link leads out of the store. Borrowed while the callback runs. */
    struct text target;
    /* The extended attributes (base/syntax/xattr_list.h), if op->attributes is set. Borrowed like target. */
    struct text xattrs;
    char storage_class[24];         /* the class as the bucket's service names it; "": not reported */
    char version[UFS_VERSION_SIZE]; /* with op->as_of_ns: the store's version id; "": none */
    bool undescribed;               /* the entry's metadata is unknown, because op->heads_max allowed no HEAD for it */
    /* Only ufs_stat() sets the fields below. */
    struct text description; /* with op->describes: the object's headers, with only a count of tags. Borrowed */
    bool has_acl;            /* with op->attributes, outside buckets: the file has more rights than its mode shows */
    bool has_xattrs;         /* in a bucket: op->attributes would return xattrs */
    bool unfinished;         /* the write that made the object has not set its ACL yet: see UFS_WRITE_FINISH */
    /* The id that our write has stored with the object (ufs_write.h). 0: none is known, for example because another
     * program has made or changed the object, or the store cannot keep the id. */
    uint64_t tag;
    struct ufs_metadata {
        uint32_t mode, uid, gid; /* `mode` is an st_mode with its type; 0: mode and owners are unknown */
        uint64_t mtime_ns;
    } metadata; /* the attributes that Curvine or other tools have recorded in the object */
};

/* Sets the entry's time, mode and owners from the object's metadata. */
void ufs_entry_restore(struct ufs_entry *e, const struct ufs_metadata *metadata);

struct ufs_param {
    const char *name, *value; /* e.g. "endpoint", "http://127.0.0.1:9000": see ufs_params.def */
};

/* What a stat looks for. In a bucket, a key may be both an object and a directory, and each takes a request to find. So
 * a caller that needs only one of them saves a request. */
enum ufs_seek { UFS_SEEK_ANY, UFS_SEEK_OBJECT, UFS_SEEK_DIRECTORY };

/* The order in which waiting requests get a connection. */
enum ufs_priority { UFS_URGENT, UFS_AHEAD, UFS_BULK, UFS_PRIORITIES };

/* The position of a listing that takes several calls. All zero is the beginning. */
struct ufs_cursor {
    struct buf last;    /* the greatest key of the returned pages; enough to resume a listing */
    struct buf token;   /* the store's continuation token */
    bool by_levels;     /* the bucket's listings are unsorted, so each directory is read whole and sorted in memory */
    uint64_t level_max; /* input: with by_levels, a larger directory fails with -E2BIG; 0: no limit */
};
void ufs_cursor_fini(struct ufs_cursor *c);

/* Lets a waiting caller see the progress of its operations, and keep their retries going. */
struct ufs_watch {
    _Atomic uint64_t progress_ns; /* when the store last advanced one of the operations. A file thread may set it */
    /* While this returns true, transient failures are retried beyond the deadline and the usual attempts. May be
     * NULL. */
    bool (*is_awaited)(struct ufs_watch *w);
};

struct ufs_op {
    struct ufs *ufs;
    void (*done)(struct ufs_op *op);
    uint64_t deadline_ns; /* by clock_ns(), set by the caller before starting; 0: none */
    /* If not 0, a request in flight continues past the deadline until it has been silent for this long. That suits
     * results that are cached for later callers. 0: the request ends at the deadline. */
    uint32_t response_ms;
    bool attributes; /* a listing also gives xattrs, and in a bucket modes, owners, times and symlinks: a HEAD each */
    bool describes;  /* a stat in a bucket also gives entry.description */
    bool one_page;   /* a listing of a bucket ends after the first response that has entries */
    bool plain;      /* a listing of a bucket sends no HEADs, whatever the parameter times says */
    /* `heads` counts the HEAD requests that a listing sends for metadata. It sends at most heads_max; 0: no limit. */
    uint32_t heads_max, heads;
    uint64_t as_of_ns;   /* If not 0, list versions: in a versioned bucket, the newest of each key before this time. */
    const char *version; /* a get or stat in a bucket is for this version; NULL or "": the current one. Borrowed */
    struct ufs_cursor *cursor;  /* the position of a listing; may be NULL */
    enum ufs_seek seek;         /* whether a stat in a bucket seeks an object, a directory or both */
    enum ufs_priority priority; /* the caller may change it while the operation runs */
    struct ufs_watch *watch;    /* may be NULL */
    /* The results of the operation. */
    bool transient; /* the failure is transient, but the time or the attempts ran out */
    bool unordered; /* list: the keys may not be sorted, and other pages may have keys that belong between them */
    int result;
    char message[400];      /* the reason if result < 0; after ufs_check(): a remark for the user, or "" */
    struct ufs_entry entry; /* the object that a stat, get or put has found or written; without its key */
    uint64_t bytes;         /* the bytes that were transferred */
    uint64_t newest_ns;     /* list with as_of_ns: raised to the time of the newest write or deletion in the listing */
    /* The caller's callbacks. ufs_list() passes each entry to each(). ufs_get() passes the bytes to piece() in
     * consecutive chunks, from `offset` on. A negative result ends the operation with that code. */
    int (*each)(struct ufs_op *op, const struct ufs_entry *entry);
    int (*piece)(struct ufs_op *op, const void *p, size_t n);
    bool more;                         /* list: the page ended before the listing did: call again with the cursor */
    void *state;                       /* the driver's private state, while the operation runs */
    char *target;                      /* the memory that entry.target borrows; freed when done has returned */
    struct ufs_change *change;         /* the parameters of a write; freed when done has returned */
    void (*cancel)(struct ufs_op *op); /* the driver's cancel function, unless the operation sets another */
    struct list link;                  /* links the operation into ufs.running */
};

/* Parses and checks the URI and the parameters, without a request to the store. `message` receives the reason of a
 * failure. The parameters are copied.
 * Errors: -EPROTONOSUPPORT unknown scheme; -EINVAL malformed URI, unknown, repeated, missing or bad parameter;
 * -ENOMEM. */
int ufs_open(struct loop *loop, const char *uri, const struct ufs_param *params, unsigned n, struct ufs **ret,
             char *message, size_t message_size);

/* Returns the parameter `api` of gs:// that these two parameters imply ("": not given). Each API identifies objects
 * differently. */
const char *ufs_google_api(const char *credentials, const char *credentials_json);

/* Cancels the running operations, waits for them and frees u. Then calls closed, if given, on the loop. */
void ufs_close(struct ufs *u, void (*closed)(void *arg), void *arg);

/* Replaces u after its parameters have changed. `next` was opened for the same URI, on the same loop, with the new
 * parameters. Running operations continue, and each moves to `next` with its next request. No new operation may start
 * on u. `closed` is as for ufs_close(). */
void ufs_replace(struct ufs *u, struct ufs *next, void (*closed)(void *arg), void *arg);

/* Registers a callback for when the store refuses the credentials from the parameters, which may have been rotated. The
 * requests then wait. The owner of u calls ufs_replace() if it has newer parameters, or else ufs_no_news(). It must not
 * do that from inside `doubted`. */
void ufs_set_doubted(struct ufs *u, void (*doubted)(void *arg), void *arg);
void ufs_no_news(struct ufs *u);

/* Checks that the store exists and allows listing and reading. This is the first request of an attachment, so errors
 * name the failing call and the fix. */
void ufs_check(struct ufs *u, struct ufs_op *op, void (*done)(struct ufs_op *));

/* Checks whether the store may keep old versions of objects. A listing with as_of_ns then shows whether it does.
 * op->entry.mtime_ns becomes the store's time, in whole seconds, or 0 if the store lists no history.
 * Errors: -EOPNOTSUPP the store keeps no versions. */
void ufs_check_versions(struct ufs *u, struct ufs_op *op, void (*done)(struct ufs_op *));

/* Returns the environment variables that the ufs uses in place of parameters, separated by commas. */
const char *ufs_variables(const struct ufs *u);
/* Returns whether the store's responses show that it is the gateway of another Curvine cluster. */
bool ufs_is_cluster(const struct ufs *u);

/* Looks up a key. A key that only is a prefix of others is a directory. Errors: -ENOENT.
 * With UFS_SEEK_DIRECTORY, a bucket's response may have all entries of the directory. Then op->each gets them, if set.
 * With op->each, op->newest_ns is also raised to the time of the newest object in the first page, which may be the
 * directory's own marker object. */
void ufs_stat(struct ufs *u, struct ufs_op *op, struct text key, void (*done)(struct ufs_op *));

/* Lists the entries of a directory (prefix: "" or with a final '/'), or of everything below it when recursive, in the
 * order of keys, beginning after the key `after` (empty: from the start). max 0: to the end; otherwise about as many,
 * then op->more. An object that is named like the prefix itself ("a/") is listed when it has content; an empty one is
 * only a marker. Streamed page by page: memory does not grow with the listing. A recursive listing of a bucket without
 * folders takes any prefix.
 *
 * A listing continues by repeating the call with the same op->cursor, also after an error. Without UFS_LISTS_SORTED, a
 * key that the listing seems to have skipped may still come, and `after` may lose keys.
 * Errors: -ERESTART, with a cursor: the store turned out to list in another order. Discard the entries received, and
 * call again. The cursor is then at the beginning, with by_levels set. */
void ufs_list(struct ufs *u, struct ufs_op *op, struct text prefix, struct text after, uint32_t max, bool recursive,
              int (*each)(struct ufs_op *, const struct ufs_entry *), void (*done)(struct ufs_op *));

/* Reads a range of an object, if the object still has this identity (NULL: any object).
 * Errors: -ENOENT; -CV_STALE_IDENTITY the object has changed; -CV_ARCHIVED; -CV_UFS_FAILED. */
void ufs_get(struct ufs *u, struct ufs_op *op, struct text key, const struct ufs_identity *identity, uint64_t offset,
             uint64_t length, int (*piece)(struct ufs_op *, const void *, size_t), void (*done)(struct ufs_op *));

/* Cancels an operation. done runs with -ECANCELED, unless the operation finishes first. */
void ufs_cancel(struct ufs_op *op);

/* Counts the requests by verb and the bytes of their bodies. A ufs takes over the counts of the one that it replaces.
 * Read the counters only on the loop. */
struct ufs_counters {
    uint64_t requests[UFS_VERBS], retries, failures;
    uint64_t bytes_in, bytes_out;
};
const struct ufs_counters *ufs_counters(const struct ufs *u);
/* Returns the state of the store's congestion control (ufs_line.h), or NULL if the store is not reached by HTTP. */
const struct ufs_line *ufs_line_of(const struct ufs *u);
/* Returns false if the parameter `prefetch` forbids fetching what nobody has asked for. */
bool ufs_may_prefetch(const struct ufs *u);
uint64_t ufs_last_contact_ns(const struct ufs *u); /* returns when the store last made progress; 0: never */
const char *ufs_verb_name(enum ufs_verb verb);

/* From now on this process opens file:// stores only in these directories; with none, anywhere. Call it before the
 * first ufs_open(). The list is borrowed until the process ends. */
void ufs_confine_files(char *const *directories, uint32_t count);
bool ufs_files_are_confined(void);
