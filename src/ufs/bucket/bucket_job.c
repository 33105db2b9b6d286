/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the requests of one operation on a bucket, retries them, and interprets their responses (bucket_job.h). */
#include "ufs/bucket/bucket_job.h"

#include <assert.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "attachment/object_growth.h"

#define RESPONSE_MAX      (32u << 20) /* the largest response that is buffered; a page of a listing always fits */
#define OPTIONAL_ATTEMPTS 3

/* ---- ending ---- */

static void job_free(struct bucket_job *j)
{
    loop_timer_stop(j->op->ufs->loop, &j->timer);
    bucket_page_fini(&j->page);
    if (j->call)
        j->call->release(j->call);
    buf_fini(&j->headers.lines);
    buf_fini(&j->seen.lines);
    buf_fini(&j->url);
    ufs_wipe(&j->secret_url);
    buf_fini(&j->response);
    free(j->key);
    free(j->from);
    free(j->after);
    free(j->token);
    free(j);
}

void bucket_job_end(struct bucket_job *j, int result)
{
    assert(!j->in_flight);
    struct ufs_op *op = j->op;
    job_free(j);
    ufs_finish(op, result);
}

static void end_now(struct loop_job *job)
{
    struct bucket_job *j = container_of(job, struct bucket_job, failure);
    bucket_job_end(j, j->op->result);
}

void bucket_job_end_later(struct bucket_job *j, int result)
{
    j->op->result = result;
    j->failure.run = end_now;
    loop_post(j->op->ufs->loop, &j->failure);
}

/* Returns whether the service has refused the request's signature. The secret key may still be right: a service that
 * does not know a header may leave it out of its own signature. */
static bool blames_signature(const struct bucket_job *j)
{
    return strcmp(j->code, "SignatureDoesNotMatch") == 0;
}

bool bucket_job_is_declined(const struct bucket_job *j)
{
    const struct bucket_code *code = bucket_code_of(j);
    const int status = j->http.status;
    if (j->http.result < 0)
        return j->lacks_result;
    if (code->result)
        return code->result == -EOPNOTSUPP;
    if (status == 500 || status == 501)
        return true;
    return (!code->flags || blames_signature(j)) && (status == 400 || status == 403 || status == 405 || status == 411);
}

static enum bucket_need need_of(const struct bucket_job *j)
{
    return j->call ? j->call->need : BUCKET_NEEDED;
}

static bool worth_retrying(const struct bucket_job *j)
{
    const struct bucket_code *code = bucket_code_of(j);
    if (j->attempts + 1 >= OPTIONAL_ATTEMPTS &&
        (need_of(j) == BUCKET_TEST || (need_of(j) == BUCKET_OPTIONAL && bucket_job_is_declined(j))))
        return false;
    return code->result != -EOPNOTSUPP &&
           (web_is_passing(&j->http) || j->http.status == 408 || code->flags & BUCKET_PASSES);
}

/* Returns whether the credentials may have caused the refusal. The response to a HEAD has no body that could say so. */
static bool may_be_bad_credentials(const struct bucket_job *j)
{
    const struct ufs_http_request *q = &j->http;
    if (q->result < 0 || q->status < 400 || q->status > 403 || (j->call && j->call->anonymous))
        return false;
    /* Do not blame the credentials for a declined optional request. Its fallback will show whether they are bad. */
    if (need_of(j) != BUCKET_NEEDED && bucket_job_is_declined(j))
        return false;
    return !*j->code || bucket_code_of(j)->flags & BUCKET_BAD_KEYS;
}

/* After a 403, asks for newer parameters if the credentials came from parameters. They may have been rotated a moment
 * ago, and so lost their rights. Returns true if the job now waits. */
static bool waits_for_newer_keys(struct bucket_job *j)
{
    struct keyring *keys = &bucket_of(j)->keys;
    return j->http.status == 403 && !keys->source && keyring_refused(keys, &j->keys);
}

/* ---- retries ---- */

static void send_again(struct bucket_job *j)
{
    if (j->call && j->call->again && !j->keys.retries)
        j->call->again(j);
    else
        bucket_job_send(j);
}

static void on_retry(struct loop_timer *timer)
{
    struct bucket_job *j = container_of(timer, struct bucket_job, timer);
    j->waiting = false;
    send_again(j);
}

bool bucket_job_retry(struct bucket_job *j)
{
    j->waiting = web_back_off(j->op, &j->attempts, j->http.retry_after_ms, &j->timer);
    return j->waiting;
}

static void on_keys(struct keyring_waiter *w, int result, const char *why)
{
    struct bucket_job *j = container_of(w, struct bucket_job, keys);
    if (result == 0) {
        j->op->message[0] = '\0';
        bucket_job_send(j);
        return;
    }
    j->waiting = !j->cancelled && web_retry_keys(j->op, w, &j->timer);
    if (j->waiting) {
        j->op->message[0] = '\0';
        snprintf(j->refusal, sizeof(j->refusal), "%s", why);
        return;
    }
    if (*why)
        snprintf(j->op->message, sizeof(j->op->message), "%s", why);
    bucket_job_end(j, j->cancelled ? -ECANCELED : result);
}

/* ---- one attempt ---- */

static void use_generation_as_etag(struct bucket_job *j)
{
    if (!j->dialect->has_generations)
        return;
    memcpy(j->http.etag, j->generation, sizeof(j->generation));
    j->http.weak_etag = false;
}

/* Returns whether the object is an append blob that was at most appended to since op->version. That version is either
 * ours for a growing object (object_growth.h) or, for a frozen attachment, the store's own version id. */
static bool has_only_grown(const struct bucket_job *j)
{
    struct ufs_entry now = {.identity.mtime_ns = j->http.mtime_ns};
    bucket_note_growth(j, &j->growth, &now);
    return j->growth.appendable &&
           strcmp(j->op->version, object_grows(text_of(j->op->version)) ? now.version : j->growth.version) == 0;
}

/* Checks that the body of this response is the stored content, from the requested byte on. A service that decompresses
 * an object ignores the range, weakens the ETag, and reports another size or none. Errors: -CV_STALE_IDENTITY,
 * -CV_UFS_FAILED, with q->error. */
static int check_body_matches(struct bucket_job *j)
{
    struct ufs_http_request *q = &j->http;
    int64_t size = q->status == 206 ? q->range_total : q->length;
    const bool grown = j->may_have_grown && size >= j->object_size && has_only_grown(j);
    bool other_size = !grown && j->object_size >= 0 && size >= 0 && size != j->object_size;
    use_generation_as_etag(j);
    if (!grown && *j->if_match && *q->etag && strcmp(j->if_match, q->etag) != 0) {
        snprintf(q->error, sizeof(q->error), "the object has changed%s",
                 j->may_have_grown ? "" : ", and the service does not heed If-Match");
        return -CV_STALE_IDENTITY;
    }
    j->misfit = true;
    /* Another size means a changed object, even with the same ETag: some services replace the content a moment before
     * the ETag. */
    if (other_size && !q->weak_etag) {
        snprintf(q->error, sizeof(q->error), "the object has another size than it had");
        return -CV_STALE_IDENTITY;
    }
    if (other_size || (size < 0 && (q->status != 206 || q->weak_etag))) {
        snprintf(q->error, sizeof(q->error), "the answer does not have the object's size: the service may unpack it");
        return -CV_UFS_FAILED;
    }
    /* 200 instead of 206 returns the whole object, which is fine if the range begins at 0. */
    if (q->status == 206 ? q->range_start >= 0 && (uint64_t)q->range_start != j->offset : j->offset > 0) {
        snprintf(q->error, sizeof(q->error), "the service did not answer with the range that was asked for");
        return -CV_UFS_FAILED;
    }
    j->misfit = false;
    return 0;
}

/* Repeats the request with "Accept-Encoding: gzip" if the service seems to have decompressed the object. It then sends
 * the stored bytes. Accepting gzip from the start would let proxies compress other objects. Returns whether it
 * repeats. */
static bool request_as_stored(struct bucket_job *j)
{
    const struct ufs_http_request *q = &j->http;
    bool describes = j->kind == BUCKET_STAT_RANGE || bucket_kind_of(j)->verb == UFS_HEAD;
    if (j->accepts_gzip || bucket_of(j)->unpacks || !(j->misfit || (describes && q->weak_etag)))
        return false;
    j->accepts_gzip = true;
    bucket_job_send(j);
    return true;
}

static int on_piece(struct ufs_http_request *q, const void *p, size_t n)
{
    struct bucket_job *j = container_of(q, struct bucket_job, http);
    struct ufs_op *op = j->op;
    op->ufs->counters.bytes_in += n;
    if (j->kind == BUCKET_STAT_RANGE)
        return q->status == 206 ? 0 : -CV_CANCELLED; /* skip the whole object of a 200: its headers are enough */
    if (j->kind != BUCKET_GET)
        return j->response.n + n > RESPONSE_MAX ? -CV_BAD_MESSAGE : buf_append(&j->response, p, n);
    int r = j->range_seen ? 0 : check_body_matches(j);
    if (r < 0)
        return r;
    j->range_seen = true;
    size_t wanted = (size_t)min((uint64_t)n, j->left);
    r = wanted ? op->piece(op, p, wanted) : 0;
    j->offset += wanted;
    j->left -= wanted;
    op->bytes += wanted;
    bool more = wanted < n || (q->status != 206 && (q->length < 0 || (uint64_t)q->length > j->offset));
    return r == 0 && j->left == 0 && more ? -CV_CANCELLED : r; /* abort the bytes beyond the requested range */
}

static void on_header(struct ufs_http_request *q, struct text name, struct text value)
{
    struct bucket_job *j = container_of(q, struct bucket_job, http);
    j->dialect->header(j, name, value);
}

static void on_response(struct ufs_http_request *q);

static int build_request(struct bucket_job *j)
{
    struct ufs_http_request *q = &j->http;
    *q = (struct ufs_http_request){.method = bucket_kind_of(j)->method, .piece = on_piece, .done = on_response};
    if (j->call) {
        q->before = ufs_text(&j->call->before);
        q->body = j->call->body;
        q->after = ufs_text(&j->call->after);
        q->slow = j->call->slow;
    }
    if (!bucket_is_listing(j) && (j->kind != BUCKET_GET || j->dialect->has_generations || j->may_have_grown))
        q->header = on_header;
    j->url.n = j->secret_url.n = 0;
    bucket_headers_clear(&j->headers);
    j->keys.generation = bucket_of(j)->keys.generation;
    int r = j->dialect->build(j);
    q->url = ufs_string(j->secret_url.n ? &j->secret_url : &j->url);
    bucket_request_point(j);
    return r;
}

static void forget_response(struct bucket_job *j)
{
    bucket_page_fini(&j->page);
    bucket_headers_clear(&j->seen);
    j->response.n = 0;
    j->code[0] = j->said[0] = j->generation[0] = '\0';
    j->growth = (struct bucket_growth){};
    j->timed = j->is_folder = j->range_seen = j->misfit = j->lacks_result = false;
}

/* Moves the job to the ufs with the newest parameters (ufs_replace()). That ufs also gets our knowledge that the
 * account has folders, because the job's earlier requests have relied on it. Returns false if the job cannot continue
 * there. */
static bool move_to_newest_ufs(struct bucket_job *j)
{
    const struct ufs *old = j->op->ufs;
    const struct bucket *before = bucket_of(j);
    ufs_catch_up(j->op);
    struct bucket *b = bucket_of(j);
    if (j->dialect != b->dialect)
        return false;
    if (!before->has_folders || b->has_folders)
        return true;
    b->has_folders = strcmp(before->place.base, b->place.base) == 0 && strcmp(before->place.path, b->place.path) == 0 &&
                     strcmp(ufs_param(old, "directories"), ufs_param(j->op->ufs, "directories")) == 0;
    return b->has_folders || !j->key_n || j->key[j->key_n - 1] != '/';
}

void bucket_job_send(struct bucket_job *j)
{
    const bool goes_on = move_to_newest_ufs(j);
    struct ufs *u = j->op->ufs;
    if (!goes_on) {
        snprintf(j->op->message, sizeof(j->op->message), "%.200s has changed its API meanwhile", u->uri);
        return bucket_job_end_later(j, -CV_UNREACHABLE);
    }
    j->keys.deadline_ns = j->op->deadline_ns;
    j->keys.retries = false;
    if (keyring_wait(&bucket_of(j)->keys, &j->keys))
        return;
    const uint64_t moved = web_moved(&j->http, j->attempts);
    forget_response(j);
    int r = build_request(j);
    if (r < 0)
        return bucket_job_end_later(j, r);
    struct ufs_http_request *q = &j->http;
    q->deadline_ns = j->op->deadline_ns;
    q->response_ms = j->op->response_ms;
    q->op = j->op;
    q->is_retry = j->attempts;
    q->moved_before = moved;
    q->once |= j->kind == BUCKET_CHECK; /* use a new connection, so that the check tests the store itself */
    q->priority = &j->op->priority;
    q->kind = j->call ? LINE_ONCE : j->kind == BUCKET_LIST ? LINE_LISTING : LINE_OBJECT;
    u->counters.requests[bucket_kind_of(j)->verb]++;
    j->in_flight = true;
    ufs_http_start(bucket_of(j)->http, q);
}

/* ---- responses ---- */

struct ufs_entry bucket_job_entry(const struct bucket_job *j, int64_t size)
{
    const struct ufs_http_request *q = &j->http;
    struct ufs_entry e = {.type = j->is_folder ? UFS_DIRECTORY : UFS_FILE,
                          .identity = {.mtime_ns = q->mtime_ns, .size = (uint64_t)size}};
    snprintf(e.identity.etag, sizeof(e.identity.etag), "%s", q->etag);
    bucket_meta_read(&j->seen, &e);
    bucket_note_growth(j, &j->growth, &e);
    if (bucket_of(j)->times.wanted)
        e.mtime_ns = e.metadata.mtime_ns;
    return e;
}

static void take_texts(struct bucket_job *j)
{
    struct ufs_op *op = j->op;
    struct buf texts = {};
    if (op->attributes)
        bucket_meta_read_xattrs(&j->seen, &texts);
    const uint32_t xattrs_n = (uint32_t)texts.n;
    if (op->describes)
        bucket_meta_describe(&j->seen, &texts);
    const uint32_t target_at = (uint32_t)texts.n;
    if (op->attributes && !op->entry.identity.size && *bucket_meta_target(&j->seen))
        ufs_print(&texts, "%s", bucket_meta_target(&j->seen));
    op->entry.target = (struct text){ufs_string(&texts) + target_at, (uint32_t)texts.n - target_at};
    op->target = (char *)texts.p;
    op->entry.xattrs = (struct text){op->target, xattrs_n};
    op->entry.description = (struct text){ufs_string(&texts) + xattrs_n, target_at - xattrs_n};
}

static int found_nothing(struct bucket_job *j)
{
    snprintf(j->op->message, sizeof(j->op->message),
             "nothing in the bucket is below '%.200s/': check the prefix, or put an object there first", j->key);
    return -ENOENT;
}

/* Repeats a stat as a GET of one byte. Content-Length is optional in the response to a HEAD. Without it, a GET of a
 * range shows the object's size. */
static int stat_by_range(struct bucket_job *j)
{
    j->op->entry = bucket_job_entry(j, 0);
    j->kind = BUCKET_STAT_RANGE;
    j->attempts = 0;
    bucket_job_send(j);
    return 1;
}

static int found_range(struct bucket_job *j)
{
    const struct ufs_http_request *q = &j->http;
    int64_t size = q->status == 200 ? q->length : q->range_total;
    if (size < 0) {
        snprintf(j->op->message, sizeof(j->op->message), "GET %.180s: the service does not say how long the object is",
                 bucket_url(j));
        return -CV_UFS_FAILED;
    }
    j->op->entry = bucket_job_entry(j, size);
    take_texts(j);
    return 0;
}

int bucket_job_seek_directory(struct bucket_job *j)
{
    memcpy(j->key + j->key_n, "/", 2);
    j->key_n++;
    j->kind = BUCKET_STAT_LIST;
    j->attempts = 0;
    bucket_job_send(j);
    return 1;
}

/* Writes the remarks for the user who attaches the bucket. */
static void remark(struct bucket_job *j)
{
    const struct bucket *s = bucket_of(j);
    struct ufs_op *op = j->op;
    int n = 0;
    if (*s->remark)
        n = snprintf(op->message, sizeof(op->message), "%s; ", s->remark);
    if (!ufs_keys_exist(&s->keys.now))
        n +=
            snprintf(op->message + n, sizeof(op->message) - (size_t)n, "no keys were found: requests are not signed; ");
    if (n)
        op->message[n - 2] = '\0';
}

static void resume_listing(struct bucket_job *j);

static int read_page(struct bucket_job *j)
{
    int r = j->dialect->read_page(j, ufs_text(&j->response), &j->page);
    if (r == -CV_BAD_MESSAGE)
        snprintf(j->op->message, sizeof(j->op->message), "GET %.180s: the answer is no listing of keys", bucket_url(j));
    return r;
}

/* Processes a response with a 2xx status. Returns 1 if another request has started. */
static int on_success(struct bucket_job *j)
{
    switch (j->kind) {
    case BUCKET_VERSIONING:
        j->op->entry.mtime_ns = (j->http.date_s > 0 ? (uint64_t)j->http.date_s : clock_wall_ns() / NS_PER_S) * NS_PER_S;
        return read_page(j);
    case BUCKET_LIST:
    case BUCKET_CHECK:
    case BUCKET_STAT_LIST: {
        int r = j->timed ? 0 : read_page(j);
        if (r < 0)
            return r;
        if (j->kind == BUCKET_LIST && bucket_times_request(j, resume_listing))
            return 1;
        r = bucket_take_page(j);
        if (r == 1) {
            j->attempts = 0;
            bucket_job_send(j);
        } else if (r == 0 && j->wants_names) {
            remark(j);
        }
        return r;
    }
    case BUCKET_CHECK_OBJECT:
        if (j->is_folder)
            return 0;
        snprintf(j->op->message, sizeof(j->op->message), "'%.200s' is an object, not a directory: attach what it is in",
                 j->key);
        return -ENOTDIR;
    case BUCKET_STAT:
        if (j->http.length < 0)
            return stat_by_range(j);
        j->op->entry = bucket_job_entry(j, j->http.length);
        take_texts(j);
        return 0;
    case BUCKET_STAT_RANGE: return found_range(j);
    case BUCKET_GET:
        if (j->left == 0)
            return 0;
        snprintf(j->op->message, sizeof(j->op->message), "GET %.180s: the object ends before what was asked for",
                 bucket_url(j));
        return -CV_STALE_IDENTITY;
    case BUCKET_CALL: break;
    }
    return 0;
}

static int on_failure(struct bucket_job *j)
{
    const struct ufs_http_request *q = &j->http;
    if (q->result < 0)
        return q->result;
    const int named = bucket_code_of(j)->result;
    if (named == -CV_ARCHIVED || named == -CV_UFS_FAILED || named == -EACCES)
        return named;
    if (j->op->as_of_ns && (q->status == 400 || q->status == 405 || q->status == 501))
        return -EOPNOTSUPP;
    if (j->kind == BUCKET_CHECK_OBJECT && (q->status == 404 || q->status == 403))
        return found_nothing(j); /* credentials that may only list get 403 for a missing object */
    if (j->kind == BUCKET_STAT && j->op->attributes && q->status == 400)
        return -EACCES; /* for example, the object is encrypted with a key of its owner */
    if (j->kind == BUCKET_STAT_RANGE && q->status == 416 && q->range_total <= 0)
        return 0; /* the object has no byte 0, so it is empty; the HEAD gave the other attributes */
    switch (q->status) {
    case 404:
        if (bucket_kind_of(j)->verb == UFS_LIST)
            return -CV_UFS_FAILED;
        if (j->kind == BUCKET_STAT && !j->op->attributes && j->op->seek == UFS_SEEK_ANY)
            return bucket_job_seek_directory(j);
        return *j->if_match ? -CV_STALE_IDENTITY : -ENOENT;
    case 304:
    case 409:
    case 412:
    case 416: return -CV_STALE_IDENTITY;
    case 401:
    case 403: return -EACCES;
    default: return -CV_UFS_FAILED;
    }
}

/* Turns a "200 OK" that lacks the expected result document into a transient failure. A service may send the status
 * before it has done the work, and then never send the result. */
static void check_has_result(struct bucket_job *j)
{
    struct ufs_http_request *q = &j->http;
    if (j->call && j->call->last_tag && q->result == 0 && q->status / 100 == 2 &&
        !xml_has(ufs_text(&j->response), j->call->last_tag)) {
        q->result = -CV_UNREACHABLE;
        j->lacks_result = true;
        snprintf(q->error, sizeof(q->error), "the answer is not complete");
    }
}

static void on_response(struct ufs_http_request *q)
{
    struct bucket_job *j = container_of(q, struct bucket_job, http);
    j->in_flight = false;
    web_count(j->op->ufs, bucket_kind_of(j)->verb, j->key + strnlen(j->key, strlen(j->op->ufs->prefix)), q);
    web_note_doubt(j->op, q);
    if (j->cancelled)
        return bucket_job_end(j, -ECANCELED);
    if (j->dialect->on_response(j))
        return;
    q->text = (struct buf){};
    use_generation_as_etag(j);
    check_has_result(j);
    /* Check again whether the outcome is in doubt, since the body may have turned a "200 OK" into a failure. */
    web_note_doubt(j->op, q);
    if (request_as_stored(j))
        return;
    if (j->kind == BUCKET_GET && q->etag[0] && !j->if_match[0]) /* the rest must come from the same object */
        snprintf(j->if_match, sizeof(j->if_match), "%s", q->etag);
    bool whole = ((j->kind == BUCKET_GET && j->left == 0) || j->kind == BUCKET_STAT_RANGE) && q->status / 100 == 2;
    bool ok = whole || (q->result == 0 && q->status / 100 == 2);
    if (q->status / 100 == 2)
        j->refusal[0] = '\0';
    if (!may_be_bad_credentials(j))
        j->keys.refusals = j->keys.attempts = 0;
    if (!ok && worth_retrying(j) && bucket_job_retry(j))
        return bucket_keep_refusal(j);
    if (!ok && may_be_bad_credentials(j)) {
        bucket_explain(j); /* write the message now: the response is gone when new credentials arrive */
        if (keyring_refused(&bucket_of(j)->keys, &j->keys))
            return;
    }
    if (j->call) {
        j->call->on_response(j);
        return;
    }
    if (!ok && bucket_list_otherwise(j)) {
        bucket_job_send(j);
        return;
    }
    int r = ok ? on_success(j) : on_failure(j);
    if (r == 1)
        return;
    if (r < 0 && !j->op->message[0] && !(ok && j->kind == BUCKET_VERSIONING))
        bucket_explain(j);
    if (r == -EACCES && waits_for_newer_keys(j))
        return;
    bucket_job_end(j, r < 0 ? r : 0);
}

/* Continues a listing after the HEAD requests for its page's metadata have ended. */
static void resume_listing(struct bucket_job *j)
{
    int r = j->cancelled ? -ECANCELED : on_success(j);
    if (r != 1)
        bucket_job_end(j, r);
}

/* ---- creating a job ---- */

/* Copies the key. Running out of memory is fatal here, since the process cannot continue without so small an
 * allocation. */
struct bucket_job *bucket_job_new(struct ufs_op *op, enum bucket_kind kind, struct text key)
{
    struct bucket_job *j = calloc(1, sizeof(*j));
    size_t prefix_n = strlen(op->ufs->prefix);
    if (!j || !(j->key = malloc(prefix_n + key.n + sizeof("/"))))
        log_fatal(-ENOMEM, "start an operation on %s", op->ufs->uri);
    memcpy(j->key, op->ufs->prefix, prefix_n);
    if (key.n)
        memcpy(j->key + prefix_n, key.p, key.n);
    j->key_n = prefix_n + key.n;
    j->key[j->key_n] = '\0';
    j->op = op;
    j->dialect = bucket_of(j)->dialect;
    j->patience_ns = op->deadline_ns - min(op->deadline_ns, clock_ns());
    j->kind = kind;
    j->object_size = -1;
    j->keys.deadline_ns = op->deadline_ns;
    j->keys.done = on_keys;
    loop_timer_init(&j->timer, on_retry);
    op->state = j;
    return j;
}
