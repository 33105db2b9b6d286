/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the table of light files (core/client_inode.h), and their *promotion*, which turns them into ordinary open
 * files. An inode has light files or a client_inode, never both: no light file is added beside a client_inode, and a
 * new client_inode adopts all that exist. So client_inode_get() promotes a file.
 *
 * An opener reads its shard's change counter (`stamp`) before it looks at the catalog. The loop changes the catalog
 * first, and the counter after that. So either the opener sees the change, or the loop finds its file.
 *
 * The control loop publishes the worker connections for light reads every 100 ms. Cancellations and notices take a lock
 * that data loops hold while they end a request, so they never meet one that is half ended.
 *
 * The control loop promotes a file if it stays open for a second, is locked, or changes. It also does so if a read
 * fails, or if the client loses the leader. So only ordinary files need code for retries.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/clock.h"
#include "client/client_open_file.h"
#include "client/content/client_content.h"
#include "wire/catalog.h"

#define SHARDS 32u

struct client_lights {
    struct curvine *cv;
    struct shard {
        _Alignas(64) pthread_mutex_t lock; /* guards the shard, its files' `content`, and changes of their is_light */
        struct link_table files;
        struct list by_age;
        _Atomic uint64_t stamp;
    } shards[SHARDS];
    _Atomic uint64_t bytes; /* the size of all light files' cached content */
    _Atomic bool is_watched, is_posted;
    struct loop_job watch_job;
    _Atomic uint64_t opens, promotions;
};

static struct shard *shard_of(const struct curvine *cv, uint64_t inode)
{
    return &cv->content->lights->shards[inode % SHARDS];
}

/* ---- contents ---- */

struct client_bytes *client_light_content_new(struct curvine *cv, uint32_t n)
{
    struct client_lights *s = cv->content->lights;
    const uint64_t bytes_max = min(cv->content->memory_bytes / 2, bound(client_sample_memory));
    struct client_bytes *b = atomic_fetch_add(&s->bytes, n) + n <= bytes_max ? client_bytes_allocate(n) : NULL;
    if (!b)
        s->bytes -= n;
    return b;
}

void client_light_content_free(struct curvine *cv, struct client_bytes *b)
{
    if (b)
        cv->content->lights->bytes -= b->n;
    client_bytes_unref(b);
}

/* Returns whether a light file is still under our lease; a read-only file needs no lease. During the lease, another
 * client's change waits until the leader has recalled the file, and we have made it an ordinary open file. After the
 * lease, changes do not wait. */
static bool is_leased(const struct client_light *l, uint64_t now_ns)
{
    return l->object.layout.flags & LAYOUT_READ_ONLY || now_ns < l->file.cv->notices.until_ns;
}

bool client_light_holds(const struct curvine_file *f)
{
    /* Check the lease before is_light. The loop turns all light files into ordinary ones before a new lease begins, so
     * this order cannot pair a new lease with an old light file. */
    return is_leased(f->light, clock_ns()) && f->is_light;
}

void client_light_keep(struct curvine_file *f, struct client_bytes *content)
{
    struct shard *s = shard_of(f->cv, f->light->object.attr.inode);
    pthread_mutex_lock(&s->lock);
    if (f->is_light && !f->light->content)
        f->light->content = take(content);
    pthread_mutex_unlock(&s->lock);
    client_light_content_free(f->cv, content);
}

struct client_bytes *client_light_content(const struct curvine_file *f)
{
    struct shard *s = shard_of(f->cv, f->light->object.attr.inode);
    if (!client_light_holds(f))
        return NULL;
    pthread_mutex_lock(&s->lock);
    struct client_bytes *b = f->light->content;
    if (b)
        b->refs++;
    pthread_mutex_unlock(&s->lock);
    return b;
}

/* ---- opening and closing ---- */

bool client_light_suits(const struct curvine_attr *attr, const struct rec_layout *l)
{
    return attr->size && attr->size <= bound(client_sample_bytes) &&
           (l->inline_data.n ?: l->base_bytes) == attr->size && l->block_shift >= CLIENT_SHIFT_MIN &&
           l->block_shift <= CLIENT_SHIFT_MAX && attr->size <= 1ull << l->block_shift;
}

uint64_t client_light_stamp(const struct curvine *cv, uint64_t inode)
{
    return shard_of(cv, inode)->stamp;
}

static void on_watch(struct loop_job *job)
{
    struct client_lights *s = container_of(job, struct client_lights, watch_job);
    s->is_posted = false;
    s->is_watched = true;
    if (s->cv->state != CLIENT_CLOSING)
        client_tick_start(s->cv);
}

/* Allocates a light file for an object. NULL: no memory. */
static struct client_light *light_new(struct curvine *cv, const struct client_object *o)
{
    const struct text data = o->layout.inline_data;
    struct client_light *l cleanup(freep) = malloc(sizeof(*l) + data.n);
    if (!l)
        return NULL;
    *l = (struct client_light){.file = {.light = l, .is_light = true}, .object = *o};
    client_file_describe(&l->file, cv, o);
    if (data.n && !(l->content = client_light_content_new(cv, data.n)))
        return NULL;
    if (data.n) {
        memcpy(l->content->p, data.p, data.n);
        l->object.layout.inline_data.p = memcpy(l->inline_data, data.p, data.n);
    }
    return take(l);
}

static void light_free(struct client_light *l)
{
    client_light_content_free(l->file.cv, l->content);
    buf_fini(&l->file.unsent_open);
    free(l);
}

struct curvine_file *client_light_open(struct curvine *cv, const struct client_object *o, uint64_t stamp,
                                       struct buf *unsent_open)
{
    struct client_lights *all = cv->content->lights;
    struct shard *s = shard_of(cv, o->attr.inode);
    struct client_light *l = client_light_suits(&o->attr, &o->layout) ? light_new(cv, o) : NULL;
    if (!l)
        return NULL;
    pthread_mutex_lock(&s->lock);
    const bool enters = s->stamp == stamp && !client_inode_exists(cv, o->attr.inode);
    if (enters) {
        l->file.unsent_open = *unsent_open;
        *unsent_open = (struct buf){};
        link_table_add(&s->files, &l->link, o->attr.inode);
        list_push_back(&s->by_age, &l->by_age);
    }
    pthread_mutex_unlock(&s->lock);
    if (!enters) {
        light_free(l);
        return NULL;
    }
    client_report_opened(cv, o->layout.attachment, o->attr.size);
    atomic_fetch_add_explicit(&all->opens, 1, memory_order_relaxed);
    if (!all->is_watched && !atomic_exchange(&all->is_posted, true))
        loop_post(cv->loop, &all->watch_job);
    return &l->file;
}

static void leave(struct shard *s, struct client_light *l)
{
    link_table_remove(&s->files, &l->link);
    list_remove(&l->by_age);
}

bool client_light_close(struct curvine_file *f)
{
    struct client_light *l = f->light;
    struct shard *s = shard_of(f->cv, l->object.attr.inode);
    pthread_mutex_lock(&s->lock);
    const bool was_light = f->is_light;
    if (was_light)
        leave(s, l);
    pthread_mutex_unlock(&s->lock);
    if (was_light)
        light_free(l);
    return was_light;
}

/* ---- turning light files into ordinary open files: on the loop ---- */

void client_lights_adopt(struct client_inode *in)
{
    struct shard *s = shard_of(in->cv, in->inode);
    pthread_mutex_lock(&s->lock);
    for (struct link *link; (link = link_table_find(&s->files, in->inode));) {
        struct client_light *l = container_of(link, struct client_light, link);
        leave(s, l);
        client_light_content_free(in->cv, take(l->content));
        client_file_adopt(in, &l->file, &l->object);
        l->file.is_light = false;
        in->cv->content->lights->promotions++;
    }
    pthread_mutex_unlock(&s->lock);
}

static int promote(struct curvine *cv, uint64_t inode)
{
    struct client_inode *in = client_inode_get(cv, inode);
    if (in)
        client_inode_unref(in);
    return in ? 0 : -ENOMEM;
}

int client_light_promote(struct curvine_file *f)
{
    return f->is_light ? promote(f->cv, f->light->object.attr.inode) : 0;
}

void client_lights_changed(struct curvine *cv, uint64_t inode)
{
    struct shard *s = shard_of(cv, inode);
    pthread_mutex_lock(&s->lock);
    s->stamp++;
    const bool has_some = link_table_find(&s->files, inode);
    pthread_mutex_unlock(&s->lock);
    if (has_some)
        (void)promote(cv, inode); /* after an error the tick retries */
}

/* Turns the light files that were opened before before_ns into ordinary ones. Returns whether light files remain. */
static bool promote_older(struct curvine *cv, struct shard *s, uint64_t before_ns)
{
    for (;;) {
        pthread_mutex_lock(&s->lock);
        const struct client_light *l =
            list_empty(&s->by_age) ? NULL : list_entry(s->by_age.next, struct client_light, by_age);
        const uint64_t inode = l && l->object.opened_ns < before_ns ? l->object.attr.inode : 0;
        pthread_mutex_unlock(&s->lock);
        if (!inode || promote(cv, inode) < 0)
            return l;
    }
}

void client_lights_all_changed(struct curvine *cv)
{
    for (struct shard *s = cv->content->lights->shards; s < cv->content->lights->shards + SHARDS; s++) {
        s->stamp++;
        promote_older(cv, s, UINT64_MAX);
    }
}

void client_lights_await_endings(struct curvine *cv)
{
    pthread_rwlock_wrlock(&cv->content->endings);
    pthread_rwlock_unlock(&cv->content->endings);
}

bool client_lights_tick(struct curvine *cv, uint64_t now_ns)
{
    struct client_lights *all = cv->content->lights;
    const bool has_expired = cv->notices.offered && now_ns >= cv->notices.until_ns;
    const uint64_t before_ns = has_expired ? now_ns : now_ns - min(now_ns, CATALOG_REGISTER_MS * NS_PER_MS);
    bool some = false;
    if (has_expired) /* wait for reads that saw the lease as valid */
        client_lights_await_endings(cv);
    all->is_watched = false;
    for (struct shard *s = all->shards; s < all->shards + SHARDS; s++)
        some |= promote_older(cv, s, before_ns);
    all->is_watched = some;
    return some;
}

/* ---- start and stop ---- */

struct client_light_counts client_light_counts(const struct curvine *cv)
{
    return (struct client_light_counts){cv->content->lights->opens, cv->content->lights->promotions};
}

int client_lights_init(struct curvine *cv)
{
    struct client_lights *all = cv->content->lights = aligned_alloc(_Alignof(struct client_lights), sizeof(*all));
    if (!all)
        return -ENOMEM;
    *all = (struct client_lights){.cv = cv, .watch_job.run = on_watch};
    int r = 0;
    for (struct shard *s = all->shards; s < all->shards + SHARDS; s++) {
        pthread_mutex_init(&s->lock, NULL);
        list_init(&s->by_age);
        r = r ?: link_table_init(&s->files);
    }
    return r;
}

void client_lights_fini(struct curvine *cv)
{
    struct client_lights *all = cv->content->lights;
    for (unsigned i = 0; all && i < SHARDS; i++) {
        struct shard *s = &all->shards[i];
        list_for_each_safe (e, &s->by_age)
            client_light_close(&list_entry(e, struct client_light, by_age)->file);
        link_table_fini(&s->files);
        pthread_mutex_destroy(&s->lock);
    }
    free(take(cv->content->lights));
}
