/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The handlers for listing directories. The kernel trusts attributes in READDIRPLUS entries like those of a look-up. So
 * they are sent only while they are valid: younger than the lease, and with no change through this mount (an unlink or
 * a write that finished after the page was requested) since. Otherwise the entry is sent without attributes: node 0.
 *
 * Attributes cost the master, us and the kernel's memory. So a listing has them for its first names, and after those
 * only while somebody looks up names in the directory. find and du read 100,000 names before they look at the first,
 * and then go by inode number: the kernel's own way (READDIRPLUS_AUTO) would leave them a request for each. The kernel
 * does not notify us when it uses attributes. So the last name of each page goes without attributes, and its look-up
 * shows that they are used.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>

#include "base/bound.h"
#include "base/clock.h"
#include "base/error.h"
#include "fuse/directory/cvfs_dir.h"
#include "fuse/ops/cvfs_ops.h"
#include "wire/early_page.h"
#include "wire/meta_flags.h"

#define PAGE_ENTRIES 1000
#define PAGE_BYTES   (256u << 10)

static bool is_known_removed(struct cvfs_request *r)
{
    struct curvine_attr attr;
    return cvfs_last_attrs_get(&r->fs->last_attrs, cvfs_inode_of(r->fs, r->in->nodeid), &attr) && !attr.nlink;
}

void cvfs_op_opendir(struct cvfs_request *r)
{
    /* ESTALE makes the kernel resolve the path again, which may lead to a new directory. */
    if (is_known_removed(r) && !cvfs_retry_is_active(r))
        return cvfs_reply_error(r, -ESTALE);
    struct fuse_open_out out = {};
    struct cvfs_handle *h;
    struct cvfs_dir *d;
    int error = cvfs_dir_new(&d);
    if (error == 0 && (error = cvfs_handle_new(&r->fs->handles, &out.fh, &h)) < 0)
        cvfs_dir_free(d);
    if (error < 0) {
        cvfs_reply_error(r, error);
        return;
    }
    h->inode = cvfs_inode_of(r->fs, r->in->nodeid);
    h->flags = ((const struct fuse_open_in *)r->arg)->flags;
    h->dir = d;
    cvfs_row_open(r, out.fh, h, S_IFDIR);
    cvfs_reply_data(r, &out, sizeof(out));
}

void cvfs_op_releasedir(struct cvfs_request *r)
{
    uint64_t number = ((const struct fuse_release_in *)r->arg)->fh;
    struct cvfs_handle *h = cvfs_handle_get(&r->fs->handles, number);
    if (!h || !h->dir) {
        cvfs_reply_error(r, -EBADF);
        return;
    }
    cvfs_dirs_park(&r->fs->parked, h->inode, h->dir);
    cvfs_row_close(r->fs, number);
    cvfs_reply_error(r, 0);
}

/* Responds to an FSYNCDIR. For a removed directory, it syncs the root, which makes the removal durable. */
static void synced(struct cvfs_request *r)
{
    if (r->q.result != -ESTALE || r->q.inode == r->fs->root)
        return cvfs_reply_error(r, r->q.result);
    r->q.inode = r->fs->root;
    cvfs_submit(r, synced);
}

/* Handles fsync of a directory. It makes the directory's names durable, and all other changes of names and attributes
 * that this mount has acknowledged. */
void cvfs_op_fsyncdir(struct cvfs_request *r)
{
    r->q.op = CURVINE_FSYNC;
    r->q.inode = cvfs_inode_of(r->fs, r->in->nodeid);
    cvfs_submit(r, synced);
}

/* ---- filling a response ----------------------------------------------------------------------------------------- */

struct listing {
    struct cvfs_request *r;
    uint8_t *p;
    size_t n, capacity;
    bool plus;
    uint64_t now;
};

/* Adds an entry to the response. False: the entry does not fit any more. */
static bool add(struct listing *l, const char *name, uint32_t name_bytes, uint64_t inode, uint32_t type,
                uint64_t cookie, const struct fuse_entry_out *entry)
{
    size_t head = l->plus ? sizeof(struct fuse_entry_out) : 0;
    size_t bytes = FUSE_DIRENT_ALIGN(head + FUSE_NAME_OFFSET + name_bytes);
    if (bytes > l->capacity - l->n)
        return false;
    uint8_t *p = l->p + l->n;
    memset(p, 0, bytes);
    if (l->plus && entry)
        memcpy(p, entry, sizeof(*entry));
    struct fuse_dirent dirent = {.ino = inode, .off = cookie, .namelen = name_bytes, .type = type};
    memcpy(p + head, &dirent, FUSE_NAME_OFFSET);
    memcpy(p + head + FUSE_NAME_OFFSET, name, name_bytes);
    l->n += bytes;
    return true;
}

static bool add_entry(struct listing *l, const struct cvfs_dir *d, uint32_t i)
{
    const struct cvfs_page_entry *e = &d->page.entries[i];
    struct cvfs *fs = l->r->fs;
    struct fuse_entry_out out;
    uint64_t age_ms = (l->now - d->page.requested_ns) / NS_PER_MS;
    const struct curvine_text name = {(const char *)d->page.names.p + e->name_at, e->name_bytes};
    bool ends_page = !d->end && i + 1 == d->page.count;
    bool good = l->plus && !ends_page && e->attr.inode && age_ms < d->page.lease_ms &&
                cvfs_touched_ns(fs, l->r->handle->inode) < d->page.requested_ns &&
                cvfs_touched_ns(fs, e->inode) < d->page.requested_ns;
    if (good) {
        cvfs_note_plain(fs, &e->attr, d->page.requested_ns, d->page.lease_ms);
        cvfs_fill_entry(l->r, name, &e->attr, d->page.requested_ns, d->page.lease_ms - (uint32_t)age_ms, &out);
    }
    return add(l, name.p, name.n, e->inode, e->type, d->cookie + 1 + i, good ? &out : NULL);
}

/* Builds the response in the slot from the page's entries after offset. Returns its size: 0 at the end. */
static size_t fill(struct cvfs_request *r, const struct cvfs_dir *d, uint64_t offset, uint32_t index)
{
    struct listing l = {
        .r = r,
        .p = r->slot + CVFS_DATA_AT,
        .capacity = r->q.length,
        .plus = r->in->opcode == FUSE_READDIRPLUS,
        .now = clock_ns(),
    };
    bool fits = true;
    if (offset < 1)
        fits = add(&l, ".", 1, r->handle->inode, DT_DIR, 1, NULL);
    if (fits && offset < CVFS_DOT_COOKIE)
        fits = add(&l, "..", 2, CVFS_ROOT_NODE, DT_DIR, CVFS_DOT_COOKIE, NULL);
    if (!fits || index == d->page.count)
        return l.n;
    uint64_t number = ((const struct fuse_read_in *)r->arg)->fh;
    struct cvfs_place *place = cvfs_place_next(r->fs, number, r->handle);
    if (place)
        cvfs_dir_place_begin(d, offset, index, place);
    while (index < d->page.count && (!place || cvfs_dir_place_add(d, index, place)) && add_entry(&l, d, index))
        index++;
    if (place)
        cvfs_place_commit(r->fs, number, place);
    return l.n;
}

/* ---- one request at a time ---- */

static void got_page(struct cvfs_request *r);

/* Returns 1 if the page is to have attributes. */
static uint32_t page_flags(const struct cvfs_request *r)
{
    bool wanted = r->scratch < bound(cvfs_listed_attrs) || cvfs_was_scanned(r->fs, r->handle->inode);
    return r->in->opcode == FUSE_READDIRPLUS && wanted ? 1 : 0;
}

static void fetch(struct cvfs_request *r, struct cvfs_dir *d, struct curvine_text after)
{
    const bool is_first = r->scratch == 0 && d->last == CVFS_DOT_COOKIE;
    r->q.op = CURVINE_READDIR;
    r->q.inode = r->handle->inode;
    r->q.name = after;
    r->q.max = PAGE_ENTRIES;
    r->q.size = PAGE_BYTES;
    r->q.flags = page_flags(r) | (is_first ? READDIR_EARLY : 0);
    d->lister = cvfs_lister_free(d->lister);
    cvfs_listed(r->fs, r->q.inode);
    r->requested_ns = clock_ns();
    cvfs_submit(r, got_page);
}

/* Responds to r, and returns the next waiting request. The directory is unlocked first, since it may be closed once r
 * has its response. */
static struct cvfs_request *respond_and_take_next(struct cvfs_request *r, struct cvfs_dir *d, int error, int64_t index)
{
    size_t n = error < 0 ? 0 : fill(r, d, r->scratch, (uint32_t)index);
    d->finished = error == 0 && n == 0;
    pthread_mutex_lock(&d->lock);
    struct list *e = list_pop_front(&d->waiting);
    d->busy = e != NULL;
    pthread_mutex_unlock(&d->lock);
    if (error < 0)
        cvfs_reply_error(r, error);
    else
        cvfs_reply_data(r, r->slot + CVFS_DATA_AT, n);
    return e ? list_entry(e, struct cvfs_request, link) : NULL;
}

/* Serves requests from the page, until a page has to be fetched or no request waits. */
static void serve(struct cvfs_request *r)
{
    while (r) {
        struct cvfs_dir *d = r->handle->dir;
        int64_t index = cvfs_dir_find(d, r->scratch);
        if (index < 0 && d->lister && r->scratch == cvfs_dir_page_end(d)) {
            if (cvfs_lister_waits(d->lister, r, serve))
                return;
            index = cvfs_dir_take_next(d, page_flags(r)) ? 0 : -1;
        }
        const int early = index < 0 ? cvfs_dir_seek_early(d, r->scratch) : 0;
        if (early > 0)
            index = cvfs_dir_find(d, r->scratch);
        if (index < 0 && early >= 0)
            return fetch(r, d, cvfs_dir_after(d, r->scratch));
        r = respond_and_take_next(r, d, min(early, 0), index);
    }
}

/* Notes a directory's access time. Only a listing from the start counts, and only if its response has the directory's
 * attributes. */
static void note_access(struct cvfs_request *r)
{
    struct cvfs_atimes *a = &r->fs->atimes;
    if (r->scratch == 0 && a->directories && !(r->handle->flags & O_NOATIME) && r->q.attr.inode &&
        cvfs_atime_moves(a, &r->q.attr, clock_wall_ns()))
        cvfs_atime_note(a, r->handle->inode);
}

static void got_page(struct cvfs_request *r)
{
    struct cvfs_dir *d = r->handle->dir;
    struct curvine_text after;
    int error = r->q.result;
    if (error == 0 && cvfs_dir_passes(d, &r->q, &after))
        return fetch(r, d, after);
    if (error == 0)
        error = cvfs_dir_take(d, r->scratch, &r->q, r->requested_ns);
    if (error == 0 && r->q.flags & READDIR_EARLY && r->q.attr.flags & ATTR_INCOMPLETE && !d->end)
        error = cvfs_dir_keep_early(d);
    if (error == 0)
        note_access(r);
    if (error == 0 && !d->end && r->scratch >= d->last &&
        d->skip == d->page.count) /* the cookie is unknown, so keep counting names */
        return serve(r);
    if (error == 0 && !d->end && r->scratch > CVFS_DOT_COOKIE && !cvfs_dir_overlaps_early(d))
        d->lister = cvfs_lister_new(r);
    serve(respond_and_take_next(r, d, error, d->skip));
}

void cvfs_op_readdir(struct cvfs_request *r)
{
    const struct fuse_read_in *in = r->arg;
    struct cvfs_handle *h = cvfs_handle_get(&r->fs->handles, in->fh);
    if (!h || !h->dir || in->size > r->fs->write_max) {
        cvfs_reply_error(r, h && h->dir ? -EINVAL : -EBADF);
        return;
    }
    r->handle = h;
    r->scratch = in->offset;
    r->q.length = r->response_bytes = in->size;
    pthread_mutex_lock(&h->dir->lock);
    bool first = !h->dir->busy;
    if (first)
        h->dir->busy = true;
    else
        list_push_back(&h->dir->waiting, &r->link);
    pthread_mutex_unlock(&h->dir->lock);
    if (first && in->offset > h->dir->last)
        cvfs_dirs_adopt(&r->fs->parked, h->inode, in->offset, h->dir);
    if (first)
        serve(r);
}

void cvfs_op_readdirplus(struct cvfs_request *r)
{
    cvfs_op_readdir(r);
}
