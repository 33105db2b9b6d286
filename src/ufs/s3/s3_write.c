/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A write to a bucket is one request, with a HEAD around it where that is needed:
 *
 *      load the body -> HEAD the previous object -> HEAD the key -> the request -> HEAD the key
 *                       GET its tags and ACL        (the service     |            (refused: was it our own earlier attempt?
 *                       (the new one inherits)       may ignore      |             copied or completed: is it whole?)
 *                                                    conditions) <---+ retry
 */
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <strings.h>

#include "base/error.h"
#include "base/log.h"
#include "ufs/s3/s3_job.h"
#include "ufs/s3/s3_parts.h"
#include "ufs/s3/s3_protection.h"

#define DAMAGED_MAX 3 /* times that a body may arrive damaged */
#define MD5_DIGITS  (2 * (size_t)UFS_MD5_BYTES)

enum { BODY = 1, METADATA = 2, CONDITION = 4, COPIES = 8, OF_UPLOAD = 16, NUMBERED = 32, SLOW = 64 };

static const struct row {
    struct s3_kind_row kind;
    unsigned has;
    const char *last_tag;
} rows[UFS_WRITE_KINDS] = {
    [UFS_WRITE_PUT] = {{"PUT", UFS_PUT}, BODY | METADATA | CONDITION},
    [UFS_WRITE_COPY] = {{"PUT", UFS_PUT}, METADATA | CONDITION | COPIES | SLOW, "</ETag>"},
    [UFS_WRITE_DELETE] = {{"DELETE", UFS_DELETE}, CONDITION},
    [UFS_WRITE_MKDIR] = {{"PUT", UFS_PUT}, BODY | METADATA},
    [UFS_WRITE_DESCRIBE] = {{"HEAD", UFS_HEAD}, METADATA},
    [UFS_WRITE_BEGIN] = {{"POST", UFS_POST}, METADATA, "</UploadId>"},
    [UFS_WRITE_PART] = {{"PUT", UFS_PUT}, BODY | OF_UPLOAD | NUMBERED},
    [UFS_WRITE_PART_COPY] = {{"PUT", UFS_PUT}, COPIES | OF_UPLOAD | NUMBERED | SLOW, "</ETag>"},
    [UFS_WRITE_LIST_PARTS] = {{"GET", UFS_LIST}, OF_UPLOAD, "</ListPartsResult>"},
    [UFS_WRITE_COMPLETE] = {{"POST", UFS_POST}, BODY | CONDITION | OF_UPLOAD | SLOW, "</ETag>"},
    [UFS_WRITE_ABORT] = {{"DELETE", UFS_DELETE}, OF_UPLOAD},
    [UFS_WRITE_LIST_UPLOADS] = {{"GET", UFS_LIST}, 0, "</ListMultipartUploadsResult>"},
};

struct s3_write {
    struct s3_call call;
    struct s3_job *job;
    struct ufs_write *w;
    const struct row *row;
    struct ufs_body body;
    struct ufs_memory_source memory;
    struct buf document;
    char *from_bucket, *from_key; /* of the source or the previous object; one allocation */
    struct s3_headers inherited;
    enum s3_origin origin;
    struct s3_marker marker;
    char start[2]; /* of the body */
    unsigned damaged;
    bool sent_condition, sent_md5;
    bool tries_bare_etag;
    int verdict; /* the result, unless the last HEAD knows better */
};

static struct s3_write *write_of(const struct s3_job *j)
{
    return container_of(j->call, struct s3_write, call);
}

static void release(struct s3_call *call)
{
    struct s3_write *x = container_of(call, struct s3_write, call);
    ufs_body_fini(&x->body);
    buf_fini(&call->query);
    buf_fini(&call->headers.lines);
    buf_fini(&call->answer);
    buf_fini(&x->document);
    buf_fini(&x->inherited.lines);
    free(x->from_bucket);
    free(x);
}

static void end(struct s3_write *x, int result)
{
    struct ufs_op *op = x->job->op;
    if (result == 0) {
        op->bytes = x->w->size;
        op->message[0] = '\0';
    }
    s3_job_end(x->job, result);
}

/* ---- requests ---- */

static void call_reset(struct s3_write *x, struct s3_kind_row kind,
                       void (*answered)(struct s3_job *, const char *, const char *))
{
    struct s3_call *c = &x->call;
    *c = (struct s3_call){.kind = kind,
                          .query = c->query,
                          .headers = c->headers,
                          .answer = c->answer,
                          .answered = answered,
                          .release = release};
    c->query.n = 0;
    s3_headers_clear(&c->headers);
}

static void head(struct s3_write *x, bool of_source, void (*answered)(struct s3_job *, const char *, const char *))
{
    call_reset(x, (struct s3_kind_row){"HEAD", UFS_HEAD}, answered);
    x->call.bucket = of_source ? x->from_bucket : NULL;
    x->call.key = of_source ? x->from_key : NULL;
    s3_job_send(x->job);
}

static int build_query(struct s3_write *x)
{
    const struct ufs_write *w = x->w;
    struct buf *q = &x->call.query;
    bool uploads = w->kind == UFS_WRITE_LIST_UPLOADS;
    int r = x->row->has & NUMBERED ? buf_printf(q, "partNumber=%u", w->number) : 0;
    if (r == 0 && *x->marker.at)
        r = s3_add_parameter(q, uploads ? "key-marker" : "part-number-marker", text_of(x->marker.at));
    if (r == 0 && uploads)
        r = s3_add_parameter(q, "prefix", text_of(x->job->key));
    if (r == 0 && *x->marker.upload_id)
        r = s3_add_parameter(q, "upload-id-marker", text_of(x->marker.upload_id));
    if (r == 0 && (x->row->has & OF_UPLOAD))
        r = s3_add_parameter(q, "uploadId", w->upload_id);
    if (r == 0 && (uploads || w->kind == UFS_WRITE_BEGIN))
        r = s3_add_parameter(q, "uploads", TEXT(""));
    return r;
}

static int add_source(struct s3_write *x)
{
    const struct ufs_write *w = x->w;
    struct s3_headers *h = &x->call.headers;
    struct buf key cleanup(buf_fini) = {0};
    int r = url_encode(text_of(x->from_key), true, &key);
    if (r < 0)
        return r;
    s3_headers_add(h, "x-amz-copy-source: /%s/%s", x->from_bucket, (char *)key.p);
    bool takes_condition = w->kind == UFS_WRITE_COPY || !s3_of(x->job)->service->no_part_source_condition;
    if (takes_condition && w->from.identity && *w->from.identity->etag)
        s3_headers_add(h, "x-amz-copy-source-if-match: \"%s\"", w->from.identity->etag);
    if (w->kind == UFS_WRITE_COPY)
        s3_headers_add(h, "x-amz-metadata-directive: REPLACE");
    else
        s3_headers_add(h, "x-amz-copy-source-range: bytes=%" PRIu64 "-%" PRIu64, w->offset, w->offset + w->size - 1);
    return 0;
}

static bool can_send_condition(const struct s3_write *x)
{
    const struct ufs_write *w = x->w;
    const struct s3 *s = s3_of(x->job);
    if (!w->expect || ((s->refuses_conditions | s->service->no_if_match) & 1u << w->kind))
        return false;
    return ufs_is_absent(w->expect) ? w->kind != UFS_WRITE_DELETE : *w->expect->etag != '\0';
}

static void add_condition(struct s3_write *x)
{
    const struct s3_service *service = s3_of(x->job)->service;
    const struct ufs_write *w = x->w;
    const char *before = w->kind == UFS_WRITE_COPY && service->copy_conditions ? service->copy_conditions : "";
    const char *quote = x->tries_bare_etag || s3_of(x->job)->bare_etags ? "" : "\"";
    x->sent_condition = can_send_condition(x);
    if (x->sent_condition && ufs_is_absent(w->expect))
        s3_headers_add(&x->call.headers, "%sif-none-match: *", before);
    else if (x->sent_condition)
        s3_headers_add(&x->call.headers, "%sif-match: %s%s%s", before, quote, w->expect->etag, quote);
    else if (service->no_overwrite && ufs_is_absent(w->expect))
        s3_headers_add(&x->call.headers, "%s", service->no_overwrite);
}

static void attempt(struct s3_job *j);
static void on_written(struct s3_job *j, const char *code, const char *text);

static void send_write(struct s3_write *x)
{
    struct s3_call *c = &x->call;
    unsigned has = x->row->has;
    call_reset(x, x->row->kind, on_written);
    c->again = attempt;
    c->key = x->w->kind == UFS_WRITE_LIST_UPLOADS ? "" : NULL;
    c->body = has & BODY ? &x->body : NULL;
    c->slow = has & SLOW;
    c->last_tag = x->row->last_tag;
    if (build_query(x) < 0 || ((has & COPIES) && add_source(x) < 0))
        log_fatal(-ENOMEM, "build a request");
    if (has & METADATA) {
        x->job->op->change->xattrs_left_out =
            s3_meta_write(&c->headers, x->w, &x->inherited, (struct text){x->start, sizeof(x->start)});
        s3_protection_write(&c->headers, x->job->op->ufs, &x->inherited, x->origin, has & COPIES);
    }
    if (x->w->expect)
        add_condition(x);
    if (x->w->kind == UFS_WRITE_COMPLETE)
        s3_headers_add(&c->headers, "content-type: application/xml");
    x->sent_md5 = x->body.has_md5;
    if (x->sent_md5) {
        unsigned char base64[MD5_DIGITS];
        EVP_EncodeBlock(base64, x->body.md5, UFS_MD5_BYTES);
        s3_headers_add(&c->headers, "content-md5: %s", (char *)base64);
    }
    s3_job_send(x->job);
}

/* ---- answers ---- */

static int result_of(const struct s3_job *j, const char *code)
{
    static const struct {
        const char *code;
        int result;
    } known[] = {
        {"NoSuchUpload", -CV_UPLOAD_GONE},
        {"InvalidObjectState", -CV_ARCHIVED},
        {"MetadataTooLarge", -EFBIG},
        {"NoSuchBucket", -CV_UFS_FAILED},
        {"PreconditionFailed", -CV_STALE_IDENTITY},
        {"FileAlreadyExists", -CV_STALE_IDENTITY},
        {"BadDigest", -CV_BAD_CHECKSUM},
        {"InvalidDigest", -CV_BAD_CHECKSUM},
        {"KeyTooLongError", -ENAMETOOLONG},
        {"EntityTooLarge", -EFBIG},
        {"QuotaExceeded", -ENOSPC},
        {"NotImplemented", -EOPNOTSUPP},
        {"ExpiredToken", -EACCES},
        {"DirectoryNotEmpty", -ENOTEMPTY},
        {"ErrDirectoryNotEmpty", -ENOTEMPTY}, /* versitygw */
    };
    if (j->http.result < 0 || j->http.status / 100 == 2)
        return j->http.result;
    if (strcmp(code, "ConditionalRequestConflict") == 0 && write_of(j)->w->kind == UFS_WRITE_COMPLETE)
        return -CV_UPLOAD_GONE;
    for (size_t i = 0; i < array_size(known); i++)
        if (strcmp(known[i].code, code) == 0)
            return known[i].result;
    switch (j->http.status) {
    case 401:
    case 403: return -EACCES;
    case 404: return -ENOENT;
    case 304:
    case 412: return -CV_STALE_IDENTITY;
    case 501: return -EOPNOTSUPP;
    case 507: return -ENOSPC;
    default: return -CV_UFS_FAILED;
    }
}

/* Does the ETag of the last answer show other bytes than ours? */
static bool etag_differs(const struct s3_write *x)
{
    const struct s3_job *j = x->job;
    const char *etag = j->http.etag;
    char md5[MD5_DIGITS + 1];
    if (!x->body.has_md5 || s3_of(j)->opaque_etags || s3_meta_hides_md5(&j->seen))
        return false;
    s3_hex(x->body.md5, UFS_MD5_BYTES, md5);
    return strlen(etag) == MD5_DIGITS && strspn(etag, "0123456789abcdefABCDEF") == MD5_DIGITS &&
           strcasecmp(etag, md5) != 0;
}

/* What a HEAD has found. Its answer need not tell the size. */
static struct ufs_entry found(const struct s3_job *j, uint64_t likely_size)
{
    return s3_job_entry(j, j->http.length < 0 ? (int64_t)likely_size : j->http.length);
}

static bool found_is(const struct s3_job *j, const struct ufs_identity *expect)
{
    struct ufs_entry e = found(j, expect ? expect->size : 0);
    return ufs_expected(expect, j->http.status == 404 ? NULL : &e.identity);
}

/* After a HEAD of the key: is it as this write leaves it? */
static bool is_done(struct s3_write *x)
{
    struct s3_job *j = x->job;
    struct ufs_entry e = found(j, x->w->size);
    if (x->w->kind == UFS_WRITE_DELETE)
        return j->http.status == 404;
    if (j->http.status == 404 || e.tag != x->w->tag || e.identity.size != x->w->size || etag_differs(x))
        return false;
    j->op->entry = e;
    return true;
}

static bool head_failed(struct s3_job *j, const char *code, const char *text)
{
    int r = result_of(j, code);
    if (r == 0 || r == -ENOENT)
        return false;
    s3_explain(j, code, text);
    end(write_of(j), r);
    return true;
}

/* Ceph compares If-Match with the ETag without its quotes, and so refuses a condition that holds. */
static bool may_want_bare_etag(const struct s3_write *x)
{
    return x->verdict == -CV_STALE_IDENTITY && x->sent_condition && !ufs_is_absent(x->w->expect) &&
           !x->tries_bare_etag && !s3_of(x->job)->bare_etags && found_is(x->job, x->w->expect);
}

static void on_seen_after(struct s3_job *j, const char *code, const char *text)
{
    struct s3_write *x = write_of(j);
    if (head_failed(j, code, text))
        return;
    int r = x->verdict;
    if (!is_done(x) && may_want_bare_etag(x)) {
        x->tries_bare_etag = true;
        return send_write(x);
    }
    if (is_done(x))
        r = 0;
    else if (r == 0 && found(j, 0).tag == x->w->tag) /* with another tag, somebody has replaced ours since */
        r = -CV_BAD_CHECKSUM;
    else if (r == -CV_STALE_IDENTITY && x->w->kind == UFS_WRITE_COPY && found_is(j, x->w->expect))
        r = -CV_SOURCE_CHANGED;
    end(x, r);
}

static void look_after(struct s3_write *x, int verdict)
{
    x->verdict = verdict;
    head(x, false, on_seen_after);
}

/* What "404" and "412" mean for this kind of write. */
static int refusal_of(const struct s3_write *x, int r)
{
    enum ufs_write_kind kind = x->w->kind;
    if ((r == -ENOENT || r == -CV_UPLOAD_GONE) &&
        (kind == UFS_WRITE_DELETE || kind == UFS_WRITE_ABORT || kind == UFS_WRITE_LIST_UPLOADS))
        return 0;
    if (kind == UFS_WRITE_PART_COPY && (r == -ENOENT || r == -CV_STALE_IDENTITY))
        return -CV_SOURCE_CHANGED;
    if (r != -ENOENT)
        return r;
    if (x->w->expect || kind == UFS_WRITE_COPY)
        return -CV_STALE_IDENTITY;
    return x->row->has & OF_UPLOAD ? -CV_UPLOAD_GONE : -CV_UFS_FAILED;
}

static void on_loaded(void *arg, int result);

static void on_refused(struct s3_write *x, int r)
{
    struct s3_job *j = x->job;
    bool blind = j->op->change->blind;
    bool may_be_done =
        r == -CV_STALE_IDENTITY || r == -CV_UPLOAD_GONE || (r == -CV_UFS_FAILED && x->w->kind == UFS_WRITE_COMPLETE);
    if (r == -CV_BAD_CHECKSUM && j->http.result == 0 && ++x->damaged < DAMAGED_MAX && s3_job_retry(j))
        return;
    if (r == -CV_UFS_FAILED && j->http.status == 400 && x->body.wants_md5 && !x->sent_md5) {
        s3_of(j)->needs_md5 = true; /* as a bucket with a default retention does */
        ufs_body_load(&x->body, 0, on_loaded, x);
    } else if (r == -EOPNOTSUPP && x->sent_condition && !blind) {
        s3_of(j)->refuses_conditions |= 1u << x->w->kind;
        attempt(j);
    } else if (may_be_done && (x->row->has & CONDITION) && !blind) {
        look_after(x, r);
    } else {
        end(x, r);
    }
}

static void on_bytes_taken(struct s3_write *x)
{
    struct s3_job *j = x->job;
    if (*j->http.etag && !etag_differs(x)) {
        end(x, 0);
        return;
    }
    snprintf(j->op->message, sizeof(j->op->message),
             "PUT %.150s: the ETag '%s' is not the MD5 of what was sent: if the service's never are, give etags=opaque",
             j->http.url, j->http.etag);
    if (x->w->kind == UFS_WRITE_PUT)
        look_after(x, -CV_BAD_CHECKSUM);
    else
        on_refused(x, -CV_BAD_CHECKSUM);
}

static void on_written(struct s3_job *j, const char *code, const char *text)
{
    struct s3_write *x = write_of(j);
    struct text answer = {(char *)x->call.answer.p, (uint32_t)x->call.answer.n};
    struct ufs_entry *e = &j->op->entry;
    int r = result_of(j, code);
    if (r < 0) {
        s3_explain(j, code, text);
        if (x->body.result == r) /* the source has failed: its ENOENT says nothing of the bucket */
            end(x, r);
        else
            on_refused(x, refusal_of(x, r));
        return;
    }
    *e = s3_job_entry(j, (int64_t)x->w->size);
    e->tag = x->w->tag;
    s3_of(j)->needs_md5 |= s3_meta_hides_md5(&j->seen);
    s3_of(j)->bare_etags |= x->tries_bare_etag;
    if (x->row->last_tag)
        s3_parts_etag(answer, e->identity.etag, sizeof(e->identity.etag));
    switch (x->w->kind) {
    case UFS_WRITE_PUT:
    case UFS_WRITE_PART: on_bytes_taken(x); return;
    case UFS_WRITE_COPY:
    case UFS_WRITE_COMPLETE: look_after(x, 0); return;
    case UFS_WRITE_BEGIN: s3_element(answer, "UploadId", x->w->ret_upload_id, UFS_UPLOAD_ID_MAX); break;
    case UFS_WRITE_LIST_PARTS:
    case UFS_WRITE_LIST_UPLOADS: r = s3_parts_take_page(j->op, answer, &x->marker); break;
    default: break;
    }
    if (r == 1 && !j->cancelled)
        send_write(x);
    else
        end(x, r == 1 ? -ECANCELED : r);
}

/* ---- before the request ---- */

static void on_seen_before(struct s3_job *j, const char *code, const char *text)
{
    struct s3_write *x = write_of(j);
    if (head_failed(j, code, text))
        return;
    bool deleted = x->w->kind == UFS_WRITE_DELETE && is_done(x);
    if (!deleted && found_is(j, x->w->expect))
        send_write(x);
    else
        end(x, is_done(x) ? 0 : -CV_STALE_IDENTITY);
}

/* A server that refuses a condition may hang up while we still send the body, and its answer is lost each time. So after a broken
 * connection we look at the object ourselves. */
static void attempt(struct s3_job *j)
{
    struct s3_write *x = write_of(j);
    enum ufs_write_kind kind = x->w->kind;
    unsigned needed = kind == UFS_WRITE_PUT ? UFS_ENFORCES_PUT : kind == UFS_WRITE_DELETE ? UFS_ENFORCES_DELETE : 0;
    bool server_decides = (j->op->ufs->enforced & needed) && can_send_condition(x) && j->http.result != -CV_UNREACHABLE;
    j->op->message[0] = '\0';
    if (!x->w->expect || j->op->change->blind || server_decides)
        send_write(x);
    else
        head(x, false, on_seen_before);
}

/* ---- what the object inherits ---- */

static void refuse(struct loop_job *job)
{
    end(write_of(container_of(job, struct s3_job, failure)), -EPERM);
}

static void on_inherited(struct s3_write *x)
{
    struct s3_job *j = x->job;
    const char *why = s3_protection_refusal(j->op->ufs, &x->inherited, x->origin);
    if (why) {
        snprintf(j->op->message, sizeof(j->op->message), "'%.200s': %s", j->key, why);
        j->failure.run = refuse;
        loop_post(j->op->ufs->loop, &j->failure);
    } else if (x->w->kind == UFS_WRITE_DESCRIBE) {
        end(x, x->inherited.count ? buf_append(x->w->ret_description, x->inherited.lines.p, x->inherited.lines.n) : 0);
    } else {
        attempt(j);
    }
}

static void get_document(struct s3_write *x, const char *name,
                         void (*answered)(struct s3_job *, const char *, const char *))
{
    call_reset(x, (struct s3_kind_row){"GET", UFS_GET}, answered);
    x->call.bucket = x->from_bucket;
    x->call.key = x->from_key;
    if (s3_add_parameter(&x->call.query, name, TEXT("")) < 0)
        log_fatal(-ENOMEM, "build a request");
    s3_job_send(x->job);
}

/* A service may lack tags or ACLs, and keys may lack the right to read them. Then the write goes on, unless it is known to need
 * them. False: it has ended. */
static bool take_document(struct s3_write *x, const char *code, const char *text, bool needed,
                          bool (*note)(struct s3_headers *, struct text), bool *unsupported)
{
    struct s3_job *j = x->job;
    int r = result_of(j, code);
    if (r == 0 && note(&x->inherited, (struct text){(char *)x->call.answer.p, (uint32_t)x->call.answer.n}))
        return true;
    bool lacks = r == 0 || r == -CV_BAD_MESSAGE || r == -EOPNOTSUPP || j->http.status == 405 ||
                 (j->http.status == 400 && r == -CV_UFS_FAILED && !web_is_passing(&j->http));
    if (r == -ENOENT || (!needed && (lacks || r == -EACCES || r == -CV_ARCHIVED))) {
        *unsupported |= lacks;
        return true;
    }
    s3_explain(j, code, text);
    end(x, r ? r : -CV_BAD_MESSAGE);
    return false;
}

static void on_acl(struct s3_job *j, const char *code, const char *text)
{
    if (take_document(write_of(j), code, text, false, s3_protection_note_acl, &s3_of(j)->no_acls))
        on_inherited(write_of(j));
}

static void get_acl(struct s3_write *x)
{
    if (x->w->kind == UFS_WRITE_DESCRIBE || s3_of(x->job)->no_acls)
        on_inherited(x);
    else
        get_document(x, "acl", on_acl);
}

static bool has_tags(const struct s3_write *x)
{
    return strtoul(s3_headers_value(&x->inherited, "x-amz-tagging-count"), NULL, 10) > 0;
}

static void on_tags(struct s3_job *j, const char *code, const char *text)
{
    struct s3_write *x = write_of(j);
    if (take_document(x, code, text, has_tags(x), s3_protection_note_tags, &s3_of(j)->no_tags))
        get_acl(x);
}

static void on_previous_seen(struct s3_job *j, const char *code, const char *text)
{
    struct s3_write *x = write_of(j);
    const struct ufs_change *c = j->op->change;
    bool copies = x->w->kind == UFS_WRITE_COPY;
    if (head_failed(j, code, text))
        return;
    if (copies && (j->http.status == 404 || !found_is(j, x->w->from.identity)))
        return look_after(x, -CV_SOURCE_CHANGED);
    if (j->http.status == 404)
        return on_inherited(x);
    if (copies)
        x->w->size = found(j, x->w->size).identity.size;
    x->origin = x->w->from.key.n && strcmp(c->from_root, j->op->ufs->root) != 0 ? S3_SAME_SERVICE : S3_SAME_PLACE;
    x->inherited = j->seen;
    j->seen = (struct s3_headers){0};
    if (!copies && (has_tags(x) || !s3_of(j)->no_tags)) /* not every service counts them in a HEAD */
        get_document(x, "tagging", on_tags);
    else
        get_acl(x);
}

static void inherit(struct s3_write *x)
{
    const struct ufs_write *w = x->w;
    const struct text given = w->attributes.description;
    if (!(x->row->has & METADATA) || x->origin != S3_NEW)
        return attempt(x->job);
    if (!given.n && (w->from.key.n || w->previous.n))
        return head(x, true, on_previous_seen);
    for (const char *line = given.p; given.n && line < given.p + given.n; line += strlen(line) + 1)
        s3_headers_add(&x->inherited, "%s", line);
    x->origin = given.n ? S3_OTHER_SERVICE : S3_NEW;
    on_inherited(x);
}

/* ---- the body ---- */

static void on_loaded(void *arg, int result)
{
    struct s3_write *x = arg;
    struct s3_job *j = x->job;
    memcpy(j->op->message, x->body.read.message, sizeof(j->op->message));
    if (x->body.at == 0 && x->body.n >= sizeof(x->start))
        memcpy(x->start, x->body.window, sizeof(x->start));
    if (j->cancelled || result < 0)
        end(x, j->cancelled ? -ECANCELED : result);
    else if (x->body.wants_md5 && !x->body.has_md5 && (s3_of(j)->opaque_etags || s3_of(j)->needs_md5))
        ufs_body_load(&x->body, x->body.at + x->body.n, on_loaded, x); /* Content-MD5 goes before the bytes */
    else
        inherit(x);
}

static void load_body(struct s3_write *x)
{
    struct ufs_write *w = x->w;
    struct ufs_body *b = x->call.body = &x->body;
    *b = (struct ufs_body){.loop = x->job->op->ufs->loop, .wants_md5 = w->kind != UFS_WRITE_COMPLETE};
    if (w->kind == UFS_WRITE_COMPLETE) {
        if (s3_parts_document(w, &x->document) < 0)
            log_fatal(-ENOMEM, "build a request");
        b->source = ufs_memory_source_init(&x->memory, x->document.p);
        b->size = x->document.n;
    } else if (w->attributes.target.n) {
        b->source = ufs_memory_source_init(&x->memory, w->attributes.target.p);
        b->size = w->size = w->attributes.target.n;
    } else if (w->kind != UFS_WRITE_MKDIR) {
        b->source = w->source;
        b->offset = w->offset;
        b->size = w->size;
    }
    ufs_body_load(b, 0, on_loaded, x);
}

void s3_write(struct ufs *u, struct ufs_op *op)
{
    struct ufs_write *w = &op->change->w;
    struct s3_write *x = calloc(1, sizeof(*x));
    if (w->kind == UFS_WRITE_DESCRIBE)
        w->previous = w->key;
    if (!x || asprintf(&x->from_bucket, "%s%s", w->from.key.n ? op->change->from_root : u->root,
                       w->from.key.n ? w->from.key.p : w->previous.p) < 0)
        log_fatal(-ENOMEM, "write to %s", u->uri);
    x->from_key = x->from_bucket;
    strsep(&x->from_key, "/");
    x->w = w;
    x->row = &rows[w->kind];
    x->call.release = release;
    x->job = s3_job_new(op, S3_CALL, w->key);
    x->job->call = &x->call;
    if (!(x->row->has & CONDITION))
        w->expect = NULL;
    if (x->row->has & BODY)
        load_body(x);
    else
        inherit(x);
}
