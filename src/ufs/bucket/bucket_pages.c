/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pagination of listings, for old and new services. The next request depends on what an unfinished page returns:
 *
 *      a token               continuation-token
 *      the next marker       start-after; marker, in the first version of the API
 *      neither               the same, with the last key
 *
 * A service that knows only the first version refuses "list-type=2", or ignores it, which its response shows. The
 * bucket remembers that, so it costs one request. Pages without keys may come between others. A listing that makes no
 * progress ends with an error.
 *
 * Services differ in the order of their keys, so we check it. A listing with a cursor stops only between two pages.
 * Continuing after any key of those pages can repeat keys, but cannot skip one. So an unsorted service shows itself by
 * a key that is not greater than all earlier ones.
 */
#include <errno.h>
#include <stdio.h>

#include "base/error.h"
#include "base/hash.h"
#include "ufs/bucket/bucket_job.h"

#define IDLE_PAGES_MAX 1000
/* So many ascending keys in a row show that the service sorts. Shuffled keys do that once in 479 million times. */
#define ORDERED_RUN 12

static bool requests_first_version(const struct bucket_job *j)
{
    return j->first_version || bucket_of(j)->first_version;
}

bool bucket_list_otherwise(struct bucket_job *j)
{
    int status = j->http.status;
    if (j->old_token && status == 400) {
        j->old_token = false;
        free(take(j->token));
        return true;
    }
    bool refused =
        status == 501 || status == 405 ||
        (status == 400 && (strcmp(j->code, "InvalidArgument") == 0 || strcmp(j->code, "InvalidRequest") == 0 ||
                           strcmp(j->code, "NotImplemented") == 0));
    if (bucket_kind_of(j)->verb != UFS_LIST || !refused || !bucket_of(j)->dialect->has_first_version ||
        j->op->as_of_ns || requests_first_version(j))
        return false;
    j->first_version = true;
    return true;
}

static int fail_without_progress(struct bucket_job *j)
{
    snprintf(j->op->message, sizeof(j->op->message),
             "GET %.180s: the service says that there are more keys behind '%.100s', and does not list them",
             bucket_url(j), j->after ? j->after : "");
    return -CV_BAD_MESSAGE;
}

/* Returns whether the listing repeats its pages. Tokens may differ while the pages repeat. Brent's algorithm detects
 * such a cycle. */
static bool repeats_pages(struct bucket_job *j, struct text last)
{
    const uint64_t hash = hash_bytes(0, last.p, last.n);
    if (++j->pages > IDLE_PAGES_MAX && hash == j->landmark)
        return true;
    if (!(j->pages & (j->pages - 1)))
        j->landmark = hash;
    return false;
}

static bool is_later(const struct bucket_job *j, struct text key)
{
    return key.n && (!j->after || text_compare(key, text_of(j->after)) > 0);
}

static bool repeats_token(const struct bucket_job *j)
{
    return j->page.token.n && j->token && strcmp(ufs_string(&j->page.token), j->token) == 0;
}

/* Sets where the next page begins. `last` is the greatest key of this page, or empty. Returns 1 or an error. */
static int prepare_next_page(struct bucket_job *j, const char *token, struct text last)
{
    struct text next = *token || !j->page.marker.n ? last : ufs_text(&j->page.marker);
    const bool later = is_later(j, next);
    j->idle_pages = next.n ? 0 : j->idle_pages + 1;
    if (!*token && !later && !requests_first_version(j)) {
        j->first_version = true; /* the service has ignored start-after, so use ListObjects version 1 */
        return 1;
    }
    if (repeats_token(j) || (!*token && !later) || j->idle_pages > IDLE_PAGES_MAX || (next.n && repeats_pages(j, next)))
        return fail_without_progress(j);
    char *after = later ? strndup(next.p, next.n) : NULL, *copy = strdup(token);
    if (!copy || (later && !after)) {
        free(after);
        free(copy);
        return -ENOMEM;
    }
    free(j->token);
    j->token = copy;
    if (later) {
        free(j->after);
        j->after = after;
    }
    return 1;
}

static int add_to_level(struct ufs_level *l, const struct ufs_entry *e)
{
    const uint32_t above = (uint32_t)strlen(l->directory), slash = e->type == UFS_DIRECTORY;
    return e->key.n < above + slash ? -CV_BAD_MESSAGE
                                    : ufs_level_add(l, (struct text){e->key.p + above, e->key.n - above - slash}, e);
}

/* Returns whether to skip this key because the listing is already past it. The service may have ignored the start key,
 * or may repeat the last key of the previous page, such as a directory with further keys. */
static bool is_already_listed(const struct bucket_job *j, struct text key)
{
    return (j->from && text_compare(key, text_of(j->from)) <= 0) || (j->after && text_equal(key, text_of(j->after)));
}

static bool goes_back(const struct bucket_job *j)
{
    for (size_t i = 0; i < j->page.count; i++)
        if (!is_already_listed(j, j->page.entries[i].entry.key))
            return !is_later(j, j->page.entries[i].entry.key);
    return false;
}

/* Checks that the page's keys are in order. At the first sign of disorder, the listing of one directory restarts with
 * by_levels, which sorts in memory. That listing needs the order, since the object "a" gets an escaped name if a
 * directory "a/" exists too (ufs_escape.h). */
static int check_order(struct bucket_job *j)
{
    struct bucket *b = bucket_of(j);
    struct ufs_cursor *c = j->op->cursor;
    const bool back = goes_back(j), partial = j->page.more || j->after;
    b->found_order |= j->page.longest_run >= ORDERED_RUN && !j->page.unordered;
    j->op->unordered |= back || (partial && j->recursive && (j->page.unordered || !b->found_order));
    if (j->page.needs_order && (back || j->level)) {
        snprintf(j->op->message, sizeof(j->op->message),
                 "%.200s does not list its versions in order: freeze it with --no-versions", j->op->ufs->uri);
        return -EOPNOTSUPP;
    }
    if (!c || !(back || (j->page.more && j->page.unordered && !j->recursive)))
        return 0;
    c->last.n = c->token.n = 0;
    c->by_levels = true;
    snprintf(j->op->message, sizeof(j->op->message), "%.200s does not list its keys in order: give order=any",
             j->op->ufs->uri);
    return -ERESTART;
}

static void move_cursor(const struct bucket_job *j, struct text last)
{
    struct ufs_cursor *c = j->op->cursor;
    const size_t prefix_n = strlen(j->op->ufs->prefix);
    c->token.n = 0;
    ufs_print(&c->token, "%s", ufs_string(&j->page.token));
    if (is_later(j, last) && last.n > prefix_n) {
        c->last.n = 0;
        ufs_print(&c->last, "%.*s", (int)(last.n - prefix_n), last.p + prefix_n);
    }
}

/* Passes the entries to the caller. Returns 1 when j->max is reached. */
static int emit_entries(struct bucket_job *j, const struct bucket_page_entry *entries, size_t count)
{
    struct ufs_op *op = j->op;
    size_t prefix_n = strlen(op->ufs->prefix);
    const bool keeps_marker = j->level && j->level->keeps_marker;
    for (size_t i = 0; i < count; i++) {
        struct ufs_entry e = entries[i].entry;
        bool itself =
            e.key.n == j->key_n && memcmp(e.key.p, j->key, j->key_n) == 0 && (!j->key_n || j->key[j->key_n - 1] == '/');
        if (e.key.n < prefix_n || (itself && ((e.identity.size == 0 && !keeps_marker) || e.key.n == prefix_n)))
            continue; /* skip the listed directory's own marker object, and the store's root */
        if (!e.type || ufs_is_hidden(e.key) || is_already_listed(j, e.key))
            continue;
        if (j->max && j->given >= j->max && !op->cursor) {
            op->more = true;
            return 1;
        }
        e.key = (struct text){e.key.p + prefix_n, e.key.n - (uint32_t)prefix_n};
        j->given++;
        int r = j->level ? add_to_level(j->level, &e) : op->each(op, &e);
        if (r < 0)
            return r;
    }
    return 0;
}

/* Handles an attachment's prefix that has no keys below it. The prefix is a typing mistake, or the key of an object.
 * Prepares a HEAD that checks the latter, and returns 1. */
static int search_for_object(struct bucket_job *j)
{
    j->key[--j->key_n] = '\0'; /* remove the final slash */
    j->kind = BUCKET_CHECK_OBJECT;
    return 1;
}

static bool has_key(const struct bucket_job *j)
{
    for (size_t i = 0; i < j->page.count; i++)
        if (j->page.entries[i].entry.type && !is_already_listed(j, j->page.entries[i].entry.key))
            return true;
    return false;
}

/* Returns whether the page has all entries of the directory, with correct attributes. An OSS symlink (`indirect`) needs
 * a HEAD for those. */
static bool is_whole_directory(const struct bucket_job *j)
{
    for (size_t i = 0; i < j->page.count; i++)
        if (j->page.entries[i].indirect)
            return false;
    return !j->page.more && !j->token && !j->after;
}

static int after_last_page(struct bucket_job *j)
{
    if (j->level)
        ufs_level_sort(j->level);
    if (j->kind != BUCKET_STAT_LIST)
        return 0;
    if (!(bucket_of(j)->has_folders || bucket_of(j)->found_folders) || j->op->seek != UFS_SEEK_DIRECTORY || !j->key_n)
        return -ENOENT;
    j->requests_folder = true;
    j->kind = BUCKET_STAT; /* try a HEAD: an empty folder does not appear in its own listing */
    return 1;
}

int bucket_take_page(struct bucket_job *j)
{
    const struct bucket_page *page = &j->page;
    const struct bucket_page_entry *entries = page->entries;
    const size_t count = page->count;
    const struct text last = count ? entries[count - 1].entry.key : (struct text){};
    j->old_token = false;
    if (page->error < 0) /* a HEAD has failed, and has set the message */
        return page->error;
    bool knew = requests_first_version(j), by_key = j->after && !(j->token && *j->token);
    bucket_of(j)->first_version |= page->first_version || j->first_version;
    if (j->kind == BUCKET_CHECK)
        return count || page->more || !j->wants_names || !j->key_n ? 0 : search_for_object(j);
    if (page->first_version && !knew && by_key)
        return 1;                                    /* the service has ignored the start key: repeat with version 1 */
    if (j->kind == BUCKET_STAT_LIST && has_key(j)) { /* something is below "key/" */
        j->op->entry = (struct ufs_entry){.type = UFS_DIRECTORY};
        j->op->more = bucket_wants_entries(j) && page->more;
        for (size_t i = 0; bucket_wants_entries(j) && i < count; i++)
            j->op->newest_ns = max(j->op->newest_ns, entries[i].entry.identity.mtime_ns);
        return bucket_wants_entries(j) && is_whole_directory(j) ? emit_entries(j, entries, count) : 0;
    }
    if (page->more && (page->token.n ? repeats_token(j) : !is_later(j, last) && !is_later(j, ufs_text(&page->marker))))
        return prepare_next_page(j, ufs_string(&page->token), last); /* request the same page again */
    int r = j->kind == BUCKET_LIST ? check_order(j) ?: emit_entries(j, entries, count) : 0;
    if (r)
        return r < 0 ? r : 0;
    if (j->kind == BUCKET_LIST && j->op->cursor)
        move_cursor(j, last);
    if (!page->more)
        return after_last_page(j);
    if (j->level && j->level->count_max && j->level->count >= j->level->count_max)
        return -E2BIG;
    /* Count the page as progress even if the caller got no entry. A listing that is sorted in memory emits none before
     * it has all, and a page of versions may have only old ones. */
    if (j->level || j->op->as_of_ns)
        bucket_job_progress(j);
    const bool full = j->max && j->given + bucket_of(j)->dialect->lists_start_key >= j->max;
    j->op->more = j->given && (j->op->one_page || full);
    if (j->op->more)
        return 0;
    return prepare_next_page(j, ufs_string(&page->token), last);
}
