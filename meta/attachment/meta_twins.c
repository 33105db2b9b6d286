/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the same file in other commits of a repository of hf:// (meta_twins.h). */
#include "meta/attachment/meta_twins.h"

#include <strings.h>

#include "wire/data_flags.h"

#define COMMITS_MAX  256u
#define COMMIT_DEPTH 3 /* the components of models--ORG--NAME/snapshots/COMMIT */

struct search {
    struct run *u;
    const struct meta_inode *file;
    struct text path;                 /* the file's path below its commit */
    struct rec_twin found[TWINS_MAX]; /* unused entries have inode 0 */
    int error; /* the search continues after an error, to fetch the rows of all commits together */
};

/* Return the text before the separator, and move *rest past it. */
static struct text take_until(struct text *rest, char separator)
{
    const char *end = memchr(rest->p, separator, rest->n);
    const struct text first = {rest->p, end ? (uint32_t)(end - rest->p) : rest->n};
    const uint32_t n = first.n + (end != NULL);
    *rest = (struct text){rest->p + n, rest->n - n};
    return first;
}

/* Follows the next `names` components of the path, or all that it has. */
static int descend(struct run *u, uint64_t from, struct text *path, uint32_t names, struct meta_inode *ret)
{
    const uint32_t mark = texts_mark(u);
    int r = read_inode(u, from, ret);
    for (struct meta_dentry d; r == 0 && names && path->n; names--) {
        texts_release(u, mark);
        r = S_ISDIR(ret->mode) ? read_name(u, ret->id, take_until(path, '/'), &d) : -ENOENT;
        r = r ?: read_inode(u, d.child, ret);
    }
    return r;
}

static bool are_twins(const struct meta_inode *a, const struct meta_inode *b)
{
    return a->id != b->id && S_ISREG(b->mode) && b->base_version && a->base_bytes == b->base_bytes &&
           block_shift_of(a) == block_shift_of(b) && text_equal(a->ufs_etag, b->ufs_etag);
}

static void search_commit(struct search *s, uint64_t directory)
{
    const uint32_t mark = texts_mark(s->u);
    struct text path = s->path;
    struct meta_inode other;
    struct rec_twin *oldest = s->found;
    for (struct rec_twin *t = s->found; t < s->found + TWINS_MAX; t++)
        oldest = t->inode < oldest->inode ? t : oldest;
    const int r = descend(s->u, directory, &path, UINT32_MAX, &other);
    if (r == 0 && are_twins(s->file, &other) && other.id > oldest->inode)
        *oldest = (struct rec_twin){other.id, other.base_version, other.attachment};
    else if (r < 0 && r != -ENOENT)
        s->error = r;
    texts_release(s->u, mark);
}

/* Searches the repository's other commits for an identical file. In an attachment of the whole Hugging Face hub, those
 * commits are sibling directories. */
static int search_snapshots(struct search *s, uint64_t top)
{
    struct meta_inode commit;
    struct meta_dentry d;
    struct scan scan;
    struct text name, value;
    uint8_t key[META_KEY_MAX];
    int r = descend(s->u, top, &s->path, COMMIT_DEPTH, &commit);
    if (r < 0 || !s->path.n)
        return r == -ENOENT ? 0 : r;
    const uint32_t n = meta_key_dentry(commit.parent, TEXT(""), key);
    r = scan_init(&scan, s->u, META_TABLE_dentry, key_of(key, n), n, COMMITS_MAX, false);
    for (uint32_t seen = 0; r == 0 && seen < COMMITS_MAX; seen++)
        if ((r = scan_next(&scan, &name, &value) ?: meta_dentry_decode(value, &d)) == 0)
            search_commit(s, d.child);
    scan_fini(&scan);
    return r == -ENODATA ? 0 : r;
}

static struct text repository_of(const struct meta_attachment_row *row)
{
    struct text uri = row->uri;
    return uri.n ? take_until(&uri, '@') : uri;
}

static struct text endpoint_of(const struct meta_attachment_row *row)
{
    for (struct text left = row->params, name, value; meta_param_next(&left, &name, &value);)
        if (text_equal(name, TEXT("endpoint")))
            return value;
    return TEXT("");
}

/* Searches other attachments of the repository for an identical file, since with hf://ORG/NAME each commit is an
 * attachment. Files are matched by digests that nobody verifies, so only attachments with the same endpoint count. */
static void search_attachments(struct search *s, const struct meta_attachment_row *own)
{
    const struct registry *all = &s->u->m->attachments;
    for (uint32_t n = all->count, seen = 0; n-- && seen < COMMITS_MAX;) {
        const struct meta_attachment_row *row = &all->rows[n]->attachment;
        if (all->rows[n]->now && text_equal(repository_of(row), repository_of(own)) &&
            text_equal(endpoint_of(row), endpoint_of(own))) {
            search_commit(s, row->inode);
            seen++;
        }
    }
}

int twins_find(struct run *u, const struct meta_inode *file, struct text key, struct buf *out)
{
    const struct text scheme = TEXT("hf://");
    const struct registry_row *k = registry_find(&u->m->attachments, file->attachment);
    struct search s = {u, file, key};
    int r = 0, count = 0;
    if (!S_ISREG(file->mode) || !file->ufs_etag.n || !k || !k->now || k->attachment.uri.n < scheme.n ||
        strncasecmp(k->attachment.uri.p, scheme.p, scheme.n) != 0)
        return 0;
    if (k->attachment.uri.n == scheme.n)
        r = search_snapshots(&s, k->attachment.inode);
    else
        search_attachments(&s, &k->attachment);
    r = r ?: s.error;
    for (; r == 0 && count < (int)TWINS_MAX && s.found[count].inode; count++)
        r = rec_twin_append(out, &s.found[count]);
    return r < 0 ? r : count;
}
