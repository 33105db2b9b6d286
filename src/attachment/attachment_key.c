/* SPDX-License-Identifier: Apache-2.0 */
/* Checks keys against the length limits and forbidden characters of each kind of store (attachment_key.h). */
#include "attachment/attachment_key.h"

#include <errno.h>
#include <strings.h>

#include "attachment/attachment_writeback.h"
#include "base/cleanup.h"
#include "base/utf8.h"

#define CONTROLS "\1\2\3\4\5\6\a\b\t\n\v\f\r\16\17\20\21\22\23\24\25\26\27\30\31\32\33\34\35\36\37"

struct key_rules {
    const char *scheme; /* the start of the URI */
    uint32_t length_max;
    const char *forbidden;  /* characters that a key must not have. NULL: any bytes are allowed, also invalid UTF-8 */
    bool counts_characters; /* length_max counts characters, not bytes */
};

/* Each row follows the naming rules that the service publishes. The last row is for S3 and its imitations. */
static const struct key_rules all_rules[] = {
    {"file:", 4095, NULL},
    {"hdfs:", 8000, ":", true},
    {"webhdfs:", 8000, ":", true},
    {"swebhdfs:", 8000, ":", true},
    {"az:", 1024, CONTROLS, true},
    {"abfs", 1024, CONTROLS, true},
    {"wasb", 1024, CONTROLS, true},
    {"gs:", 1024, "\r\n"},
    {"oss:", 1023, ""},
    {"", 1024, ""},
};

static const struct key_rules *rules_of(struct text uri)
{
    const struct key_rules *rules = all_rules;
    while (uri.n < strlen(rules->scheme) ||
           (*rules->scheme && strncasecmp(uri.p, rules->scheme, strlen(rules->scheme)) != 0))
        rules++;
    return rules;
}

static int check_characters(struct text key, const char *forbidden)
{
    for (uint32_t at = 0, n; at < key.n; at += n) {
        unsigned char next[5] = {};
        memcpy(next, key.p + at, min(key.n - at, 4u));
        if (!(n = (uint32_t)utf8_length(next)))
            return -EILSEQ;
        if (n == 1 && strchr(forbidden, next[0]))
            return -EINVAL;
    }
    return 0;
}

static uint32_t length_of(const struct key_rules *rules, struct text t)
{
    uint32_t length = t.n;
    for (uint32_t at = 0; rules->counts_characters && at < t.n; at++)
        length -= ((unsigned char)t.p[at] & 0xc0) == 0x80;
    return length;
}

/* Returns the length of the key together with the URI's path, which follows the URI's third '/'. */
static uint32_t whole_length(const struct key_rules *rules, struct text uri, struct text key)
{
    for (unsigned slashes = 0; uri.n && slashes < 3; uri.n--)
        slashes += *uri.p++ == '/';
    return length_of(rules, uri) + (uri.n && uri.p[uri.n - 1] != '/') + length_of(rules, key);
}

int attachment_key_check(struct text uri, struct text key, bool directory)
{
    const struct key_rules *rules = rules_of(uri);
    if (whole_length(rules, uri, key) + (directory && attachment_is_bucket(uri)) > rules->length_max)
        return -ENAMETOOLONG;
    return rules->forbidden ? check_characters(key, rules->forbidden) : 0;
}

uint32_t attachment_key_space(struct text uri, struct text key)
{
    const struct key_rules *rules = rules_of(uri);
    return rules->length_max - min(rules->length_max, whole_length(rules, uri, key));
}

bool attachment_name_is_portable(struct text name)
{
    return check_characters(name, CONTROLS ":") == 0;
}

const char *attachment_key_problem(uint32_t error)
{
    switch (error) {
    case EILSEQ: return "a key of this store must be UTF-8: rename the file, or a directory above it";
    case EINVAL: return "this store forbids a character of the path: rename the file, or a directory above it";
    case ENAMETOOLONG: return "the path is too long for a key: rename it, or a directory above it";
    default: return NULL;
    }
}
