/* SPDX-License-Identifier: Apache-2.0 */
/* Manages the state that all imports from stores share: each directory's entry, the waiting requests, and the batches
 * of names for the namespace. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "attachment/object_record.h"
#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "master/import/master_import_internal.h"
#include "ufs/ufs_write.h"

/* ---- waiting requests ------------------------------------------------------------------------------------------- */

void import_wait_end(struct master_import_wait *w, int result)
{
    struct master_import *m = w->import;
    list_remove(&w->link);
    w->result = result == -EACCES && !w->known ? -CV_UFS_FAILED : result;
    if ((result == -CV_UFS_FAILED || result == -EACCES) && w->known && !w->failed_ns && !w->store_is_down) {
        w->failed_ns = clock_ns();
        w->of_listing = false;
        return;
    }
    list_remove(&w->all);
    struct loop *loop = w->loop;
    loop_post(loop, &w->job);
    atomic_fetch_sub(&m->waiting, 1);
}

void import_waits_end(struct list *waits, int result)
{
    while (!list_empty(waits))
        import_wait_end(list_entry(waits->next, struct master_import_wait, link), result);
}

int import_said(int result)
{
    if (result >= 0 || result == -ENOENT || result == -EACCES || result == -ECANCELED || result == -ENOMEM)
        return result;
    return result == -ENOTDIR ? -ENOENT : -CV_UFS_FAILED;
}

int import_result_of(const struct master_import *m, int result)
{
    return result != -ECANCELED ? result : m->stopping ? -CV_STOPPING : 0;
}

/* ---- directories ---------------------------------------------------------------------------------------------- */

void import_directory_free(struct import_directory *d)
{
    list_remove(&d->link);
    list_remove(&d->idle);
    buf_fini(&d->prefix);
    free(d);
}

static struct list *bucket_of(struct master_import *m, uint64_t inode)
{
    return &m->buckets[hash_u64(inode) % IMPORT_BUCKETS];
}

struct import_directory *import_find(struct master_import *m, uint64_t inode, bool compare_only)
{
    list_for_each (e, bucket_of(m, inode)) {
        struct import_directory *d = list_entry(e, struct import_directory, link);
        if (d->inode == inode && d->compare_only == compare_only)
            return d;
    }
    return NULL;
}

struct import_directory *import_find_or_add(struct master_import *m, uint64_t inode, bool compare_only)
{
    struct import_directory *d = import_find(m, inode, compare_only);
    if (d) {
        if (!list_empty(&d->idle))
            m->idle_count--;
        list_remove(&d->idle);
        return d;
    }
    d = calloc(1, sizeof(*d));
    if (!d)
        return NULL;
    d->import = m;
    d->inode = inode;
    d->compare_only = compare_only;
    list_init(&d->idle);
    list_init(&d->parked);
    list_init(&d->lookups);
    list_init(&d->waits);
    list_push_back(bucket_of(m, d->inode), &d->link);
    return d;
}

struct import_directory *import_find_at(struct master_import *m, uint64_t inode, uint32_t attachment,
                                        struct text prefix)
{
    struct import_directory *d = import_find_or_add(m, inode, false);
    if (!d || d->placing)
        return NULL;
    if (!d->placed) {
        d->attachment = attachment;
        d->placed = import_set_prefix(d, prefix) == 0;
    }
    if (d->placed && d->attachment == attachment && text_equal(import_prefix_of(d), prefix))
        return d;
    import_idle(d);
    return NULL;
}

void import_idle(struct import_directory *d)
{
    struct master_import *m = d->import;
    if (d->listing || d->placing || !list_empty(&d->lookups) || !list_empty(&d->idle))
        return;
    assert(list_empty(&d->waits) && list_empty(&d->parked));
    list_push_back(&m->idle, &d->idle);
    if (++m->idle_count <= bound(master_idle_directories) || m->stopping)
        return;
    m->idle_count--;
    import_directory_free(list_entry(m->idle.next, struct import_directory, idle));
}

struct text import_prefix_of(const struct import_directory *d)
{
    return (struct text){(const char *)d->prefix.p, (uint32_t)d->prefix.n};
}

/* Stores the directory's key prefix. It allocates the exact size, because a buffer would start at 256 bytes and many
 * idle directories are kept. */
int import_set_prefix(struct import_directory *d, struct text prefix)
{
    uint8_t *p = realloc(d->prefix.p, prefix.n + 1);
    if (!p)
        return -ENOMEM;
    d->prefix = (struct buf){.p = p, .capacity = prefix.n + 1};
    return buf_append(&d->prefix, prefix.p, prefix.n);
}

struct rec_freeze import_freeze_of(const struct import_directory *d)
{
    const struct master_import_sink *sink = &d->import->sink;
    return sink->freeze ? sink->freeze(sink->arg, d->attachment) : (struct rec_freeze){};
}

uint64_t import_as_of_ns(const struct import_directory *d)
{
    const struct rec_freeze f = import_freeze_of(d);
    return f.versions ? f.as_of_ns : 0;
}

/* The names of a frozen attachment no longer change, so this ends the wait without a query of the store. While the
 * freeze is still being verified (FREEZE_CLOSED), a directory may lack names, so the wait may get -CV_BUSY. */
bool import_freeze_serves(struct import_directory *d, struct master_import_wait *w)
{
    const struct rec_freeze f = import_freeze_of(d);
    if (f.versions)
        w->name.n = 0;
    if (w->compare_only || f.state < FREEZE_CLOSED)
        return false;
    import_wait_end(w, w->known || w->changes || f.state == FREEZE_FROZEN ? 0 : -CV_BUSY);
    import_idle(d);
    return true;
}

bool import_reads_markers(const struct import_directory *d)
{
    return master_ufs_is_bucket(d->import->ufs, d->attachment) &&
           !master_ufs_is_writable(d->import->ufs, d->attachment);
}

struct text import_marked_folder(const struct import_directory *d, struct text name, const struct ufs_entry *e)
{
    const struct text suffix = TEXT(IMPORT_FOLDER_SUFFIX);
    const bool marks = e->type == UFS_FILE && !e->identity.size && name.n > suffix.n &&
                       memcmp(name.p + name.n - suffix.n, suffix.p, suffix.n) == 0 && import_reads_markers(d);
    return (struct text){name.p, marks ? name.n - suffix.n : 0};
}

uint64_t import_outdated_ns(struct master_import *m, uint32_t attachment)
{
    return max((uint64_t)m->forgotten_ns, master_ufs_is_writable(m->ufs, attachment) ? (uint64_t)m->written_ns : 0);
}

/* Limits a writable attachment to cached pages of the last 10 s. In mode fs a directory is listed only once, so a name
 * that its page lacks would stay hidden. */
uint64_t import_flat_oldest_ns(struct master_import *m, uint32_t attachment)
{
    const uint64_t now = clock_ns(), recent_ns = now - min(now, 10 * NS_PER_S);
    return max(import_outdated_ns(m, attachment), master_ufs_is_writable(m->ufs, attachment) ? recent_ns : 0);
}

const struct flat_page *import_flat_page_of(const struct import_directory *d, uint64_t oldest_ns)
{
    const uint64_t forgotten_ns = max(import_flat_oldest_ns(d->import, d->attachment), d->removed_ns);
    const struct flat_page *p = import_flat_find(&d->import->flat, d->attachment, import_prefix_of(d),
                                                 max(oldest_ns, forgotten_ns), clock_ns());
    /* Ignore a page that was listed under other parameters of the attachment. */
    if (!p || p->restores != master_ufs_restores(d->import->ufs, d->attachment))
        return NULL;
    return p->described == (master_ufs_guess(d->import->ufs, d->attachment) == GUESS_LISTED) ? p : NULL;
}

bool import_is_plain(const struct import_directory *d)
{
    struct master_ufs *ufs = d->import->ufs;
    return master_ufs_guess(ufs, d->attachment) == GUESS_ALL && !master_ufs_is_writable(ufs, d->attachment) &&
           !master_ufs_restores(ufs, d->attachment);
}

bool import_has_unique_names(const struct import_directory *d)
{
    struct ufs *u;
    return master_ufs_of(d->import->ufs, d->attachment, &u) == 0 && ufs_abilities(u) & UFS_UNIQUE_NAMES;
}

const struct flat_page *import_preview_of(const struct import_directory *d, uint64_t oldest_ns)
{
    const uint64_t forgotten_ns = max(import_flat_oldest_ns(d->import, d->attachment), d->removed_ns);
    const struct flat_page *p = import_flat_preview(&d->import->flat, d->attachment, import_prefix_of(d),
                                                    max(oldest_ns, forgotten_ns), clock_ns());
    return p && p->objects.n ? p : NULL;
}

const struct flat_page *import_dating_preview_of(const struct import_directory *d, uint64_t oldest_ns)
{
    const struct flat_page *p = import_preview_of(d, oldest_ns);
    return p && clock_ns() < p->lists_until_ns && import_is_plain(d) ? p : NULL;
}

/* ---- batches -------------------------------------------------------------------------------------------------- */

struct master_import_batch *import_batch_new(struct import_directory *d, uint32_t capacity, uint64_t requested_ns)
{
    struct master_import_batch *b = malloc(sizeof(*b) + capacity * sizeof(b->names[0]));
    if (b)
        *b = (struct master_import_batch){.directory = d->inode,
                                          .requested_ns = requested_ns,
                                          .compare_only = d->compare_only,
                                          .of = d,
                                          .capacity = capacity};
    return b;
}

void import_batch_free(struct master_import_batch *b)
{
    if (!b)
        return;
    buf_fini(&b->texts);
    free(b);
}

int import_batch_add(struct master_import_batch *b, struct text name, struct text key, const struct ufs_entry *e)
{
    if (text_equal(name, key))
        key.n = 0;
    else if (key.n == 0)
        key = TEXT("/");
    const struct text version = text_of(e->version);
    int r = buf_reserve(&b->texts, (size_t)name.n + key.n + e->target.n + e->xattrs.n + version.n);
    if (r < 0)
        return r;
    buf_append(&b->texts, name.p, name.n);
    if (key.n)
        buf_append(&b->texts, key.p, key.n);
    if (e->target.n)
        buf_append(&b->texts, e->target.p, e->target.n);
    if (e->xattrs.n)
        buf_append(&b->texts, e->xattrs.p, e->xattrs.n);
    if (version.n)
        buf_append(&b->texts, version.p, version.n);
    b->names[b->count++] = (struct master_import_name){.name.n = name.n,
                                                       .key.n = key.n,
                                                       .target.n = e->target.n,
                                                       .xattrs.n = e->xattrs.n,
                                                       .version.n = version.n,
                                                       .storage_class = object_class_number(e->storage_class),
                                                       .mtime_ns = e->mtime_ns,
                                                       .type = e->type,
                                                       .identity = e->identity,
                                                       .mode = e->mode,
                                                       .uid = e->uid,
                                                       .gid = e->gid};
    return 0;
}

int import_batch_add_gone(struct master_import_batch *b, struct text name)
{
    int r = import_batch_add(b, name, name, &(struct ufs_entry){});
    if (r == 0)
        b->names[b->count - 1].gone = true;
    return r;
}

/* Points the names into the batch's buffer, which no longer moves. */
void import_batch_close(struct master_import_batch *b)
{
    const char *p = (const char *)b->texts.p;
    for (uint32_t i = 0; i < b->count; i++) {
        b->names[i].name.p = p;
        b->names[i].key.p = p += b->names[i].name.n;
        b->names[i].target.p = p += b->names[i].key.n;
        b->names[i].xattrs.p = p += b->names[i].target.n;
        b->names[i].version.p = p += b->names[i].xattrs.n;
        p += b->names[i].version.n;
    }
}

void import_batch_give(struct master_import_batch *b)
{
    struct master_import *m = b->of->import;
    b->began_ns = clock_ns();
    atomic_fetch_add(&m->names, b->count);
    m->sink.import(m->sink.arg, b);
}
