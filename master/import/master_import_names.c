/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the keys of a store's listing to names of the namespace, and escapes those that collide. */
#include "master/import/master_import_names.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "ufs/ufs_escape.h"

struct held_name {
    struct list link;
    struct ufs_entry entry;
    uint32_t n;
    char key[]; /* the component and '/' (n + 1 bytes), then a symlink's target, then xattrs */
};

void import_names_init(struct import_names *n)
{
    list_init(&n->held);
}

void import_names_fini(struct import_names *n)
{
    for (struct list *e; (e = list_pop_front(&n->held));)
        free(list_entry(e, struct held_name, link));
}

int import_name_of(struct text component, bool beside, struct buf *name)
{
    name->n = 0;
    int r = component.n ? ufs_key_to_path(component, beside, name)
            : beside    ? buf_append(name, "%~=%~", 5)
                        : buf_append(name, "%~", 2);
    if (r == -EILSEQ || (r == 0 && memchr(name->p, '/', name->n)))
        return -ENOTSUP;
    return r;
}

static int emit_name(struct text component, bool beside, const struct ufs_entry *e, const struct import_names_out *out)
{
    struct buf name = {};
    int r = (e->type == UFS_SYMLINK && !e->target.n) || e->type == UFS_OTHER ? -ENOTSUP
                                                                             : import_name_of(component, beside, &name);
    if (r == 0)
        r = out->name(out->arg, (struct text){(const char *)name.p, (uint32_t)name.n}, component, e);
    buf_fini(&name);
    if (r != -ENOTSUP)
        return r;
    out->skipped(out->arg, component);
    return 0;
}

/* An object is held back while a directory of the same name may still follow in the listing. This passes on the objects
 * for which `key` has reached or passed that directory's key. */
static int release_held(struct import_names *n, const struct text *key, const struct import_names_out *out)
{
    int r = 0;
    list_for_each_safe (e, &n->held) {
        struct held_name *h = list_entry(e, struct held_name, link);
        int order = key ? text_compare(*key, (struct text){h->key, h->n + 1}) : 1;
        if (order < 0 || r < 0)
            continue;
        list_remove(&h->link);
        r = emit_name((struct text){h->key, h->n}, order == 0, &h->entry, out);
        free(h);
    }
    return r;
}

static int hold(struct import_names *n, struct text component, const struct ufs_entry *e)
{
    struct held_name *h = malloc(sizeof(*h) + component.n + 1 + e->target.n + e->xattrs.n);
    if (!h)
        return -ENOMEM;
    h->entry = *e;
    h->n = component.n;
    memcpy(h->key, component.p, component.n);
    h->key[component.n] = '/';
    if (e->target.n)
        memcpy(h->key + component.n + 1, e->target.p, e->target.n);
    h->entry.target.p = h->key + component.n + 1;
    if (e->xattrs.n)
        h->entry.xattrs.p = memcpy(h->key + component.n + 1 + e->target.n, e->xattrs.p, e->xattrs.n);
    list_push_back(&n->held, &h->link);
    return 0;
}

int import_names_add(struct import_names *n, struct text component, const struct ufs_entry *e,
                     const struct import_names_out *out)
{
    int r = release_held(n, &component, out);
    if (r < 0)
        return r;
    if (e->type == UFS_DIRECTORY) {
        if (component.n && component.p[component.n - 1] == '/')
            component.n--;
        return emit_name(component, false, e, out);
    }
    return hold(n, component, e);
}

int import_names_end(struct import_names *n, const struct import_names_out *out)
{
    return release_held(n, NULL, out);
}

bool import_names_holds_earlier(const struct import_names *n, const struct ufs_entry *last)
{
    return last->type == UFS_DIRECTORY ? !list_empty(&n->held) : n->held.next != n->held.prev;
}
