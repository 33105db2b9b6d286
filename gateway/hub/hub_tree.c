/* SPDX-License-Identifier: Apache-2.0 */
/* Lists revisions and directories for Hub clients. A response has all entries, as far as gateway.document_bytes
 * allows. */
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "conf/json.h"
#include "gateway/hub/hub_call.h"

#define DEPTH_MAX 64
/* The size of a Git LFS pointer file, without the digits of the size that it names. */
#define POINTER_BYTES 125

struct walk {
    struct hub_call *c;
    bool recursive, only_names;
    struct buf path; /* the path of the current entry */
    uint64_t count;
};

static bool is_true(const char *value)
{
    return value && (strcasecmp(value, "true") == 0 || equals(value, "1"));
}

/* Appends one entry of a tree. Git's id of a directory or of a large file is unknown here. Clients only compare these
 * ids, so the commit and the SHA-256 stand in for them. */
static int put_entry(struct walk *w, const struct curvine_attr *attr, const char *tag)
{
    struct hub_call *c = w->c;
    struct buf *out = &c->x->body;
    const bool file = S_ISREG(attr->mode);
    const char *id = c->commit;
    const int r = file ? hub_content_id(c, attr, tag, &id) : 0;
    if (r < 0 || (w->only_names && !file))
        return r;
    put(out, "%s{\"%s\":", w->count++ ? "," : "", w->only_names ? "rfilename" : "path");
    must(json_write_text(out, text_in(&w->path).p));
    put(out, ",\"size\":%" PRIu64, file ? attr->size : 0);
    if (!w->only_names)
        put(out, ",\"type\":\"%s\",\"oid\":\"%s\"", file ? "file" : "directory", id);
    const bool has_blobs = w->only_names && is_true(param_of(c->x, "blobs"));
    if (has_blobs)
        put(out, ",\"blobId\":\"%s\"", id);
    if ((!w->only_names || has_blobs) && hub_is_digest(text_of(id), HUB_SHA256_DIGITS))
        put(out, ",\"lfs\":{\"%s\":\"%s\",\"size\":%" PRIu64 ",\"pointerSize\":%d}", has_blobs ? "sha256" : "oid", id,
            attr->size, POINTER_BYTES + snprintf(NULL, 0, "%" PRIu64, attr->size));
    put(out, "}");
    return exchange_hold(c->x, out->n);
}

static int put_directory(struct walk *w, uint64_t inode, unsigned depth)
{
    struct client_listing l cleanup(client_listing_fini) = {.cv = w->c->cv, .inode = inode, .flags = CURVINE_LIST_TAGS};
    const size_t n = w->path.n;
    int r = 0;
    if (depth > DEPTH_MAX)
        return -ELOOP;
    while (r == 0 && (r = client_listing_next(&l)) > 0) {
        const bool is_directory = S_ISDIR(l.attr->mode);
        w->path.n = n;
        put(&w->path, "%s%s", n ? "/" : "", l.name);
        r = is_directory || S_ISREG(l.attr->mode) ? put_entry(w, l.attr, l.tag ?: "") : 0;
        if (r == 0 && is_directory && w->recursive)
            r = put_directory(w, l.attr->inode, depth + 1);
    }
    return r;
}

static int put_tree(struct hub_call *c, bool recursive, bool only_names)
{
    struct walk w = {c, recursive, only_names};
    struct curvine_attr attr;
    int r = hub_look_up(c, c->path, &attr);
    if (r < 0 || !S_ISDIR(attr.mode))
        return r < 0 ? r : -ENOENT;
    put(&w.path, "%s", c->path);
    put(&c->x->body, "[");
    r = put_directory(&w, attr.inode, 0);
    put(&c->x->body, "]");
    buf_fini(&w.path);
    return r == -ENOENT ? -ESTALE : r;
}

int hub_get_revision(struct hub_call *c)
{
    int r = hub_put_record(c);
    if (r == 0 && hub_wants_field(c, "siblings")) {
        put(&c->x->body, ",\"siblings\":");
        r = put_tree(c, true, true);
    }
    put(&c->x->body, "}");
    return r < 0 ? r : hub_respond_json(c);
}

int hub_get_tree(struct hub_call *c)
{
    const int r = put_tree(c, is_true(param_of(c->x, "recursive")), false);
    return r < 0 ? r : hub_respond_json(c);
}

/* Describes the paths that the request lists. Paths that do not exist are left out. */
int hub_get_paths(struct hub_call *c)
{
    struct walk w = {c};
    struct fields form = {};
    struct curvine_attr attr;
    int r = 0;
    if (*text_in(&c->form).p == '{' || !fields_parse_query(&form, &c->x->arena, text_in(&c->form).p))
        return hub_refuse(c, 400, NULL, "expected a form with the field paths");
    put(&c->x->body, "[");
    fields_for_each (f, &form) {
        if (r < 0 || !equals(f->name, "paths") || !*f->value)
            continue;
        w.path.n = 0;
        put(&w.path, "%s", f->value);
        r = hub_look_up(c, f->value, &attr);
        r = r == 0 ? put_entry(&w, &attr, NULL) : r == -ENOENT ? 0 : r;
    }
    put(&c->x->body, "]");
    buf_fini(&w.path);
    return r < 0 ? r : hub_respond_json(c);
}
