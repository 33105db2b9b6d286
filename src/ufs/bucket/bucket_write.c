/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs one write to a bucket. It is one request, with HEAD requests before and after it where those are needed:
 *
 *      load the body -> HEAD the previous object -> HEAD the key -> the request -> HEAD the key
 *                       GET its tags and ACL        (the service     |            (refused: was it our own earlier attempt?
 *                       (the new one inherits)       may ignore      |             copied or completed: is it whole?)
 *                                                    conditions) <---+ retry
 */
#include "ufs/bucket/bucket_write.h"

#include <endian.h>
#include <stdio.h>
#include <strings.h>

#include "base/bound.h"
#include "base/error.h"
#include "base/log.h"

#define DAMAGED_MAX    3 /* the most times that a body may arrive damaged */
#define FOLLOW_UPS_MAX 8 /* the most times that we resume finishing an object that changed between our requests */

enum { BODY = 1, METADATA = 2, CONDITION = 4, OF_UPLOAD = 8, SLOW = 16 };

static const unsigned kinds[UFS_WRITE_KINDS] = {
    [UFS_WRITE_PUT] = BODY | METADATA | CONDITION,
    [UFS_WRITE_COPY] = METADATA | CONDITION | SLOW,
    [UFS_WRITE_DELETE] = CONDITION,
    [UFS_WRITE_MKDIR] = BODY | METADATA,
    [UFS_WRITE_DESCRIBE] = METADATA,
    [UFS_WRITE_BEGIN] = METADATA,
    [UFS_WRITE_PART] = BODY | OF_UPLOAD,
    [UFS_WRITE_PART_COPY] = OF_UPLOAD | SLOW,
    [UFS_WRITE_LIST_PARTS] = OF_UPLOAD,
    [UFS_WRITE_COMPLETE] = CONDITION | OF_UPLOAD | SLOW,
    [UFS_WRITE_ABORT] = OF_UPLOAD,
};

bool bucket_write_is_of_upload(const struct bucket_write *x)
{
    return x->has & OF_UPLOAD;
}

bool bucket_write_sets_only_metadata(const struct bucket_write *x)
{
    return x->w->kind == UFS_WRITE_COPY && x->origin == BUCKET_SAME_PLACE && strcmp(x->from_key, x->job->key) == 0 &&
           x->w->from.identity && ufs_expected(x->w->expect, x->w->from.identity);
}

static void call_fini(struct bucket_call *call)
{
    buf_fini(&call->path);
    buf_fini(&call->query);
    buf_fini(&call->headers.lines);
    buf_fini(&call->before);
    buf_fini(&call->after);
}

static void release(struct bucket_call *call)
{
    struct bucket_write *x = container_of(call, struct bucket_write, call);
    ufs_body_fini(&x->body);
    call_fini(call);
    buf_fini(&x->token);
    buf_fini(&x->names);
    buf_fini(&x->description.lines);
    buf_fini(&x->inherited.lines);
    buf_fini(&x->replaced.lines);
    free(x->from_bucket);
    free(x);
}

static void end_write(struct bucket_write *x, int result)
{
    struct ufs_op *op = x->job->op;
    if (result == 0) {
        op->bytes = x->w->size;
        /* Only a successful abort keeps its message, which reports the parts that remain. */
        if (x->w->kind != UFS_WRITE_ABORT || x->job->http.status != 200)
            op->message[0] = '\0';
    }
    if (result == 0 && x->w->ret_hash && ufs_body_is_at_end(&x->body))
        *x->w->ret_hash = x->body.hash;
    bucket_job_end(x->job, result);
}

/* ---- requests ---- */

static void call_reset(struct bucket_write *x, struct bucket_kind_row kind, void (*on_response)(struct bucket_job *))
{
    call_fini(&x->call);
    x->key_is_checked = false;
    x->call = (struct bucket_call){.kind = kind, .on_response = on_response, .release = release};
}

static void send_head(struct bucket_write *x, bool of_source, void (*on_response)(struct bucket_job *))
{
    call_reset(x, (struct bucket_kind_row){"HEAD", UFS_HEAD}, on_response);
    x->call.bucket = of_source ? x->from_bucket : NULL;
    x->call.key = of_source ? x->from_key : NULL;
    bucket_job_send(x->job);
}

static bool can_send_condition(const struct bucket_write *x)
{
    const struct ufs_write *w = x->w;
    const struct bucket *s = bucket_of(x->job);
    if (!w->expect || x->omits_condition || s->refuses_conditions & 1u << w->kind)
        return false;
    return ufs_is_absent(w->expect) ? w->kind != UFS_WRITE_DELETE : *w->expect->etag != '\0';
}

/* Returns whether the write must be atomic, but the request would not carry its condition. With UFS_ENFORCES_CREATE,
 * the dialect sends "no object exists" in a special header, which is enough. */
static bool lacks_guard(const struct bucket_write *x)
{
    const struct ufs_write *w = x->w;
    return w->atomic && w->expect && !x->is_written && !x->sends_condition &&
           !(ufs_is_absent(w->expect) && x->job->op->ufs->enforced & UFS_ENFORCES_CREATE);
}

static void attempt_write(struct bucket_job *j);
static void on_written(struct bucket_job *j);

static void describe(struct bucket_write *x)
{
    const struct bucket_dialect *dialect = x->job->dialect;
    struct ufs_change *c = x->job->op->change;
    struct bucket_meta_rules rules = dialect->metadata;
    rules.start = (struct text){x->start, sizeof(x->start)};
    rules.trims = x->trims;
    c->dropped[0] = '\0';
    bucket_headers_clear(&x->description);
    bucket_meta_write(&x->description, c, &x->inherited, &rules);
    bucket_protection_write(&x->description, c, &dialect->names, &x->inherited, x->origin,
                            x->w->kind == UFS_WRITE_COPY && dialect->copies_tags);
    for (const char *line = NULL; (line = bucket_headers_next(&x->replaced, line));)
        if (dialect->is_of_access(line))
            bucket_headers_add(&x->description, "%s", line);
}

static void send_write(struct bucket_write *x)
{
    struct bucket_call *c = &x->call;
    call_reset(x, (struct bucket_kind_row){"PUT", UFS_PUT}, on_written);
    c->again = attempt_write;
    c->body = x->has & BODY ? &x->body : NULL;
    c->slow = x->has & SLOW;
    if (x->has & METADATA && !x->is_written)
        describe(x);
    x->sends_condition = can_send_condition(x);
    if (x->body.has_md5)
        EVP_EncodeBlock((unsigned char *)x->md5, x->body.md5, UFS_MD5_BYTES);
    int r = lacks_guard(x) ? -CV_NO_CONDITIONS : x->job->dialect->request(x);
    if (r == BUCKET_SEND)
        bucket_job_send(x->job);
    else
        bucket_job_end_later(x->job, r);
}

/* ---- responses ---- */

static int result_of(const struct bucket_job *j)
{
    if (j->http.result < 0 || j->http.status / 100 == 2)
        return j->http.result;
    if (bucket_code_of(j)->result)
        return bucket_code_of(j)->result;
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

/* Returns whether the ETag of the last response shows other bytes than those sent. */
static bool etag_differs(const struct bucket_write *x)
{
    const struct bucket_job *j = x->job;
    const char *etag = j->http.etag;
    char md5[UFS_MD5_DIGITS + 1];
    if (!x->body.has_md5 || bucket_of(j)->opaque_etags || bucket_meta_hides_md5(&j->seen))
        return false;
    ufs_md5_hex(x->body.md5, md5);
    return strlen(etag) == UFS_MD5_DIGITS && strspn(etag, "0123456789abcdefABCDEF") == UFS_MD5_DIGITS &&
           strcasecmp(etag, md5) != 0;
}

/* Returns the object that a HEAD has found. The response may lack the size. */
static struct ufs_entry found_entry(const struct bucket_job *j, uint64_t likely_size)
{
    return bucket_job_entry(j, j->http.length < 0 ? (int64_t)likely_size : j->http.length);
}

static bool found_is(const struct bucket_job *j, const struct ufs_identity *expect)
{
    struct ufs_entry e = found_entry(j, expect ? expect->size : 0);
    return ufs_expected(expect, j->http.status == 404 ? NULL : &e.identity);
}

/* After a HEAD of the key: returns whether the key holds the result of this write. */
static bool is_done(struct bucket_write *x)
{
    struct bucket_job *j = x->job;
    struct ufs_entry e = found_entry(j, x->w->size);
    if (x->w->kind == UFS_WRITE_DELETE)
        return j->http.status == 404;
    if (j->http.status == 404 || e.tag != x->w->tag || e.identity.size != x->w->size || etag_differs(x))
        return false;
    j->op->entry = e;
    return true;
}

static bool head_failed(struct bucket_job *j)
{
    int r = result_of(j);
    if (r == 0 || r == -ENOENT)
        return false;
    bucket_explain(j);
    end_write(bucket_write_of(j), r);
    return true;
}

/* Returns whether a retry with an unquoted ETag may succeed. Ceph compares If-Match with the ETag without its
 * quotes, and so refuses a condition that holds. */
static bool may_want_bare_etag(const struct bucket_write *x)
{
    return x->verdict == -CV_STALE_IDENTITY && x->sends_condition && !x->job->dialect->has_conditions &&
           !ufs_is_absent(x->w->expect) && !x->tries_bare_etag && !bucket_of(x->job)->bare_etags &&
           found_is(x->job, x->w->expect);
}

static void end_as_found(struct bucket_write *x)
{
    const struct bucket_dialect *dialect = x->job->dialect;
    if (x->has & METADATA && !x->description.count)
        describe(x);
    if (!dialect->follows_up || !dialect->follows_up(x))
        end_write(x, 0);
    else if (++x->follow_ups > FOLLOW_UPS_MAX)
        end_write(x, -CV_UFS_FAILED);
    else
        send_write(x);
}

static void on_stat_after(struct bucket_job *j)
{
    struct bucket_write *x = bucket_write_of(j);
    if (head_failed(j))
        return;
    int r = x->verdict;
    if (!is_done(x) && may_want_bare_etag(x)) {
        x->tries_bare_etag = true;
        return send_write(x);
    }
    if (is_done(x))
        return end_as_found(x);
    if (r == 0 &&
        found_entry(j, 0).tag == x->w->tag) /* our write, but other bytes; another tag means a later overwrite */
        r = -CV_BAD_CHECKSUM;
    else if (r == -CV_STALE_IDENTITY && x->w->kind == UFS_WRITE_COPY && found_is(j, x->w->expect))
        r = -CV_SOURCE_CHANGED;
    end_write(x, r);
}

static void stat_after_write(struct bucket_write *x, int verdict)
{
    x->verdict = verdict;
    send_head(x, false, on_stat_after);
}

/* Translates 404 and 412 into the error for this kind of write. */
static int refusal_of(const struct bucket_write *x, int r)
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
    return x->has & OF_UPLOAD ? -CV_UPLOAD_GONE : -CV_UFS_FAILED;
}

static void on_loaded(void *arg, int result);

static void send_with_md5(struct bucket_write *x)
{
    x->job->op->ufs->abilities |= UFS_DISLIKES_CRC;
    ufs_body_fini(&x->body);
    x->body.summed = NULL;
    x->has_trailer = x->body.may_stream = false;
    x->crc[0] = '\0';
    x->body.wants_crc = bucket_of(x->job)->refuses_md5;
    x->body.wants_md5 = true;
    ufs_body_load(&x->body, 0, on_loaded, x);
}

/* Returns whether the service has responded, and a retry would get the same response. */
static bool is_final_response(const struct bucket_job *j)
{
    return j->http.result == 0 && !web_is_passing(&j->http) && !(bucket_code_of(j)->flags & BUCKET_PASSES);
}

/* Learns from the response to a part with a deliberately wrong CRC whether the service checks CRCs. A response that
 * only echoes a correct CRC would prove nothing. If the service is busy or silent, the next upload tests again. */
static void on_crc_tested(struct bucket_write *x, int r)
{
    struct bucket_job *j = x->job;
    if (r == -CV_UPLOAD_GONE) /* ignore the error; the next part will report it */
        return end_write(x, 0);
    if (r == -CV_BAD_CHECKSUM)
        j->op->ufs->abilities |= UFS_CHECKS_CRC;
    else if (is_final_response(j) || bucket_job_is_declined(j))
        j->op->ufs->abilities &= ~(unsigned)UFS_MAY_CHECK_CRC;
    end_write(x, 0);
}

/* Returns whether the CRC may have caused the refusal. A service may check CRCs, and still want an MD5, or refuse
 * parts with a CRC that BEGIN did not announce. */
static bool may_dislike_crc(const struct bucket_write *x, int r)
{
    const struct bucket_job *j = x->job;
    return x->w->check == UFS_PART_CRC && (r == -CV_UFS_FAILED || r == -CV_BAD_CHECKSUM) && j->http.status == 400 &&
           is_final_response(j);
}

static void on_refused(struct bucket_write *x, int r)
{
    struct bucket_job *j = x->job;
    bool blind = j->op->change->blind;
    bool may_be_done =
        r == -CV_STALE_IDENTITY || r == -CV_UPLOAD_GONE || (r == -CV_UFS_FAILED && x->w->kind == UFS_WRITE_COMPLETE);
    if (r == -CV_BAD_CHECKSUM && j->http.result == 0 && ++x->damaged < DAMAGED_MAX && bucket_job_retry(j))
        return;
    const bool declined = x->call.need != BUCKET_NEEDED && bucket_job_is_declined(j);
    if (x->has_trailer && (declined || may_dislike_crc(x, r))) {
        send_with_md5(x);
    } else if (may_dislike_crc(x, r) && x->w->kind == UFS_WRITE_COMPLETE) {
        j->op->ufs->abilities |= UFS_DISLIKES_CRC;
        /* Report the upload as gone, so that the uploader restarts it without CRCs. */
        stat_after_write(x, -CV_UPLOAD_GONE);
    } else if (r == -CV_UFS_FAILED && j->http.status == 400 && x->body.wants_md5 && !*x->md5) {
        bucket_of(j)->needs_md5 = true; /* a bucket with a default retention demands an MD5 */
        ufs_body_load(&x->body, 0, on_loaded, x);
    } else if (r == -EFBIG && x->origin == BUCKET_OTHER_SERVICE && !x->trims) {
        x->trims = true;
        attempt_write(j);
    } else if (r == -EOPNOTSUPP && x->sends_condition && !blind && !j->dialect->has_conditions) {
        x->omits_condition = true;
        x->w->atomic ? end_write(x, -CV_NO_CONDITIONS) : attempt_write(j);
    } else if (may_be_done && (x->has & CONDITION) && !blind) {
        stat_after_write(x, r);
    } else {
        end_write(x, declined ? -EOPNOTSUPP : r);
    }
}

static void on_bytes_taken(struct bucket_write *x)
{
    struct bucket_job *j = x->job;
    if (x->has_trailer && strcmp(bucket_headers_value(&j->seen, BUCKET_CHECKSUM "crc32"), x->crc) != 0)
        return send_with_md5(x); /* resend with an MD5: this server of the service may have ignored the CRC */
    if (*j->op->entry.identity.etag && !etag_differs(x)) {
        end_write(x, 0);
        return;
    }
    snprintf(j->op->message, sizeof(j->op->message),
             "PUT %.150s: the ETag '%s' is not the MD5 of what was sent: if the service's never are, give etags=opaque",
             bucket_url(j), j->http.etag);
    if (x->w->kind == UFS_WRITE_PUT)
        stat_after_write(x, -CV_BAD_CHECKSUM);
    else
        on_refused(x, -CV_BAD_CHECKSUM);
}

static void on_written(struct bucket_job *j)
{
    struct bucket_write *x = bucket_write_of(j);
    int r = result_of(j);
    if (r < 0)
        bucket_explain(j);
    if (r < 0 && x->body.result == r) /* the error is the source's, so do not take its ENOENT for the bucket's */
        return end_write(x, r);
    if (x->w->check == UFS_PART_WRONG_CRC)
        return on_crc_tested(x, r);
    if (r == 0 && !x->is_written) {
        j->op->entry = bucket_job_entry(j, (int64_t)x->w->size);
        j->op->entry.tag = x->w->tag;
        bucket_of(j)->needs_md5 |= bucket_meta_hides_md5(&j->seen);
        bucket_of(j)->bare_etags |= x->tries_bare_etag;
        bucket_of(j)->refuses_conditions |= (unsigned)x->omits_condition << x->w->kind;
    }
    r = j->dialect->written(x, r);
    if (r < 0) {
        on_refused(x, refusal_of(x, r));
    } else if (r == BUCKET_DONE) {
        x->w->kind == UFS_WRITE_PUT || x->w->kind == UFS_WRITE_PART ? on_bytes_taken(x) : end_write(x, 0);
    } else if (j->cancelled) {
        end_write(x, -ECANCELED);
    } else {
        j->op->message[0] = '\0';
        bucket_job_progress(j);
        r == BUCKET_VERIFY ? stat_after_write(x, 0) : send_write(x);
    }
}

/* ---- before the request ---- */

static void on_stat_before(struct bucket_job *j)
{
    struct bucket_write *x = bucket_write_of(j);
    if (head_failed(j))
        return;
    bool deleted = x->w->kind == UFS_WRITE_DELETE && is_done(x);
    if (!deleted && found_is(j, x->w->expect))
        send_write(x);
    else if (is_done(x))
        end_as_found(x);
    else
        end_write(x, -CV_STALE_IDENTITY);
}

/* Makes one attempt at the write, with a HEAD of the key first where needed. That includes a retry after a broken
 * connection: a server that refuses a condition may hang up while we still send the body, so we would never see its
 * response. */
static void attempt_write(struct bucket_job *j)
{
    struct bucket_write *x = bucket_write_of(j);
    enum ufs_write_kind kind = x->w->kind;
    unsigned needed = kind == UFS_WRITE_PUT ? UFS_ENFORCES_PUT : kind == UFS_WRITE_DELETE ? UFS_ENFORCES_DELETE : 0;
    const unsigned enforced = j->op->ufs->enforced;
    const bool creates =
        kind == UFS_WRITE_PUT && x->w->expect && ufs_is_absent(x->w->expect) && enforced & UFS_ENFORCES_CREATE;
    bool server_decides =
        (creates || ((enforced & needed) && can_send_condition(x))) && j->http.result != -CV_UNREACHABLE;
    j->op->message[0] = '\0';
    if (!x->w->expect || j->op->change->blind || server_decides || x->is_written || x->key_is_checked)
        send_write(x);
    else
        send_head(x, false, on_stat_before);
}

/* ---- what the object inherits ---- */

static void on_inherited(struct bucket_write *x)
{
    struct bucket_job *j = x->job;
    const char *why = bucket_protection_refusal(j->op->ufs, &x->inherited, x->origin);
    if (why) {
        snprintf(j->op->message, sizeof(j->op->message), "'%.200s': %s", j->key, why);
        bucket_job_end_later(j, -EPERM);
    } else if (x->w->kind == UFS_WRITE_DESCRIBE) {
        bucket_meta_describe(&x->inherited, x->w->ret_description);
        end_write(x, 0);
    } else {
        attempt_write(j);
    }
}

static void get_document(struct bucket_write *x, const char *query, void (*on_response)(struct bucket_job *))
{
    call_reset(x, (struct bucket_kind_row){"GET", UFS_GET}, on_response);
    x->call.bucket = x->from_bucket;
    x->call.key = x->from_key;
    ufs_print(&x->call.query, "%s", query);
    bucket_job_send(x->job);
}

/* Handles the response with the previous object's tags or ACL. A service may lack these, and our credentials may lack
 * the right to read them. Then the write continues without them, unless `needed`. Returns false if the write has
 * ended. */
static bool take_document(struct bucket_write *x, bool needed, bool (*note)(struct bucket_headers *, struct text),
                          bool *unsupported)
{
    struct bucket_job *j = x->job;
    int r = result_of(j);
    if (r == 0 && note(&x->inherited, ufs_text(&j->response)))
        return true;
    bool lacks = r == 0 || r == -CV_BAD_MESSAGE || r == -EOPNOTSUPP || j->http.status == 405 ||
                 (j->http.status == 400 && r == -CV_UFS_FAILED && !web_is_passing(&j->http));
    if (r == -ENOENT || (!needed && (lacks || r == -EACCES || r == -CV_ARCHIVED))) {
        *unsupported |= lacks;
        return true;
    }
    bucket_explain(j);
    end_write(x, r ? r : -CV_BAD_MESSAGE);
    return false;
}

static void on_anonymous_stat(struct bucket_job *j)
{
    struct bucket_write *x = bucket_write_of(j);
    if (result_of(j) == -EACCES)
        bucket_headers_add(&x->inherited, BUCKET_ACL ": private");
    else if (head_failed(j))
        return;
    on_inherited(x);
}

/* Handles the response with the previous object's ACL. With canned ACLs, an object without one gets its bucket's, so a
 * private object could turn public. If we may not read the ACL, an anonymous HEAD shows whether the object is
 * public. */
static void on_acl(struct bucket_job *j)
{
    struct bucket *b = bucket_of(j);
    struct bucket_write *x = bucket_write_of(j);
    if (b->canned_acls && j->http.status == 403) {
        call_reset(x, (struct bucket_kind_row){"HEAD", UFS_HEAD}, on_anonymous_stat);
        x->call.bucket = x->from_bucket;
        x->call.key = x->from_key;
        x->call.anonymous = true;
        return bucket_job_send(j);
    }
    if (take_document(x, false, b->canned_acls ? bucket_protection_note_canned_acl : bucket_protection_note_acl,
                      &b->no_acls))
        on_inherited(x);
}

static void get_acl(struct bucket_write *x)
{
    if (bucket_of(x->job)->no_acls || bucket_protection_ignores_acls(x->job->op->ufs) ||
        (x->w->kind == UFS_WRITE_DESCRIBE && !x->w->attributes.foreign))
        on_inherited(x);
    else
        get_document(x, "acl=", on_acl);
}

static bool has_tags(const struct bucket_write *x)
{
    return strtoul(bucket_headers_value(&x->inherited, "x-amz-tagging-count"), NULL, 10) > 0;
}

/* Must the write fail if we may not read tags? A HEAD then does not count them either. The probe of an attachment
 * checks that right, unless tags=none. An older attachment may lack it, and can still change the objects that Curvine
 * wrote. */
static bool needs_right_to_tags(const struct bucket_write *x)
{
    if (strcmp(ufs_param(x->job->op->ufs, "tags"), "none") == 0)
        return false;
    if (x->w->kind == UFS_WRITE_DESCRIBE)
        return x->job->op->change->blind;
    return x->origin == BUCKET_SAME_PLACE && !*bucket_headers_value(&x->inherited, BUCKET_META "cv-write");
}

static bool may_have_tags(const struct bucket_write *x)
{
    const struct bucket *b = bucket_of(x->job);
    return has_tags(x) || !b->no_tags || (b->place.aws && !b->may_read_tags && needs_right_to_tags(x));
}

static void on_tags(struct bucket_job *j)
{
    struct bucket_write *x = bucket_write_of(j);
    const bool denied = result_of(j) == -EACCES;
    bucket_of(j)->may_read_tags |= result_of(j) == 0;
    if (take_document(x, has_tags(x) || (denied && needs_right_to_tags(x)), bucket_protection_note_tags,
                      &bucket_of(j)->no_tags))
        get_acl(x);
}

static void on_previous_stat(struct bucket_job *j)
{
    struct bucket_write *x = bucket_write_of(j);
    const struct ufs_change *c = j->op->change;
    bool copies = x->w->kind == UFS_WRITE_COPY;
    if (head_failed(j))
        return;
    if (copies && (j->http.status == 404 || !found_is(j, x->w->from.identity)))
        return stat_after_write(x, -CV_SOURCE_CHANGED);
    if (j->http.status == 404)
        return on_inherited(x);
    if (copies)
        x->w->size = found_entry(j, x->w->size).identity.size;
    x->origin =
        x->w->from.key.n && strcmp(c->from_root, j->op->ufs->root) != 0 ? BUCKET_SAME_SERVICE : BUCKET_SAME_PLACE;
    if (!(copies || x->w->same_content) || !found_is(j, x->w->from.identity))
        bucket_headers_remove(&j->seen, BUCKET_MD5);
    x->key_is_checked = x->origin == BUCKET_SAME_PLACE && strcmp(x->from_key, j->key) == 0 && found_is(j, x->w->expect);
    x->inherited = j->seen;
    j->seen = (struct bucket_headers){};
    bucket_of(j)->no_tags |= has_tags(x); /* this service's HEAD counts tags, so later writes can rely on the count */
    if (!(copies && j->dialect->copies_tags) && may_have_tags(x))
        get_document(x, j->dialect->tags_query, on_tags);
    else
        get_acl(x);
}

static void on_replaced_stat(struct bucket_job *j)
{
    struct bucket_write *x = bucket_write_of(j);
    if (head_failed(j))
        return;
    if (j->http.status != 404) {
        x->replaced = j->seen;
        j->seen = (struct bucket_headers){};
    }
    on_inherited(x);
}

static void inherit(struct bucket_write *x)
{
    const struct ufs_write *w = x->w;
    const struct text given = w->attributes.description;
    if (!(x->has & METADATA) || x->origin != BUCKET_NEW)
        return attempt_write(x->job);
    if (!given.n && (w->from.key.n || w->previous.n))
        return send_head(x, true, on_previous_stat);
    if (given.n && bucket_meta_parse(given, &x->inherited) < 0) {
        snprintf(x->job->op->message, sizeof(x->job->op->message), "'%.200s' has too many headers, or a malformed one",
                 x->job->key);
        return bucket_job_end_later(x->job, -EINVAL);
    }
    x->origin = !given.n ? BUCKET_NEW : w->attributes.foreign ? BUCKET_OTHER_SERVICE : BUCKET_GIVEN;
    if (x->origin == BUCKET_GIVEN && w->previous.n && x->job->dialect->is_of_access)
        return send_head(x, !text_equal(w->previous, w->key), on_replaced_stat);
    on_inherited(x);
}

/* ---- setting only tags ---- */

static void on_tagged(struct bucket_job *j)
{
    bucket_explain(j);
    end_write(bucket_write_of(j), result_of(j));
}

static void set_tags(struct bucket_write *x)
{
    struct bucket_call *c = &x->call;
    unsigned char md5[UFS_MD5_BYTES];
    if (bucket_meta_parse(x->w->attributes.description, &x->description) < 0)
        return bucket_job_end_later(x->job, -EINVAL);
    call_reset(x, (struct bucket_kind_row){"PUT", UFS_PUT}, on_tagged);
    ufs_print(&c->query, "%s", x->job->dialect->tags_query);
    bucket_protection_print_tags(&c->before, x->job->dialect->tags_element,
                                 bucket_headers_value(&x->description, BUCKET_TAGS));
    if (!EVP_Digest(c->before.p, c->before.n, md5, NULL, ufs_md5(), NULL))
        return bucket_job_end_later(x->job, -EOPNOTSUPP);
    EVP_EncodeBlock((unsigned char *)x->md5, md5, sizeof(md5));
    bucket_headers_add(&c->headers, "content-md5: %s", x->md5);
    bucket_headers_add(&c->headers, "content-type: application/xml");
    bucket_job_send(x->job);
}

/* ---- the body ---- */

static void on_loaded(void *arg, int result)
{
    struct bucket_write *x = arg;
    struct bucket_job *j = x->job;
    memcpy(j->op->message, x->body.read.message, sizeof(j->op->message));
    if (x->body.at == 0 && x->body.n >= sizeof(x->start))
        memcpy(x->start, x->body.window, sizeof(x->start));
    if (bucket_of(j)->refuses_md5 && x->body.has_md5 && !*x->crc)
        EVP_EncodeBlock((unsigned char *)x->crc, (const unsigned char *)&(uint32_t){htobe32(x->body.crc)},
                        sizeof(uint32_t));
    if (j->cancelled || result < 0)
        end_write(x, j->cancelled ? -ECANCELED : result);
    else if (x->body.wants_md5 && !x->body.has_md5 && (bucket_of(j)->opaque_etags || bucket_of(j)->needs_md5))
        ufs_body_load(&x->body, x->body.at + x->body.n, on_loaded, x); /* read on: Content-MD5 precedes the body */
    else
        inherit(x);
}

/* Returns whether the part is sent with a CRC instead of an MD5. That requires the whole part to fit into the body's
 * buffer. */
static bool sends_crc(const struct bucket_write *x)
{
    const struct ufs_write *w = x->w;
    const unsigned known = x->job->op->ufs->abilities & (UFS_CHECKS_CRC | UFS_DISLIKES_CRC);
    return w->check == UFS_PART_WRONG_CRC ||
           (w->check == UFS_PART_CRC && known == UFS_CHECKS_CRC && w->size <= bound(ufs_window));
}

static void load_body(struct bucket_write *x)
{
    struct ufs_write *w = x->w;
    struct ufs_body *b = x->call.body = &x->body;
    x->has_trailer = sends_crc(x);
    *b = (struct ufs_body){.loop = x->job->op->ufs->loop,
                           .wants_md5 = !x->has_trailer,
                           .wants_crc = x->has_trailer || bucket_of(x->job)->refuses_md5,
                           .wants_hash = w->ret_hash,
                           .may_stream = x->has_trailer};
    if (w->attributes.target.n) {
        b->source = ufs_memory_source_init(&x->memory, w->attributes.target.p);
        b->size = w->size = w->attributes.target.n;
    } else if (w->kind != UFS_WRITE_MKDIR) {
        b->source = w->source;
        b->offset = w->offset;
        b->size = w->size;
    }
    ufs_body_load(b, 0, on_loaded, x);
}

void bucket_write(struct ufs *u, struct ufs_op *op)
{
    struct ufs_write *w = &op->change->w;
    struct bucket_write *x = calloc(1, sizeof(*x));
    if (w->kind == UFS_WRITE_DESCRIBE)
        w->previous = w->key;
    if (!x || asprintf(&x->from_bucket, "%s%s", w->from.key.n ? op->change->from_root : u->root,
                       w->from.key.n ? w->from.key.p : w->previous.p) < 0)
        log_fatal(-ENOMEM, "write to %s", u->uri);
    x->from_key = x->from_bucket;
    strsep(&x->from_key, "/");
    x->w = w;
    x->call.release = release;
    x->job = bucket_job_new(op, BUCKET_CALL, w->key);
    x->job->call = &x->call;
    x->has = kinds[w->kind] | (w->kind == UFS_WRITE_COMPLETE && x->job->dialect->describes_at_end ? METADATA : 0);
    if (!(x->has & CONDITION))
        w->expect = NULL;
    if (x->has & METADATA && x->job->dialect->key_bytes_max && x->job->key_n > x->job->dialect->key_bytes_max)
        bucket_job_end_later(x->job, -ENAMETOOLONG);
    else if (x->has & BODY)
        load_body(x);
    else if (w->kind == UFS_WRITE_TAGS)
        set_tags(x);
    else if (w->kind == UFS_WRITE_FINISH)
        stat_after_write(x, -CV_STALE_IDENTITY);
    else
        inherit(x);
}
