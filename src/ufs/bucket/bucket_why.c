/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the error message for a refused request: the service's text, and our advice. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "ufs/bucket/bucket_job.h"

#define ADVICE_MAX    90
#define DENIED_ACTION "Denied action: "
#define SKEW_S        300 /* a larger clock difference is reported; services refuse one of 15 minutes */

const struct bucket_code *bucket_code_of(const struct bucket_job *j)
{
    const struct bucket_code *row = j->dialect->codes;
    while (row->code && strcmp(row->code, j->code) != 0)
        row++;
    return row;
}

void bucket_note_denied_action(struct bucket_job *j, struct text document)
{
    char action[64];
    const size_t n = strlen(j->said);
    xml_element(document, "AuthAction", action, sizeof(action));
    if (*action)
        snprintf(j->said + n, sizeof(j->said) - n, " " DENIED_ACTION "%s", action);
}

/* Returns whether the text names the denied action, like "kms:Decrypt" of Amazon and Alibaba, or "storage.objects.get"
 * of Google. */
static bool names_action(const char *said)
{
    static const char *const signs[] = {"not authorized to perform:", "does not have storage.",
                                        "does not have serviceusage.", "Permission '", DENIED_ACTION};
    for (size_t i = 0; i < array_size(signs); i++)
        if (strstr(said, signs[i]))
            return true;
    return false;
}

static const char *advice_of(const struct bucket_job *j, char *buffer, size_t size)
{
    const struct ufs_http_request *q = &j->http;
    int64_t ahead_s = q->date_s ? (int64_t)(clock_wall_ns() / NS_PER_S) - q->date_s : 0;
    if (q->untrusted)
        return "if your own CA signed its certificate, give ca_file";
    if (q->result == 0 && q->status >= 400 && q->status <= 403 && llabs(ahead_s) > SKEW_S) {
        snprintf(buffer, size, "this host's clock is %lld minutes %s: set it", llabs(ahead_s) / 60,
                 ahead_s > 0 ? "fast" : "slow");
        return buffer;
    }
    if (bucket_code_of(j)->advice)
        return bucket_code_of(j)->advice;
    if (q->status == 401 || q->status == 403)
        return names_action(j->said) && ufs_keys_exist(&bucket_of(j)->keys.now) ? "" : j->dialect->permission(j);
    if (q->status == 500 && j->call && text_equal(ufs_text(&j->call->query), TEXT("acl=")))
        return "the object's ACL must stay; if this store has no ACLs, give acl=none";
    if (q->status == 301)
        return "check region and endpoint: the bucket lives elsewhere";
    return q->result == -CV_UNREACHABLE && !q->connected
               ? "check endpoint and that the service runs, and the parameter proxy if you need one"
               : "";
}

/* Formats the message of a refusal. The service's text gets all the space that the advice leaves. */
static void describe(const struct bucket_job *j, char *out, size_t size)
{
    const struct ufs_http_request *q = &j->http;
    char what[sizeof(j->code) + sizeof(j->said) + 16], buffer[80];
    const char *advice = advice_of(j, buffer, sizeof(buffer));
    if (q->result < 0)
        snprintf(what, sizeof(what), "%s", *q->error ? q->error : cv_error_text(q->result));
    else
        snprintf(what, sizeof(what), "%d%s%s%s%s", q->status, *j->code ? " " : "", j->code, *j->said ? ": " : "",
                 j->said);
    assert(size > ADVICE_MAX + sizeof(": "));
    ufs_shorten(what, size - sizeof(": ") - strnlen(advice, ADVICE_MAX));
    snprintf(out, size, "%s%s%.*s", what, *advice ? ": " : "", ADVICE_MAX, advice);
}

void bucket_keep_refusal(struct bucket_job *j)
{
    j->refusal[0] = '\0';
    if (j->http.result == 0)
        describe(j, j->refusal, sizeof(j->refusal));
}

void bucket_explain(struct bucket_job *j)
{
    struct ufs_op *op = j->op;
    const struct ufs_http_request *q = &j->http;
    if (q->result == -CV_DEADLINE && *j->refusal) {
        snprintf(op->message, sizeof(op->message), "%s %.130s: timed out after %s", q->method, bucket_url(j),
                 j->refusal);
        return;
    }
    const int n = snprintf(op->message, sizeof(op->message), "%s %.130s: ", q->method, bucket_url(j));
    describe(j, op->message + n, sizeof(op->message) - (size_t)n);
}
