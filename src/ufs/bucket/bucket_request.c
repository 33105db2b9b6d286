/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the parts of a request to a bucket that are the same for all services: method, key, range, conditions and page
 * size. */
#include <inttypes.h>

#include "base/clock.h"
#include "ufs/bucket/bucket_job.h"
#include "attachment/object_growth.h"

#define PAGE_KEYS 1000

static const struct bucket_kind_row kinds[] = {
    [BUCKET_CHECK_OBJECT] = {"HEAD", UFS_HEAD}, [BUCKET_STAT_RANGE] = {"GET", UFS_GET},
    [BUCKET_CHECK] = {"GET", UFS_LIST},         [BUCKET_VERSIONING] = {"GET", UFS_LIST},
    [BUCKET_STAT] = {"HEAD", UFS_HEAD},         [BUCKET_STAT_LIST] = {"GET", UFS_LIST},
    [BUCKET_LIST] = {"GET", UFS_LIST},          [BUCKET_GET] = {"GET", UFS_GET},
};

const struct bucket_kind_row *bucket_kind_of(const struct bucket_job *j)
{
    return j->call ? &j->call->kind : &kinds[j->kind];
}

bool bucket_is_listing(const struct bucket_job *j)
{
    return !j->call && kinds[j->kind].verb == UFS_LIST;
}

bool bucket_wants_entries(const struct bucket_job *j)
{
    return j->kind == BUCKET_LIST || (j->op->seek == UFS_SEEK_DIRECTORY && j->op->each);
}

unsigned bucket_page_keys(const struct bucket_job *j)
{
    /* To see whether a directory existed at a past time, request several keys: the first ones may not have existed
     * then. */
    if (j->kind == BUCKET_STAT_LIST && j->op->as_of_ns)
        return j->token ? PAGE_KEYS : PAGE_KEYS / 50;
    return bucket_wants_entries(j) ? PAGE_KEYS : 1;
}

const char *bucket_request_bucket(const struct bucket_job *j)
{
    return j->call && j->call->bucket ? j->call->bucket : bucket_of(j)->name;
}

const char *bucket_request_version(const struct bucket_job *j)
{
    const char *version = j->op->version;
    return version && !object_grows(text_of(version)) && !j->call && !bucket_is_listing(j) ? version : "";
}

/* Chooses a version that identifies an append blob while it grows. Azure's version id suits, since every write but an
 * append changes it ("Blob versioning" in its manual). Without that id, and only with the parameter append_only, we use
 * the creation time, although Azure promises nothing about it. It has whole seconds, so a replacement within the same
 * second would look alike. So we use it only once the blob's last write or the response's date is later. */
void bucket_note_growth(const struct bucket_job *j, const struct bucket_growth *g, struct ufs_entry *e)
{
    const uint64_t seen_ns = max(e->identity.mtime_ns, (uint64_t)j->http.date_s * NS_PER_S);
    if (g->appendable && *g->version)
        snprintf(e->version, sizeof(e->version), GROWING_MARK "%s", g->version);
    else if (g->appendable && bucket_of(j)->append_only && g->created_ns && g->created_ns < seen_ns)
        snprintf(e->version, sizeof(e->version), GROWING_MARK "%" PRIu64, g->created_ns);
}

const char *bucket_request_key(const struct bucket_job *j)
{
    return j->call && j->call->key ? j->call->key : bucket_is_listing(j) ? "" : j->key;
}

void bucket_request_headers(struct bucket_job *j, const char *range)
{
    struct bucket_headers *h = &j->headers;
    /* A GET of a specific version gets no If-Match, because SeaweedFS compares that with the newest version. We compare
     * the ETag of the response anyway. */
    if (j->kind == BUCKET_GET && *j->if_match && !j->dialect->has_generations && !j->may_have_grown &&
        !*bucket_request_version(j))
        bucket_headers_add(h, "if-match: \"%s\"", j->if_match);
    if (j->kind == BUCKET_GET)
        bucket_headers_add(h, "%s: bytes=%" PRIu64 "-%" PRIu64, range, j->offset, j->offset + j->left - 1);
    if (j->kind == BUCKET_STAT_RANGE)
        bucket_headers_add(h, "%s: bytes=0-0", range);
    for (const char *line = NULL; j->call && (line = bucket_headers_next(&j->call->headers, line));)
        bucket_headers_add(h, "%s", line);
}

void bucket_request_point(struct bucket_job *j)
{
    struct ufs_http_request *q = &j->http;
    assert(j->headers.count < HTTP_HEADERS_MAX);
    q->header_count = 0;
    for (const char *line = NULL; (line = bucket_headers_next(&j->headers, line));)
        q->headers[q->header_count++] = line;
}

void bucket_job_progress(struct bucket_job *j)
{
    j->attempts = 0;
    if (j->patience_ns)
        j->keys.deadline_ns = j->op->deadline_ns = clock_ns() + j->patience_ns;
}
