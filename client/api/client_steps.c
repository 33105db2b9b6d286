/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a request by path as a sequence of requests by inode (steps), and resolves its path: see client_steps.h. */
#include "client/api/client_steps.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "base/syntax/namespace_path.h"
#include "client/api/client_local_open.h"
#include "client/client_open_file.h"
#include "wire/freeze.h"
#include "wire/objects.h"

/* ---- the call ---- */

static struct path_call **call_in(struct curvine_request *q)
{
    return (struct path_call **)(void *)q->reserved;
}

static const char *copy_to(char **at, const void *p, size_t n)
{
    char *copy = *at;
    if (n)
        memcpy(copy, p, n);
    *at += n;
    return p ? copy : NULL;
}

struct path_call *path_call_new(struct curvine *cv, struct curvine_request *q, bool may_end)
{
    struct curvine_caller caller = q->caller ? *q->caller : (struct curvine_caller){geteuid(), getegid(), cv->pid};
    caller.group_count = min(caller.group_count, CLIENT_GROUPS_MAX);
    size_t groups = caller.group_count * sizeof(*caller.groups);
    const char *first = namespace_path(q->path), *second = namespace_path(q->path2);
    size_t path = first ? strlen(first) + 1 : 0, path2 = second ? strlen(second) + 1 : 0;
    struct path_call *p = malloc(sizeof(*p) + groups + path + path2 + q->name.n + q->value.n);
    if (!p)
        return NULL;
    *p = (struct path_call){.cv = cv,
                            .request = q,
                            .caller = caller,
                            .head_flags = client_thread_flags(),
                            .job_hint = {client_thread.fresh_ms, client_thread.job_names},
                            .ends_anywhere = may_end,
                            .may_end = may_end};
    char *at = (char *)p->copies;
    copy_to(&at, caller.groups, groups);
    p->caller.groups = p->copies;
    p->path = copy_to(&at, first, path);
    p->path2 = copy_to(&at, second, path2);
    p->name = (struct curvine_text){copy_to(&at, q->name.p, q->name.n), q->name.n};
    p->value = (struct curvine_text){copy_to(&at, q->value.p, q->value.n), q->value.n};
    *call_in(q) = p;
    return p;
}

static void on_end(struct loop_job *job)
{
    struct path_call *p = container_of(job, struct path_call, end_job);
    struct curvine_request *q = p->request;
    char *why cleanup(freep) = p->why;
    if (why) {
        q->data = (struct curvine_text){why, (uint32_t)strlen(why)};
        client_explanation_keep(q);
    }
    client_walk_fini(&p->walk);
    free(p->aliases);
    p->ended = true;
    if (!p->cancelling)
        free(p);
    client_request_end(q);
}

void path_end(struct path_call *p, int result)
{
    p->request->result = result;
    p->end_job.run = on_end;
    if (p->may_end)
        on_end(&p->end_job);
    else
        loop_post(p->cv->loop, &p->end_job);
}

void path_refuse(struct path_call *p, int result, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    const int n = vasprintf(&p->why, format, arguments);
    va_end(arguments);
    if (n < 0)
        p->why = NULL;
    path_end(p, n < 0 ? -ENOMEM : result);
}

void path_end_as_step(struct path_call *p, int result)
{
    size_t from = offsetof(struct curvine_request, result), to = offsetof(struct curvine_request, owned);
    memcpy((char *)p->request + from, (const char *)&p->step + from, to - from);
    p->request->replaced = p->step.replaced;
    path_end(p, result);
}

static void on_step(struct curvine_request *step)
{
    struct path_call *p = container_of(step, struct path_call, step);
    p->stepping = false;
    p->may_end = p->ends_anywhere || loop_is_here(p->cv->loop);
    p->then(p, step->result);
}

static struct text unwalked(const struct path_call *p)
{
    const struct buf *done = &p->walk.done;
    uint32_t at = min(p->at, (uint32_t)done->n);
    return (struct text){(const char *)done->p + at, (uint32_t)done->n - at};
}

/* Returns whether this request gets OP_WANTS_FILE, which says that the caller wants to read the name as a file. Only
 * the request that finds the path's last name gets the flag. */
static bool wants_file(const struct path_call *p, const struct curvine_request *step)
{
    return p->head_flags & OP_WANTS_FILE && !p->walk.rest.n && !p->walk.wants_directory &&
           (step->op == CURVINE_WALK || (step->op == CURVINE_LOOKUP && step->name.n == unwalked(p).n));
}

static void take_step(struct path_call *p, const struct curvine_request *step, path_then *then, bool anywhere)
{
    p->step = *step;
    if (p->cancelled && !p->insists)
        return then(p, -CV_CANCELLED);
    p->step.caller = &p->caller;
    p->step.timeout_ms = p->request->timeout_ms;
    p->step.done = on_step;
    p->then = then;
    p->stepping = true;
    const uint32_t head_flags = wants_file(p, step) ? p->head_flags : p->head_flags & ~OP_WANTS_FILE;
    const enum client_light_way way = anywhere ? client_submit_light(p->cv, &p->step, head_flags) : LIGHT_DECLINED;
    if (way == LIGHT_DECLINED)
        client_submit_for(p->cv, &p->step, head_flags, p->job_hint);
    if (way != LIGHT_ENDED)
        return;
    p->stepping = false;
    then(p, p->step.result);
}

void path_step(struct path_call *p, const struct curvine_request *step, path_then *then)
{
    take_step(p, step, then, false);
}

void path_step_anywhere(struct path_call *p, const struct curvine_request *step, path_then *then)
{
    take_step(p, step, then, true);
}

/* ---- new top-level directories ---- */

#define ATTACHMENTS_SHOWN 8

static int take_attachments(struct client_call *call, int result, const struct rpc_frame *f)
{
    if (result == 0)
        call->request->data = (struct curvine_text){(const char *)f->body, f->header.body_len};
    return result;
}

static void on_attachments(struct path_call *p, int result)
{
    struct msg_attachment_list_response list = {};
    struct buf names cleanup(buf_fini) = {};
    unsigned count = 0;
    if (result == 0)
        result = msg_attachment_list_response_decode(p->step.data.p, p->step.data.n, &list);
    rec_for_each (attachment, a, &list.attachments)
        if (result == 0 && count++ < ATTACHMENTS_SHOWN)
            result = buf_printf(&names, "%s:" TEXT_FMT, count > 1 ? ", " : "", TEXT_ARG(a.path));
    if (result < 0)
        return path_end(p, result);
    if (!count)
        return p->make_top(p);
    path_refuse(p, -CV_NEW_TOP,
                "there is no directory :/" TEXT_FMT ", and no bucket would get what is saved there. "
                "The attachments are %.*s%s. To save in the cluster alone, first run: cv fs mkdir :/" TEXT_FMT,
                TEXT_ARG(p->top), (int)names.n, (const char *)names.p,
                count > ATTACHMENTS_SHOWN ? " and more (cv mount lists them)" : "", TEXT_ARG(p->top));
}

bool path_guards_top(const struct path_call *p)
{
    return p->cv->options.features & CURVINE_GUARD_TOP && p->request->path_flags & CURVINE_PARENTS &&
           p->attr.inode == CURVINE_ROOT;
}

void path_check_top(struct path_call *p, struct curvine_text name, void (*make)(struct path_call *p))
{
    if (p->cancelled)
        return path_end(p, -CV_CANCELLED);
    uint8_t groups[4 * CLIENT_GROUPS_MAX];
    struct msg_attachment_list m = {.head = client_head_of(&p->caller, groups)};
    m.head.flags |= OP_KNOWS_FROZEN;
    p->top = (struct text){name.p, name.n};
    p->make_top = make;
    p->step = (struct curvine_request){.timeout_ms = p->request->timeout_ms, .done = on_step};
    p->then = on_attachments;
    p->stepping = true;
    struct client_call *call = client_call_init(p->cv, &p->step, NULL);
    client_request_begin(&p->step);
    call->lead.type = MSG_attachment_list;
    call->on_response = take_attachments;
    call->result = msg_attachment_list_encode(&m, &call->lead.body);
    loop_post(p->cv->loop, &call->job);
}

/* ---- cancelling ---- */

static void on_cancel(struct loop_job *job)
{
    struct path_call *p = container_of(job, struct path_call, cancel_job);
    pthread_rwlock_t *endings = &p->cv->content->endings;
    pthread_rwlock_wrlock(endings);
    p->cancelling = false;
    if (p->ended)
        free(p);
    else if (p->stepping && !p->insists)
        client_cancel_here(&p->step);
    pthread_rwlock_unlock(endings);
}

/* Cancels the running step through a job, because the step's own job may not have run yet. */
void path_cancel(struct curvine_request *q)
{
    struct path_call *p = *call_in(q);
    if (!p || p->cancelling) /* p is NULL if the call could not begin */
        return;
    p->cancelled = p->cancelling = true;
    p->cancel_job.run = on_cancel;
    loop_post(p->cv->loop, &p->cancel_job);
}

/* ---- the name cache ---- */

/* Serves q from the name cache. q is a LOOKUP in p->attr, or the GETATTR of the root. */
static bool is_cached(struct path_call *p, struct curvine_request *q)
{
    if (!client_view_of(p->cv))
        return false;
    bool of_name = q->op == CURVINE_LOOKUP;
    q->flags = of_name && wants_file(p, q) ? CLIENT_LOOKUP_FOR_OPEN : 0;
    bool hit = !p->bypasses_cache && (!of_name || client_may_search(p->cv, &p->caller, &p->attr)) &&
               client_cached_lookup(p->cv, q, clock_ns());
    if (hit && q->result == 0 && q->attr.flags & ATTR_UNCHECKED)
        hit = wants_file(p, q);
    if (of_name)
        atomic_fetch_add_explicit(hit ? &p->cv->name_hits : &p->cv->name_misses, 1, memory_order_relaxed);
    return hit;
}

/* Steps over the next name of the path without a request, if a cached permission allows that. This serves an access key
 * that is confined to a subtree: the name cache has none of the directories above that subtree. The last name is never
 * skipped, since it needs current attributes. */
static bool skip_passable_name(struct path_call *p)
{
    const struct text left = unwalked(p), name = client_first_component(left);
    const uint64_t parent = p->attr.inode ?: CURVINE_ROOT;
    if (p->bypasses_cache || name.n >= left.n || !client_local_open_pass(p->cv, &p->caller, parent, name, &p->attr))
        return false;
    p->at += name.n + 1;
    p->parent = parent;
    return true;
}

/* ---- walking ---- */

static void continue_walk(struct path_call *p);

/* Returns a request with this op for the next name of the path. */
static struct curvine_request request_for_next_name(const struct path_call *p, enum curvine_op op)
{
    struct text name = client_first_component(unwalked(p));
    return (struct curvine_request){.op = op, .inode = p->attr.inode, .name = {name.p, name.n}};
}

static void enter_found_name(struct path_call *p, const struct curvine_request *completed)
{
    if (completed->op != CURVINE_GETATTR)
        p->at += completed->name.n + 1;
    p->parent = p->attr.inode;
    p->attr = completed->attr;
}

/* Moves on to the next part of the path, and returns whether there are names to look up. Otherwise found() has run.
 * more: the result of client_walk_found(). */
static bool has_more_names(struct path_call *p, int more)
{
    int r = more > 0 ? client_walk_next(&p->walk) : more;
    if (more <= 0 || r < 0) {
        p->found(p, r);
        return false;
    }
    p->attr.inode = p->at = 0;
    return true;
}

static void on_lookup(struct path_call *p, int result);

static void on_made(struct path_call *p, int result)
{
    const struct curvine_request lookup = request_for_next_name(p, CURVINE_LOOKUP);
    if (result == -EEXIST)
        return path_step(p, &lookup, on_lookup);
    if (result < 0)
        return p->found(p, result);
    enter_found_name(p, &p->step);
    continue_walk(p);
}

/* Returns whether a name that the master lacks should be looked up in the store. That is for opens of existing
 * files: a table's catalog or manifest may name a file that another program has only just written to the bucket. */
static bool must_query_store(const struct path_call *p)
{
    return p->request->op == CURVINE_GET || (p->request->op == CURVINE_OPEN && !(p->request->flags & O_CREAT));
}

static void on_query_done(struct path_call *p, int result)
{
    p->head_flags &= ~OP_QUERY_STORE;
    result < 0 ? p->found(p, result) : on_lookup(p, 0);
}

static void make_missing(struct path_call *p)
{
    struct curvine_request make = request_for_next_name(p, CURVINE_MKDIR);
    make.mode = p->request->op == CURVINE_MKDIR ? p->request->mode : 0777;
    make.umask = p->request->umask;
    path_step(p, &make, on_made);
}

static void on_missing(struct path_call *p)
{
    if (must_query_store(p) && p->attr.inode &&
        (p->attr.flags & (CURVINE_BUCKET_FIRST | ATTR_STAGED)) == CURVINE_BUCKET_FIRST) {
        const struct curvine_request lookup = request_for_next_name(p, CURVINE_LOOKUP);
        p->head_flags |= OP_QUERY_STORE;
        return path_step(p, &lookup, on_query_done);
    }
    if (!(p->walk.flags & CURVINE_PARENTS) || !p->attr.inode || !client_walk_is_given(&p->walk, unwalked(p)))
        return p->found(p, -ENOENT);
    if (path_guards_top(p))
        return path_check_top(p, request_for_next_name(p, CURVINE_MKDIR).name, make_missing);
    make_missing(p);
}

static void on_lookup(struct path_call *p, int result)
{
    if (result < 0)
        return result == -ENOENT ? on_missing(p) : p->found(p, result);
    enter_found_name(p, &p->step);
    continue_walk(p);
}

static void on_target(struct path_call *p, int result)
{
    struct text left = unwalked(p);
    if (result == 0)
        result = client_walk_found(&p->walk, &p->attr, (struct curvine_text){left.p, left.n}, p->step.data);
    if (has_more_names(p, result))
        continue_walk(p);
}

static void on_walked(struct path_call *p, int result)
{
    p->head_flags &= must_query_store(p) ? ~OP_QUERY_STORE : ~0u;
    /* Look the names up one by one, to find the missing one. */
    if (result == -ENOENT && p->walk.flags & CURVINE_PARENTS) {
        p->by_names = true;
        return continue_walk(p);
    }
    p->attr = p->step.attr;
    if (has_more_names(p, result < 0 ? result : client_walk_found(&p->walk, &p->attr, p->step.rest, p->step.data)))
        continue_walk(p);
}

static void continue_walk(struct path_call *p)
{
    if (!p->by_names) {
        const struct curvine_text path = {(const char *)p->walk.done.p, (uint32_t)p->walk.done.n};
        p->head_flags |= must_query_store(p) ? OP_QUERY_STORE : 0;
        return path_step(p, &(struct curvine_request){.op = CURVINE_WALK, .inode = CURVINE_ROOT, .name = path},
                         on_walked);
    }
    for (;;) {
        uint32_t left = unwalked(p).n;
        if (p->attr.inode && S_ISLNK(p->attr.mode) && client_walk_follows(&p->walk, left))
            return path_step(p, &(struct curvine_request){.op = CURVINE_READLINK, .inode = p->attr.inode}, on_target);
        if (p->attr.inode && !left) {
            const struct curvine_text none = {};
            if (!has_more_names(p, client_walk_found(&p->walk, &p->attr, none, none)))
                return;
            continue;
        }
        if (p->attr.inode && !S_ISDIR(p->attr.mode))
            return p->found(p, -ENOTDIR);
        if (skip_passable_name(p))
            continue;
        struct curvine_request lookup = p->attr.inode
                                            ? request_for_next_name(p, CURVINE_LOOKUP)
                                            : (struct curvine_request){.op = CURVINE_GETATTR, .inode = CURVINE_ROOT};
        if (!is_cached(p, &lookup))
            return path_step(p, &lookup, on_lookup);
        if (lookup.result < 0)
            return on_missing(p);
        enter_found_name(p, &lookup);
    }
}

static void find(struct path_call *p, struct text path, uint64_t flags, path_then *found)
{
    int r = client_walk_begin(&p->walk, path, flags | (p->request->path_flags & CURVINE_NO_SYMLINKS));
    p->found = found;
    p->by_names = client_view_of(p->cv) && !(p->head_flags & OP_FOR_TICKET);
    if (has_more_names(p, r < 0 ? r : 1))
        continue_walk(p);
}

void path_find(struct path_call *p, const char *path, uint64_t flags, path_then *found)
{
    find(p, text_of(path), flags & CURVINE_FOLLOW, found);
}

/* Resolves the directory of a path's last name. That directory's text ends in '/', so the walk follows a symlink
 * there and accepts only a directory. */
void path_find_parent(struct path_call *p, const char *path, uint64_t flags, struct curvine_text *ret_name,
                      path_then *found)
{
    struct text directory;
    int r = client_path_split(path, &directory, ret_name);
    if (r < 0)
        return found(p, r);
    find(p, directory, flags & CURVINE_PARENTS, found);
}

/* Searches upwards for the deepest directory of the path that exists, for CURVINE_PREFIXES. p->lookups counts the
 * missing directories. */
static void on_prefix(struct path_call *p, int result)
{
    const uint32_t end = (uint32_t)(p->last.p - p->path);
    const char *slash = end > 1 ? memrchr(p->path, '/', end - 1) : NULL;
    const struct text name = {slash ? slash + 1 : "", slash ? (uint32_t)(p->last.p - slash - 2) : 0};
    const bool plain = name.n && !text_equal(name, TEXT(".")) && !text_equal(name, TEXT(".."));
    if (result == -ENOENT && plain && p->lookups++ < PUBLISH_DEPTH_MAX) {
        p->last = (struct curvine_text){name.p, name.n + 1 + p->last.n};
        return find(p, (struct text){p->path, (uint32_t)(name.p - p->path)}, 0, on_prefix);
    }
    if (result == -ENOENT || (result == 0 && p->lookups && !(p->attr.flags & ATTR_IN_BUCKET)))
        return path_find_parent(p, p->path, p->request->path_flags, &p->last, p->placed);
    p->placed(p, result);
}

void path_find_place(struct path_call *p, path_then *found)
{
    if (!(p->request->path_flags & CURVINE_PREFIXES))
        return path_find_parent(p, p->path, p->request->path_flags, &p->last, found);
    p->placed = found;
    p->lookups = 0;
    p->last = (struct curvine_text){p->path, 0};
    p->head_flags |= OP_MAY_BE_OLD;
    path_find_parent(p, p->path, 0, &p->last, on_prefix);
}
