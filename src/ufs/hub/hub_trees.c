/* SPDX-License-Identifier: Apache-2.0 */
/* Caches the recursive listings of commits. The Hub limits requests, one page of such a listing has the entries of many
 * directories, and a commit never changes. A lookup waits for 4 to 16 pages at most, and then requests only its own
 * directory. With over 500,000 files, every lookup does that. */
#include <errno.h>

#include "base/bound.h"
#include "base/log.h"
#include "ufs/hub/hub.h"
#include "ufs/ufs_text.h"

#define TREES_MAX 1024u

static size_t count_of(const struct hub_tree *t)
{
    return t->entries.n / sizeof(struct hub_entry *);
}

static struct hub_entry **entries_of(const struct hub_tree *t)
{
    return (struct hub_entry **)(void *)t->entries.p;
}

void hub_tree_give_up(struct hub_tree *t)
{
    for (size_t i = 0; i < count_of(t); i++)
        free(entries_of(t)[i]);
    buf_fini(&t->entries);
    buf_fini(&t->query);
    t->state = HUB_TREE_GIVEN_UP;
}

static void forget(struct hub_tree *t)
{
    hub_tree_give_up(t);
    list_remove(&t->link);
    free(t);
}

void hub_forget_trees(struct hub *h)
{
    list_for_each_safe (e, &h->trees)
        forget(list_entry(e, struct hub_tree, link));
}

/* Evicts the least recently used trees. The newest one stays. */
static void make_space(struct hub *h)
{
    size_t trees = 0, entries = 0;
    list_for_each (e, &h->trees) {
        trees++;
        entries += count_of(list_entry(e, struct hub_tree, link));
    }
    list_for_each_safe (e, &h->trees) {
        struct hub_tree *t = list_entry(e, struct hub_tree, link);
        if (trees == 1 || (trees <= TREES_MAX && entries <= bound(ufs_hub_entries)))
            break;
        trees--;
        entries -= count_of(t);
        forget(t);
    }
}

struct hub_tree *hub_tree_find(struct hub *h, const struct hub_repository *r, struct text commit)
{
    for (struct list *e = h->trees.prev; e != &h->trees; e = e->prev) {
        struct hub_tree *t = list_entry(e, struct hub_tree, link);
        if (!text_equal(text_of(t->commit), commit) || t->repository.dataset != r->dataset ||
            strcmp(t->repository.name, r->name) != 0)
            continue;
        list_remove(e);
        list_push_back(&h->trees, e);
        return t;
    }
    return NULL;
}

struct hub_tree *hub_tree_make(struct hub *h, const struct hub_repository *r, struct text commit)
{
    struct hub_tree *t = hub_tree_find(h, r, commit);
    if (t)
        return t;
    assert(commit.n == HUB_COMMIT_DIGITS);
    if (!(t = calloc(1, sizeof(*t))))
        log_fatal(-ENOMEM, "list %s", r->name);
    t->repository = *r;
    memcpy(t->commit, commit.p, commit.n);
    ufs_print(&t->query, "?recursive=true");
    list_push_back(&h->trees, &t->link);
    make_space(h);
    return t;
}

int hub_tree_add(struct hub_tree *t, struct text path, const struct ufs_entry *e)
{
    struct hub_entry *entry = calloc(1, sizeof(*entry) + path.n + 1);
    const char *slash = memrchr(path.p, '/', path.n);
    if (!entry || buf_append(&t->entries, &entry, sizeof(struct hub_entry *)) < 0) {
        free(entry);
        return -ENOMEM;
    }
    memcpy(entry->path, path.p, path.n);
    entry->name_at = slash ? (uint32_t)(slash + 1 - path.p) : 0;
    entry->size = e->identity.size;
    if (e->type == UFS_FILE)
        memcpy(entry->id, e->identity.etag, HUB_SHA256_DIGITS);
    return 0;
}

static struct text directory_of(const struct hub_entry *e)
{
    return (struct text){e->path, e->name_at - (e->name_at > 0)};
}

static int by_directory(const void *a, const void *b)
{
    return text_compare(directory_of(*(struct hub_entry *const *)a), directory_of(*(struct hub_entry *const *)b));
}

void hub_tree_end_page(struct hub *h, struct hub_tree *t, struct text next_query)
{
    t->pages++;
    t->query.n = 0;
    ufs_print(&t->query, TEXT_FMT, TEXT_ARG(next_query));
    if (count_of(t) > bound(ufs_hub_entries))
        return hub_tree_give_up(t);
    if (!next_query.n && count_of(t))
        qsort(entries_of(t), count_of(t), sizeof(struct hub_entry *), by_directory);
    t->state = next_query.n ? HUB_TREE_PARTIAL : HUB_TREE_WHOLE;
    make_space(h);
}

size_t hub_tree_directory(const struct hub_tree *t, struct text directory, struct hub_entry *const **ret)
{
    struct hub_entry **all = entries_of(t);
    size_t first = 0, end = count_of(t);
    assert(t->state == HUB_TREE_WHOLE);
    while (first < end) {
        const size_t middle = first + (end - first) / 2;
        if (text_compare(directory_of(all[middle]), directory) < 0)
            first = middle + 1;
        else
            end = middle;
    }
    while (end < count_of(t) && text_equal(directory_of(all[end]), directory))
        end++;
    *ret = all ? all + first : NULL;
    return end - first;
}
