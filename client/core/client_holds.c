/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the files of a local worker that are open here: see client_holds.h. */
#include "client/core/client_holds.h"

#include <assert.h>
#include <errno.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/bound.h"
#include "base/bytes.h"
#include "base/os/descriptors.h"
#include "base/hash.h"
#include "wire/data_flags.h"
#include "wire/frame.h"

#define ALL_MAX (FRAME_BODY_MAX - 4096) /* bytes of ids in one message */

#define for_each_file(h, b)                                                                                            \
    for (unsigned i_ = 0; (h)->files && i_ < CLIENT_HOLDS_BUCKETS; i_++)                                               \
        for (struct list *e_ = (h)->files[i_].next, *next_ = e_->next;                                                 \
             e_ != &(h)->files[i_] && ((b) = list_entry(e_, struct client_backing, link), true);                       \
             e_ = next_, next_ = e_->next)

/* ---- the table -------------------------------------------------------------------------------------------------- */

static struct list *bucket(const struct client_holds *h, uint64_t file)
{
    return &h->files[hash_u64(file) % CLIENT_HOLDS_BUCKETS];
}

static struct client_backing *find(const struct client_holds *h, uint64_t file)
{
    list_for_each (e, bucket(h, file)) {
        struct client_backing *b = list_entry(e, struct client_backing, link);
        if (b->file == file)
            return b;
    }
    return NULL;
}

static struct client_backing *add(struct client_holds *h, uint64_t file)
{
    struct client_backing *b = calloc(1, sizeof(*b));
    if (!b)
        return NULL;
    *b = (struct client_backing){.refs = 1, .fd = -1, .file = file, .holds = h};
    list_push_front(bucket(h, file), &b->link);
    h->closed++;
    return b;
}

static void count_open(struct client_holds *h, int by)
{
    h->open_count += (unsigned)by;
    descriptors_add(DESCRIPTORS_PASSED_FILES, by);
}

static void drop(struct client_holds *h, struct client_backing *b)
{
    if (b->fd < 0)
        h->closed--;
    else
        count_open(h, -1);
    close_fd(b->fd);
    list_remove(&b->link);
    free(b);
}

void client_backing_unref(struct client_backing *b)
{
    atomic_fetch_sub(&b->refs, 1); /* the table keeps the last reference, until client_holds_sweep() */
}

void client_holds_init(struct client_holds *h)
{
    *h = (struct client_holds){};
    list_init(&h->openings);
}

void client_holds_fini(struct client_holds *h)
{
    struct client_backing *b;
    for_each_file(h, b) drop(h, b);
    free(h->files);
    buf_fini(&h->text);
}

void client_holds_sweep(struct client_holds *h)
{
    struct client_backing *b;
    for_each_file(h, b)
    {
        if (b->fd < 0 || atomic_load(&b->refs) > 1)
            continue;
        b->fd = close_fd(b->fd);
        count_open(h, -1);
        h->closed++;
    }
}

void client_holds_forget(struct client_holds *h)
{
    struct client_backing *b;
    client_holds_sweep(h);
    for_each_file(h, b) if (b->fd < 0) drop(h, b);
    h->lost = 0;
}

/* ---- calls of block_open ---------------------------------------------------------------------------------------- */

int client_opening_begin(struct client_holds *h, struct client_opening *o, struct client_backing *have)
{
    if (!h->files) {
        h->files = malloc(CLIENT_HOLDS_BUCKETS * sizeof(*h->files));
        if (!h->files)
            return -ENOMEM;
        for (unsigned i = 0; i < CLIENT_HOLDS_BUCKETS; i++)
            list_init(&h->files[i]);
    }
    if (have)
        atomic_fetch_add(&have->refs, 1);
    descriptors_add(DESCRIPTORS_PASSED_FILES, !have); /* reserves the descriptor that will come */
    o->have = have;
    o->order = ++h->order;
    list_push_back(&h->openings, &o->link);
    return 0;
}

void client_opening_end(struct client_holds *h, struct client_opening *o, bool lost)
{
    list_remove(&o->link);
    descriptors_add(DESCRIPTORS_PASSED_FILES, -!o->have);
    if (o->have)
        client_backing_unref(take(o->have));
    if (lost)
        h->lost = max(h->lost, o->order);
}

struct client_backing *client_opening_given(struct client_holds *h, struct client_opening *o, uint64_t file, int *fd)
{
    struct client_backing *b = find(h, file);
    if (!b)
        b = add(h, file);
    if (b) {
        b->order = max(b->order, o->order);
        b->reporting = false; /* the file is in use again, so the release in flight must not remove its entry */
        if (b->fd < 0 && *fd >= 0) {
            struct statfs fs;
            b->on_tmpfs = fstatfs(*fd, &fs) == 0 && fs.f_type == TMPFS_MAGIC;
            b->fd = take_fd(*fd);
            h->closed--;
            count_open(h, 1);
        }
    }
    bool open = b && b->fd >= 0;
    if (open)
        atomic_fetch_add(&b->refs, 1);
    client_opening_end(h, o, !b);
    return open ? b : NULL;
}

/* ---- reporting to the worker ---- */

static bool put_id(struct client_holds *h, size_t limit, uint64_t file)
{
    uint8_t id[8];
    put_le64(id, file);
    return h->text.n < limit && buf_append(&h->text, id, sizeof(id)) == 0;
}

bool client_holds_next_release(struct client_holds *h, struct msg_block_release *ret)
{
    bool quiet = list_empty(&h->openings);
    if (h->reporting || !client_holds_unreported(h))
        return false;
    uint64_t order = quiet ? h->order : list_entry(h->openings.next, struct client_opening, link)->order - 1;
    struct client_backing *b;
    h->text.n = 0;
    for_each_file(h, b) b->reporting =
        b->fd < 0 && b->order <= order && put_id(h, 8 * bound(client_release_files), b->file);
    size_t files = h->text.n;
    bool others = h->lost && h->lost <= order;
    for_each_file(h, b) if (others && b->fd >= 0) others = put_id(h, ALL_MAX, b->file);
    if (!files && !others)
        return false;
    h->reporting = true;
    h->reporting_lost = others ? h->lost : 0;
    *ret = (struct msg_block_release){.files = {(const char *)h->text.p, (uint32_t)files}, .order = order};
    if (others) {
        ret->flags = BLOCK_RELEASE_OTHERS;
        ret->held = (struct text){(const char *)h->text.p + files, (uint32_t)(h->text.n - files)};
    }
    return true;
}

void client_holds_release_done(struct client_holds *h, int error)
{
    struct client_backing *b;
    h->reporting = false;
    for_each_file(h, b)
    {
        if (b->reporting && error == 0)
            drop(h, b);
        else
            b->reporting = false;
    }
    if (error == 0 && h->lost == h->reporting_lost)
        h->lost = 0;
}
