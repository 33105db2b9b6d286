/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves revisions, and lists and looks up files, through the Hugging Face Hub's API. A file's ETag is its SHA-256,
 * or for a small file its id in git. */
#include <jansson.h>
#include <stdio.h>

#include "base/error.h"
#include "ufs/hub/hub.h"
#include "ufs/ufs_text.h"
#include "attachment/attachment_commit.h"

#define PAGES_MAX 10000 /* the most pages of one directory; only a server whose pages repeat has more */
/* A lookup advances a commit's recursive listing by at least this many pages, before it lists only its own directory
 * instead (follow_tree()). */
#define RUN_MIN 4u
#define RUN_MAX 16u
#define NO_HUB  "the answer is not that of a Hub: check the parameter endpoint"

static const struct ufs_entry directory = {.type = UFS_DIRECTORY},
                              final = {.type = UFS_DIRECTORY, .identity.etag = FINAL_ETAG};

static bool retries(struct hub_job *j)
{
    return web_is_passing(&j->web.http) && web_job_retry(&j->web);
}

static json_t *document_of(const struct hub_job *j)
{
    return json_loadb(ufs_string(&j->web.response), j->web.response.n, 0, NULL);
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

static void end_with_message(struct hub_job *j, int result, const char *why)
{
    struct ufs_op *op = j->web.op;
    snprintf(op->message, sizeof(op->message), "%.150s: %s", op->ufs->uri, why);
    web_job_end(&j->web, result);
}

bool hub_job_lacks_commit(struct hub_job *j)
{
    if (j->key.part != HUB_CONTENT || j->key.revision.n)
        return false;
    end_with_message(j, -EINVAL, "a branch can move meanwhile: name a commit after the @, or attach it first");
    return true;
}

/* ---- revisions ---- */

/* Requests the commit of a revision ("": the default branch). The query's `expand` leaves out the names of all
 * files. */
static void request_revision(struct hub_job *j, struct text revision, void (*then)(struct hub_job *, int))
{
    struct buf name cleanup(buf_fini) = {};
    ufs_print(&name, TEXT_FMT, TEXT_ARG(revision));
    name.p[url_decode((char *)name.p, name.n)] = '\0';
    hub_job_address(j, HUB_API);
    ufs_print(&j->url, "%s", revision.n ? "/revision/" : "");
    ufs_print_encoded(&j->url, ufs_string(&name), false);
    ufs_print(&j->url, "?expand=sha&expand=gated");
    hub_job_send(j, UFS_HEAD, then);
}

void hub_resolve_ref(struct hub_job *j, void (*then)(struct hub_job *, int))
{
    request_revision(j, j->key.revision, then);
}

bool hub_take_commit(struct hub_job *j, int r)
{
    if (retries(j))
        return false;
    json_t *response cleanup(json_decrefp) = r == 0 ? document_of(j) : NULL;
    const struct text commit = member(response, "sha");
    if (r < 0)
        web_job_end(&j->web, r);
    else if (!hub_is_digest(commit, HUB_COMMIT_DIGITS))
        hub_job_fail(j, -CV_UFS_FAILED, NO_HUB);
    else if (j->key.part == HUB_CONTENT && j->key.revision.n && !text_equal(commit, j->key.revision))
        hub_job_fail(j, -CV_UFS_FAILED, "the server has answered with another commit");
    else {
        memcpy(j->commit, commit.p, commit.n);
        hub_tree_make(hub_of(j), &j->key.repository, commit);
        j->gated = member(response, "gated").n || json_is_true(json_object_get(response, "gated"));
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

/* Returns the directory whose entries the job reads: "" or without a final slash. */
static struct text directory_of(const struct hub_job *j)
{
    const struct text path = j->key.path;
    const char *slash = j->level ? path.p + path.n : memrchr(path.p, '/', path.n);
    return (struct text){path.p, slash ? (uint32_t)(slash - path.p) : 0};
}

/* Parses one item of a listing. The Hub hides the SHA-256 of a gated file from those who may not read it. Returns
 * false if the item is no entry of that directory. */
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
    if (r < 0) /* fail, or the directory would be cached as empty for ever */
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

static void request_page(struct hub_job *j)
{
    const struct text in = directory_of(j);
    j->step = request_page;
    hub_job_address(j, HUB_API);
    ufs_print(&j->url, "/tree/" TEXT_FMT "%s", TEXT_ARG(j->key.revision), in.n ? "/" : "");
    if (url_encode(in, false, &j->url) < 0)
        return web_job_end(&j->web, -ENOMEM);
    ufs_print(&j->url, "%s", ufs_string(&j->query));
    hub_job_send(j, UFS_LIST, on_page);
}

/* ---- the recursive listing of a commit ---- */

static int add_page(struct hub_tree *t, const json_t *page)
{
    int r = json_is_array(page) && t->pages < PAGES_MAX ? 0 : -CV_BAD_MESSAGE;
    for (size_t i = 0; r == 0 && i < json_array_size(page); i++) {
        const json_t *item = json_array_get(page, i);
        const struct text path = member(item, "path");
        const char *slash = memrchr(path.p, '/', path.n);
        struct ufs_entry e;
        struct text name;
        r = parse_entry(item, (struct text){path.p, slash ? (uint32_t)(slash - path.p) : 0}, &name, &e)
                ? hub_tree_add(t, path, &e)
                : -CV_BAD_MESSAGE;
    }
    return r;
}

/* Handles a page of a commit's recursive listing. If the server cannot list recursively, the directories are listed one
 * by one. A 404 here does not show that the wanted file is missing. */
static void on_tree_page(struct hub_job *j, int r)
{
    const struct ufs_http_request *q = &j->web.http;
    const bool is_busy = web_is_passing(q) && (q->result < 0 || q->status == 429 || j->web.attempts < 2);
    struct hub_tree *t = hub_tree_find(hub_of(j), &j->key.repository, j->key.revision);
    if (is_busy && web_job_retry(&j->web))
        return;
    if (is_busy || r == -EACCES)
        return web_job_end(&j->web, r);
    json_t *page cleanup(json_decrefp) = r == 0 ? document_of(j) : NULL;
    if (r == 0 && !t && !j->pages_seen)
        t = hub_tree_make(hub_of(j), &j->key.repository, j->key.revision);
    if (!t) {
        j->step = request_page;
    } else if (t->state == HUB_TREE_PARTIAL &&
               t->pages == j->pages_seen) { /* the counts differ if the cached listing was evicted during the request */
        add_page(t, page) < 0 ? hub_tree_give_up(t) : hub_tree_end_page(hub_of(j), t, ufs_text(&j->next_query));
    }
    hub_job_wake(j, 0);
}

/* Fills the job's result from a commit's cached listing. If that shows the directory as empty, requests the directory
 * itself: Git has no empty directories, so the server did not really list recursively. */
static void respond_from_tree(struct hub_job *j, const struct hub_tree *t)
{
    struct hub_entry *const *entries;
    const size_t n = hub_tree_directory(t, directory_of(j), &entries);
    int r = 0;
    if (!n && directory_of(j).n)
        return request_page(j);
    for (size_t i = 0; r == 0 && i < n; i++) {
        struct ufs_entry e =
            *entries[i]->id ? (struct ufs_entry){.type = UFS_FILE, .identity.size = entries[i]->size} : final;
        if (*entries[i]->id)
            memcpy(e.identity.etag, entries[i]->id, sizeof(entries[i]->id));
        if (j->level)
            r = ufs_level_add(j->level, text_of(entries[i]->path + entries[i]->name_at), &e);
        else if (text_equal(text_of(entries[i]->path), j->key.path))
            return end_with(j, &e);
    }
    if (j->level)
        ufs_level_sort(j->level);
    web_job_end(&j->web, j->level ? r : -ENOENT);
}

static struct hub_job *lister_for(const struct hub_job *j)
{
    list_for_each (e, &hub_of(j)->listing) {
        struct hub_job *other = list_entry(e, struct hub_job, link);
        if (text_equal(other->key.revision, j->key.revision) &&
            strcmp(other->key.repository.name, j->key.repository.name) == 0)
            return other;
    }
    return NULL;
}

/* Serves a job that needs one directory from the commit's recursive listing. Each such job advances that listing by
 * some pages. If that does not finish it, the job requests its own directory. So one file of a huge data set costs few
 * requests, and all its directories cost little more than the recursive listing. */
static void follow_tree(struct hub_job *j)
{
    struct hub_tree *t = hub_tree_find(hub_of(j), &j->key.repository, j->key.revision);
    struct hub_job *lister = lister_for(j);
    const uint32_t pages = t ? t->pages : 0;
    j->step = follow_tree;
    if (t && t->state == HUB_TREE_WHOLE)
        return respond_from_tree(j, t);
    if (!j->has_begun)
        j->last_page = pages + max(t ? t->run : 0, RUN_MIN);
    else if (pages > j->pages_seen)
        web_job_progress(&j->web);
    const bool was_forgotten = j->has_begun && pages < j->pages_seen;
    j->has_begun = true;
    j->pages_seen = pages;
    if (t && pages >= j->last_page)
        t->run = min(2 * max(t->run, RUN_MIN), RUN_MAX);
    if (was_forgotten || pages >= j->last_page || (t && t->state == HUB_TREE_GIVEN_UP) ||
        (lister && !hub_job_wait_for(j, lister)))
        return request_page(j);
    if (lister)
        return;
    list_push_back(&hub_of(j)->listing, &j->link);
    hub_job_address(j, HUB_API);
    ufs_print(&j->url, "/tree/" TEXT_FMT "%s", TEXT_ARG(j->key.revision),
              t ? ufs_string(&t->query) : "?recursive=true");
    hub_job_send(j, UFS_LIST, on_tree_page);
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
    case HUB_RECORD: return hub_stat_record(j);
    case HUB_RECORDS:
    case HUB_TOP:
    case HUB_REFS:
    case HUB_SNAPSHOTS: return end_with(j, &directory);
    default: break;
    }
    if (j->key.path.n)
        return follow_tree(j);
    if (j->key.part == HUB_CONTENT && hub_tree_find(hub_of(j), &j->key.repository, j->key.revision))
        return end_with(j, &final);
    hub_resolve_ref(j, on_revision);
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
        return follow_tree(j);
    if (j->key.part != HUB_REPOSITORY)
        return end_with_message(j, -EOPNOTSUPP, "only a commit can be listed: name one, as in hf://ORG/NAME@COMMIT");
    const int r = ufs_level_add(j->level, TEXT("refs"), &directory);
    web_job_end(&j->web, r ?: ufs_level_add(j->level, TEXT("snapshots"), &directory));
}

void hub_read_level(struct ufs *u, struct ufs_op *op, struct ufs_level *l)
{
    hub_job_start(op, text_of(l->directory), list_key)->level = l;
}

/* ---- the check ---- */

/* Handles the response to the access check. A 404 counts as success, since a mirror need not support the check. */
static void on_access(struct hub_job *j, int r)
{
    if (!retries(j))
        web_job_end(&j->web, r == -ENOENT ? 0 : r);
}

/* Anybody may list a gated repository, so a separate request checks the access to its files. */
static void request_access(struct hub_job *j)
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
    j->step = request_access;
    j->gated ? hub_job_wake(j, 0) : web_job_end(&j->web, 0);
}

/* Handles the response to whoami, which checks that the Hub is reachable. Only a refusal of our token, or a fault, is
 * an error. */
static void on_whoami(struct hub_job *j, int r)
{
    const int status = j->web.http.status;
    if (!retries(j))
        web_job_end(&j->web, status == 403 || r == -ENOENT || (status == 401 && !hub_of(j)->authorization.n) ? 0 : r);
}

static void check_store(struct hub_job *j)
{
    const struct hub *h = hub_of(j);
    if (j->key.part == HUB_CONTENT)
        return request_revision(j, j->key.revision.n ? j->key.revision : ufs_text(&h->revision), on_checked_revision);
    j->url.n = 0;
    ufs_print(&j->url, "%sapi/whoami-v2", ufs_string(&h->base));
    hub_job_send(j, UFS_HEAD, on_whoami);
}

void hub_check(struct ufs *u, struct ufs_op *op)
{
    hub_job_start(op, TEXT(""), check_store);
}
