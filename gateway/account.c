/* SPDX-License-Identifier: Apache-2.0 */
/* The accounts of a gateway: one libcurvine session for each client key in use (account.h). */
#include "gateway/account.h"

#include <errno.h>
#include <stdio.h>

#include "auth/auth_rights.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/os/this_cluster.h"
#include "base/thread.h"
#include "client/rpc/client_query.h"
#include "client/rpc/client_key.h"
#include "client/rpc/cluster_map.h"
#include "wire/objects.h"
#include "wire/worker_map.h"

#define UNUSED_MS      300000u
#define TIDY_MS        3600000u
#define REACH_MS       2000u
#define FIRST_REACH_MS 5000u
#define FETCH_MS       30000u

struct accounts {
    struct gateway *gateway;
    struct curvine *_Atomic own;
    bool may_fetch; /* the masters have accepted the role of the gateway's key */
    uint8_t map_digests[WORKER_MAP_DIGEST_BYTES];
    pthread_mutex_t lock;
    struct list list;
    uint32_t sessions;
};

static void account_free(struct account *a)
{
    curvine_close(a->cv);
    record_cache_free(a->records);
    auth_key_wipe(&a->key);
    free(a);
}

struct accounts *accounts_new(struct gateway *g)
{
    struct accounts *all = must_have(malloc(sizeof(*all)));
    *all = (struct accounts){.gateway = g, .lock = PTHREAD_MUTEX_INITIALIZER};
    list_init(&all->list);
    return all;
}

static void free_all(struct list *list)
{
    for (struct list *e; (e = list_pop_front(list));)
        account_free(list_entry(e, struct account, link));
}

void accounts_free(struct accounts *all)
{
    free_all(&all->list);
    curvine_close(all->own);
    free(all);
}

uint32_t accounts_count(struct accounts *all)
{
    pthread_mutex_lock(&all->lock);
    uint32_t n = all->sessions;
    pthread_mutex_unlock(&all->lock);
    return n;
}

/* ---- housekeeping ---- */

/* Checks that the leader responds. Any request would do; this one fetches the map of workers. It sends the hashes of
 * the last map, so the response lists only workers that have changed. */
static int query_leader(struct accounts *all, struct curvine *cv)
{
    const struct msg_workers m = {.digests = {(const char *)all->map_digests, sizeof(all->map_digests)}};
    struct buf body cleanup(buf_fini) = {};
    struct msg_workers_response a;
    int r = client_query(cv, MSG_workers, msg_workers_desc(), &m, REACH_MS, &body);
    if (r == 0 && msg_workers_response_decode(body.p, body.n, &a) == 0 && a.digests.n == m.digests.n)
        memcpy(all->map_digests, a.digests.p, a.digests.n);
    return r;
}

int accounts_reach(struct accounts *all)
{
    struct auth_key none cleanup(auth_key_wipe);
    struct curvine *cv = all->own;
    const struct curvine_options o = {.masters = all->gateway->config.masters, .timeout_ms = REACH_MS};
    int r = cv ? 0 : curvine_open(&o, &cv);
    if (r < 0)
        return r;
    this_cluster_set(client_cluster(cv));
    if (!all->own)
        client_timeout_set(cv, FETCH_MS);
    all->own = cv;
    r = query_leader(all, cv);
    if (r < 0 || all->may_fetch)
        return r;
    /* Test whether the masters let the gateway fetch keys, with an id that no key has. */
    r = client_key_fetch(cv, TEXT(""), 0, &none);
    all->may_fetch = r == 0 || r == -CV_KEY_REVOKED;
    return all->may_fetch ? 0 : r;
}

static void tidy(struct helper_job *job)
{
    struct account *a = container_of(job, struct account, tidy);
    struct accounts *all = a->gateway->accounts;
    a->gateway->config.tidy(a);
    pthread_mutex_lock(&all->lock);
    a->tidying = false;
    pthread_mutex_unlock(&all->lock);
}

static bool is_idle(const struct account *a)
{
    return !a->refs && !a->tidying;
}

void accounts_tick(struct accounts *all)
{
    const uint64_t tidy_ms = min(all->gateway->options->upload_expiry_ms / 2, (uint64_t)TIDY_MS);
    struct list ended = LIST_INIT(ended);
    pthread_mutex_lock(&all->lock);
    const uint64_t now_ms = clock_ms();
    list_for_each_safe (e, &all->list) {
        struct account *a = list_entry(e, struct account, link);
        if (is_idle(a) && (a->refused || now_ms > a->used_ms + UNUSED_MS)) {
            list_remove(e);
            list_push_back(&ended, e);
            all->sessions--;
        } else if (a->cv && !a->refused && !a->tidying && (!a->tidied_ms || now_ms > a->tidied_ms + tidy_ms)) {
            a->tidied_ms = now_ms;
            a->tidying = true;
            helpers_post(all->gateway->helpers, &a->tidy, tidy);
        }
    }
    pthread_mutex_unlock(&all->lock);
    free_all(&ended);
}

/* ---- one account ---- */

/* Returns the account with a new reference. If the account is missing and `key` is given, it is added. */
static struct account *find_or_add_account(struct accounts *all, const char *id, const struct auth_key *key)
{
    struct account *found = NULL;
    pthread_mutex_lock(&all->lock);
    list_for_each (e, &all->list) {
        struct account *a = list_entry(e, struct account, link);
        if (!a->refused && strcmp(a->key.id, id) == 0)
            found = a;
    }
    if (!found && key) {
        found = must_have(malloc(sizeof(*found)));
        *found = (struct account){.gateway = all->gateway, .key = *key, .connecting = PTHREAD_MUTEX_INITIALIZER};
        list_push_back(&all->list, &found->link);
    }
    if (found)
        found->refs++;
    pthread_mutex_unlock(&all->lock);
    return found;
}

/* Returns the gateway's own handle. It waits a few seconds for the first connection, so that a client can send requests
 * as soon as the gateway has started. */
static struct curvine *gateway_handle(const struct accounts *all)
{
    const struct gateway *g = all->gateway;
    for (uint64_t until_ms = clock_ms() + FIRST_REACH_MS;
         !all->own && g->trouble == -CV_UNREACHABLE && !g->stopping && clock_ms() < until_ms;)
        nanosleep(&(struct timespec){.tv_nsec = 5 * NS_PER_MS}, NULL);
    return all->own;
}

int account_find(struct accounts *all, const char *id, struct account **ret)
{
    struct auth_key key cleanup(auth_key_wipe);
    if (!auth_id_is_valid(text_of(id)) || auth_id_is_cluster(text_of(id)))
        return -CV_KEY_REVOKED;
    struct account *a = find_or_add_account(all, id, NULL);
    struct curvine *own = a ? NULL : gateway_handle(all);
    int r = a ? 0 : own ? client_key_fetch(own, text_of(id), 0, &key) : -CV_UNREACHABLE;
    if (r < 0) /* a refusal may concern the gateway's key */
        return r == -CV_KEY_NEEDED || r == -EPERM || (auth_is_refusal(r) && all->gateway->trouble) ? -CV_UNREACHABLE
                                                                                                   : r;
    *ret = a ? a : find_or_add_account(all, id, &key);
    return 0;
}

/* Reserves a session for an account. If all sessions are in use, the least recently used idle one is closed. */
static int take_session(struct accounts *all)
{
    struct account *oldest = NULL;
    pthread_mutex_lock(&all->lock);
    bool full = all->sessions >= all->gateway->options->keys_max;
    list_for_each (e, &all->list) {
        struct account *a = list_entry(e, struct account, link);
        if (full && is_idle(a) && (!oldest || a->used_ms < oldest->used_ms))
            oldest = a;
    }
    if (oldest)
        list_remove(&oldest->link);
    all->sessions += !full;
    pthread_mutex_unlock(&all->lock);
    if (oldest)
        account_free(oldest);
    return full && !oldest ? -CV_BUSY : 0;
}

static int open_handle(struct account *a)
{
    const struct gateway *g = a->gateway;
    char key[AUTH_KEY_TEXT], program[32];
    struct curvine *cv;
    int r = take_session(g->accounts);
    if (r < 0)
        return r;
    snprintf(program, sizeof(program), "cv-gateway %.10s", a->key.id); /* distinguishes the rows of cv top */
    const struct curvine_options o = {.masters = g->config.masters,
                                      .program = program,
                                      .config = g->config.config_path,
                                      .memory_bytes = g->config.memory_bytes,
                                      .features = CURVINE_CACHE_NAMES | CURVINE_GATHER_WRITES,
                                      .key = auth_key_format(&a->key, key)};
    r = curvine_open(&o, &cv);
    explicit_bzero(key, sizeof(key));
    if (r < 0) {
        pthread_mutex_lock(&g->accounts->lock);
        g->accounts->sessions--;
        pthread_mutex_unlock(&g->accounts->lock);
        return r;
    }
    client_timeout_set(cv, (uint32_t)g->options->deadline_ms);
    a->records = record_cache_new();
    a->cv = cv;
    return 0;
}

int account_connect(struct account *a)
{
    if (a->cv)
        return 0;
    if (!thread_mutex_lock(&a->connecting, clock_ns() + FETCH_MS * NS_PER_MS))
        return -CV_UNREACHABLE;
    int r = a->cv ? 0 : a->gateway->stopping ? -CV_STOPPING : open_handle(a);
    pthread_mutex_unlock(&a->connecting);
    return r;
}

struct account *account_ref(struct account *a)
{
    pthread_mutex_lock(&a->gateway->accounts->lock);
    a->refs++;
    pthread_mutex_unlock(&a->gateway->accounts->lock);
    return a;
}

void account_unref(struct account *a)
{
    if (!a)
        return;
    struct accounts *all = a->gateway->accounts;
    pthread_mutex_lock(&all->lock);
    a->used_ms = clock_ms();
    bool unproven = --a->refs == 0 && !a->cv;
    if (unproven)
        list_remove(&a->link);
    pthread_mutex_unlock(&all->lock);
    if (unproven)
        account_free(a);
}

const char *account_subtree(struct account *a, struct arena *arena)
{
    struct buf path cleanup(buf_fini) = {};
    struct curvine *own = gateway_handle(a->gateway->accounts);
    return own && client_key_subtree(own, text_of(a->key.id), &path) == 0 ? arena_copy(arena, text_in(&path)) : "";
}

bool account_has_ended(struct account *a, int r)
{
    bool ended = r == -CV_KEY_REVOKED || r == -CV_KEY_EXPIRED || r == -CV_KEY_WRONG || r == -CV_KEY_FOREIGN;
    if (ended && a) {
        pthread_mutex_lock(&a->gateway->accounts->lock);
        a->refused = true;
        pthread_mutex_unlock(&a->gateway->accounts->lock);
    }
    return ended;
}

bool account_upload_is_old(struct account *a, uint64_t date_ns)
{
    const uint64_t due_ns = date_ns + a->gateway->options->upload_expiry_ms * NS_PER_MS;
    struct buf body cleanup(buf_fini) = {};
    struct msg_cluster_status_response status;
    return due_ns < clock_wall_ns() &&
           client_query(a->cv, MSG_cluster_status, msg_cluster_status_desc(), &(struct msg_cluster_status){}, 0,
                        &body) >= 0 &&
           msg_cluster_status_response_decode(body.p, body.n, &status) == 0 && due_ns < status.wall_ns;
}

void account_remove_leftover(struct account *a, const struct client_listing *d)
{
    if (d->name[0] == '.' && files_name_is_temporary(d->name) && S_ISREG(d->attr->mode) &&
        account_upload_is_old(a, d->attr->ctime_ns))
        (void)files_do(a->cv, .op = CURVINE_UNLINK, .inode = d->inode, .name = d->entry->name);
}

/* ---- records ---- */

int account_record(struct account *a, const struct curvine_attr *attr, struct arena *arena, char **ret)
{
    char *text = S_ISDIR(attr->mode) && !(attr->flags & (CURVINE_HAS_XATTR | ATTR_IN_BUCKET))
                     ? arena_copy(arena, TEXT(""))
                     : record_cache_get(a->records, attr, arena);
    if (!text) {
        struct curvine_request q cleanup(curvine_request_free) = {
            .op = CURVINE_GETXATTR, .inode = attr->inode, .name = {OBJECT_XATTR, TEXT(OBJECT_XATTR).n}};
        int r = curvine_run(a->cv, &q);
        if (r < 0 && r != -ENODATA)
            return r;
        text = arena_copy(arena, r < 0 ? TEXT("") : (struct text){q.data.p, q.data.n});
        record_cache_put(a->records, attr, text);
    }
    *ret = text;
    return 0;
}

void account_forget_record(struct account *a, uint64_t inode)
{
    record_cache_forget(a->records, inode);
}
