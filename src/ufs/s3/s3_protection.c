/* SPDX-License-Identifier: Apache-2.0 */
#include "ufs/s3/s3_protection.h"

#include <errno.h>
#include <stdio.h>

#include "base/log.h"
#include "ufs/s3/s3_list.h"
#include "ufs/ufs_impl.h"
#include "ufs/ufs_url.h"

#define ENCRYPTION "x-amz-server-side-encryption"
#define CLASS      "x-amz-storage-class"
#define TAGS       "x-amz-tagging"
#define GRANT      "x-amz-grant-"
#define TEXT_BYTES 1025 /* of a tag's name or value, or of a grantee */

static bool is(const char *a, const char *b)
{
    return strcmp(a, b) == 0;
}

/* ---- parameters ---- */

static bool is_among(const char *value, const char *const *known)
{
    while (*known && !is(*known, value))
        known++;
    return *known;
}

static int add_tag(struct buf *out, struct text name, struct text value)
{
    int r = out->n ? buf_append(out, "&", 1) : 0;
    r = r ? r : url_encode(name, false, out);
    r = r ? r : buf_append(out, "=", 1);
    return r ? r : url_encode(value, false, out);
}

/* "a=b c,d=" becomes "a=b%20c&d=". */
static int encode_tags(const char *list, struct buf *out)
{
    int r = 0;
    for (size_t n; r == 0 && *list; list += n + (list[n] == ',')) {
        size_t name = strcspn(list, "=,");
        n = strcspn(list, ",");
        if (!name || name == n)
            return -EINVAL;
        r = add_tag(out, (struct text){list, (uint32_t)name}, (struct text){list + name + 1, (uint32_t)(n - name - 1)});
    }
    return r;
}

static bool is_word(const char *s)
{
    while (*s > ' ' && *s <= '~')
        s++;
    return !*s;
}

static int refuse(const struct ufs *u, const char *name, const char *expected, char *message, size_t size)
{
    snprintf(message, size, "%s '%.100s': expected %s", name, ufs_param(u, name), expected);
    return -EINVAL;
}

int s3_protection_check(const struct ufs *u, char *message, size_t size)
{
    static const char *const encryptions[] = {"", "aws:kms", "aws:kms:dsse", "AES256", "none", NULL};
    static const char *const acls[] = {"",
                                       "private",
                                       "public-read",
                                       "public-read-write",
                                       "authenticated-read",
                                       "aws-exec-read",
                                       "bucket-owner-read",
                                       "bucket-owner-full-control",
                                       NULL};
    const char *encryption = ufs_param(u, "encryption"), *key = ufs_param(u, "encryption_key");
    const char *class = ufs_param(u, "storage_class"), *tags = ufs_param(u, "tags");
    struct buf encoded cleanup(buf_fini) = {0};
    if (!is_among(encryption, encryptions))
        return refuse(u, "encryption", "AES256, aws:kms, aws:kms:dsse or none", message, size);
    if (*key && (!is_word(key) || is(encryption, "AES256") || is(encryption, "none")))
        return refuse(u, "encryption_key", "the id, alias or ARN of a KMS key, with encryption=aws:kms", message, size);
    if (class[strspn(class, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_")] || is(class, "GLACIER") ||
        is(class, "DEEP_ARCHIVE"))
        return refuse(u, "storage_class", "a class that is read without a restore, such as STANDARD_IA", message, size);
    if (!is_among(ufs_param(u, "acl"), acls))
        return refuse(u, "acl", "a canned ACL, such as private or bucket-owner-full-control", message, size);
    int r = is(tags, "none") ? 0 : encode_tags(tags, &encoded);
    return r == -EINVAL ? refuse(u, "tags", "NAME=VALUE,NAME=VALUE or none", message, size) : r;
}

/* ---- documents ---- */

/* The next element of this name, which leaves *rest. Empty at the end. */
static struct text next_element(struct text *rest, const char *open, const char *close)
{
    const char *from = rest->n ? memmem(rest->p, rest->n, open, strlen(open)) : NULL, *end = rest->p + rest->n;
    const char *to = from ? memmem(from, (size_t)(end - from), close, strlen(close)) : NULL;
    if (!to)
        return (struct text){0};
    *rest = (struct text){to, (uint32_t)(end - to)};
    return (struct text){from, (uint32_t)(to - from)};
}

static bool has(struct text document, const char *text)
{
    return document.n && memmem(document.p, document.n, text, strlen(text));
}

bool s3_protection_note_tags(struct s3_headers *old, struct text document)
{
    struct buf tags cleanup(buf_fini) = {0};
    char name[TEXT_BYTES], value[TEXT_BYTES];
    if (!has(document, "<Tagging") && !has(document, "<TagSet"))
        return false;
    for (struct text tag; (tag = next_element(&document, "<Tag>", "</Tag>")).n;) {
        s3_element(tag, "Key", name, sizeof(name));
        s3_element(tag, "Value", value, sizeof(value));
        if (add_tag(&tags, text_of(name), text_of(value)) < 0)
            log_fatal(-ENOMEM, "build a request");
    }
    if (tags.n)
        s3_headers_add(old, TAGS ": %.*s", (int)tags.n, (char *)tags.p);
    return true;
}

/* Returns how many of them are not the owner's, which goes without saying. */
static unsigned list_grantees(struct text document, const char *permission, const char *owner, struct buf *list)
{
    static const char *const kinds[][2] = {{"ID", "id"}, {"URI", "uri"}, {"EmailAddress", "emailAddress"}};
    char text[TEXT_BYTES];
    unsigned others = 0;
    for (struct text grant; (grant = next_element(&document, "<Grant>", "</Grant>")).n;) {
        s3_element(grant, "Permission", text, sizeof(text));
        if (!is(text, permission))
            continue;
        for (size_t i = 0; i < array_size(kinds); i++) {
            s3_element(grant, kinds[i][0], text, sizeof(text));
            if (!*text || strpbrk(text, "\"\r\n"))
                continue;
            if (buf_printf(list, "%s%s=\"%s\"", list->n ? ", " : "", kinds[i][1], text) < 0)
                log_fatal(-ENOMEM, "build a request");
            others += !is(text, owner);
            break;
        }
    }
    return others;
}

bool s3_protection_note_acl(struct s3_headers *old, struct text document)
{
    static const char *const permissions[][2] = {
        {"READ", "read"}, {"READ_ACP", "read-acp"}, {"WRITE_ACP", "write-acp"}, {"FULL_CONTROL", "full-control"}};
    struct buf lists[array_size(permissions)] = {0};
    struct text rest = document;
    char owner[TEXT_BYTES];
    unsigned others = 0;
    if (!has(document, "<AccessControlPolicy"))
        return false;
    s3_element(next_element(&rest, "<Owner>", "</Owner>"), "ID", owner, sizeof(owner));
    for (size_t i = 0; i < array_size(permissions); i++)
        others += list_grantees(document, permissions[i][0], owner, &lists[i]);
    for (size_t i = 0; i < array_size(permissions); i++) {
        if (others && lists[i].n)
            s3_headers_add(old, GRANT "%s: %.*s", permissions[i][1], (int)lists[i].n, (char *)lists[i].p);
        buf_fini(&lists[i]);
    }
    return true;
}

/* ---- a write ---- */

static bool has_encryption_given(const struct ufs *u)
{
    return *ufs_param(u, "encryption") || *ufs_param(u, "encryption_key");
}

const char *s3_protection_refusal(const struct ufs *u, const struct s3_headers *old, enum s3_origin origin)
{
    if (old->incomplete)
        return "the object has metadata that we cannot repeat, so it would be lost";
    if (origin == S3_OTHER_SERVICE && s3_meta_hides_md5(old) && !has_encryption_given(u))
        return "the source is encrypted with a KMS key: give the destination encryption_key=KEY, or encryption=none";
    return NULL;
}

/* Returns whether there were any. */
static bool repeat(struct s3_headers *h, const struct s3_headers *old, const char *prefix)
{
    unsigned before = h->count;
    for (const char *line = NULL; (line = s3_headers_next(old, line));)
        if (strncmp(line, prefix, strlen(prefix)) == 0)
            s3_headers_add(h, "%s", line);
    return h->count > before;
}

/* AWS reports AES256 of every object, so that gives way to a parameter. An object's own KMS key does not. */
static void write_encryption(struct s3_headers *h, const struct ufs *u, const struct s3_headers *old,
                             enum s3_origin origin)
{
    const char *how = ufs_param(u, "encryption"), *key = ufs_param(u, "encryption_key");
    bool stays = origin == S3_SAME_PLACE ? s3_meta_hides_md5(old) || !has_encryption_given(u) || is(how, "none")
                                         : origin == S3_SAME_SERVICE && !has_encryption_given(u);
    if ((stays && repeat(h, old, ENCRYPTION)) || !has_encryption_given(u) || is(how, "none"))
        return;
    s3_headers_add(h, ENCRYPTION ": %s", *how ? how : "aws:kms");
    if (*key)
        s3_headers_add(h, ENCRYPTION "-aws-kms-key-id: %s", key);
}

static void write_tags(struct s3_headers *h, const struct ufs *u, const struct s3_headers *old, enum s3_origin origin,
                       bool copies)
{
    const char *tags = ufs_param(u, "tags");
    struct buf encoded cleanup(buf_fini) = {0};
    if ((origin == S3_SAME_PLACE || !*tags) && (copies || repeat(h, old, TAGS ":")))
        return;
    if (!is(tags, "none") && encode_tags(tags, &encoded) < 0)
        log_fatal(-ENOMEM, "build a request");
    if (encoded.n)
        s3_headers_add(h, TAGS ": %.*s", (int)encoded.n, (char *)encoded.p);
    if (copies)
        s3_headers_add(h, TAGS "-directive: REPLACE");
}

void s3_protection_write(struct s3_headers *h, const struct ufs *u, const struct s3_headers *old, enum s3_origin origin,
                         bool copies)
{
    const char *class = ufs_param(u, "storage_class"), *acl = ufs_param(u, "acl");
    write_encryption(h, u, old, origin);
    write_tags(h, u, old, origin, copies);
    if (origin == S3_SAME_PLACE || (origin == S3_SAME_SERVICE && !*class))
        repeat(h, old, CLASS);
    else if (*class)
        s3_headers_add(h, CLASS ": %s", class);
    bool granted = (origin == S3_SAME_PLACE || (origin == S3_SAME_SERVICE && !*acl)) && repeat(h, old, GRANT);
    if (!granted && *acl)
        s3_headers_add(h, "x-amz-acl: %s", acl);
}
