/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens an hf:// store, a view of the Hugging Face Hub, and defines its table of operations (hub.h).
 *
 * A commit costs up to four requests to the Hub's API, and one more for each 1,000 files. A file costs one request to
 * /resolve/ for each worker that fetches it.
 *
 * A new commit downloads only the files that have changed. Workers copy the others from the cache of the last four
 * commits that had them.
 */
#include "ufs/hub/hub.h"

#include <errno.h>

#include "ufs/ufs_text.h"
#include "attachment/attachment_commit.h"

#define USUAL_ENDPOINT "https://huggingface.co"

static int take_endpoint(struct ufs *u, struct hub *h, char *message, size_t size)
{
    const char *endpoint = *ufs_param(u, "endpoint") ? ufs_param(u, "endpoint") : USUAL_ENDPOINT;
    const char *token = ufs_param(u, "token");
    const bool has_scheme = ufs_begins(endpoint, "https://") || ufs_begins(endpoint, "http://");
    const char *host = has_scheme ? strchr(endpoint, ':') + strlen("://") : "";
    if (!*host || *host == '/' || !ufs_is_word(endpoint) || strpbrk(endpoint, "@?#"))
        return ufs_refuse(message, size, "endpoint: expected https://HOST[:PORT][/PATH], without a password or query");
    if (*token && !ufs_is_word(token))
        return ufs_refuse(message, size, "token: expected one word, such as hf_...");
    size_t n = strlen(endpoint);
    while (endpoint[n - 1] == '/')
        n--;
    ufs_print(&h->base, "%.*s/", (int)n, endpoint);
    h->origin_n = (size_t)(strchrnul(host, '/') - endpoint) + 1;
    if (*token)
        ufs_print(&h->authorization, "authorization: Bearer %s", token);
    return 0;
}

/* Parses [datasets/]ORG/NAME[@REVISION], which may be empty. */
static int take_repository(struct ufs *u, struct hub *h, char *message, size_t size)
{
    const struct text all = {u->root, (uint32_t)strlen(u->root) - 1};
    const struct text name = {all.p, min((uint32_t)strcspn(all.p, "@"), all.n)};
    const struct text revision = name.n < all.n ? (struct text){all.p + name.n + 1, all.n - name.n - 1} : TEXT("main");
    const struct text given = text_of(ufs_param(u, ATTACHMENT_COMMIT));
    if (!all.n)
        return given.n ? ufs_refuse(message, size, "commit needs one repository: hf://ORG/NAME") : 0;
    if (!hub_repository_parse(name, &h->repository) || !revision.n || *revision.p == '.')
        return ufs_refuse(message, size,
                          "expected hf://ORG/NAME[@REVISION], hf://datasets/ORG/NAME[@REVISION] or hf://");
    if (!hub_repository_is_allowed(&h->repository, ufs_param(u, "allow")))
        return ufs_refuse(message, size, "the parameter allow does not name this repository");
    const struct text commit = hub_is_digest(revision, HUB_COMMIT_DIGITS) ? revision : given;
    if (given.n && (!hub_is_digest(given, HUB_COMMIT_DIGITS) || !text_equal(given, commit)))
        return ufs_refuse(message, size, "commit: expected 40 hex digits, and no other commit in the URI");
    memcpy(h->commit, commit.p, commit.n);
    ufs_print(&h->revision, TEXT_FMT, TEXT_ARG(revision));
    return 0;
}

static void hub_close(struct ufs *u)
{
    struct hub *h = u->impl;
    assert(list_empty(&h->resolving) && list_empty(&h->listing));
    if (h->pool)
        ufs_http_close(h->pool, NULL, NULL);
    hub_forget_links(h);
    hub_forget_trees(h);
    ufs_wipe(&h->authorization);
    buf_fini(&h->base);
    buf_fini(&h->revision);
    free(h);
}

static int hub_open(struct ufs *u, struct text authority, char *message, size_t size)
{
    struct hub *h = u->impl = calloc(1, sizeof(*h));
    if (!h)
        return -ENOMEM;
    list_init(&h->resolving);
    list_init(&h->links);
    list_init(&h->listing);
    list_init(&h->trees);
    u->abilities = UFS_HAS_TREE | UFS_CHECKS_FIRST;
    int r = take_endpoint(u, h, message, size);
    r = r ?: take_repository(u, h, message, size);
    r = r ?: web_open(u, &h->pool, message, size);
    if (r < 0)
        hub_close(u);
    return r;
}

const struct ufs_ops ufs_hub_ops = {
    .scheme = "hub",
    .open = hub_open,
    .close = hub_close,
    .check = hub_check,
    .stat = hub_stat,
    .list = ufs_tree_list,
    .read_level = hub_read_level,
    .directory = hub_directory,
    .get = hub_get,
    .cancel = web_job_cancel,
};
