/* SPDX-License-Identifier: Apache-2.0 */
/* Caches and renews the credentials of a store, and queues the requests that wait for them (keyring.h). */
#include "ufs/keys/keyring.h"

#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "ufs/ufs_impl.h"

#define EARLY_MAX_S  300u              /* keys are renewed so early, or with a quarter of a short life left */
#define AGAIN_NS     (2 * NS_PER_S)    /* the pause after a failed fetch; doubled while fetches bring the same keys */
#define FAULT_NS     (100 * NS_PER_MS) /* the pause after a transient failure, doubled for each further one in a row */
#define FAULTS_MAX   4u
#define VAIN_MAX     4u
#define REFUSALS_MAX 4u /* the most refusals of one request. A token service may return new, useless tokens for ever */

static void renew(struct loop_timer *timer);

void keyring_init(struct keyring *k, struct ufs *u)
{
    k->fetch.u = k->u = u;
    u->keyring = k;
    u->keyring_news = keyring_news;
    u->keyring_stop = keyring_stop;
    list_init(&k->waiting);
    loop_timer_init(&k->renewal, renew);
}

bool keyring_give(struct keyring *k, const char *access, const char *secret, const char *token)
{
    return snprintf(k->now.access_key, KEYS_KEY_MAX, "%s", access) < KEYS_KEY_MAX &&
           snprintf(k->now.secret_key, KEYS_KEY_MAX, "%s", secret) < KEYS_KEY_MAX &&
           snprintf(k->now.session_token, KEYS_TOKEN_MAX, "%s", token) < KEYS_TOKEN_MAX;
}

int keyring_fetch_by(struct keyring *k, keys_fetch_fn *fetch)
{
    return keys_share_ref(k->u, fetch, &k->source);
}

void keyring_fini(struct keyring *k)
{
    if (k->source && loop_timer_running(&k->renewal))
        loop_timer_stop(k->u->loop, &k->renewal);
    ufs_keys_fini(&k->now);
    ufs_keys_fini(&k->response);
    keys_share_unref(take(k->source));
}

/* ---- fetching ---- */

static int64_t left_s(const struct keyring *k)
{
    return k->now.expires_s ? k->now.expires_s - (int64_t)(clock_wall_ns() / NS_PER_S) : INT64_MAX;
}

static int fetch_work(void *arg)
{
    struct keyring *k = arg;
    return keys_share_fetch(k->source, &k->fetch, &k->now, &k->response);
}

/* Returns whether a fetch may succeed later. That holds for the faults of a service, a credential_process that
 * hangs, and a host that lacks descriptors or processes. */
static bool is_transient(int error)
{
    return error == -CV_UNREACHABLE || error == -ETIMEDOUT || error == -EMFILE || error == -ENFILE || error == -EAGAIN;
}

/* Returns the earliest time for the next fetch after a failure. */
static uint64_t next_fetch_ns(const struct keyring *k, bool is_urgent)
{
    return k->requested_ns + (k->faults && is_urgent ? FAULT_NS << k->faults : AGAIN_NS);
}

static void fail(struct keyring_waiter *w, int result)
{
    const struct keyring *k = w->keys;
    const uint64_t now = clock_ns();
    char why[sizeof(w->keys->why) + 80];
    if (k->failed)
        snprintf(why, sizeof(why), "no keys for %.60s: %s", k->u->uri, k->why);
    else
        snprintf(why, sizeof(why), "%.120s: its keys did not come in time", k->u->uri);
    w->transient = k->source && (result == -CV_UNREACHABLE || result == -CV_DEADLINE);
    w->pause_ms = k->faults ? (uint32_t)((max(next_fetch_ns(k, true), now) - now) / NS_PER_MS + 1) : 0;
    if (w->transient) /* restart the count of refusals, since no new keys could be tried */
        w->refusals = 0;
    w->done(w, result, why);
}

static void refuse(struct keyring_waiter *w)
{
    const int failed = w->keys->failed;
    if (failed == -ENOMEM || failed == -CV_UFS_FAILED)
        fail(w, failed);
    else
        fail(w, !failed || is_transient(failed) ? -CV_UNREACHABLE : -EACCES);
}

/* Wakes all waiting requests after a fetch. Each continues with the current keys, or fails. */
static void notify_waiters(struct keyring *k)
{
    struct list waiting = LIST_INIT(waiting);
    list_append_all(&waiting, &k->waiting);
    while (!list_empty(&waiting)) {
        struct keyring_waiter *w = list_entry(waiting.next, struct keyring_waiter, link);
        keyring_leave(w);
        if (ufs_keys_exist(&k->now) && left_s(k) > 0 && !k->faults)
            w->done(w, 0, "");
        else
            refuse(w);
    }
}

static void fetch_done(struct io_op *io, int result)
{
    struct keyring *k = container_of(io, struct keyring, work);
    struct ufs *u = k->u;
    k->requesting = false;
    k->failed = result;
    if (result == 0 && k->response.expires_s && k->response.expires_s <= (int64_t)(clock_wall_ns() / NS_PER_S)) {
        snprintf(k->fetch.why, sizeof(k->fetch.why), "those that came have expired already: is the clock right?");
        /* Transient: a metadata service returns its old keys while it cannot get new ones. */
        k->failed = -CV_UNREACHABLE;
    }
    k->faults = is_transient(k->failed) ? min(k->faults + 1, FAULTS_MAX) : 0;
    if (k->failed == 0) {
        k->vain = ufs_keys_equal(&k->response, &k->now) ? min(k->vain + 1, VAIN_MAX) : 0;
        k->now = k->response;
        k->generation++;
        k->early_s = (uint64_t)min(max(left_s(k) / 4, (int64_t)1), (int64_t)EARLY_MAX_S);
        k->used = false;
        if (k->now.expires_s) {
            const int64_t wait_s = min(max(left_s(k) - (int64_t)k->early_s, (int64_t)1), (int64_t)INT32_MAX);
            loop_timer_start(u->loop, &k->renewal, clock_ns() + (uint64_t)wait_s * NS_PER_S);
        }
    } else if (!u->closing) {
        snprintf(k->why, sizeof(k->why), "%s", k->fetch.why);
        log_warn(k->failed, "keys for %s: %s", u->uri, k->why);
    }
    ufs_keys_fini(&k->response);
    notify_waiters(k);
    ufs_idle(u);
}

static void fetch_keys(struct keyring *k)
{
    if (k->requesting)
        return;
    k->requesting = true;
    k->requested_ns = clock_ns();
    ufs_busy(k->u);
    io_work(k->u->loop, &k->work, fetch_work, k, fetch_done);
}

/* Renews the keys before they expire. Keys that nobody has used are left to expire, so that an idle attachment costs
 * its source nothing. */
static void renew(struct loop_timer *timer)
{
    struct keyring *k = container_of(timer, struct keyring, renewal);
    if (k->used && k->now.expires_s && !k->u->closing)
        fetch_keys(k);
}

static void on_late(struct loop_timer *timer)
{
    struct keyring_waiter *w = container_of(timer, struct keyring_waiter, late);
    keyring_leave(w);
    fail(w, -CV_DEADLINE);
}

static void refuse_now(struct loop_job *job)
{
    struct keyring_waiter *w = container_of(job, struct keyring_waiter, refusal);
    refuse(w);
}

static void refuse_later(struct keyring *k, struct keyring_waiter *w)
{
    w->keys = k;
    w->refusal.run = refuse_now;
    loop_post(k->u->loop, &w->refusal);
}

static void enqueue_waiter(struct keyring *k, struct keyring_waiter *w)
{
    w->keys = k;
    w->waits = true;
    list_push_back(&k->waiting, &w->link);
    loop_timer_init(&w->late, on_late);
    if (w->deadline_ns)
        loop_timer_start(k->u->loop, &w->late, w->deadline_ns);
}

bool keyring_wait(struct keyring *k, struct keyring_waiter *w)
{
    if (!k->source)
        return false;
    int64_t left = ufs_keys_exist(&k->now) ? left_s(k) : 0;
    /* A fetch has just failed, so it is too soon for another. */
    bool soon = k->failed && clock_ns() < next_fetch_ns(k, left <= 0);
    if (left <= (int64_t)k->early_s && !soon)
        fetch_keys(k);
    k->used |= left > 0;
    if (left > 0)
        return false;
    if (k->requesting)
        enqueue_waiter(k, w);
    else
        refuse_later(k, w);
    return true;
}

/* Asks the owner of the ufs for newer parameters, the only way to replace fixed keys. Returns true if w now waits for
 * them. */
static bool request_newer_keys(struct keyring *k, struct keyring_waiter *w)
{
    bool first = list_empty(&k->waiting);
    if (!k->u->doubted)
        return false;
    w->requested = first;
    enqueue_waiter(k, w);
    if (first)
        k->u->doubted(k->u->doubted_arg);
    return true;
}

void keyring_news(struct keyring *k)
{
    struct list waiting = LIST_INIT(waiting);
    if (k->source && !k->u->next)
        return;
    list_append_all(&waiting, &k->waiting);
    while (!list_empty(&waiting)) {
        struct keyring_waiter *w = list_entry(waiting.next, struct keyring_waiter, link);
        /* If this request was refused only after we last asked the owner of the ufs for newer credentials, and none
         * came, ask again. */
        bool late = !k->u->next && !w->requested;
        keyring_leave(w);
        w->transient = false;
        if (late)
            enqueue_waiter(k, w);
        else
            w->done(w, k->u->next ? 0 : -EACCES, "");
    }
    list_for_each (e, &k->waiting)
        list_entry(e, struct keyring_waiter, link)->requested = true;
    if (!list_empty(&k->waiting))
        k->u->doubted(k->u->doubted_arg);
}

bool keyring_refused(struct keyring *k, struct keyring_waiter *w)
{
    if (k->u->next) {
        w->done(w, 0, "");
        return true;
    }
    if (k->u->closing)
        return false;
    if (!k->source)
        return request_newer_keys(k, w);
    if (++w->refusals > REFUSALS_MAX) {
        k->vain = max(k->vain, 1u);
        return false;
    }
    bool others = w->generation != k->generation;
    const bool is_idle = !others && !k->requesting;
    if (is_idle && k->faults && clock_ns() < next_fetch_ns(k, true)) {
        refuse_later(k, w);
        return true;
    }
    if (is_idle && !k->faults && (k->vain || k->failed) && clock_ns() < k->requested_ns + (AGAIN_NS << k->vain))
        return false;
    if (!others)
        fetch_keys(k);
    if (k->requesting)
        enqueue_waiter(k, w);
    else
        w->done(w, 0, "");
    return true;
}

void keyring_leave(struct keyring_waiter *w)
{
    list_remove(&w->link);
    w->waits = false;
    loop_timer_stop(w->keys->u->loop, &w->late);
}

void keyring_stop(struct keyring *k)
{
    atomic_store(&k->fetch.stop, true);
}
