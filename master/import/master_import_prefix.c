/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Imports the names of a directory that begin with a prefix (wire/prefix_page.h). This is a lookup that sends one
 * recursive LIST. If that fails, or does not reach the end of the prefix, the request lists the whole directory.
 *
 * It removes no names. A request that finds a name which the store has not confirmed lists the whole directory, too.
 */
#include <errno.h>

#include "base/error.h"
#include "master/import/master_import_internal.h"
#include "wire/prefix_page.h"

struct filling {
    struct ufs_op op; /* only for flat_page_list() */
    struct import_names names;
    struct import_names_out out;
    struct master_import_batch *batch;
};

static int add_name(void *arg, struct text name, struct text component, const struct ufs_entry *e)
{
    struct master_import_batch *b = ((struct filling *)arg)->batch;
    if (b->count == b->capacity || import_marked_folder(b->of, name, e).n)
        return -ERANGE;
    return import_batch_add(b, name, component, e);
}

static void skip_name(void *arg, struct text component)
{
}

static int add_entry(struct ufs_op *op, const struct ufs_entry *e)
{
    struct filling *f = container_of(op, struct filling, op);
    const uint32_t above = import_prefix_of(f->batch->of).n;
    return import_names_add(&f->names, (struct text){e->key.p + above, e->key.n - above}, e, &f->out);
}

static int import_page(struct import_lookup *k)
{
    const uint32_t capacity = (uint32_t)min(flat_page_count(k->preview), (size_t)META_IMPORT_NAMES);
    struct filling f = {.out = {&f, add_name, skip_name}, .batch = import_batch_new(k->of, capacity, k->requested_ns)};
    if (!f.batch)
        return -ENOMEM;
    import_names_init(&f.names);
    const int r =
        flat_page_list(k->preview, import_prefix_of(k->of), &f.op, add_entry) ?: import_names_end(&f.names, &f.out);
    import_names_fini(&f.names);
    if (r < 0) {
        import_batch_free(f.batch);
        return r;
    }
    f.batch->lookup = k;
    import_batch_close(f.batch);
    import_batch_give(f.batch);
    return 0;
}

static int take_key(struct ufs_op *op, const struct ufs_entry *e)
{
    return flat_page_add(container_of(op, struct import_lookup, op)->preview, e);
}

static void on_page(struct ufs_op *op)
{
    struct import_lookup *k = container_of(op, struct import_lookup, op);
    if (op->result < 0 || op->more || op->unordered || import_page(k) < 0)
        import_lookup_end(k, op->result == -ECANCELED ? op->result : -ERANGE);
}

static int request_page(struct import_lookup *k, struct text after)
{
    struct import_directory *d = k->of;
    char buffer[META_NAME_MAX];
    const struct text prefix = prefix_page_prefix(after, buffer);
    struct ufs *u;
    if (!prefix.n || prefix.p[0] == '%') /* an escaped name does not begin like its key */
        return -ERANGE;
    int r = buf_append(&k->key, d->prefix.p, d->prefix.n) ?: buf_append(&k->key, prefix.p, prefix.n);
    r = r ?: master_ufs_of(d->import->ufs, d->attachment, &u);
    if (r < 0 || !(k->preview = flat_page_of_tree(d->attachment, import_text(&k->key))))
        return r ?: -ENOMEM;
    k->op.one_page = true;
    ufs_list(u, &k->op, import_text(&k->key), TEXT(""), IMPORT_PAGE_KEYS, true, take_key, on_page);
    return 0;
}

void import_prefix_request(struct import_directory *d, struct master_import_wait *w)
{
    struct import_lookup *k = import_lookup_new(d, TEXT(""));
    if (!k) {
        import_wait_end(w, -ENOMEM);
        return import_idle(d);
    }
    k->of_prefix = true;
    list_push_back(&k->waits, &w->link);
    atomic_fetch_add(&d->import->lookups, 1);
    if (request_page(k, w->before_prefix) < 0)
        import_lookup_end(k, -ERANGE);
}
