/* SPDX-License-Identifier: Apache-2.0 */
/*
 * libcurvine's interface for connectors that read cached objects by the store's own URLs, such as s3://bucket/key.
 * docs/guides/unchanged.md is the guide.
 *
 * The connector lists, writes, and asks the store which object a URL names. The cache gives the bytes of that object
 * and of no other. Wherever it cannot, a call returns -EREMOTE, and the connector reads from the store. After one call
 * has found the cluster silent, later ones return that at once, until a thread of the library has seen it respond
 * again.
 *
 * Any thread may make any of these calls. Results and fork(2) are as in curvine.h.
 */
#ifndef CURVINE_URLS_H
#define CURVINE_URLS_H

#include "curvine.h"
#include "curvine_reread.h"

#ifdef __cplusplus
extern "C" {
#endif

struct curvine_urls;
struct curvine_object;

/* Connects in the background. options may be NULL. Their timeout_ms is how long a call waits for a silent cluster; 0:
 * 1800. fallback_urls says what is never attached in mode fs, for as long as the cluster has not said it: "all",
 * "none", or URLs with commas between. NULL: $CURVINE_FALLBACK_URLS, or else none. Errors: -EINVAL it is none of
 * these. */
int curvine_urls_open(const struct curvine_options *options, size_t options_size, const char *fallback_urls,
                      struct curvine_urls **ret);
void curvine_urls_close(struct curvine_urls *urls); /* close its objects first; NULL is fine */

enum curvine_route {
    CURVINE_ROUTE_STORE = 0, /* no attachment has the URL: use the store */
    CURVINE_ROUTE_CACHE = 1, /* read with curvine_object_open() */
    /* Mode fs: Curvine may have newer data than the store. Use the path for everything, and never the store. */
    CURVINE_ROUTE_PATH = 2,
};

struct curvine_place {
    /* The length of the attachment's directory in `path`. The rest of `path` is the end of the URL. */
    uint32_t top_length;
    char path[4096];
};

/* Returns an enum curvine_route, and fills *ret unless that is STORE. The URL is not percent-encoded; "" only waits for
 * the first response.
 * Errors: those of curvine_open() that waiting does not mend, such as a refused key; -EINVAL in mode fs, the key is no
 * path; -CV_MODE_UNKNOWN the cluster has not responded yet, and fallback_urls lacks the URL; -CV_OUTSIDE_SUBTREE it is
 * attached in mode fs where the key does not reach. */
int curvine_urls_route(struct curvine_urls *urls, const char *url, struct curvine_place *ret);

/* Lists the attachments in mode fs below this URL, of which the store may show an old state or nothing. Call it
 * after a route other than CURVINE_ROUTE_PATH. For each attachment, *ret has the next name on the way to it and a
 * slash; only the slash if the key does not reach it. Free *ret with free(). Errors: -ENOMEM. */
int curvine_urls_below(struct curvine_urls *urls, const char *url, char **ret);

/* The _at calls are for a connector that was given the address of its service, such as "http://minio:9000". NULL or
 * "": it was given none. It may also be the ARN of an access point, or a nameservice's NameNodes with commas
 * between. For S3, "?region=NAME" may follow or stand alone. A bucket of the same name at another service is not
 * attached. Errors: -CV_WHICH_STORE a bucket of that name is attached in mode fs, and nothing tells whether it is
 * the connector's. */
int curvine_urls_route_at(struct curvine_urls *urls, const char *endpoint, const char *url, struct curvine_place *ret);
int curvine_urls_below_at(struct curvine_urls *urls, const char *endpoint, const char *url, char **ret);

/* An object as the connector has seen it. */
struct curvine_identity {
    /* The object's ETag or generation, or both with a space between. NULL or "": mtime_ns is compared instead. */
    const char *tags;
    uint64_t size, mtime_ns;
    /* A ticket for this object alone, which must stay in place until the object is closed; may be NULL. */
    struct curvine_ticket *ticket;
};

/* Open an object for reading, without sending a request. path: that of CURVINE_ROUTE_CACHE. caller may be NULL. Errors:
 * -ENOMEM. */
int curvine_object_open(struct curvine_urls *urls, const struct curvine_caller *caller, const char *path,
                        const struct curvine_identity *identity, struct curvine_object **ret);

/* Returns n, or less at the object's end. Errors: -EREMOTE read this range from the store, if that still has the same
 * object; -EACCES and its like: the cluster refuses, so do not read the store. */
int64_t curvine_object_pread(struct curvine_object *object, void *p, size_t n, uint64_t offset);
void curvine_object_close(struct curvine_object *object); /* does not wait; NULL is fine */

/* Fill the empty tickets of objects that the program will soon open, with one request to the master. The arguments are
 * those of CURVINE_FILL_TICKETS, without tickets of directories. Such a ticket opens its file only for an identity with
 * the same size and ETag. If the cluster fails, the tickets stay empty. Errors: -EINVAL an index is outside the array;
 * -ENOMEM. */
int curvine_urls_fill_tickets(struct curvine_urls *urls, const struct curvine_caller *caller, const char *paths,
                              struct curvine_sample *samples, uint32_t count, struct curvine_ticket *tickets,
                              uint64_t ticket_count);

/* The totals of a curvine_urls handle. Later versions add fields at the end. */
struct curvine_url_counters {
    uint64_t read_bytes, missed_bytes, master_requests; /* as in struct curvine_counters */
    uint64_t fallbacks;  /* calls that were left to the store because the cluster failed */
    uint64_t mismatches; /* objects for which the cluster has another identity than the connector */
};
int curvine_urls_get_counters(struct curvine_urls *urls, struct curvine_url_counters *ret, size_t size);

/* Call each() for the attachments that this handle may see. Scratch space has an empty url. A negative result ends the
 * call. */
int curvine_attachments(struct curvine *cv, int (*each)(const char *path, const char *url, void *arg), void *arg);

/* curvine_hosts() for the files of 16 MiB or more in a directory, whose names sort after `after` and up to `last`.
 * It costs a request for each page. file() is called for each file, before each() is called for its blocks. It
 * leaves out files with very many written blocks. */
int curvine_list_hosts(struct curvine *cv, const struct curvine_caller *caller, const char *directory,
                       struct curvine_text after, struct curvine_text last,
                       int (*file)(uint64_t inode, uint64_t size, void *arg),
                       int (*each)(uint64_t offset, uint64_t n, const char *const *hosts, unsigned count, void *arg),
                       void *arg);

#ifdef __cplusplus
}
#endif
#endif
