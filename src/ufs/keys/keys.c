/* SPDX-License-Identifier: Apache-2.0 */
/* Parses credentials from the JSON and XML of token services (keys.h). */
#include "ufs/keys/keys.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "ufs/ufs_text.h"
#include "ufs/ufs_xml.h"

void ufs_keys_fini(struct ufs_keys *k)
{
    explicit_bzero(k, sizeof(*k));
}

bool ufs_keys_equal(const struct ufs_keys *a, const struct ufs_keys *b)
{
    return strcmp(a->access_key, b->access_key) == 0 && strcmp(a->secret_key, b->secret_key) == 0 &&
           strcmp(a->session_token, b->session_token) == 0;
}

static int check_keys(struct ufs_keys *k, const char *expires, char *why, size_t size)
{
    if (!*k->access_key || !*k->secret_key)
        snprintf(why, size, "the answer has no %s", *k->access_key ? "SecretAccessKey" : "AccessKeyId");
    else if (*expires && ufs_time_parse(expires, &k->expires_s) < 0)
        snprintf(why, size, "the answer's Expiration '%.40s' is no time", expires);
    else
        return 0;
    ufs_keys_fini(k);
    return -EINVAL;
}

/* Copies a member that is a string, and wipes jansson's copy. Returns false if it does not fit. */
static bool take_member(const json_t *object, const char *name, char *out, size_t size)
{
    const char *value = json_string_value(json_object_get(object, name));
    if (!value)
        return true;
    bool fits = (size_t)snprintf(out, size, "%s", value) < size;
    explicit_bzero((void *)(uintptr_t)value, strlen(value));
    return fits;
}

int ufs_keys_of_json(struct text document, struct ufs_keys *ret, char *why, size_t size)
{
    char code[64] = "", text[200] = "", expires[64] = "";
    *ret = (struct ufs_keys){};
    json_t *response cleanup(json_decrefp) =
        json_loadb(document.p, document.n, JSON_DISABLE_EOF_CHECK | JSON_DECODE_INT_AS_REAL, NULL);
    if (!json_is_object(response)) {
        snprintf(why, size, "the answer is no JSON object");
        return -EINVAL;
    }
    take_member(response, "Code", code, sizeof(code));
    if (*code && strcmp(code, "Success") != 0) {
        take_member(response, "Message", text, sizeof(text));
        snprintf(why, size, "%s%s%s", code, *text ? ": " : "", text);
        return -EINVAL;
    }
    const json_t *keys = json_object_get(response, "Credentials") ?: response;
    bool fits = take_member(keys, "AccessKeyId", ret->access_key, sizeof(ret->access_key));
    fits &= take_member(keys, "SecretAccessKey", ret->secret_key, sizeof(ret->secret_key));
    fits &= take_member(keys, "AccessKeySecret", ret->secret_key, sizeof(ret->secret_key));
    fits &= take_member(keys, "Token", ret->session_token, sizeof(ret->session_token));
    fits &= take_member(keys, "SessionToken", ret->session_token, sizeof(ret->session_token));
    fits &= take_member(keys, "SecurityToken", ret->session_token, sizeof(ret->session_token));
    take_member(keys, "Expiration", expires, sizeof(expires));
    if (fits)
        return check_keys(ret, expires, why, size);
    snprintf(why, size, "a key or the token in the answer is too long");
    ufs_keys_fini(ret);
    return -EINVAL;
}

int ufs_keys_of_xml(struct text document, struct ufs_keys *ret, char *why, size_t size)
{
    char code[64], text[200], expires[64];
    *ret = (struct ufs_keys){};
    xml_error(document, code, sizeof(code), text, sizeof(text));
    if (*code) {
        snprintf(why, size, "%s%s%s", code, *text ? ": " : "", text);
        return -EINVAL;
    }
    xml_element(document, "AccessKeyId", ret->access_key, sizeof(ret->access_key));
    xml_element(document, "SecretAccessKey", ret->secret_key, sizeof(ret->secret_key));
    xml_element(document, "SessionToken", ret->session_token, sizeof(ret->session_token));
    xml_element(document, "Expiration", expires, sizeof(expires));
    return check_keys(ret, expires, why, size);
}
