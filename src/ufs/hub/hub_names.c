/* SPDX-License-Identifier: Apache-2.0 */
/* Revisions and directories, from the Hub's API. The identity of a file is its SHA-256, or its id in git if it is a small one. */
#include <jansson.h>
#include <stdio.h>

#include "base/error.h"
#include "ufs/hub/hub.h"
#include "ufs/ufs_text.h"
#include "attachment/attachment_commit.h"

#define PAGES_MAX 10000 /* of one directory: only a server that goes in circles has more */
#define NO_HUB    "the answer is not that of a Hub: check the parameter endpoint"

static const struct ufs_entry directory = {.type = UFS_DIRECTORY},
                              final = {.type = UFS_DIRECTORY, .identity.etag = FINAL_ETAG};

static bool retries(struct hub_job *j)
{
    return web_is_passing(&j->web.http) && web_job_retry(&j->web);
}

static json_t *document_of(const struct hub_job *j)
{
    return json_loadb(ufs_string(&j->web.answer), j->web.answer.n, 0, NULL);
}

static struct text member(const json_t *object, const char *name)
{
    const json_t *value = json_object_get(object, name);
    return json_is_string(value) ? (struct text){json_string_value(value), (uint32_t)json_string_length(value)}
                                 : TEXT("");
}

static void end_with(struct hub_job *j, const struct ufs_entry *e)
{
    j->web.op->entry = *e;
    web_job_end(&j->web, 0);
}

static void end_in_words(struct hub_job *j, int result, const char *why)
{
    struct ufs_op *op = j->web.op;
    snprintf(op->message, sizeof(op->message), "%.150s: %s", op->ufs->uri, why);
    web_job_end(&j->web, result);
}

bool hub_job_lacks_commit(struct hub_job *j)
{
    if (j->key.part != HUB_CONTENT || j->key.revision.n)
        return false;
    end_in_words(j, -EINVAL, "a branch can move meanwhile: name a commit after the @, or attach it first");
    return true;
}

/* ---- revisions ---- */

/* revision "": the default branch. expand leaves out the names of all files. */
static void ask_revision(struct hub_job *j, struct text revision, void (*then)(struct hub_job *, int))
{
    struct buf name cleanup(buf_fini) = {0};
    ufs_print(&name, TEXT_FMT, TEXT_ARG(revision));
    name.p[url_decode((char *)name.p, name.n)] = '\0';
    hub_job_address(j, HUB_API);
    ufs_print(&j->url, "%s", revision.n ? "/revision/" : "");
    ufs_print_encoded(&j->url, ufs_string(&name), false);
    ufs_print(&j->url, "?expand=sha&expand=gated");
    hub_job_send(j, UFS_HEAD, then);
}

void hub_ask_ref(struct hub_job *j, void (*then)(struct hub_job *, int))
{
    ask_revision(j, j->key.revision, then);
}

bool hub_take_commit(struct hub_job *j, int r)
{
    if (retries(j))
        return false;
    json_t *answer cleanup(json_decrefp) = r == 0 ? document_of(j) : NULL;
    const struct text commit = member(answer, "sha");
    if (r < 0)
        web_job_end(&j->web, r);
    else if (!hub_is_digest(commit, HUB_COMMIT_DIGITS))
        hub_job_fail(j, -CV_UFS_FAILED, NO_HUB);
    else if (j->key.part == HUB_CONTENT && j->key.revision.n && !text_equal(commit, j->key.revision))
        hub_job_fail(j, -CV_UFS_FAILED, "the server has answered with another commit");
    else {
        memcpy(j->commit, commit.p, commit.n);
        j->gated = member(answer, "gated").n || json_is_true(json_object_get(answer, "gated"));
        return true;
    }
    return false;
}

static void on_revision(struct hub_job *j, int r)
{
    struct ufs_entry ref = {.type = UFS_FILE, .identity.size = HUB_COMMIT_DIGITS};
    if (!hub_take_commit(j, r))
        return;
    memcpy(ref.identity.etag, j->commit, sizeof(j->commit));
    end_with(j, j->key.part == HUB_REF ? &ref : &final);
}

/* ---- directories of a commit ---- */

/* The directory whose entries the job reads: "" or without a final slash. */
static struct text directory_of(const struct hub_job *j)
{
    const struct text path = j->key.path;
    const char *slash = j->level ? path.p + path.n : memrchr(path.p, '/', path.n);
    return (struct text){path.p, slash ? (uint32_t)(slash - path.p) : 0};
}

/* The Hub hides the SHA-256 of a gated file from those who may not read it. False: it is no entry of that directory. */
static bool parse_entry(const json_t *item, struct text in, struct text *ret_name, struct ufs_entry *ret)
{
    const struct text path = member(item, "path"), sha256 = member(json_object_get(item, "lfs"), "oid");
    const struct text id = hub_is_digest(sha256, HUB_SHA256_DIGITS) ? sha256 : member(item, "oid");
    const json_t *size = json_object_get(item, "size");
    const uint32_t at = in.n + (in.n > 0);
    if (path.n <= at || memcmp(path.p, in.p, in.n) != 0 || (at && path.p[in.n] != '/') ||
        memchr(path.p + at, '/', path.n - at))
        return false;
    *ret_name = (struct text){path.p + at, path.n - at};
    *ret = final;
    if (text_equal(member(item, "type"), TEXT("directory")))
        return true;
    if (!json_is_integer(size) || json_integer_value(size) < 0 ||
        !(hub_is_digest(id, HUB_SHA256_DIGITS) || hub_is_digest(id, HUB_COMMIT_DIGITS)))
        return false;
    *ret = (struct ufs_entry){.type = UFS_FILE, .identity.size = (uint64_t)json_integer_value(size)};
    memcpy(ret->identity.etag, id.p, id.n);
    return true;
}

static void on_page(struct hub_job *j, int r)
{
    if (retries(j))
        return;
    if (r < 0) /* a directory that is not found must not count as empty for ever */
        return web_job_end(&j->web, r == -ENOENT && j->level ? -CV_UFS_FAILED : r);
    json_t *page cleanup(json_decrefp) = document_of(j);
    if (!json_is_array(page) || ++j->pages > PAGES_MAX)
        return hub_job_fail(j, -CV_UFS_FAILED, NO_HUB);
    for (size_t i = 0; i < json_array_size(page); i++) {
        const json_t *item = json_array_get(page, i);
        struct ufs_entry e;
        struct text name;
        if (!parse_entry(item, directory_of(j), &name, &e))
            return hub_job_fail(j, -CV_UFS_FAILED, NO_HUB);
        if (!j->level && text_equal(member(item, "path"), j->key.path))
            return end_with(j, &e);
        if (j->level && (r = ufs_level_add(j->level, name, &e)) < 0)
            return web_job_end(&j->web, r);
    }
    if (j->next_query.n) {
        j->query.n = 0;
        ufs_print(&j->query, "%s", ufs_string(&j->next_query));
        web_job_progress(&j->web);
        return hub_job_wake(j, 0);
    }
    if (j->level)
        ufs_level_sort(j->level);
    web_job_end(&j->web, j->level ? 0 : -ENOENT);
}

static void ask_page(struct hub_job *j)
{
    const struct text in = directory_of(j);
    j->step = ask_page;
    hub_job_address(j, HUB_API);
    ufs_print(&j->url, "/tree/" TEXT_FMT "%s", TEXT_ARG(j->key.revision), in.n ? "/" : "");
    if (url_encode(in, false, &j->url) < 0)
        return web_job_end(&j->web, -ENOMEM);
    ufs_print(&j->url, "%s", ufs_string(&j->query));
    hub_job_send(j, UFS_LIST, on_page);
}

/* ---- operations ---- */

enum ufs_directory hub_directory(const struct ufs *u, struct text prefix)
{
    switch (hub_key_of(u, prefix).part) {
    case HUB_REPOSITORY:
    case HUB_CONTENT: return UFS_FINAL;
    default: return UFS_UNLISTABLE;
    }
}

static void stat_key(struct hub_job *j)
{
    if (hub_job_lacks_commit(j))
        return;
    switch (j->key.part) {
    case HUB_NOTHING: return web_job_end(&j->web, -ENOENT);
    case HUB_TOP:
    case HUB_REFS:
    case HUB_SNAPSHOTS: return end_with(j, &directory);
    default: return j->key.path.n ? ask_page(j) : hub_ask_ref(j, on_revision);
    }
}

void hub_stat(struct ufs *u, struct ufs_op *op, struct text key)
{
    hub_job_start(op, key, stat_key);
}

static void list_key(struct hub_job *j)
{
    if (hub_job_lacks_commit(j))
        return;
    if (j->key.part == HUB_CONTENT)
        return ask_page(j);
    if (j->key.part != HUB_REPOSITORY)
        return end_in_words(j, -EOPNOTSUPP, "only a commit can be listed: name one, as in hf://ORG/NAME@COMMIT");
    const int r = ufs_level_add(j->level, TEXT("refs"), &directory);
    web_job_end(&j->web, r ?: ufs_level_add(j->level, TEXT("snapshots"), &directory));
}

void hub_read_level(struct ufs *u, struct ufs_op *op, struct ufs_level *l)
{
    hub_job_start(op, text_of(l->directory), list_key)->level = l;
}

/* ---- the check ---- */

/* A mirror need not know this request. */
static void on_access(struct hub_job *j, int r)
{
    if (!retries(j))
        web_job_end(&j->web, r == -ENOENT ? 0 : r);
}

/* Anybody may list a gated repository. */
static void ask_access(struct hub_job *j)
{
    hub_job_address(j, HUB_API);
    ufs_print(&j->url, "/auth-check");
    hub_job_send(j, UFS_HEAD, on_access);
}

static void on_checked_revision(struct hub_job *j, int r)
{
    if (!hub_take_commit(j, r))
        return;
    memcpy(j->web.op->entry.identity.etag, j->commit, sizeof(j->commit));
    j->step = ask_access;
    j->gated ? hub_job_wake(j, 0) : web_job_end(&j->web, 0);
}

/* Any refusal but that of the token shows that a server is there. */
static void on_whoami(struct hub_job *j, int r)
{
    const int status = j->web.http.status;
    if (!retries(j))
        web_job_end(&j->web, status == 403 || r == -ENOENT || (status == 401 && !hub_of(j)->authorization.n) ? 0 : r);
}

static void check(struct hub_job *j)
{
    const struct hub *h = hub_of(j);
    if (j->key.part == HUB_CONTENT)
        return ask_revision(j, j->key.revision.n ? j->key.revision : ufs_text(&h->revision), on_checked_revision);
    j->url.n = 0;
    ufs_print(&j->url, "%sapi/whoami-v2", ufs_string(&h->base));
    hub_job_send(j, UFS_HEAD, on_whoami);
}

void hub_check(struct ufs *u, struct ufs_op *op)
{
    hub_job_start(op, TEXT(""), check);
}
