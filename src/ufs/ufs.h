/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Under file systems (UFS): the storage behind the cache, one ops table, a folder for each store.
 * This header reads; ufs_write.h and ufs_upload.h write.
 *
 *      struct ufs *u;
 *      r = ufs_open(loop, "s3://bucket/prefix", params, n, &u, message, sizeof(message));
 *      ufs_get(u, &op, key, identity, offset, length, piece, done);
 *
 * A ufs belongs to one loop; everything runs on it and nothing blocks it. An operation is a struct ufs_op, embedded in
 * what it serves: started by a call below, ended by its done function, exactly once, later, on the loop. op->result is 0
 * or a negative code, and then op->message says in words what was asked of whom, what came back and what to do about it.
 *
 * Keys are relative to the URI's prefix, without a leading '/', and are what the store calls the object. Names in the
 * namespace are ufs_escape.h's business. Failing requests are retried inside with backoff and jitter as far as that can
 * help (connections, 429, 5xx), until op->deadline_ns or while somebody waits (struct ufs_watch). Every request sent is counted by verb.
 *
 * A request fails if the response exceeds one of these limits. But a link that is too long is ignored, and an error text is truncated.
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

/* What an object was when it was looked at: enough to notice that it is another one now. */
struct ufs_identity {
    char etag[72];     /* without quotes; "" when the store has none */
    uint64_t mtime_ns; /* since 1970 */
    uint64_t size;
};

bool ufs_identity_equal(const struct ufs_identity *a, const struct ufs_identity *b);
/* In a store that renames: is it the same file, even if somebody has written to it? */
bool ufs_same_file(const struct ufs_identity *a, const struct ufs_identity *b);

/* UFS_OTHER: a pipe, socket or device. Only listings have it, so that what is left out can be counted. */
enum ufs_type { UFS_FILE = 1, UFS_DIRECTORY = 2, UFS_SYMLINK = 3, UFS_OTHER = 4 };

#define UFS_VERSION_SIZE 128

struct ufs_entry {
    struct text key; /* of a listing: whole key below the prefix, a directory's with a final '/'; borrowed */
    enum ufs_type type;
    struct ufs_identity identity;
    uint64_t mtime_ns;       /* of the content, where the store keeps one (store_time.h); 0: that of the identity */
    uint32_t mode, uid, gid; /* permission bits and owners; mode 0: the store has none */
    struct text target;      /* of a symlink; "": it leads out of the store. Borrowed, as long as the callback runs */
    struct text xattrs;      /* with op->attributes: base/xattr_list.h. Borrowed like target */
    char storage_class[24];  /* in a bucket, as its service calls it; "": it does not say */
    char version[UFS_VERSION_SIZE]; /* in a listing with op->as_of_ns: the store's id of it; "": it has none */
    bool undescribed;               /* op->heads_max has denied it its HEAD, so its metadata is unknown */
    /* Only from ufs_stat(). */
    struct text description; /* with op->describes: see ufs_write.h. Tags are only counted. Borrowed like target */
    bool has_acl;            /* with op->attributes, outside buckets: it has more rights than its mode shows */
    bool has_xattrs;         /* in a bucket: op->attributes would bring some */
    bool unfinished;         /* its write has yet to give it its ACL: see UFS_WRITE_FINISH */
    uint64_t tag;            /* of the write that made it (ufs_write.h); 0: another program did */
    struct ufs_metadata {
        uint32_t mode, uid, gid; /* st_mode with its type; 0: none of the three */
        uint64_t mtime_ns;
    } metadata; /* what we or other tools wrote into an object's metadata */
};

/* Show what an object's metadata records as its time, mode and owners. */
void ufs_entry_restore(struct ufs_entry *e, const struct ufs_metadata *metadata);

struct ufs_param {
    const char *name, *value; /* e.g. "endpoint", "http://127.0.0.1:9000": see ufs_params.def */
};

/* In a bucket, a key may be an object and a directory. Each takes a request to find. */
enum ufs_seek { UFS_SEEK_ANY, UFS_SEEK_OBJECT, UFS_SEEK_DIRECTORY };

/* Who gets a connection first. */
enum ufs_priority { UFS_URGENT, UFS_AHEAD, UFS_BULK, UFS_PRIORITIES };

/* Where a listing of several calls stands. All zero is its beginning. */
struct ufs_cursor {
    struct buf last;    /* the greatest key of the pages that were given. It alone resumes a listing, too */
    struct buf token;   /* the store's own, for its next page */
    bool by_levels;     /* the bucket has an order of its own: each directory is read whole, and sorted in memory */
    uint64_t level_max; /* the caller's: fail with -E2BIG rather than read more names for that; 0: no limit */
};
void ufs_cursor_fini(struct ufs_cursor *c);

/* Ties operations to whoever waits for them. */
struct ufs_watch {
    _Atomic uint64_t progress_ns; /* when the store last advanced one of them. A file thread may set it */
    /* While it says yes, transient failures are retried beyond the deadline and the usual attempts. May be NULL. */
    bool (*is_awaited)(struct ufs_watch *w);
};

struct ufs_op {
    struct ufs *ufs;
    void (*done)(struct ufs_op *op);
    uint64_t deadline_ns; /* by clock_ns(), set by the caller before starting; 0: none */
    uint32_t response_ms; /* a request that was sent outlasts the deadline until it is silent for so long: for what is
                           * kept for whoever asks next. 0: it ends with the deadline */
    bool attributes; /* a listing also gives xattrs, and in a bucket modes, owners, times and symlinks: a HEAD each */
    bool describes;  /* a stat in a bucket also gives entry.description */
    bool one_page;   /* a listing of a bucket ends after the first response that has entries */
    bool plain;      /* a listing of a bucket sends no HEADs, whatever the parameter times says */
    uint32_t heads_max, heads; /* not 0: it sends HEADs for metadata only until `heads` has grown to this */
    uint64_t
        as_of_ns; /* not 0: a listing gives versions. If the bucket has a history, they are the newest before this time */
    const char *version; /* a get or stat in a bucket is for this version; NULL or "": the current one. Borrowed */
    struct ufs_cursor *cursor;  /* of a listing; may be NULL */
    enum ufs_seek seek;         /* stat in a bucket */
    enum ufs_priority priority; /* the caller may change it while the operation runs */
    struct ufs_watch *watch;    /* may be NULL */
    /* Results. */
    bool transient; /* its failure may pass, but its time or its attempts were used up */
    bool unordered; /* list: the keys may not be sorted, and other pages may have keys that belong between them */
    int result;
    char message[400];      /* why, when result < 0; ufs_check: a remark for who attaches it, or "" */
    struct ufs_entry entry; /* stat, get, put: of the object; key unset */
    uint64_t bytes;         /* moved */
    uint64_t newest_ns;     /* list with as_of_ns: grows to the time of the newest write or deletion that it has read */
    /* The caller's functions: ufs_list: one entry; ufs_get: one piece at a time, in order, from offset on. A negative
     * result ends the operation with that code. */
    int (*each)(struct ufs_op *op, const struct ufs_entry *entry);
    int (*piece)(struct ufs_op *op, const void *p, size_t n);
    bool more;                         /* list: the page ended before the listing did: call again with the cursor */
    void *state;                       /* the implementation's, while it runs */
    char *target;                      /* what entry.target borrows; freed when done has returned */
    struct ufs_change *change;         /* what a write is to do; freed likewise */
    void (*cancel)(struct ufs_op *op); /* the store's, unless the operation has its own */
    struct list link;                  /* all that run on a ufs */
};

/* Parse and check without asking the store. message receives what is wrong, in words. params are copied.
 * Errors: -EPROTONOSUPPORT unknown scheme; -EINVAL malformed URI, unknown, repeated, missing or bad parameter; -ENOMEM. */
int ufs_open(struct loop *loop, const char *uri, const struct ufs_param *params, unsigned n, struct ufs **ret,
             char *message, size_t message_size);

/* The parameter `api` of gs://, if only these two are given ("": not given). Each API has its own identities of objects. */
const char *ufs_google_api(const char *credentials, const char *credentials_json);

/* Cancel what runs, wait for it, free, then call closed (if given) on the loop. */
void ufs_close(struct ufs *u, void (*closed)(void *arg), void *arg);

/* Its parameters have changed: next was opened for the same URI, on the same loop, with those there are now. What runs on u goes on,
 * and moves to next with the next request it sends; nothing new may begin on u. closed as for ufs_close(). */
void ufs_replace(struct ufs *u, struct ufs *next, void (*closed)(void *arg), void *arg);

/* Whoever opened u may know of newer parameters: it is asked when the store refuses the given keys, and says later, not from inside the
 * call, ufs_replace() or ufs_no_news(). The requests wait for that. */
void ufs_set_doubted(struct ufs *u, void (*doubted)(void *arg), void *arg);
void ufs_no_news(struct ufs *u);

/* Is the store there, may we list and read? The first request of an attachment; errors name the failing call and the fix. */
void ufs_check(struct ufs *u, struct ufs_op *op, void (*done)(struct ufs_op *));

/* May the store keep the old versions of objects? A listing with as_of_ns then shows whether it does. op->entry.mtime_ns becomes the
 * store's time, in whole seconds; 0: it lists no history. Errors: -EOPNOTSUPP it keeps none. */
void ufs_check_versions(struct ufs *u, struct ufs_op *op, void (*done)(struct ufs_op *));

/* The variables of this process's environment that it uses in place of parameters, with commas between. */
const char *ufs_variables(const struct ufs *u);
/* Has it answered as the gateway of another cluster? */
bool ufs_is_cluster(const struct ufs *u);

/* What a key stands for. A key that only is a prefix of others is a directory. Errors: -ENOENT.
 * With UFS_SEEK_DIRECTORY, a bucket's answer may have all entries of the directory. Then op->each gets them, if set.
 * With op->each, op->newest_ns also grows to the time of the newest object in the first page, which may be the marker. */
void ufs_stat(struct ufs *u, struct ufs_op *op, struct text key, void (*done)(struct ufs_op *));

/* Entries of a directory (prefix: "" or with a final '/'), or of everything below it when recursive, in the order of
 * keys, beginning after the key `after` (empty: from the start). max 0: to the end; otherwise about as many, then op->more.
 * An object that is named like the prefix itself ("a/") is listed when it has content; an empty one is only a marker.
 * Streamed page by page: memory does not grow with the listing. A recursive listing of a bucket without folders takes any prefix.
 *
 * A listing continues by repeating the call with the same op->cursor, also after an error. Only with UFS_LISTS_SORTED
 * is a key that was passed over known to be absent before the end, and only then does `after` lose no key.
 * Errors: -ERESTART, with a cursor: the store has another order. Forget what was given, and call again: the cursor is
 * at the beginning, and by_levels. */
void ufs_list(struct ufs *u, struct ufs_op *op, struct text prefix, struct text after, uint32_t max, bool recursive,
              int (*each)(struct ufs_op *, const struct ufs_entry *), void (*done)(struct ufs_op *));

/* Bytes of an object, only if it is still the one identified (NULL: whatever is there).
 * Errors: -ENOENT; -CV_STALE_IDENTITY it is another object by now; -CV_ARCHIVED; -CV_UFS_FAILED. */
void ufs_get(struct ufs *u, struct ufs_op *op, struct text key, const struct ufs_identity *identity, uint64_t offset,
             uint64_t length, int (*piece)(struct ufs_op *, const void *, size_t), void (*done)(struct ufs_op *));

/* End an operation early: done runs with -ECANCELED unless it was faster. */
void ufs_cancel(struct ufs_op *op);

/* Requests sent by verb since ufs_open (of the first, when it was replaced), and bytes of bodies received and sent. Read from the loop. */
struct ufs_counters {
    uint64_t requests[UFS_VERBS], retries, failures;
    uint64_t bytes_in, bytes_out;
};
const struct ufs_counters *ufs_counters(const struct ufs *u);
const struct ufs_line *ufs_line_of(const struct ufs *u); /* ufs_line.h; NULL: the store is not reached by HTTP */
bool ufs_may_prefetch(const struct ufs *u);              /* its parameter */
uint64_t ufs_last_contact_ns(const struct ufs *u);       /* when the store last did what it was asked; 0: never */
const char *ufs_verb_name(enum ufs_verb verb);

/* From now on this process opens file:// stores only in these directories; with none, anywhere. Call it before the first ufs_open().
 * The list is borrowed for good. */
void ufs_confine_files(char *const *directories, uint32_t count);
bool ufs_files_are_confined(void);
