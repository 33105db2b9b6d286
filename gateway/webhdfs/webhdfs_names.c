/* SPDX-License-Identifier: Apache-2.0 */
/* The WebHDFS operations for status, listings, and changes of names and attributes. */
#include <grp.h>
#include <pwd.h>
#include <stdio.h>

#include "base/clock.h"
#include "client/rpc/client_thread.h"
#include "client/tree/tree_walk.h"
#include "gateway/webhdfs/webhdfs_call.h"

#define PAGE        1000u
#define LOOKUP_SIZE 16384

/* ---- status ---- */

/* User and group names are resolved on the gateway's host. An id without a name is shown as its number. */
static void name_owners(struct web_call *c, const struct curvine_attr *attr)
{
    char texts[LOOKUP_SIZE];
    struct passwd user, *has_user = NULL;
    struct group group, *has_group = NULL;
    if (!c->user || c->uid != attr->uid) {
        if (getpwuid_r(c->uid = attr->uid, &user, texts, sizeof(texts), &has_user) != 0)
            has_user = NULL;
        c->user = has_user ? arena_copy(&c->x->arena, text_of(user.pw_name)) : arena_printf(&c->x->arena, "%u", c->uid);
    }
    if (!c->group || c->gid != attr->gid) {
        if (getgrgid_r(c->gid = attr->gid, &group, texts, sizeof(texts), &has_group) != 0)
            has_group = NULL;
        c->group =
            has_group ? arena_copy(&c->x->arena, text_of(group.gr_name)) : arena_printf(&c->x->arena, "%u", c->gid);
    }
}

static void put_status(struct web_call *c, const char *name, const struct curvine_attr *attr)
{
    const bool file = S_ISREG(attr->mode);
    struct buf *out = &c->x->body;
    name_owners(c, attr);
    put(out, "{\"pathSuffix\":");
    web_put_text(c, name);
    put(out, ",\"owner\":");
    web_put_text(c, c->user);
    put(out, ",\"group\":");
    web_put_text(c, c->group);
    put(out,
        ",\"type\":\"%s\",\"length\":%llu,\"permission\":\"%o\",\"accessTime\":%lld,\"modificationTime\":%lld,"
        "\"blockSize\":%llu,\"replication\":%d,\"fileId\":%llu}",
        file ? "FILE" : "DIRECTORY", file ? (unsigned long long)attr->size : 0, attr->mode & 01777,
        (long long)attr->atime_ns / (long long)NS_PER_MS, (long long)attr->mtime_ns / (long long)NS_PER_MS,
        file ? WEBHDFS_BLOCK : 0, file, (unsigned long long)attr->inode);
}

int web_get_status(struct web_call *c)
{
    struct curvine_attr attr;
    int r = web_stat(c, c->path, &attr);
    if (r < 0 || (r = files_fetch_time(c->cv, &attr)) < 0)
        return r == -ESTALE ? -ENOENT : r;
    put(&c->x->body, "{\"FileStatus\":");
    put_status(c, "", &attr);
    put(&c->x->body, "}");
    return web_respond(c, 200);
}

/* ---- listings ---- */

struct web_listing {
    uint64_t inode;
    char after[FILES_NAME_MAX + 1];
    bool any;
};

/* Appends one page of a listing. Returns whether more entries follow. */
static int put_page(struct web_call *c, struct web_listing *l)
{
    struct client_listing d cleanup(client_listing_fini) = {.cv = c->cv, .inode = l->inode, .page_max = PAGE + 1};
    int r;
    memcpy(d.name, l->after, sizeof(d.name));
    for (uint32_t count = 0; (r = client_listing_next(&d)) > 0;) {
        account_remove_leftover(c->x->account, &d);
        if ((!S_ISREG(d.attr->mode) && !S_ISDIR(d.attr->mode)) || files_name_is_reserved(text_of(d.name)) ||
            !is_utf8(d.name))
            continue;
        if (count++ == PAGE)
            break;
        put(&c->x->body, "%s", l->any ? "," : "");
        put_status(c, d.name, d.attr);
        memcpy(l->after, d.name, sizeof(l->after));
        l->any = true;
    }
    return r;
}

static int put_first_page(struct web_call *c, struct web_listing *l)
{
    struct curvine_attr attr;
    int r = web_stat(c, c->path, &attr);
    if (r < 0)
        return r;
    put(&c->x->body, "{\"FileStatuses\":{\"FileStatus\":[");
    l->inode = attr.inode;
    if (S_ISDIR(attr.mode))
        return put_page(c, l);
    put_status(c, "", &attr);
    return 0;
}

/* Generates the next part of a listing. After an error the JSON stays open, so that no client treats the listing as
 * complete. */
static bool produce_listing(struct exchange *x)
{
    struct web_call *c = x->call;
    int more = put_page(c, c->listing);
    put(&x->body, "%s", more == 0 ? "]}}" : " ");
    return more > 0;
}

int web_list(struct web_call *c)
{
    c->listing = arena_take(&c->x->arena, sizeof(*c->listing));
    int more = put_first_page(c, c->listing);
    if (more < 0)
        return more;
    if (more)
        c->x->produce = produce_listing;
    else
        put(&c->x->body, "]}}");
    return web_respond(c, 200);
}

/* Serves LISTSTATUS_BATCH. remainingEntries is 0 or 1, because clients only check whether any entries remain. */
int web_list_batch(struct web_call *c)
{
    struct web_listing l = {};
    const char *after = web_param(c->x, "startafter");
    strncpy(l.after, after ? after : "", FILES_NAME_MAX);
    put(&c->x->body, "{\"DirectoryListing\":{\"partialListing\":");
    int more = put_first_page(c, &l);
    put(&c->x->body, "]}},\"remainingEntries\":%d}}", more);
    return more < 0 ? more : web_respond(c, 200);
}

static const char *or_root(const char *path)
{
    return *path ? path : "/";
}

int web_summary(struct web_call *c)
{
    struct tree_size t;
    int r = web_stat(c, c->path, &(struct curvine_attr){});
    if (r < 0 || (r = tree_measure(c->cv, client_thread.caller, or_root(c->path), CURVINE_NO_SYMLINKS, &t)) < 0)
        return r == -ELOOP ? -ENOENT : r;
    put(&c->x->body,
        "{\"ContentSummary\":{\"directoryCount\":%llu,\"fileCount\":%llu,\"length\":%llu,\"spaceConsumed\":%llu,"
        "\"quota\":-1,\"spaceQuota\":-1}}",
        (unsigned long long)t.directories, (unsigned long long)t.files, (unsigned long long)t.bytes,
        (unsigned long long)t.bytes);
    return web_respond(c, 200);
}

int web_space(struct web_call *c)
{
    struct curvine_request q = {.op = CURVINE_STATFS, .path = c->path};
    int r = files_run(c->cv, &q);
    put(&c->x->body, "{\"FsStatus\":{\"capacity\":%llu,\"remaining\":%llu,\"used\":%llu}}",
        (unsigned long long)q.statfs.total_bytes, (unsigned long long)q.statfs.free_bytes,
        (unsigned long long)(q.statfs.total_bytes - q.statfs.free_bytes));
    return r < 0 ? r : web_respond(c, 200);
}

int web_check_access(struct web_call *c)
{
    const char *action = web_param(c->x, "fsaction");
    if (!action)
        return web_throw(c, 400, JAVA_ARGUMENT, "the parameter fsaction is missing");
    int r = files_do(c->cv, .op = CURVINE_ACCESS, .path = c->path,
                     .mode = (strchr(action, 'r') ? R_OK : 0) | (strchr(action, 'w') ? W_OK : 0) |
                             (strchr(action, 'x') ? X_OK : 0));
    return r < 0 ? r : web_respond(c, 200);
}

/* ---- names ---- */

int web_mkdirs(struct web_call *c)
{
    struct curvine_attr attr;
    uint64_t mode = 0777 & ~c->x->gateway->umask;
    int r = web_number(c, "permission", 8, 01777, &mode);
    if (r == 0 && (r = files_stat(c->cv, c->path, &attr)) == -ENOENT) {
        r = files_do(c->cv, .op = CURVINE_MKDIR, .path = c->path, .path_flags = CURVINE_PARENTS,
                     .mode = (uint32_t)mode);
        if (r == 0 || r == -EEXIST)
            r = files_stat(c->cv, c->path, &attr);
    }
    return r < 0 ? r : S_ISDIR(attr.mode) ? web_respond_boolean(c, true) : -EEXIST;
}

/* Without options, Hadoop's rename moves into an existing directory, replaces nothing, and returns false instead of an
 * error. */
int web_rename(struct web_call *c)
{
    const char *to = web_param(c->x, "destination"), *options = web_param(c->x, "renameoptions");
    struct curvine_attr from, there;
    int r = web_path(c, to ? to : "(no destination)", &to);
    if (r < 0)
        return r;
    r = equals(c->path, c->x->gateway->root) ? -EINVAL : web_stat(c, c->path, &from);
    if (r == 0 && !options && web_stat(c, to, &there) == 0 && S_ISDIR(there.mode))
        to = arena_printf(&c->x->arena, "%s%s", to, strrchr(c->path, '/'));
    if (r == 0 && !equals(to, c->path))
        r = files_do(c->cv, .op = CURVINE_RENAME, .path = c->path, .path2 = to,
                     .flags = options && strcasestr(options, "OVERWRITE") ? 0 : RENAME_NOREPLACE);
    if (options)
        return r < 0 || (r = files_sync(c->cv, 0)) < 0 ? r : web_respond(c, 200);
    return r == 0 || r == -ENOENT || r == -EEXIST || r == -EINVAL || r == -ENOTDIR ? web_respond_boolean(c, r == 0) : r;
}

int web_delete(struct web_call *c)
{
    const bool recursive = web_flag(c, "recursive", false);
    struct curvine_attr attr;
    int r = web_stat(c, c->path, &attr);
    if (r == 0 && equals(c->path, c->x->gateway->root)) { /* the root is never deleted */
        struct client_listing d cleanup(client_listing_fini) = {.cv = c->cv, .inode = attr.inode, .page_max = 1};
        return !recursive && client_listing_next(&d) > 0 ? -ENOTEMPTY : web_respond_boolean(c, false);
    }
    if (r == 0 && S_ISDIR(attr.mode) && recursive)
        r = tree_remove(c->cv, client_thread.caller, c->path, CURVINE_NO_SYMLINKS);
    else if (r == 0)
        r = files_do(c->cv, .op = S_ISDIR(attr.mode) ? CURVINE_RMDIR : CURVINE_UNLINK, .path = c->path);
    return r == 0 || r == -ENOENT || r == -ELOOP ? web_respond_boolean(c, r == 0) : r;
}

/* ---- attributes ---- */

static int set_attributes(struct web_call *c, struct curvine_request *q)
{
    struct curvine_attr attr;
    int r = web_stat(c, c->path, &attr);
    q->op = CURVINE_SETATTR;
    q->inode = r == 0 ? attr.inode : 0;
    return r < 0 || (r = files_run(c->cv, q)) < 0 || (r = files_sync(c->cv, 0)) < 0 ? r : web_respond(c, 200);
}

static int find_id(struct web_call *c, const char *name, bool is_group, uint32_t *ret)
{
    char texts[LOOKUP_SIZE];
    struct passwd user, *has_user = NULL;
    struct group group, *has_group = NULL;
    uint64_t number = UINT64_MAX;
    if (is_group ? getgrnam_r(name, &group, texts, sizeof(texts), &has_group) == 0 && has_group
                 : getpwnam_r(name, &user, texts, sizeof(texts), &has_user) == 0 && has_user)
        number = is_group ? group.gr_gid : user.pw_uid;
    else if (!parse_number(name, &number) || number >= UINT32_MAX)
        return web_throw(c, 403, JAVA_IO, "the gateway's host knows no %s %s: give a number",
                         is_group ? "group" : "user", name);
    *ret = (uint32_t)number;
    return 0;
}

int web_set_owner(struct web_call *c)
{
    const char *user = web_param(c->x, "owner"), *group = web_param(c->x, "group");
    struct curvine_request q = {.valid = (user ? CURVINE_SET_UID : 0) | (group ? CURVINE_SET_GID : 0)};
    int r = user ? find_id(c, user, false, &q.uid) : 0;
    return r < 0 || (group && (r = find_id(c, group, true, &q.gid)) < 0) ? r : set_attributes(c, &q);
}

int web_set_permission(struct web_call *c)
{
    uint64_t mode = 0755;
    int r = web_number(c, "permission", 8, 01777, &mode);
    return r < 0 ? r : set_attributes(c, &(struct curvine_request){.valid = CURVINE_SET_MODE, .mode = (uint32_t)mode});
}

int web_set_times(struct web_call *c)
{
    uint64_t modified = UINT64_MAX, accessed = UINT64_MAX;
    int r = web_number(c, "modificationtime", 10, INT64_MAX / NS_PER_MS, &modified);
    if (r < 0 || (r = web_number(c, "accesstime", 10, INT64_MAX / NS_PER_MS, &accessed)) < 0)
        return r;
    return set_attributes(c, &(struct curvine_request){.valid = (modified != UINT64_MAX ? CURVINE_SET_MTIME : 0) |
                                                                (accessed != UINT64_MAX ? CURVINE_SET_ATIME : 0),
                                                       .mtime_ns = modified * NS_PER_MS,
                                                       .atime_ns = accessed * NS_PER_MS});
}
