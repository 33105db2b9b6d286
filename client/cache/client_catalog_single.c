/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores the singles of the catalog (client_catalog.h). A *single* is the entry of one file, which comes with the
 * response to a miss. It serves the open that follows a lookup. Singles do not count against the size limit, since a
 * full catalog needs them most.
 */
#include "client/cache/client_catalog_internal.h"

#include <stdlib.h>
#include <string.h>

#include "base/bound.h"
#include "base/cleanup.h"

struct single {
    struct link link; /* key: its inode */
    struct list by_age;
    struct curvine_attr attr;
    struct rec_layout layout;
    uint64_t rights;
    struct text record;
    bool knows_record;
    char texts[]; /* the file's inline content and its object record */
};

struct single *catalog_single_of(const struct client_catalog *c, uint64_t inode)
{
    struct link *l = link_table_find(&c->singles, inode);
    return l ? container_of(l, struct single, link) : NULL;
}

void catalog_single_free(struct client_catalog *c, struct single *s)
{
    if (!s)
        return;
    link_table_remove(&c->singles, &s->link);
    list_remove(&s->by_age);
    free(s);
}

void catalog_singles_clear(struct client_catalog *c)
{
    list_for_each_safe (l, &c->singles_by_age)
        catalog_single_free(c, list_entry(l, struct single, by_age));
}

static struct text copy_text(char *to, struct text t)
{
    return (struct text){t.n ? memcpy(to, t.p, t.n) : NULL, t.n};
}

/* Allocates the single entry of a file. NULL: no memory. */
static struct single *single_new(const struct rec_catalog_single *from, const struct curvine_attr *attr)
{
    const struct rec_catalog_entry *e = &from->entry;
    struct single *s = malloc(sizeof(*s) + e->inline_data.n + from->record.n);
    if (!s)
        return NULL;
    *s = (struct single){.attr = *attr,
                         .layout = {.base_version = e->base_version,
                                    .base_bytes = e->inline_data.n ? 0 : e->attr.size,
                                    .overwrites = e->overwrites,
                                    .block_shift = e->block_shift,
                                    .attachment = from->attachment,
                                    .flags = e->layout_flags},
                         .rights = e->rights,
                         .knows_record = from->knows_record};
    s->layout.inline_data = copy_text(s->texts, e->inline_data);
    s->record = copy_text(s->texts + e->inline_data.n, from->record);
    return s;
}

void client_catalog_put_single(struct client_catalog *c, const struct rec_catalog_single *from,
                               const struct curvine_attr *attr)
{
    const uint64_t inode = from->entry.attr.inode;
    struct single *s cleanup(freep) = has_whole_content(&from->entry) ? single_new(from, attr) : NULL;
    pthread_mutex_lock(&c->lock);
    if (s && from->stamp >= c->outdated[inode % OUTDATED]) {
        catalog_single_free(c, catalog_single_of(c, inode));
        if (c->singles.count >= bound(client_catalog_singles))
            catalog_single_free(c, list_entry(c->singles_by_age.next, struct single, by_age));
        list_push_back(&c->singles_by_age, &s->by_age);
        link_table_add(&c->singles, &take(s)->link, inode);
    }
    pthread_mutex_unlock(&c->lock);
}

bool client_catalog_take_record(struct client_catalog *c, uint64_t inode, struct buf *ret)
{
    pthread_mutex_lock(&c->lock);
    struct single *s = catalog_single_of(c, inode);
    const bool known = s && s->knows_record && (!s->record.n || buf_append(ret, s->record.p, s->record.n) == 0);
    if (known)
        s->knows_record = false;
    pthread_mutex_unlock(&c->lock);
    return known;
}

bool catalog_find_single(const struct client_catalog *c, uint64_t inode, struct catalog_file *ret)
{
    const struct single *s = catalog_single_of(c, inode);
    if (!s)
        return false;
    ret->attr = s->attr;
    ret->layout = s->layout;
    ret->layout.inline_data = copy_text(ret->inline_data, s->layout.inline_data);
    ret->rights = s->rights;
    ret->parent = ret->name_n = 0;
    return true;
}
