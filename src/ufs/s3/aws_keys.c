/* SPDX-License-Identifier: Apache-2.0 */
#include "ufs/s3/aws_keys.h"

#include <ctype.h>
#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <time.h>

#include "ufs/s3/s3_list.h"

void aws_keys_fini(struct aws_keys *k)
{
    explicit_bzero(k, sizeof(*k));
}

bool aws_keys_equal(const struct aws_keys *a, const struct aws_keys *b)
{
    return strcmp(a->access_key, b->access_key) == 0 && strcmp(a->secret_key, b->secret_key) == 0 &&
           strcmp(a->session_token, b->session_token) == 0;
}

int aws_time_parse(const char *s, int64_t *ret)
{
    struct tm tm = {0};
    const char *rest = strptime(s, "%Y-%m-%dT%H:%M:%S", &tm);
    int hours = 0, minutes = 0;
    if (!rest)
        return -EINVAL;
    if (*rest == '.')
        for (rest++; isdigit((unsigned char)*rest);)
            rest++;
    char sign = *rest;
    if ((sign == '+' || sign == '-') && sscanf(rest + 1, "%2d:%2d", &hours, &minutes) < 1)
        return -EINVAL;
    if (sign && sign != 'Z' && sign != '+' && sign != '-')
        return -EINVAL;
    *ret = (int64_t)timegm(&tm) - (sign == '-' ? -1 : 1) * (hours * 3600 + minutes * 60);
    return 0;
}

static int check(struct aws_keys *k, const char *expires, char *why, size_t size)
{
    if (!*k->access_key || !*k->secret_key)
        snprintf(why, size, "the answer has no %s", *k->access_key ? "SecretAccessKey" : "AccessKeyId");
    else if (*expires && aws_time_parse(expires, &k->expires_s) < 0)
        snprintf(why, size, "the answer's Expiration '%.40s' is no time", expires);
    else
        return 0;
    aws_keys_fini(k);
    return -EINVAL;
}

/* Copy a member that is a string, and wipe jansson's copy. Returns false if it does not fit. */
static bool take_member(const json_t *object, const char *name, char *out, size_t size)
{
    const char *value = json_string_value(json_object_get(object, name));
    if (!value)
        return true;
    bool fits = (size_t)snprintf(out, size, "%s", value) < size;
    explicit_bzero((void *)(uintptr_t)value, strlen(value));
    return fits;
}

int aws_keys_of_json(struct text document, struct aws_keys *ret, char *why, size_t size)
{
    char code[64] = "", text[200] = "", expires[64] = "";
    *ret = (struct aws_keys){0};
    json_t *answer cleanup(json_decrefp) =
        json_loadb(document.p, document.n, JSON_DISABLE_EOF_CHECK | JSON_DECODE_INT_AS_REAL, NULL);
    if (!json_is_object(answer)) {
        snprintf(why, size, "the answer is no JSON object");
        return -EINVAL;
    }
    take_member(answer, "Code", code, sizeof(code));
    if (*code && strcmp(code, "Success") != 0) {
        take_member(answer, "Message", text, sizeof(text));
        snprintf(why, size, "%s%s%s", code, *text ? ": " : "", text);
        return -EINVAL;
    }
    bool fits = take_member(answer, "AccessKeyId", ret->access_key, sizeof(ret->access_key));
    fits &= take_member(answer, "SecretAccessKey", ret->secret_key, sizeof(ret->secret_key));
    fits &= take_member(answer, "Token", ret->session_token, sizeof(ret->session_token));
    fits &= take_member(answer, "SessionToken", ret->session_token, sizeof(ret->session_token));
    take_member(answer, "Expiration", expires, sizeof(expires));
    if (fits)
        return check(ret, expires, why, size);
    snprintf(why, size, "a key or the token in the answer is too long");
    aws_keys_fini(ret);
    return -EINVAL;
}

int aws_keys_of_xml(struct text document, struct aws_keys *ret, char *why, size_t size)
{
    char code[64], text[200], expires[64];
    *ret = (struct aws_keys){0};
    s3_error_parse(document, code, sizeof(code), text, sizeof(text));
    if (*code) {
        snprintf(why, size, "%s%s%s", code, *text ? ": " : "", text);
        return -EINVAL;
    }
    s3_element(document, "AccessKeyId", ret->access_key, sizeof(ret->access_key));
    s3_element(document, "SecretAccessKey", ret->secret_key, sizeof(ret->secret_key));
    s3_element(document, "SessionToken", ret->session_token, sizeof(ret->session_token));
    s3_element(document, "Expiration", expires, sizeof(expires));
    return check(ret, expires, why, size);
}
