/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the keys of a bucket in S3's order (s3_walk.h). With --rw, an object dir/ that has objects below it is not
 * listed if a mount created it, or, with attributes=none, if another program did. */
#include "gateway/s3/s3_walk.h"

#include "gateway/s3/s3_peer.h"
#include "ufs/ufs_escape.h"

#define ENOUGH 1
#define ODD    "%~" /* the prefix of an escaped name */

/* A directory that is held back, because its keys come later in S3's order. The name of each such directory is a prefix
 * of the next one's name. */
struct held {
    struct curvine_attr attr;
    char name[FILES_NAME_MAX + 1], tag[FILES_NAME_MAX + 1];
};

/* The state of one directory. The first `at` bytes of w->key are the directory's key. */
struct level {
    struct walk *w;
    size_t at;
    struct buf held;
    /* The entries with escaped names, as an array of struct held, in descending order of their unescaped names. */
    struct buf odd;
};

static int walk_directory(struct walk *w, const struct curvine_attr *attr, const char *tag, size_t at);

static int show(struct walk *w, const struct curvine_attr *attr, const char *tag)
{
    if (strcmp(w->key, w->after) <= 0 || strcmp(w->key, w->last) <= 0)
        return 0;
    if ((w->truncated = w->count == w->limit))
        return ENOUGH;
    w->count++;
    memcpy(w->last, w->key, strlen(w->key) + 1);
    w->show(w, w->key, attr, tag);
    return 0;
}

static int visit_one(struct level *l, const char *name, const struct curvine_attr *attr, const char *tag)
{
    struct walk *w = l->w;
    const size_t n = (size_t)(stpcpy(stpcpy(w->key + l->at, name), S_ISDIR(attr->mode) ? "/" : "") - w->key);
    char *delimiter_at = *w->delimiter ? strstr(w->key + strlen(w->prefix), w->delimiter) : NULL;
    if (n > KEY_MAX)
        return 0;
    if (delimiter_at) {
        delimiter_at[strlen(w->delimiter)] = '\0';
        return show(w, NULL, NULL);
    }
    if (!S_ISDIR(attr->mode))
        return show(w, attr, tag);
    return strncmp(w->key, w->after, n) < 0 ? 0 : walk_directory(w, attr, tag, n);
}

static int compare_keys(const char *a, const struct curvine_attr *of_a, const char *b, const struct curvine_attr *of_b)
{
    char keys[2][FILES_NAME_MAX + 2];
    stpcpy(stpcpy(keys[0], a), S_ISDIR(of_a->mode) ? "/" : "");
    stpcpy(stpcpy(keys[1], b), S_ISDIR(of_b->mode) ? "/" : "");
    return strcmp(keys[0], keys[1]);
}

/* Visits a name, after the escaped keys that sort before it. With a NULL name, visits all remaining escaped keys. */
static int visit(struct level *l, const char *name, const struct curvine_attr *attr, const char *tag)
{
    int r = 0;
    while (r == 0 && l->odd.n) {
        const struct held *h = (const struct held *)(l->odd.p + l->odd.n) - 1;
        if (name && compare_keys(h->name, &h->attr, name, attr) > 0)
            break;
        l->odd.n -= sizeof(*h);
        r = visit_one(l, h->name, &h->attr, h->tag);
    }
    return r == 0 && name ? visit_one(l, name, attr, tag) : r;
}

/* Returns whether the name is escaped. If so, `key` receives the unescaped name. */
static bool is_escaped(const struct walk *w, const char *name, struct buf *key)
{
    return place_escapes(&w->call->at) && begins(name, ODD) && ufs_path_to_key(text_of(name), key) == 0;
}

static bool is_key(const struct walk *w, const char *name, const struct curvine_attr *attr)
{
    return (peer_is_file(w->call, attr->mode) || S_ISDIR(attr->mode)) && !files_name_is_reserved(text_of(name)) &&
           is_utf8(name);
}

static bool is_listed(const struct walk *w, const char *name, const struct curvine_attr *attr)
{
    struct buf key cleanup(buf_fini) = {};
    return is_key(w, name, attr) && !is_escaped(w, name, &key);
}

static void hold_back(struct buf *all, const char *name, const struct curvine_attr *attr, const char *tag)
{
    struct held h = {.attr = *attr};
    strncpy(h.name, name, FILES_NAME_MAX);
    strncpy(h.tag, tag, FILES_NAME_MAX);
    must(buf_append(all, &h, sizeof(h)));
}

/* Visits the held directories whose keys sort before this name, or all of them if the name is NULL. */
static int visit_held(struct level *l, const char *name)
{
    int r = 0;
    while (r == 0 && l->held.n) {
        const struct held *h = (const struct held *)(l->held.p + l->held.n) - 1;
        if (name && begins(name, h->name) && (unsigned char)name[strlen(h->name)] < '/')
            break;
        l->held.n -= sizeof(*h);
        r = visit(l, h->name, &h->attr, h->tag);
    }
    return r;
}

/* Looks up a directory by its key, which includes the trailing slash. */
static int lookup_directory(struct walk *w, const char *key, struct curvine_attr *ret_attr, const char **ret_tag)
{
    struct record record;
    struct place at;
    int r = strlen(key) > KEY_MAX ? -ENOENT : place_init(w->call, w->call->at.bucket, key, false, &at);
    if (r < 0)
        return r;
    at.bucket_attr = w->call->at.bucket_attr;
    place_escape(w->call, &at);
    r = at.path ? files_stat(w->call->cv, at.path, ret_attr) : -ENOENT;
    if (r == 0)
        r = S_ISDIR(ret_attr->mode) ? record_get(w->call->x->account, ret_attr, w->call->arena, &record) : -ENOTDIR;
    if (r == 0)
        *ret_tag = record.tag;
    return r;
}

/* When a walk resumes at the name `first`, holds back the earlier directories whose keys are still to come. Those can
 * be `first` itself, and each prefix of it that ends before a byte below '/'. */
static int hold_passed(struct level *l, struct text first, size_t least)
{
    struct call *c = l->w->call;
    for (uint32_t n = (uint32_t)max(least, (size_t)1); n <= min(first.n, (uint32_t)FILES_NAME_MAX); n++) {
        const struct text name = {first.p, n};
        struct curvine_attr attr;
        const char *tag;
        if ((n < first.n && (unsigned char)first.p[n] > '/') || files_path_fault(name) ||
            (place_escapes(&c->at) && begins(first.p, ODD)))
            continue;
        const char *plain = arena_copy(c->arena, name);
        int r = lookup_directory(l->w, arena_printf(c->arena, "%.*s%s/", (int)l->at, l->w->key, plain), &attr, &tag);
        if (r < 0 && !files_is_missing(r))
            return r;
        if (r == 0 && is_listed(l->w, plain, &attr))
            hold_back(&l->held, plain, &attr, tag);
    }
    return 0;
}

/* Returns the last possible name before all names that begin with these n bytes. */
static void name_before(const char *start, size_t n, char ret[FILES_NAME_MAX + 1])
{
    memset(ret, 0xff, FILES_NAME_MAX);
    memcpy(ret, start, min(n, (size_t)FILES_NAME_MAX));
    ret[FILES_NAME_MAX] = '\0';
    if (n <= FILES_NAME_MAX)
        ret[n - 1]--;
}

/* Writes to `ret` the name after which the listing of this directory begins. Only names that begin with `start` are
 * wanted. Returns ENOUGH if the walk has already passed all those names. */
static int find_start(struct level *l, const char *start, char ret[FILES_NAME_MAX + 1])
{
    const struct walk *w = l->w;
    const char *after = strncmp(w->key, w->after, l->at) == 0 ? w->after + l->at : "";
    const struct text first = {after, (uint32_t)strcspn(after, "/")};
    if (!*after || strcmp(after, start) < 0) {
        if (*start)
            name_before(start, strlen(start), ret);
        return 0;
    }
    if (!begins(after, start))
        return ENOUGH;
    if (after[first.n])
        name_before(after, first.n + 1, ret);
    else
        strncpy(ret, after, FILES_NAME_MAX);
    return hold_passed(l, first, strlen(start));
}

/* Reads the directory's first entry, unless the request continues a listing. The master compares a directory with its
 * store only when a listing begins at its start. */
static int begin_listing(struct walk *w, uint64_t directory)
{
    struct client_listing d cleanup(client_listing_fini) = {
        .cv = w->call->cv, .inode = directory, .flags = READDIR_OBJECTS, .page_max = 1};
    int r = param_of(w->call->x, "continuation-token") || param_of(w->call->x, "marker") ? 0 : client_listing_next(&d);
    return r < 0 && !files_is_missing(r) ? r : 0;
}

static int compare_descending(const void *a, const void *b)
{
    const struct held *p = a, *q = b;
    return compare_keys(q->name, &q->attr, p->name, &p->attr);
}

static int gather_escaped(struct level *l, uint64_t directory, const char *start)
{
    struct client_listing d cleanup(client_listing_fini) = {
        .cv = l->w->call->cv, .inode = directory, .flags = FILES_LIST_TAGS, .page_max = 16};
    int r;
    name_before(ODD, strlen(ODD), d.name);
    while ((r = client_listing_next(&d)) > 0 && begins(d.name, ODD)) {
        struct buf key cleanup(buf_fini) = {};
        if (!is_key(l->w, d.name, d.attr) || !is_escaped(l->w, d.name, &key))
            continue;
        must(buf_append(&key, "", 1));
        if (begins((const char *)key.p, start))
            hold_back(&l->odd, (const char *)key.p, d.attr, d.tag);
    }
    if (l->odd.n)
        qsort(l->odd.p, l->odd.n / sizeof(struct held), sizeof(struct held), compare_descending);
    return r < 0 && !files_is_missing(r) ? r : 0;
}

/* Walks the keys of one directory. The key of the directory itself comes first. `tag` has the directory's ETag if it
 * was PUT. If `tag` is empty, the directory is an object only if it has no entries. */
static int walk_names(struct walk *w, const struct curvine_attr *attr, const char *tag, size_t at)
{
    struct level l = {.w = w, .at = at};
    struct client_listing d cleanup(client_listing_fini) = {.cv = w->call->cv,
                                                            .inode = attr->inode,
                                                            .flags = FILES_LIST_TAGS,
                                                            .page_max = max(w->limit - w->count + 2, 16u)};
    const char *start = strlen(w->prefix) > at ? w->prefix + at : "";
    bool may_be_object = at && !*start && strcmp(w->key, w->after) > 0;
    const bool is_object = (*tag && !equals(tag, TAG_IMPLICIT)) || peer_shows_directory(w->call, attr, tag);
    int r = may_be_object && is_object ? show(w, attr, tag) : 0, more = 0;
    if (r == 0 && (r = find_start(&l, start, d.name)) == ENOUGH)
        return 0;
    const bool resumes = *d.name;
    if (r == 0 && resumes && place_escapes(&w->call->at))
        r = begin_listing(w, attr->inode);
    more = r == 0 ? client_listing_next(&d) : 0;
    if (r == 0 && place_escapes(&w->call->at) && (resumes || (more > 0 && strncmp(d.name, ODD, strlen(ODD)) <= 0)))
        r = gather_escaped(&l, attr->inode, start);
    for (; r == 0 && more > 0 && begins(d.name, start); more = r == 0 ? client_listing_next(&d) : more) {
        account_remove_leftover(w->call->x->account, &d);
        may_be_object &= files_name_is_reserved(text_of(d.name));
        if (!is_listed(w, d.name, d.attr) || (r = visit_held(&l, d.name)) != 0)
            continue;
        if (S_ISDIR(d.attr->mode))
            hold_back(&l.held, d.name, d.attr, d.tag);
        else
            r = visit(&l, d.name, d.attr, d.tag);
    }
    if (r == 0)
        r = more < 0 && !files_is_missing(more) ? more : visit_held(&l, NULL);
    if (r == 0)
        r = visit(&l, NULL, NULL, NULL);
    buf_fini(&l.held);
    buf_fini(&l.odd);
    w->key[at] = '\0';
    return r == 0 && more == 0 && may_be_object && !*tag ? show(w, attr, tag) : r;
}

/* Walks the keys below w->key in the bucket's flat listing. Errors: -ENODATA there are none; those of flat_seek(). */
static int walk_flat(struct walk *w, const struct curvine_attr *attr, size_t at)
{
    struct flat *f = &w->flat;
    char *key = w->key + w->flat_at;
    const bool resumes = begins(w->after, w->key);
    bool any = resumes;
    int r = flat_seek(f, resumes ? w->after + w->flat_at : key);
    for (; r > 0 && strncmp(f->key, key, at - w->flat_at) == 0; r = flat_seek(f, key)) {
        if (w->flat_at + strlen(f->key) > KEY_MAX)
            return -EOPNOTSUPP;
        memcpy(key, f->key, strlen(f->key) + 1);
        f->attr.uid = attr->uid;
        any = true;
        if (is_utf8(key) && show(w, &f->attr, f->tag) == ENOUGH)
            return ENOUGH;
        /* Report the listing as truncated without looking for the next key, which would cost another page from the
         * bucket. */
        if ((w->truncated = w->count == w->limit && !f->rest.count && !f->is_last_page))
            return ENOUGH;
    }
    return r < 0 ? r : any ? 0 : -ENODATA;
}

/* Walks a directory that is not imported, through the bucket's flat listing. After a failure, walk_names() takes over,
 * and show() skips the keys that were already shown. */
static int walk_unlisted(struct walk *w, const struct curvine_attr *attr, const char *tag, size_t at)
{
    int r = at && strlen(w->prefix) <= at && *tag && !equals(tag, TAG_IMPLICIT) ? show(w, attr, tag) : 0;
    if (r == 0)
        r = walk_flat(w, attr, at);
    w->key[at] = '\0';
    w->flat_failed = r < 0 && r != -ENODATA;
    return r < 0 ? walk_names(w, attr, tag, at) : r;
}

static int walk_directory(struct walk *w, const struct curvine_attr *attr, const char *tag, size_t at)
{
    const uint32_t needed = CURVINE_BUCKET_FIRST | ATTR_PUBLISHES | ATTR_IN_BUCKET;
    if (*w->delimiter || w->flat_failed || w->call->x->of_peer || (attr->flags & needed) != needed)
        return walk_names(w, attr, tag, at);
    const bool is_top = !w->flat.directory;
    if (is_top) {
        w->flat = (struct flat){w->call->cv, attr->inode, strlen(w->prefix) > at ? w->prefix + at : ""};
        w->flat_at = at;
    }
    int r = (attr->flags & ATTR_UNLISTED ? walk_unlisted : walk_names)(w, attr, tag, at);
    if (is_top)
        flat_fini(&w->flat);
    return r;
}

int walk_bucket(struct walk *w)
{
    struct call *c = w->call;
    const char *slash = strrchr(w->prefix, '/'), *tag = "";
    const size_t at = slash ? (size_t)(slash - w->prefix) + 1 : 0;
    struct curvine_attr attr = c->at.bucket_attr;
    if (strlen(w->prefix) > KEY_MAX || !w->limit || strncmp(w->prefix, w->after, strlen(w->prefix)) < 0)
        return 0;
    memcpy(w->key, w->prefix, at);
    int r = at ? lookup_directory(w, arena_copy(c->arena, (struct text){w->prefix, (uint32_t)at}), &attr, &tag) : 0;
    if (r == 0)
        r = walk_directory(w, &attr, tag, at);
    return r == ENOUGH || files_is_missing(r) ? 0 : r;
}
