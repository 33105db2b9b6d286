/* SPDX-License-Identifier: Apache-2.0 */
/* The WebHDFS operations that read and write content. A created file appears whole when its request ends. Appended
 * bytes become visible as they arrive. */
#include <fcntl.h>

#include "client/tree/tree_walk.h"
#include "client/tree/replacement.h"
#include "gateway/webhdfs/webhdfs_call.h"

static int open_file(struct web_call *c, const char *path, uint32_t flags, struct curvine_file **ret,
                     struct curvine_attr *ret_attr)
{
    int r = web_stat(c, path, ret_attr);
    if (r == 0 && S_ISDIR(ret_attr->mode))
        return web_throw(c, 404, "java.io.FileNotFoundException", "this is a directory: %s",
                         path + strlen(c->x->gateway->root));
    return r < 0 ? r : files_open(c->cv, path, flags, ret, ret_attr);
}

/* Clients expect a redirect to a DataNode. They are redirected to this gateway, at the address that they used. */
static int redirect(struct web_call *c)
{
    struct exchange *x = c->x;
    const char *host = header_of(x, "host");
    if (!host)
        return web_throw(c, 400, JAVA_ARGUMENT, "the header Host is missing");
    const char *location = arena_printf(&x->arena, "http%s://%s%s?%s&data=true",
                                        x->secure || equals(header_of(x, "x-forwarded-proto"), "https") ? "s" : "",
                                        host, x->raw_path, x->raw_query);
    exchange_reply(x, "Location", location);
    if (!web_flag(c, "noredirect", false))
        return web_respond(c, 307);
    put(&x->body, "{\"Location\":");
    web_put_text(c, location);
    put(&x->body, "}");
    return web_respond(c, 200);
}

int web_open_file(struct web_call *c)
{
    struct curvine_attr attr;
    uint64_t offset = 0, length = INT64_MAX;
    int r = web_number(c, "offset", 10, INT64_MAX, &offset);
    if (r < 0 || (r = web_number(c, "length", 10, INT64_MAX, &length)) < 0 ||
        (r = open_file(c, c->path, O_RDONLY | CURVINE_ONE_STATE, &c->file, &attr)) < 0)
        return r;
    if (web_flag(c, "noredirect", false) && !web_flag(c, "data", false))
        return redirect(c);
    /* Clamp an offset beyond the end, since an error would make Hadoop's stream treat the whole file as empty. */
    offset = min(offset, attr.size);
    r = download_init(&c->x->download, take(c->file), offset, min(length, attr.size - offset), !c->x->secure);
    exchange_reply(c->x, "Content-Type", "application/octet-stream");
    return r < 0 ? r : web_respond(c, 200);
}

static bool overwrites(const struct web_call *c)
{
    const char *flags = web_param(c->x, "createflag");
    return web_flag(c, "overwrite", false) || (flags && strcasestr(flags, "overwrite"));
}

int web_create_begin(struct web_call *c)
{
    struct curvine_attr attr;
    uint64_t mode = 0666 & ~c->x->gateway->umask;
    int r = web_number(c, "permission", 8, 01777, &mode);
    if (r < 0)
        return r;
    r = files_stat(c->cv, c->path, &attr);
    if (r == 0 && (S_ISDIR(attr.mode) || !overwrites(c)))
        return -EEXIST;
    if (r == 0 && !web_param(c->x, "permission"))
        mode = replacement_mode_of((uint32_t)mode, &attr, (uint32_t)-1);
    if (r == -ENOENT && !web_flag(c, "createparent", true))
        r = web_stat(c, arena_copy(&c->x->arena, (struct text){c->path, (uint32_t)(strrchr(c->path, '/') - c->path)}),
                     &attr);
    else if (r == -ENOENT)
        r = 0;
    if (r < 0 || !web_flag(c, "data", false))
        return r < 0 ? r : redirect(c);
    return files_open_unnamed(c->cv, c->path, (uint32_t)mode, 0, &c->file);
}

static int close_written(struct web_call *c, int r, unsigned status)
{
    int closed = curvine_file_close(take(c->file));
    return r < 0 ? r : closed < 0 ? closed : web_respond(c, status);
}

int web_create(struct web_call *c)
{
    int r = files_do(c->cv, .op = CURVINE_PUBLISH, .file = c->file, .path = c->path,
                     .path_flags = CURVINE_PARENTS | CURVINE_PREFIXES, .umask = c->x->gateway->umask,
                     .flags = overwrites(c) ? CURVINE_ALWAYS : CURVINE_IF_NOT_FOUND);
    return close_written(c, r == -EISDIR ? -EEXIST : r, 201);
}

int web_append_begin(struct web_call *c)
{
    int r = open_file(c, c->path, O_WRONLY | O_APPEND, &c->file, &(struct curvine_attr){});
    return r < 0 || web_flag(c, "data", false) ? r : redirect(c);
}

int web_append(struct web_call *c)
{
    return close_written(c, curvine_fsync(c->file), 200);
}

static int copy_to_end(struct web_call *c, const char *path)
{
    struct curvine_file *from cleanup(files_close_p) = NULL;
    int64_t r = open_file(c, path, O_RDONLY | CURVINE_ONE_STATE, &from, &(struct curvine_attr){});
    if (r == 0 && (r = curvine_copy_range(from, 0, c->file, c->offset, 0)) > 0)
        c->offset += (uint64_t)r;
    return (int)min(r, (int64_t)0);
}

/* Serves CONCAT. The joined file replaces the target whole, unless the target was written in between. Then the sources
 * are removed. */
int web_concat(struct web_call *c)
{
    struct fields sources = {};
    struct curvine_attr attr;
    int r = web_stat(c, c->path, &attr);
    for (char *rest = arena_copy(&c->x->arena, text_of(web_param(c->x, "sources"))), *name;
         r == 0 && (name = strsep(&rest, ","));) {
        const char *path = "";
        if ((r = web_path(c, name, &path)) == 0 && (!*name || equals(path, c->path) || fields_get(&sources, path)))
            r = web_throw(c, 400, JAVA_ARGUMENT, "sources must name other files, each once");
        if (r == 0) /* check this now: later the target has the sources' bytes, and a retry would append them again */
            r = tree_check_removal(c->cv, NULL, path, CURVINE_NO_SYMLINKS, &(struct curvine_attr){});
        fields_add(&sources, &c->x->arena, path, name);
    }
    if (r < 0 || (r = files_open_unnamed(c->cv, c->path, attr.mode & 01777, 0, &c->file)) < 0)
        return r;
    r = copy_to_end(c, c->path);
    fields_for_each (s, &sources)
        r = r < 0 ? r : copy_to_end(c, s->name);
    if (r == 0)
        r = files_do(c->cv, .op = CURVINE_PUBLISH, .file = c->file, .path = c->path,
                     .flags = attr.flags & CURVINE_BUCKET_FIRST ? CURVINE_ALWAYS : CURVINE_IF_SAME,
                     .if_inode = attr.inode, .if_version = attr.version);
    fields_for_each (s, &sources)
        r = r < 0 ? r : files_do(c->cv, .op = CURVINE_UNLINK, .path = s->name);
    return close_written(c, r < 0 ? r : files_sync(c->cv, 0), 200);
}

int web_truncate(struct web_call *c)
{
    struct curvine_attr attr;
    uint64_t length = UINT64_MAX;
    int r = web_number(c, "newlength", 10, INT64_MAX, &length);
    if (r < 0 || (r = open_file(c, c->path, O_WRONLY, &c->file, &attr)) < 0)
        return r;
    if (length > attr.size)
        return web_throw(c, 400, JAVA_ARGUMENT, "newlength must be given, and at most the length of %s", c->name);
    r = files_do(c->cv, .op = CURVINE_SETATTR, .file = c->file, .valid = CURVINE_SET_SIZE, .size = length);
    return r < 0 || (r = curvine_fsync(c->file)) < 0 ? r : web_respond_boolean(c, true);
}

static int put_location(uint64_t offset, uint64_t n, const char *const *hosts, unsigned count, void *arg)
{
    static const char *const lists[] = {"hosts", "names"};
    struct web_call *c = arg;
    struct buf *out = &c->x->body;
    put(out, "%s{\"offset\":%llu,\"length\":%llu,\"corrupt\":false", c->offset++ ? "," : "", (unsigned long long)offset,
        (unsigned long long)n);
    for (size_t i = 0; i < array_size(lists); i++) {
        put(out, ",\"%s\":[", lists[i]);
        for (unsigned k = 0; k < count; k++) {
            put(out, "%s", k ? "," : "");
            web_put_text(c, hosts[k]);
        }
        put(out, "]");
    }
    put(out, ",\"cachedHosts\":[],\"topologyPaths\":[],\"storageIds\":[],\"storageTypes\":[]}");
    return 0;
}

/* Lists the hosts of a file's blocks. Hadoop expects every byte to be in some block, even for a file that the master
 * stores. */
int web_locations(struct web_call *c)
{
    struct curvine_attr attr;
    uint64_t offset = 0, length = 0;
    int r = web_number(c, "offset", 10, INT64_MAX, &offset);
    if (r < 0 || (r = web_number(c, "length", 10, INT64_MAX, &length)) < 0 ||
        (r = open_file(c, c->path, O_RDONLY, &c->file, &attr)) < 0)
        return r;
    put(&c->x->body, "{\"BlockLocations\":{\"BlockLocation\":[");
    r = curvine_hosts(c->file, offset, length, put_location, c);
    if (!c->offset && offset < attr.size)
        put_location(0, attr.size, NULL, 0, c);
    put(&c->x->body, "]}}");
    return r < 0 ? r : web_respond(c, 200);
}
