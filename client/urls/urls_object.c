/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the cached file of a store's object, and reads it. Each step is one request by inode, so a silent cluster costs
 * one deadline. */
#include <fcntl.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "client/api/client_api.h"
#include "client/api/client_ticket.h"
#include "client/api/client_ticket_fill.h"
#include "client/rpc/client_query.h"
#include "client/rpc/client_thread.h"
#include "client/urls/urls.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"

#define STEP_BYTES   (4u << 20) /* each part of this size has a deadline of its own */
#define ATTR_DIRTY   16u        /* attr.flags: INODE_DIRTY */
#define SETTLED_S    60 /* once an object is this old, no other with the same mtime replaces it, even with clock skew */
#define MATCH_PROBES 8

struct curvine_object {
    struct curvine_urls *urls;
    const char *path;
    struct curvine_identity identity;
    struct curvine_caller caller;
    pthread_mutex_t opening;
    struct curvine_file *_Atomic file; /* the cached file; NULL: the next read opens it */
    _Atomic bool given_up;             /* all further reads have to go to the store */
    _Atomic int refusal;               /* the error with which the cluster refused us; it outlasts a later outage */
    uint64_t ticket_version;           /* the version of a file that a ticket has opened; else 0 */
    struct curvine_request release;
    uint32_t groups[]; /* the caller's groups, followed by the path and the ETags or generations */
};

int curvine_object_open(struct curvine_urls *urls, const struct curvine_caller *caller, const char *path,
                        const struct curvine_identity *identity, struct curvine_object **ret)
{
    const struct curvine_caller who =
        caller ? *caller : (struct curvine_caller){geteuid(), getegid(), (uint32_t)urls->pid};
    const char *tags = identity->tags ?: "";
    const size_t group_bytes = who.group_count * sizeof(uint32_t), path_bytes = strlen(path) + 1,
                 tag_bytes = strlen(tags) + 1;
    struct curvine_object *o = malloc(sizeof(*o) + group_bytes + path_bytes + tag_bytes);
    if (!o)
        return -ENOMEM;
    *o = (struct curvine_object){urls, .identity = *identity, .caller = who, .opening = PTHREAD_MUTEX_INITIALIZER};
    o->caller.groups = group_bytes ? memcpy(o->groups, who.groups, group_bytes) : NULL;
    o->path = memcpy((char *)o->groups + group_bytes, path, path_bytes);
    o->identity.tags = memcpy((char *)o->groups + group_bytes + path_bytes, tags, tag_bytes);
    *ret = o;
    return 0;
}

/* ---- is this file the object? ---- */

/* Takes the next ETag or generation from a list. Returns false at the end of the list. */
static bool next_tag(const char **tags, struct text *ret)
{
    *tags += strspn(*tags, "\" ");
    *ret = (struct text){*tags, (uint32_t)strcspn(*tags, "\" ")};
    *tags += ret->n;
    return ret->n;
}

static bool has_tag(const char *tags, struct text etag)
{
    for (struct text tag; next_tag(&tags, &tag);)
        if (text_equal(tag, etag))
            return true;
    return false;
}

/* Returns the slot that has the hash, or where it should go. */
static _Atomic uint64_t *slot_of(struct curvine_urls *u, uint64_t hash)
{
    for (unsigned i = 0; i < MATCH_PROBES; i++) {
        _Atomic uint64_t *slot = &u->matches[(hash + i) % u->match_count];
        if (*slot == hash || !*slot)
            return slot;
    }
    return &u->matches[hash % u->match_count];
}

/* Checks that the cached file is the object that the connector has seen. fresh: the master has just queried the store.
 * Without an ETag or generation that is required, since two objects may have the same size and the same mtime in
 * seconds. Errors: -CV_STALE_IDENTITY it is another object; those of client_query(). */
static int compare_identity(struct curvine_object *o, const struct curvine_attr *attr, bool fresh)
{
    const struct curvine_identity *id = &o->identity;
    const uint64_t file[] = {attr->inode, attr->version, *id->tags ? 0 : id->mtime_ns};
    const uint64_t hash = hash_bytes(hash_bytes(0, file, sizeof(file)), id->tags, strlen(id->tags)) ?: 1;
    if (!S_ISREG(attr->mode) || attr->flags & ATTR_DIRTY || attr->size != id->size)
        return -CV_STALE_IDENTITY;
    if (*slot_of(o->urls, hash) == hash)
        return 0;
    if (!*id->tags && !fresh)
        return -CV_STALE_IDENTITY;
    const struct msg_object m = {client_thread_head(), attr->inode};
    struct msg_object_response response;
    struct buf body cleanup(buf_fini) = {};
    int r = client_query(o->urls->cv, MSG_object, msg_object_desc(), &m, 0, &body);
    if (r < 0 || (r = msg_object_response_decode(body.p, body.n, &response)) < 0)
        return r;
    if (*id->tags ? !has_tag(id->tags, response.etag) : response.mtime_ns / NS_PER_S != id->mtime_ns / NS_PER_S)
        return -CV_STALE_IDENTITY;
    if (*id->tags || id->mtime_ns + SETTLED_S * NS_PER_S < clock_wall_ns())
        *slot_of(o->urls, hash) = hash;
    return 0;
}

static bool is_mismatch(int error)
{
    return error == -ENOENT || error == -ENOTDIR || error == -ELOOP || error == -ENODATA ||
           (error < 0 && cv_error_errno(error) == ESTALE);
}

/* Resolves a path with a WALK, which bypasses the names that this process has cached. */
static int walk(struct curvine_object *o, uint64_t from, struct text path, uint32_t flags, struct curvine_attr *ret)
{
    struct curvine_request q cleanup(curvine_request_free) = {
        .op = CURVINE_WALK, .inode = from, .name = {path.p, path.n}};
    client_thread.head_flags = flags;
    const int r = curvine_run(o->urls->cv, &q);
    client_thread.head_flags = OP_KNOWN;
    *ret = q.attr;
    return r;
}

/* Has the master look the object up in the store. The connector has seen the object, so the known directories above it
 * still exist, and only the rest is looked up. */
static int find_in_store(struct curvine_object *o, uint32_t flags, struct curvine_attr *ret)
{
    const char *path = o->path + 1;
    flags |= OP_WANTS_FILE | OP_AS_OBJECT;
    for (const char *end = strrchr(path, '/'); end; end = memrchr(path, '/', (size_t)(end - path))) {
        const int r = walk(o, CURVINE_ROOT, (struct text){path, (uint32_t)(end - path)}, OP_KNOWN, ret);
        if (r == 0 && S_ISDIR(ret->mode))
            return walk(o, ret->inode, text_of(end + 1), flags, ret);
        if (r < 0 && !is_mismatch(r))
            return r;
    }
    return walk(o, CURVINE_ROOT, text_of(path), flags, ret);
}

/* Opens the path's file if it is the object. flags: how old a name may be: OP_KNOWN, 0 for max_staleness, or
 * OP_FRESH. */
static int open_if_same(struct curvine_object *o, uint32_t flags)
{
    struct curvine_attr attr;
    const bool fresh = flags == OP_FRESH;
    int r = flags == OP_KNOWN ? curvine_stat(o->urls->cv, o->path, CURVINE_NO_SYMLINKS, &attr)
                              : find_in_store(o, flags, &attr);
    if (r < 0 || (r = compare_identity(o, &attr, fresh)) < 0)
        return r;
    struct curvine_request q cleanup(curvine_request_free) = {
        .op = CURVINE_OPEN, .inode = attr.inode, .flags = O_RDONLY | CURVINE_ONE_STATE};
    r = curvine_run(o->urls->cv, &q);
    if (r < 0)
        return r;
    if (q.attr.version != attr.version) {
        (void)curvine_file_close(q.file);
        return -CV_STALE_IDENTITY;
    }
    o->file = q.file;
    return 0;
}

static uint64_t salt_of(const struct curvine_object *o)
{
    const struct curvine_identity *id = &o->identity;
    const uint64_t numbers[] = {o->caller.uid, id->size, id->mtime_ns};
    return hash_bytes(hash_bytes(0, numbers, sizeof(numbers)), id->tags, strlen(id->tags));
}

/* Opens the object's file by its ticket. Either an earlier open has made the ticket, for all of o->identity, or the
 * leader has made it, for one of the ETags or object generations in o->identity.tags. */
static int open_by_ticket(void *object)
{
    struct curvine_object *o = object;
    struct curvine_attr attr;
    struct curvine_file *file = client_ticket_open(o->urls->cv, &o->caller, o->identity.ticket, salt_of(o), &attr);
    const char *tags = o->identity.tags;
    for (struct text tag; !file && next_tag(&tags, &tag);)
        file = client_ticket_open(o->urls->cv, &o->caller, o->identity.ticket,
                                  client_ticket_salt_of_etag(o->caller.uid, o->identity.size, tag), &attr);
    if (!file)
        return -ENOENT;
    o->ticket_version = attr.version;
    o->file = file;
    return 0;
}

static int fill_ticket(void *object)
{
    struct curvine_object *o = object;
    *o->identity.ticket = client_ticket_of(o->file, salt_of(o), 0, 0);
    return 0;
}

static int check_ticket(void *object)
{
    const struct curvine_object *o = object;
    return client_ticket_holds(o->file, o->ticket_version) ? 0 : -CV_STALE_IDENTITY;
}

/* Opens the object's file. The connector has got the object's identity from the store, so a file that matches it is
 * good enough, however old the master's listing is. */
static int open_file(struct curvine_object *o)
{
    const struct client_thread before = client_thread;
    struct curvine *cv = o->urls->cv;
    if (o->identity.ticket && loop_call(cv->loop, open_by_ticket, o) == 0)
        return 0;
    client_thread = (struct client_thread){.caller = &o->caller, .head_flags = OP_KNOWN};
    int r = open_if_same(o, OP_KNOWN);
    if (r == -ENOENT) /* not OP_FRESH yet, so the master may list the directory once for all its new files */
        r = open_if_same(o, 0);
    if (is_mismatch(r))
        r = open_if_same(o, OP_FRESH);
    client_thread = before;
    return r == 0 && o->identity.ticket ? loop_call(cv->loop, fill_ticket, o) : r;
}

int curvine_urls_fill_tickets(struct curvine_urls *u, const struct curvine_caller *caller, const char *paths,
                              struct curvine_sample *samples, uint32_t count, struct curvine_ticket *tickets,
                              uint64_t ticket_count)
{
    struct curvine_request q cleanup(curvine_request_free) = {
        .op = CURVINE_GET,
        .flags = CURVINE_FILL_TICKETS | CLIENT_FILL_BY_ETAG,
        .caller = caller,
        .path = "/",
        .path2 = paths,
        .name = {(const char *)samples, count * (uint32_t)sizeof(*samples)},
        .buffer = tickets,
        .size = ticket_count};
    if (u->pid != getpid())
        return -CV_FORKED;
    for (uint32_t i = 0; i < count; i++)
        samples[i].is_filled = false;
    const int r = u->cv && !u->trouble ? curvine_run(u->cv, &q) : 0;
    if (urls_is_outage(r))
        urls_note_outage(u, r, "", 0);
    return r == -EINVAL || r == -ENOMEM ? r : 0;
}

/* ---- reading ---- */

static int handle_read_error(struct curvine_object *o, int error, uint64_t offset)
{
    struct curvine_urls *u = o->urls;
    if (urls_is_refusal(error) || error == -CV_FORKED) {
        o->refusal = error;
        return error;
    }
    const uint64_t earlier = is_mismatch(error) ? u->mismatches++ : u->fallbacks++;
    if (urls_is_outage(error)) {
        urls_note_outage(u, error, o->path, offset);
        return -EREMOTE;
    }
    o->given_up = true;
    if (o->identity.ticket)
        *o->identity.ticket = (struct curvine_ticket){};
    if (!is_mismatch(error) || !(earlier & (earlier - 1))) /* mismatches are logged ever more rarely */
        log_warn(error, "read ':%s' from the cache, reading it from the store", o->path);
    return -EREMOTE;
}

static int check_usable(struct curvine_object *o)
{
    const int refusal = o->refusal, trouble = refusal ?: o->urls->trouble;
    if (!trouble && o->urls->cv)
        return o->given_up ? -EREMOTE : 0;
    if (refusal || urls_is_refusal(trouble))
        return trouble;
    o->urls->fallbacks++;
    return -EREMOTE;
}

static int prepare(struct curvine_object *o, uint64_t offset)
{
    if (o->file)
        return check_usable(o);
    if (o->urls->pid != getpid())
        return -CV_FORKED;
    pthread_mutex_lock(&o->opening);
    int r = check_usable(o);
    if (r == 0 && !o->file && (r = open_file(o)) < 0)
        r = handle_read_error(o, r, offset);
    pthread_mutex_unlock(&o->opening);
    return r;
}

int64_t curvine_object_pread(struct curvine_object *o, void *p, size_t n, uint64_t offset)
{
    n = (size_t)min((uint64_t)n, o->identity.size - min(offset, o->identity.size));
    for (size_t done = 0; done < n;) {
        const int r = prepare(o, offset + done);
        if (r < 0)
            return r;
        const int64_t got = curvine_pread(o->file, (char *)p + done, min(n - done, (size_t)STEP_BYTES), offset + done);
        if (got <= 0)
            return handle_read_error(o, (int)got ?: -CV_STALE_IDENTITY, offset + done);
        if (o->ticket_version && loop_call(o->urls->cv->loop, check_ticket, o) < 0)
            return handle_read_error(o, -CV_STALE_IDENTITY, offset + done);
        done += (size_t)got;
    }
    return (int64_t)n;
}

/* ---- closing ---- */

static void on_released(struct curvine_request *q)
{
    struct curvine_object *o = container_of(q, struct curvine_object, release);
    struct curvine_urls *u = o->urls;
    free(o);
    pthread_mutex_lock(&u->lock);
    if (--u->releasing == 0)
        pthread_cond_broadcast(&u->changed);
    pthread_mutex_unlock(&u->lock);
}

void curvine_object_close(struct curvine_object *o)
{
    if (!o || !o->file || o->urls->pid != getpid()) {
        free(o);
        return;
    }
    pthread_mutex_lock(&o->urls->lock);
    o->urls->releasing++;
    pthread_mutex_unlock(&o->urls->lock);
    o->release =
        (struct curvine_request){.op = CURVINE_RELEASE, .caller = &o->caller, .file = o->file, .done = on_released};
    curvine_submit(o->urls->cv, &o->release);
}
