/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves the repository and commit of a Hub request, and reports its errors (hub_call.h). */
#include "gateway/hub/hub_call.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/error.h"
#include "conf/json.h"

#define REF_TRIES 3 /* attempts to resolve a branch, which may move while its file is read */

int hub_respond_json(struct hub_call *c)
{
    c->x->status = 200;
    exchange_reply(c->x, "Content-Type", "application/json");
    return 0;
}

bool hub_wants_field(const struct hub_call *c, const char *name)
{
    bool chooses = false;
    fields_for_each (p, &c->x->params) {
        if (begins(p->name, "expand") && equals(p->value, name))
            return true;
        chooses |= begins(p->name, "expand");
    }
    return !chooses;
}

/* Responds with an error. A response to HEAD has no body, so a header has the message, too. */
int hub_refuse(struct hub_call *c, unsigned status, const char *code, const char *format, ...)
{
    struct exchange *x = c->x;
    char message[600];
    va_list args;
    va_start(args, format);
    vsnprintf(message, sizeof(message), format, args);
    va_end(args);
    for (char *p = message; *p; p++)
        if ((unsigned char)*p < ' ' || (unsigned char)*p > '~')
            *p = '?';
    exchange_reset(x);
    exchange_reply(x, "X-Error-Code", code);
    exchange_reply(x, "X-Error-Message", arena_copy(&x->arena, text_of(message)));
    exchange_reply(x, "X-Repo-Commit", c->snapshot ? c->commit : NULL);
    put(&x->body, "{\"error\":");
    must(json_write_text(&x->body, message));
    put(&x->body, "}");
    hub_respond_json(c);
    x->status = status;
    return -ECANCELED;
}

/* Responds with the Hub's error for r. Clients cache EntryNotFound permanently, so no other error may be reported as
 * that. */
void hub_fail(struct hub_call *c, int r)
{
    const int error = cv_error_errno(r);
    if (c->x->status)
        return;
    if (account_has_ended(c->x->account, r))
        hub_refuse(c, 403, NULL, "the key of the token: %s", cv_error_text(r));
    else if (r == -ENOENT && c->snapshot)
        hub_refuse(c, 404, "EntryNotFound", "the repository has no '%s'", c->path);
    else if (error == EACCES || error == EPERM)
        hub_refuse(c, 403, NULL, "%s", cv_error_text(r));
    else
        hub_refuse(c, error == EIO ? 502 : 503, NULL, "%s: cv health may say why", cv_error_text(r));
}

static int stat_place(struct hub_call *c, const char *place, struct curvine_attr *ret)
{
    const int r = files_stat(c->cv, place, ret);
    return r == -ENOTDIR || (r == 0 && !S_ISREG(ret->mode) && !S_ISDIR(ret->mode)) ? -ENOENT : r;
}

static int read_ref(struct hub_call *c, const char *place)
{
    struct curvine_file *file cleanup(files_close_p) = NULL;
    struct curvine_attr attr;
    int64_t r = stat_place(c, place, &attr);
    r = r ?: S_ISREG(attr.mode) ? files_open(c->cv, place, O_RDONLY, &file, NULL) : -ENOENT;
    r = r ?: curvine_pread(file, c->commit, HUB_COMMIT_DIGITS, 0);
    return r < 0 ? (int)r : hub_is_digest(text_of(c->commit), HUB_COMMIT_DIGITS) ? 0 : -ENOENT;
}

static int find_revision(struct hub_call *c, const char *folder)
{
    const char *name = arena_encode(&c->x->arena, c->revision, false);
    int r = -ESTALE;
    if (hub_is_digest(text_of(c->revision), HUB_COMMIT_DIGITS)) {
        memcpy(c->commit, c->revision, HUB_COMMIT_DIGITS);
        return 0;
    }
    if (files_path_fault(text_of(name)))
        return -ENOENT;
    for (int i = 0; i < REF_TRIES && r < 0 && cv_error_errno(r) == ESTALE; i++)
        r = read_ref(c, arena_printf(&c->x->arena, "%s/refs/%s", folder, name));
    return r;
}

int hub_find_repository(struct hub_call *c, const char **ret)
{
    struct buf folder cleanup(buf_fini) = {};
    struct curvine_attr attr;
    put(&folder, "%s/%s/", c->x->gateway->root, c->bucket);
    must(hub_repository_folder(&c->repository, &folder));
    *ret = arena_copy(&c->x->arena, text_in(&folder));
    const int r = stat_place(c, *ret, &attr);
    if (r == -ENOENT)
        return hub_refuse(c, 404, "RepoNotFound",
                          "'%s' has no %s: check the name, and that cv mount lists hf:// there and allows it",
                          c->bucket, c->repository.name);
    return r;
}

int hub_find_commit(struct hub_call *c)
{
    struct curvine_attr attr;
    const char *folder;
    int r = hub_find_repository(c, &folder);
    if (r < 0)
        return r;
    r = find_revision(c, folder);
    const char *snapshot = arena_printf(&c->x->arena, "%s/snapshots/%s", folder, c->commit);
    r = r ?: stat_place(c, snapshot, &attr);
    if (r == -ENOENT)
        return hub_refuse(c, 404, "RevisionNotFound", "%s has no revision '%s'", c->repository.name, c->revision);
    c->snapshot = r == 0 ? snapshot : NULL;
    return r;
}

int hub_place(struct hub_call *c, const char *path, const char **ret)
{
    if (*path && files_path_fault(text_of(path)))
        return -ENOENT;
    *ret = arena_printf(&c->x->arena, "%s%s%s", c->snapshot, *path ? "/" : "", path);
    return 0;
}

int hub_look_up(struct hub_call *c, const char *path, struct curvine_attr *ret)
{
    const char *place;
    const int r = hub_place(c, path, &place);
    return r < 0 ? r : stat_place(c, place, ret);
}

/* Finds the id of a file's content. Clients keep one file for each id. A folder that is no attachment of hf:// has no
 * digests. */
int hub_content_id(struct hub_call *c, const struct curvine_attr *attr, const char *tag, const char **ret)
{
    char *record = NULL;
    const int r = tag ? 0 : account_record(c->x->account, attr, &c->x->arena, &record);
    if (r < 0)
        return r;
    const struct text id = text_of(tag ?: record);
    *ret = hub_is_digest(id, HUB_SHA256_DIGITS) || hub_is_digest(id, HUB_COMMIT_DIGITS)
               ? id.p
               : arena_printf(&c->x->arena, "%" PRIx64 "-%" PRIx64, attr->inode, attr->version);
    return 0;
}
