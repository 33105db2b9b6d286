/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps an open directory's current page, and maps the kernel's directory offsets (cookies) to names: see
 * cvfs_dir.h. */
#include "fuse/directory/cvfs_dir.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/data/search.h"

#define MARK_EVERY 64

int cvfs_dir_new(struct cvfs_dir **ret)
{
    struct cvfs_dir *d = calloc(1, sizeof(*d));
    if (!d)
        return -ENOMEM;
    pthread_mutex_init(&d->lock, NULL);
    list_init(&d->waiting);
    d->last = CVFS_DOT_COOKIE;
    d->log_bytes_max = CVFS_DIR_LOG_BYTES;
    *ret = d;
    return 0;
}

struct cvfs_dir *cvfs_dir_free(struct cvfs_dir *d)
{
    if (!d)
        return NULL;
    cvfs_lister_free(d->lister);
    cvfs_page_fini(&d->page);
    cvfs_page_fini(&d->early);
    free(d->marks);
    buf_fini(&d->log);
    pthread_mutex_destroy(&d->lock);
    free(d);
    return NULL;
}

/* ---- the log ---------------------------------------------------------------------------------------------------- */

static void log_clear(struct cvfs_dir *d)
{
    d->log.n = 0;
    d->mark_count = 0;
    d->since_mark = 0;
    d->last = CVFS_DOT_COOKIE;
}

static int mark(struct cvfs_dir *d, uint64_t cookie)
{
    if (array_reserve(&d->marks, &d->mark_capacity, d->mark_count + 1, 64) < 0)
        return -ENOMEM;
    d->marks[d->mark_count++] = (struct cvfs_dir_mark){cookie, d->log.n};
    d->since_mark = 0;
    return 0;
}

/* Logs the name that a cookie stands for. Only the first name of a segment stores its cookie (a *mark*); the others
 * have consecutive ones. follows: this cookie follows the last logged one. */
static int log_name(struct cvfs_dir *d, uint64_t cookie, struct curvine_text name, bool follows)
{
    uint8_t n = (uint8_t)name.n;
    int r = !follows || d->mark_count == 0 || d->since_mark >= MARK_EVERY ? mark(d, cookie) : 0;
    if (r == 0)
        r = buf_reserve(&d->log, 1 + (size_t)n);
    if (r < 0)
        return r;
    buf_append(&d->log, &n, 1);
    buf_append(&d->log, name.p, n);
    d->since_mark++;
    return 0;
}

static const struct cvfs_dir_mark *mark_before(const struct cvfs_dir *d, uint64_t cookie)
{
    uint32_t later = search_first(i, d->mark_count, d->marks[i].cookie > cookie);
    return later ? &d->marks[later - 1] : NULL;
}

/* Finds the logged name whose cookie is nearest before or at `cookie`. False: none. */
static bool log_find(const struct cvfs_dir *d, uint64_t cookie, uint64_t *ret_cookie, struct curvine_text *ret)
{
    const struct cvfs_dir_mark *m = mark_before(d, cookie);
    if (!m)
        return false;
    size_t at = m->at, end = m + 1 < d->marks + d->mark_count ? m[1].at : d->log.n;
    uint64_t here = m->cookie;
    while (here < cookie && at + 1 + d->log.p[at] < end) {
        at += 1 + (size_t)d->log.p[at];
        here++;
    }
    *ret = (struct curvine_text){(const char *)d->log.p + at + 1, d->log.p[at]};
    *ret_cookie = here;
    return true;
}

/* ---- the page --------------------------------------------------------------------------------------------------- */

int64_t cvfs_dir_find(const struct cvfs_dir *d, uint64_t cookie)
{
    int64_t index = -1;
    if (!d->valid || cookie == 0)
        return -1;
    cookie = max(cookie, (uint64_t)CVFS_DOT_COOKIE);
    if (cookie == d->from)
        index = d->skip;
    else if (cookie > d->cookie && cookie <= cvfs_dir_page_end(d))
        index = (int64_t)(cookie - d->cookie);
    return index == (int64_t)d->page.count && !d->end ? -1 : index;
}

struct curvine_text cvfs_dir_after(struct cvfs_dir *d, uint64_t cookie)
{
    struct curvine_text after = {"", 0};
    uint64_t found_cookie = 0;
    if (cookie == 0)
        cvfs_page_fini(&d->early);
    if (cookie == 0 && d->log.n >= d->log_bytes_max / 2)
        log_clear(d);
    d->valid &= cookie != 0;
    if (cookie > CVFS_DOT_COOKIE)
        log_find(d, cookie, &found_cookie, &after); /* without a logged name, the listing begins at the start */
    if (d->early.count && found_cookie == CVFS_DOT_COOKIE + d->early.count)
        after.n = 0;
    return after;
}

/* Returns whether the page has the same names as the log has for the cookies after `cookie`, as far as those were
 * given out. */
static bool page_repeats_log(const struct cvfs_dir *d, uint64_t cookie)
{
    for (uint32_t i = 0; i < d->page.count && ++cookie <= d->last; i++) {
        struct curvine_text name;
        uint64_t found_cookie;
        if (!log_find(d, cookie, &found_cookie, &name) || found_cookie != cookie ||
            !text_equal((struct text){name.p, name.n}, cvfs_page_name(&d->page, i)))
            return false;
    }
    return true;
}

/* Logs the names of the page that have new cookies, or only the last one if the log is full. */
static int log_page(struct cvfs_dir *d, bool follows)
{
    bool full = d->log.n >= d->log_bytes_max;
    int r = 0;
    if (cvfs_dir_page_end(d) <= d->last)
        return 0;
    for (uint32_t i = full ? d->page.count - 1 : (uint32_t)(d->last - d->cookie); r == 0 && i < d->page.count; i++) {
        struct text name = cvfs_page_name(&d->page, i);
        r = log_name(d, d->cookie + 1 + i, (struct curvine_text){name.p, name.n}, follows && !full);
        follows = true;
    }
    return r;
}

/* Assigns cookies to the page that was fetched for `cookie`. */
static int number_page(struct cvfs_dir *d, uint64_t cookie)
{
    uint64_t found_cookie = CVFS_DOT_COOKIE;
    struct curvine_text after;
    cookie = max(cookie, (uint64_t)CVFS_DOT_COOKIE);
    if (cookie > CVFS_DOT_COOKIE && !log_find(d, cookie, &found_cookie, &after))
        found_cookie = CVFS_DOT_COOKIE;
    d->valid = false;
    const bool follows = page_repeats_log(d, found_cookie);
    d->cookie = follows ? found_cookie : d->last;
    d->from = cookie;
    d->skip = (uint32_t)min(cookie - found_cookie, (uint64_t)d->page.count);
    int r = log_page(d, follows);
    if (r < 0)
        return r;
    d->last = max(d->last, cvfs_dir_page_end(d));
    d->valid = true;
    return 0;
}

int cvfs_dir_take(struct cvfs_dir *d, uint64_t cookie, const struct curvine_request *q, uint64_t requested_ns)
{
    d->valid = false;
    d->end = q->end;
    int r = cvfs_page_take(&d->page, q, requested_ns);
    if (r == 0 && d->early.count)
        cvfs_page_subtract(&d->page, &d->early);
    return r < 0 ? r : number_page(d, cookie);
}

int cvfs_dir_keep_early(struct cvfs_dir *d)
{
    assert(d->cookie == CVFS_DOT_COOKIE && !d->end);
    return cvfs_page_copy(&d->early, &d->page);
}

bool cvfs_dir_passes(struct cvfs_dir *d, const struct curvine_request *q, struct curvine_text *ret_after)
{
    if (q->end || !q->entry_count)
        return false;
    for (uint32_t i = 0; i < q->entry_count; i++)
        if (!cvfs_page_find(&d->early, (struct text){q->entries[i].name.p, q->entries[i].name.n}))
            return false;
    const struct curvine_text last = q->entries[q->entry_count - 1].name;
    const uint32_t n = min(last.n, (uint32_t)sizeof(d->passed));
    *ret_after = (struct curvine_text){memcpy(d->passed, last.p, n), n};
    return true;
}

bool cvfs_dir_overlaps_early(const struct cvfs_dir *d)
{
    return d->early.count && (!d->page.count || text_compare(cvfs_page_name(&d->page, d->page.count - 1),
                                                             cvfs_page_name(&d->early, d->early.count - 1)) <= 0);
}

int cvfs_dir_seek_early(struct cvfs_dir *d, uint64_t cookie)
{
    if (!d->early.count || !cookie || cookie >= CVFS_DOT_COOKIE + d->early.count)
        return 0;
    d->lister = cvfs_lister_free(d->lister);
    d->valid = d->end = false;
    return cvfs_page_copy(&d->page, &d->early) ?: number_page(d, CVFS_DOT_COOKIE) ?: 1;
}

bool cvfs_dir_take_next(struct cvfs_dir *d, uint32_t flags)
{
    const uint64_t cookie = cvfs_dir_page_end(d);
    return cvfs_lister_take(d->lister, flags, &d->page, &d->end) && number_page(d, cookie) == 0;
}

/* ---- for a successor -------------------------------------------------------------------------------------------- */

static bool place_name(struct cvfs_place *p, const char *name, uint32_t n)
{
    if (p->bytes + 1 + n > sizeof(p->names))
        return false;
    p->names[p->bytes] = (uint8_t)n;
    memcpy(p->names + p->bytes + 1, name, n);
    p->bytes += 1 + n;
    return true;
}

void cvfs_dir_place_begin(const struct cvfs_dir *d, uint64_t cookie, uint32_t index, struct cvfs_place *p)
{
    struct curvine_text before = {"", 0};
    uint64_t found_cookie;
    if (index)
        before = (struct curvine_text){cvfs_page_name(&d->page, index - 1).p, cvfs_page_name(&d->page, index - 1).n};
    else if (cookie > CVFS_DOT_COOKIE)
        log_find(d, cookie, &found_cookie, &before);
    p->before = cookie;
    p->first = d->cookie + 1 + index;
    p->last = d->last;
    p->bytes = 0;
    place_name(p, before.p, before.n);
}

bool cvfs_dir_place_add(const struct cvfs_dir *d, uint32_t index, struct cvfs_place *p)
{
    const struct text name = cvfs_page_name(&d->page, index);
    return place_name(p, name.p, name.n);
}

int cvfs_dir_restore(struct cvfs_dir *d, const struct cvfs_place *p)
{
    uint32_t end = min(p->bytes, (uint32_t)sizeof(p->names));
    int r = 0;
    for (uint32_t at = 0, i = 0; r == 0 && at < end && at + 1 + p->names[at] <= end; at += 1u + p->names[at], i++) {
        const struct curvine_text name = {(const char *)p->names + at + 1, p->names[at]};
        if (i || (p->before > CVFS_DOT_COOKIE && p->before < p->first))
            r = log_name(d, i ? p->first + i - 1 : p->before, name, i > 1);
    }
    d->last = max(p->last, d->last);
    return r;
}

/* ---- listings that were closed ---------------------------------------------------------------------------------- */

void cvfs_dirs_park(struct cvfs_dirs *s, uint64_t inode, struct cvfs_dir *d)
{
    if (d->finished || d->last == CVFS_DOT_COOKIE) {
        cvfs_dir_free(d);
        return;
    }
    d->lister = cvfs_lister_free(d->lister);
    pthread_mutex_lock(&s->lock);
    uint32_t at = 0;
    while (at < CVFS_PARKED && s->parked[at].dir)
        at++;
    struct cvfs_parked *p = &s->parked[at < CVFS_PARKED ? at : s->next++ % CVFS_PARKED];
    struct cvfs_dir *old = p->dir;
    *p = (struct cvfs_parked){inode, d, s->stamp++};
    pthread_mutex_unlock(&s->lock);
    cvfs_dir_free(old);
}

void cvfs_dirs_adopt(struct cvfs_dirs *s, uint64_t inode, uint64_t cookie, struct cvfs_dir *d)
{
    struct cvfs_parked *found = NULL;
    pthread_mutex_lock(&s->lock);
    for (struct cvfs_parked *p = s->parked; p < s->parked + CVFS_PARKED; p++)
        if (p->dir && p->inode == inode && cookie <= p->dir->last && (!found || p->stamp > found->stamp))
            found = p;
    struct cvfs_dir *old = found ? take(found->dir) : NULL;
    pthread_mutex_unlock(&s->lock);
    if (!old)
        return;
    const size_t from = offsetof(struct cvfs_dir, page), n = sizeof(*d) - from;
    char was[sizeof(*d)];
    memcpy(was, (char *)d + from, n);
    memcpy((char *)d + from, (char *)old + from, n);
    memcpy((char *)old + from, was, n);
    d->valid &= clock_ns() - d->page.requested_ns < NS_PER_S; /* an old page is fetched again */
    cvfs_dir_free(old);
}

void cvfs_dirs_fini(struct cvfs_dirs *s)
{
    for (uint32_t i = 0; i < CVFS_PARKED; i++)
        cvfs_dir_free(s->parked[i].dir);
    pthread_mutex_destroy(&s->lock);
}
