/* SPDX-License-Identifier: Apache-2.0 */
/* Shares fetched credentials among the loops that have opened one store (keys_share.h). */
#include "ufs/keys/keys_share.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>

#include "ufs/ufs_impl.h"

#define POLL_US 5000 /* how often a thread checks whether another's fetch has ended, or it must stop */

struct keys_share {
    struct list link; /* shares_mutex guards this field and the next */
    unsigned refs;
    struct buf name;
    keys_fetch_fn *fetch;
    _Atomic bool taken; /* a lock that guards the fields below */
    struct ufs_keys keys;
    int64_t fresh_until_s;
};

static pthread_mutex_t shares_mutex = PTHREAD_MUTEX_INITIALIZER;
static struct list shares = LIST_INIT(shares);

int keys_share_ref(const struct ufs *u, keys_fetch_fn *fetch, struct keys_share **ret)
{
    struct buf name cleanup(ufs_wipe) = {};
    struct keys_share *s = NULL;
    ufs_print(&name, "%s", u->uri);
    for (unsigned i = 0; i < u->param_count; i++)
        ufs_print(&name, "%c%s=%s", 0, u->params[i].name, u->params[i].value);
    pthread_mutex_lock(&shares_mutex);
    list_for_each (e, &shares)
        if (text_equal(ufs_text(&list_entry(e, struct keys_share, link)->name), ufs_text(&name)))
            s = list_entry(e, struct keys_share, link);
    if (!s && (s = calloc(1, sizeof(*s)))) {
        s->name = name;
        name = (struct buf){};
        s->fetch = fetch;
        list_push_back(&shares, &s->link);
    }
    if (s) {
        s->refs++;
        *ret = s;
    }
    pthread_mutex_unlock(&shares_mutex);
    return s ? 0 : -ENOMEM;
}

void keys_share_unref(struct keys_share *s)
{
    pthread_mutex_lock(&shares_mutex);
    if (s && --s->refs == 0) {
        list_remove(&s->link);
        ufs_wipe(&s->name);
        ufs_keys_fini(&s->keys);
        free(s);
    }
    pthread_mutex_unlock(&shares_mutex);
}

/* Keys that never expire are not shared: they come from a file, which may have changed. */
int keys_share_fetch(struct keys_share *s, struct keys_fetch *f, const struct ufs_keys *old, struct ufs_keys *ret)
{
    int r = 0;
    snprintf(f->why, sizeof(f->why), "out of memory");
    for (; atomic_exchange(&s->taken, true); usleep(POLL_US))
        if (f->stop)
            return -ECANCELED;
    if (keys_now_s() < s->fresh_until_s && !ufs_keys_equal(&s->keys, old)) {
        *ret = s->keys;
    } else if ((r = s->fetch(f, ret)) == 0) {
        s->keys = *ret;
        s->fresh_until_s = (keys_now_s() + ret->expires_s) / 2;
    }
    s->taken = false;
    return r;
}
