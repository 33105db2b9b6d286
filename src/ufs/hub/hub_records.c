/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Presents responses of the Hub's API as files, so that a gateway can pass them on, and the workers cache them like any
 * file.
 *
 * Such a file is a *record*. The leader first needs its size, and a worker fetches it later. The API's response for a
 * commit has counters that change between those two requests, so its file has a fixed size and is padded with blanks.
 * The other records are identified by their content.
 */
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

#include "base/error.h"
#include "base/hash.h"
#include "ufs/hub/hub.h"
#include "ufs/ufs_text.h"

#define COMMIT_BYTES (128u << 10)
#define ATTEMPTS_MAX 2 /* few, because a client is waiting, and a gateway can do without a commit's record */

static bool is_of_commit(const struct hub_job *j)
{
    return hub_is_digest(j->key.revision, HUB_COMMIT_DIGITS);
}

static bool is_denial(const struct hub_job *j)
{
    return text_equal(j->key.revision, TEXT(HUB_RECORD_DENIAL));
}

static void drop_largest(json_t *record)
{
    const char *name, *largest = NULL;
    json_t *value;
    size_t most = 0;
    json_object_foreach (record, name, value) {
        const size_t n = strlen(name) + json_dumpb(value, NULL, 0, JSON_COMPACT | JSON_ENCODE_ANY);
        if (n >= most) {
            most = n;
            largest = name;
        }
    }
    json_object_del(record, largest);
}

/* Builds the content of a file below .records, which holds a response of the Hub's API for gateways. Removes the list
 * of files, which the gateway makes itself.
 * Errors: -CV_BAD_MESSAGE; -ENOMEM. */
static int take_response(const struct hub_job *j, struct buf *ret)
{
    json_t *record cleanup(json_decrefp) = json_loadb(ufs_string(&j->web.response), j->web.response.n, 0, NULL);
    if (!json_is_object(record))
        return -CV_BAD_MESSAGE;
    json_object_del(record, "siblings");
    while (is_of_commit(j) && json_dumpb(record, NULL, 0, JSON_COMPACT) > COMMIT_BYTES)
        drop_largest(record);
    char *text cleanup(freep) = json_dumps(record, JSON_COMPACT);
    return text ? buf_printf(ret, "%-*s", is_of_commit(j) ? (int)COMMIT_BYTES : 0, text) : -ENOMEM;
}

static struct ufs_entry entry_of(const struct hub_job *j, const struct buf *content)
{
    struct ufs_entry e = {.type = UFS_FILE, .identity.size = content ? content->n : COMMIT_BYTES};
    snprintf(e.identity.etag, sizeof(e.identity.etag), "record-%016" PRIx64,
             content && !is_of_commit(j) ? hash_bytes(0, ufs_string(content), content->n) : 0);
    return e;
}

/* Turns the API's response into a record's file content. Returns false if the job retries, or has ended. A 404 of
 * auth-check counts as access, since a mirror need not support it. */
static bool take_content(struct hub_job *j, int r, struct buf *ret)
{
    if (web_is_passing(&j->web.http) && j->web.attempts < ATTEMPTS_MAX && web_job_retry(&j->web))
        return false;
    if (is_denial(j))
        r = r == -EACCES ? buf_printf(ret, "%s", j->error_code[0] ? j->error_code : "Denied") : r == -ENOENT ? 0 : r;
    else if (r == 0 && (r = take_response(j, ret)) == -CV_BAD_MESSAGE)
        web_job_explain(&j->web, "", "the answer is not that of a Hub");
    if (r < 0)
        web_job_end(&j->web, r == -CV_BAD_MESSAGE || (is_of_commit(j) && r != -ENOMEM) ? -CV_UFS_FAILED : r);
    return r >= 0;
}

static void request_record(struct hub_job *j, void (*then)(struct hub_job *, int))
{
    hub_job_address(j, HUB_API);
    if (is_of_commit(j))
        ufs_print(&j->url, "/revision/" TEXT_FMT, TEXT_ARG(j->key.revision));
    else
        ufs_print(&j->url, "%s",
                  is_denial(j)                                         ? "/auth-check"
                  : text_equal(j->key.revision, TEXT(HUB_RECORD_REFS)) ? "/refs"
                                                                       : "/refs?include_prs=1");
    hub_job_send(j, UFS_HEAD, then);
}

static void on_stat(struct hub_job *j, int r)
{
    struct buf content cleanup(buf_fini) = {};
    if (!take_content(j, r, &content))
        return;
    j->web.op->entry = entry_of(j, &content);
    web_job_end(&j->web, 0);
}

void hub_stat_record(struct hub_job *j)
{
    if (!is_of_commit(j))
        return request_record(j, on_stat);
    j->web.op->entry = entry_of(j, NULL);
    web_job_end(&j->web, 0);
}

static void on_got(struct hub_job *j, int r)
{
    struct buf content cleanup(buf_fini) = {};
    const uint64_t at = j->range.offset, n = j->range.left;
    if (!take_content(j, r, &content))
        return;
    const struct ufs_entry e = entry_of(j, &content);
    const bool fits = (!*j->etag || strcmp(j->etag, e.identity.etag) == 0) && at <= content.n && n <= content.n - at;
    web_job_end(&j->web,
                fits ? web_range_give(&j->range, j->web.op, ufs_string(&content) + at, n) : -CV_STALE_IDENTITY);
}

void hub_get_record(struct hub_job *j)
{
    request_record(j, on_got);
}
