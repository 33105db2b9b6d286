/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves the hf:// names of models and data sets to paths of the namespace, for jobs (models.h). */
#include "cli/jobs/models.h"

#include <fcntl.h>
#include <strings.h>
#include <sys/stat.h>

#include "attachment/attachment_commit.h"
#include "base/error.h"
#include "cli/mount/mount.h"
#include "cli/rpc/connect.h"
#include "client/tree/client_listing.h"
#include "client/urls/url_route.h"
#include "ufs/hub/hub_key.h"
#include "ufs/ufs_text.h"

#define SCHEME "hf://"

struct model {
    struct hub_repository repository;
    struct text revision; /* the revision after '@' in the hf:// name; empty: none was named */
    struct text path;     /* the path inside the repository, with a leading slash; may be empty */
};

bool model_is_name(const char *argument)
{
    return strncasecmp(argument, SCHEME, strlen(SCHEME)) == 0 && argument[strlen(SCHEME)];
}

static uint32_t span_to(struct text t, uint32_t at, const char *ends)
{
    while (at < t.n && !strchr(ends, t.p[at]))
        at++;
    return at;
}

/* Parses the hf:// name of a model. With has_path, as for an argument, a path may follow the revision, so a slash in
 * the revision is written "%2F". In the URI of an attachment no path follows. */
static bool parse(struct text uri, bool has_path, struct model *ret)
{
    if (uri.n <= strlen(SCHEME) || strncasecmp(uri.p, SCHEME, strlen(SCHEME)) != 0)
        return false;
    const struct text t = {uri.p + strlen(SCHEME), uri.n - (uint32_t)strlen(SCHEME) - (uri.p[uri.n - 1] == '/')};
    const uint32_t kind_n = (uint32_t)strlen(HUB_DATASET_PREFIX);
    uint32_t name_n = span_to(t, t.n > kind_n && memcmp(t.p, HUB_DATASET_PREFIX, kind_n) == 0 ? kind_n : 0, "/@");
    if (name_n < t.n && t.p[name_n] == '/')
        name_n = span_to(t, name_n + 1, "/@");
    const bool has_revision = name_n < t.n && t.p[name_n] == '@';
    const uint32_t end = !has_revision ? name_n : has_path ? span_to(t, name_n, "/") : t.n;
    ret->revision = (struct text){t.p + name_n + has_revision, end - name_n - has_revision};
    ret->path = (struct text){t.p + end, t.n - end};
    return hub_repository_parse((struct text){t.p, name_n}, &ret->repository);
}

static struct text revision_of(const struct model *m)
{
    return m->revision.n ? m->revision : TEXT("main");
}

static bool is_whole_hub(const struct rec_attachment *a)
{
    return a->uri.n == strlen(SCHEME) && strncasecmp(a->uri.p, SCHEME, a->uri.n) == 0;
}

/* Ranks an attachment as the source of a model. Returns 0 if the attachment does not have the model. An attachment of
 * this one repository ranks above one of the whole hub (hf://). */
static int rank_of(const struct rec_attachment *a, const struct model *m)
{
    struct buf allowed cleanup(buf_fini) = {};
    struct model its;
    ufs_print(&allowed, TEXT_FMT, TEXT_ARG(attachment_stored_value(a, "allow")));
    if (is_whole_hub(a))
        return hub_repository_is_allowed(&m->repository, ufs_string(&allowed));
    if (!parse(a->uri, false, &its) || its.repository.dataset != m->repository.dataset ||
        strcmp(its.repository.name, m->repository.name) != 0)
        return 0;
    return 2 * (text_equal(revision_of(&its), revision_of(m)) ||
                text_equal(attachment_stored_value(a, ATTACHMENT_COMMIT), revision_of(m)));
}

/* Fetches the attachments once for all arguments. */
static int list_attachments(struct job_order *o)
{
    if (o->hub.cv)
        return CLI_OK;
    const int status = cli_connect(o->cli, &o->hub.cv);
    const int r = status == CLI_OK ? cli_attachment_list(o->hub.cv, &o->hub.body, &o->hub.list) : 0;
    return r < 0 ? cli_fail(o->cli, r, NULL, "list what is attached") : status;
}

static int find_attachment(struct job_order *o, const char *argument, const struct model *m, struct rec_attachment *ret)
{
    int best = 0, count = 0;
    rec_for_each (attachment, a, &o->hub.list.attachments) {
        const int rank = a.freeze.state ? 0 : rank_of(&a, m);
        count = rank > best ? 1 : count + (rank == best);
        if (rank > best)
            *ret = a;
        best = max(best, rank);
    }
    if (!best)
        return cli_usage(o->cli, "no attachment has '%s' (cv mount lists them); attach it first: cv mount hf:// :/hub",
                         argument);
    return count > 1 ? cli_usage(o->cli, "'%s' may mean several stores: give its path, as cv mount lists it", argument)
                     : CLI_OK;
}

/* Resolves a revision to its commit. Then looks up the commit's directory, since the repository's folder shows a commit
 * only after a lookup. */
static int resolve_revision(struct job_order *o, const char *folder, struct text revision,
                            char commit[HUB_COMMIT_DIGITS + 1])
{
    struct buf path cleanup(buf_fini) = {};
    struct curvine_file *ref = NULL;
    struct curvine_attr attr;
    int64_t r = 0;
    snprintf(commit, HUB_COMMIT_DIGITS + 1, TEXT_FMT, TEXT_ARG(revision));
    if (!hub_is_digest(revision, HUB_COMMIT_DIGITS)) {
        ufs_print(&path, "%s/refs/" TEXT_FMT, folder, TEXT_ARG(revision));
        memset(commit, 0, HUB_COMMIT_DIGITS + 1);
        r = curvine_file_open(o->hub.cv, ufs_string(&path), O_RDONLY, 0, &ref)
                ?: curvine_pread(ref, commit, HUB_COMMIT_DIGITS, 0);
        curvine_file_close(ref);
    }
    path.n = 0;
    ufs_print(&path, "%s/snapshots/%s", folder, commit);
    r = r < 0                                               ? r
        : hub_is_digest(text_of(commit), HUB_COMMIT_DIGITS) ? curvine_stat(o->hub.cv, ufs_string(&path), 0, &attr)
                                                            : -ENOENT;
    return r < 0 ? cli_fail(o->cli, (int)r, "check the name and the revision; cv mount shows whether the Hub answers",
                            "find the revision " TEXT_FMT " of :%s", TEXT_ARG(revision), folder)
                 : CLI_OK;
}

/* Reads the Hub's record of the commit into the cache, because a gateway needs it. The record is no part of the model,
 * so a failure is ignored. */
static void fetch_record(struct job_order *o, struct text top, const char *folder, const char *commit)
{
    struct buf path cleanup(buf_fini) = {};
    struct curvine_file *record = NULL;
    ufs_print(&path, TEXT_FMT "/" HUB_RECORDS_FOLDER "/%s@%s", TEXT_ARG(top), folder, commit);
    if (curvine_file_open(o->hub.cv, ufs_string(&path), O_RDONLY, 0, &record) < 0)
        return;
    void *bytes cleanup(freep) = malloc(curvine_file_size(record));
    if (bytes)
        (void)curvine_pread(record, bytes, curvine_file_size(record), 0);
    curvine_file_close(record);
}

static bool frees_or_unpins(const struct job_order *o)
{
    return o->job.kind == JOB_FREE || o->job.kind == JOB_UNPIN;
}

/* Without a revision or a path in the argument, cv free and cv unpin cover all commits of the model. The branch main
 * may have moved since the model was loaded. */
int model_add(struct job_order *o, const char *argument)
{
    struct buf path cleanup(buf_fini) = {}, folder cleanup(buf_fini) = {};
    struct rec_attachment a = {};
    struct model m;
    struct curvine_place place;
    char commit[HUB_COMMIT_DIGITS + 1];
    int status = list_attachments(o);
    if (status != CLI_OK)
        return status;
    if (buf_append(&o->hub.numbers, &o->paths.count, sizeof(uint32_t)) < 0)
        return cli_fail(o->cli, -ENOMEM, NULL, "%s", argument);
    o->job.flags |= JOB_RECURSIVE;
    /* An argument that is an attachment's URI means that attachment. This works even if its revision has slashes, or
     * its name has no organization. */
    if (url_route(&o->hub.list.attachments, NULL, argument, &place) > CURVINE_ROUTE_STORE)
        return job_order_add_path(o, place.path);
    if (!parse(text_of(argument), true, &m))
        return cli_usage(o->cli, "'%s': expected hf://ORG/NAME[@REVISION] or hf://datasets/ORG/NAME[@REVISION]",
                         argument);
    if ((status = find_attachment(o, argument, &m, &a)) != CLI_OK)
        return status;
    ufs_print(&path, TEXT_FMT, TEXT_ARG(a.path));
    if (is_whole_hub(&a)) {
        if (hub_repository_folder(&m.repository, &folder) < 0)
            return cli_fail(o->cli, -ENOMEM, NULL, "%s", argument);
        ufs_print(&path, "/%s", ufs_string(&folder));
        if (frees_or_unpins(o) && !m.revision.n && !m.path.n)
            return job_order_add_path(o, (char *)path.p);
        if ((status = resolve_revision(o, ufs_string(&path), revision_of(&m), commit)) != CLI_OK)
            return status;
        ufs_print(&path, "/snapshots/%s", commit);
        if (!o->check && (o->job.kind == JOB_LOAD || o->job.kind == JOB_PIN))
            fetch_record(o, a.path, ufs_string(&folder), commit);
    }
    ufs_print(&path, TEXT_FMT, TEXT_ARG(m.path));
    return job_order_add_path(o, (char *)path.p);
}

/* A path that cannot be found is skipped here, because the job itself reports it. */
int model_check_others(struct job_order *o)
{
    const uint32_t *models = (const void *)o->hub.numbers.p;
    const size_t count = o->hub.numbers.n / sizeof(*models);
    struct text paths = o->spec.paths;
    char path[JOB_PATH_SIZE] = "";
    if (!count || cli_flag(o->cli, "recursive"))
        return CLI_OK;
    for (uint32_t number = 0, passed = 0; job_paths_next(&paths, path) > 0; number++) {
        struct curvine_attr attr;
        if (passed < count && models[passed] == number)
            passed++;
        else if (curvine_stat(o->hub.cv, path, 0, &attr) == 0 && S_ISDIR(attr.mode))
            return cli_fail(o->cli, -EISDIR, "add -r for everything in it", ":%s", path);
    }
    return CLI_OK;
}

static bool has_commit(struct curvine *cv, const char *folder)
{
    struct buf path cleanup(buf_fini) = {};
    struct curvine_attr attr;
    ufs_print(&path, "%s/snapshots", folder);
    if (curvine_stat(cv, ufs_string(&path), 0, &attr) < 0)
        return false;
    struct client_listing l cleanup(client_listing_fini) = {.cv = cv, .inode = attr.inode};
    return client_listing_next(&l) > 0;
}

int model_fill_folder(struct job_order *o, const char *path)
{
    struct buf folder cleanup(buf_fini) = {};
    char commit[HUB_COMMIT_DIGITS + 1];
    if (frees_or_unpins(o) || !(strstr(path, "/models--") || strstr(path, "/datasets--")))
        return CLI_OK;
    const int status = list_attachments(o);
    if (status != CLI_OK)
        return status;
    rec_for_each (attachment, a, &o->hub.list.attachments) {
        if (!is_whole_hub(&a) || strncmp(path, a.path.p, a.path.n) != 0 || path[a.path.n] != '/')
            continue;
        const char *key = path + a.path.n + 1;
        const enum hub_part part = hub_key_parse(text_of(key)).part;
        ufs_print(&folder, "%.*s", (int)(strchrnul(key, '/') - path), path);
        if ((part == HUB_REPOSITORY || part == HUB_SNAPSHOTS) && !has_commit(o->hub.cv, ufs_string(&folder)))
            return resolve_revision(o, ufs_string(&folder), TEXT("main"), commit);
    }
    return CLI_OK;
}
