/* SPDX-License-Identifier: Apache-2.0 */
/* Carries the encryption, storage class, tags and ACL of an object over to its new version (bucket_protection.h). */
#include "ufs/bucket/bucket_protection.h"

#include <errno.h>
#include <stdio.h>

#include "base/log.h"
#include "ufs/ufs_url.h"
#include "ufs/ufs_xml.h"

#define TEXT_BYTES 1025 /* the size of a tag's name or value, or of a grantee */

static bool is(const char *a, const char *b)
{
    return strcmp(a, b) == 0;
}

/* ---- parameters ---- */

static const char *acl_param(const struct ufs *u)
{
    const char *usual;
    return ufs_param_row(u->ops->scheme, "acl", &usual) ? ufs_param(u, "acl") : "";
}

bool bucket_protection_ignores_acls(const struct ufs *u)
{
    return is(acl_param(u), "none");
}

static const char *given_acl(const struct ufs *u)
{
    return bucket_protection_ignores_acls(u) ? "" : acl_param(u);
}

const char *bucket_translate(const struct bucket_name *names, const char *name)
{
    for (; names->own; names++)
        if (strcasecmp(name, names->s3) == 0 || strcasecmp(name, names->own) == 0)
            return names->own;
    return NULL;
}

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

/* Encodes a list of tags: "a=b c,d=" becomes "a=b%20c&d=". */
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

static int refuse(const struct ufs *u, const char *name, const char *expected, char *message, size_t size)
{
    snprintf(message, size, "%s '%.100s': expected %s", name, ufs_param(u, name), expected);
    return -EINVAL;
}

static int check_name(const struct ufs *u, const char *parameter, const struct bucket_name *names, char *message,
                      size_t size)
{
    struct buf expected cleanup(buf_fini) = {};
    if (!names || !*ufs_param(u, parameter) || bucket_translate(names, ufs_param(u, parameter)))
        return 0;
    for (; names->own; names++)
        ufs_print(&expected, "%s%s", !expected.n ? "" : names[1].own ? ", " : " or ", names->own);
    return refuse(u, parameter, ufs_string(&expected), message, size);
}

int bucket_protection_check(const struct ufs *u, const struct bucket_names *names, char *message, size_t size)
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
    struct buf encoded cleanup(buf_fini) = {};
    if (!is_among(encryption, encryptions))
        return refuse(u, "encryption", "AES256, aws:kms, aws:kms:dsse or none", message, size);
    if (*key && (!ufs_is_word(key) || is(encryption, "AES256") || is(encryption, "none")))
        return refuse(u, "encryption_key", "the id, alias or ARN of a KMS key, with encryption=aws:kms", message, size);
    if (check_name(u, "storage_class", names->classes, message, size) < 0 ||
        check_name(u, "acl", names->acls, message, size) < 0)
        return -EINVAL;
    if (!names->classes && (class[strspn(class, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_")] || is(class, "GLACIER") ||
                            is(class, "DEEP_ARCHIVE")))
        return refuse(u, "storage_class", "a class that is read without a restore, such as STANDARD_IA", message, size);
    if (!names->acls && !is_among(given_acl(u), acls))
        return refuse(u, "acl", "a canned ACL, such as private or bucket-owner-full-control, or none", message, size);
    int r = is(tags, "none") ? 0 : encode_tags(tags, &encoded);
    return r == -EINVAL ? refuse(u, "tags", "NAME=VALUE,NAME=VALUE or none", message, size) : r;
}

/* ---- documents ---- */

bool bucket_protection_note_tags(struct bucket_headers *old, struct text document)
{
    struct buf tags cleanup(buf_fini) = {};
    char name[TEXT_BYTES], value[TEXT_BYTES];
    if (!xml_has(document, "<Tagging") && !xml_has(document, "<TagSet"))
        return false;
    for (struct text tag; (tag = xml_next(&document, "<Tag>", "</Tag>")).n;) {
        xml_element(tag, "Key", name, sizeof(name));
        xml_element(tag, "Value", value, sizeof(value));
        if (add_tag(&tags, text_of(name), text_of(value)) < 0)
            log_fatal(-ENOMEM, "build a request");
    }
    if (tags.n)
        bucket_headers_add(old, BUCKET_TAGS ": %.*s", (int)tags.n, (char *)tags.p);
    return true;
}

static void print_decoded(struct buf *out, const char *element, char *text)
{
    ufs_print(out, "<%s>", element);
    for (size_t i = 0, n = text ? url_decode_form(text, strlen(text)) : 0; i < n; i++)
        strchr("<>&", text[i]) ? ufs_print(out, "&#%d;", text[i]) : ufs_print(out, "%c", text[i]);
    ufs_print(out, "</%s>", element);
}

void bucket_protection_print_tags(struct buf *out, const char *element, const char *tags)
{
    struct buf copy cleanup(buf_fini) = {};
    ufs_print(&copy, "%s", tags);
    ufs_print(out, "<%s><TagSet>", element);
    for (char *rest, *tag = strtok_r((char *)copy.p, "&", &rest); tag; tag = strtok_r(NULL, "&", &rest)) {
        ufs_print(out, "<Tag>");
        print_decoded(out, "Key", strsep(&tag, "="));
        print_decoded(out, "Value", tag);
        ufs_print(out, "</Tag>");
    }
    ufs_print(out, "</TagSet></%s>", element);
}

/* Lists the grantees of a permission. Returns how many of them are not the owner, whose grant is implied. */
static unsigned list_grantees(struct text document, const char *permission, const char *owner, struct buf *list)
{
    static const char *const kinds[][2] = {{"ID", "id"}, {"URI", "uri"}, {"EmailAddress", "emailAddress"}};
    char text[TEXT_BYTES];
    unsigned others = 0;
    for (struct text grant; (grant = xml_next(&document, "<Grant>", "</Grant>")).n;) {
        xml_element(grant, "Permission", text, sizeof(text));
        if (!is(text, permission))
            continue;
        for (size_t i = 0; i < array_size(kinds); i++) {
            xml_element(grant, kinds[i][0], text, sizeof(text));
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

bool bucket_protection_note_canned_acl(struct bucket_headers *old, struct text document)
{
    char acl[32] = "private";
    if (!xml_has(document, "<AccessControlPolicy"))
        return false;
    if (xml_has(document, "<Grant>") && !xml_has(document, "<Grantee"))
        xml_element(document, "Grant", acl, sizeof(acl));
    for (struct text grant; (grant = xml_next(&document, "<Grant>", "</Grant>")).n;) {
        const bool writes = xml_has(grant, ">WRITE<") || xml_has(grant, ">FULL_CONTROL<");
        if (xml_has(grant, "/AllUsers<") && (writes || (is(acl, "private") && xml_has(grant, ">READ<"))))
            snprintf(acl, sizeof(acl), "public-read%s", writes ? "-write" : "");
    }
    if (!*acl || !ufs_is_word(acl))
        return false;
    if (!is(acl, "default"))
        bucket_headers_add(old, BUCKET_ACL ": %s", acl);
    return true;
}

bool bucket_protection_note_acl(struct bucket_headers *old, struct text document)
{
    static const char *const permissions[][2] = {
        {"READ", "read"}, {"READ_ACP", "read-acp"}, {"WRITE_ACP", "write-acp"}, {"FULL_CONTROL", "full-control"}};
    struct buf lists[array_size(permissions)] = {};
    struct text rest = document;
    char owner[TEXT_BYTES];
    unsigned others = 0;
    if (!xml_has(document, "<AccessControlPolicy"))
        return false;
    xml_element(xml_next(&rest, "<Owner>", "</Owner>"), "ID", owner, sizeof(owner));
    for (size_t i = 0; i < array_size(permissions); i++)
        others += list_grantees(document, permissions[i][0], owner, &lists[i]);
    for (size_t i = 0; i < array_size(permissions); i++) {
        if (others && lists[i].n)
            bucket_headers_add(old, BUCKET_GRANT "%s: %.*s", permissions[i][1], (int)lists[i].n, (char *)lists[i].p);
        buf_fini(&lists[i]);
    }
    return true;
}

/* ---- a write ---- */

static bool has_encryption_given(const struct ufs *u)
{
    return *ufs_param(u, "encryption") || *ufs_param(u, "encryption_key");
}

const char *bucket_protection_refusal(const struct ufs *u, const struct bucket_headers *old, enum bucket_origin origin)
{
    if (old->incomplete)
        return "the object has metadata that we cannot repeat, so it would be lost";
    if (origin == BUCKET_OTHER_SERVICE && bucket_meta_hides_md5(old) && !has_encryption_given(u))
        return "the source is encrypted with a KMS key: give the destination encryption_key=KEY, or encryption=none";
    return NULL;
}

/* Copies the headers with this prefix from `old`. Returns whether there were any. */
static bool copy_headers(struct bucket_headers *h, const struct bucket_headers *old, const char *prefix)
{
    unsigned before = h->count;
    for (const char *line = NULL; (line = bucket_headers_next(old, line));)
        if (strncmp(line, prefix, strlen(prefix)) == 0)
            bucket_headers_add(h, "%s", line);
    return h->count > before;
}

/* Adds the encryption headers. An attachment's parameter overrides the previous object's AES256, because AWS reports
 * that for every object. It does not override the object's own KMS key. */
static void write_encryption(struct bucket_headers *h, const struct ufs *u, const struct bucket_headers *old,
                             enum bucket_origin origin)
{
    const char *how = ufs_param(u, "encryption"), *key = ufs_param(u, "encryption_key");
    bool stays = origin == BUCKET_SAME_PLACE
                     ? bucket_meta_hides_md5(old) || !has_encryption_given(u) || is(how, "none")
                     : origin == BUCKET_GIVEN || (origin == BUCKET_SAME_SERVICE && !has_encryption_given(u));
    if ((stays && copy_headers(h, old, BUCKET_ENCRYPTION)) || !has_encryption_given(u) || is(how, "none"))
        return;
    bucket_headers_add(h, BUCKET_ENCRYPTION ": %s", *how ? how : "aws:kms");
    if (*key)
        bucket_headers_add(h, BUCKET_ENCRYPTION "-aws-kms-key-id: %s", key);
}

static void write_tags(struct bucket_headers *h, const struct ufs *u, const struct bucket_headers *old,
                       enum bucket_origin origin, bool copies)
{
    const char *tags = ufs_param(u, "tags");
    struct buf encoded cleanup(buf_fini) = {};
    const bool stay = origin == BUCKET_SAME_PLACE || origin == BUCKET_GIVEN || !*tags;
    if (stay && copies && (origin != BUCKET_GIVEN || *bucket_headers_value(old, BUCKET_TAGS "-directive")))
        return;
    if (!(stay && copy_headers(h, old, BUCKET_TAGS ":")) && !is(tags, "none") && encode_tags(tags, &encoded) < 0)
        log_fatal(-ENOMEM, "build a request");
    if (encoded.n)
        bucket_headers_add(h, BUCKET_TAGS ": %.*s", (int)encoded.n, (char *)encoded.p);
    if (copies)
        bucket_headers_add(h, BUCKET_TAGS "-directive: REPLACE");
}

static void write_class(struct bucket_headers *h, struct ufs_change *c, const struct bucket_name *classes,
                        const struct bucket_headers *old, enum bucket_origin origin)
{
    const char *class = ufs_param(c->op->ufs, "storage_class"), *had = bucket_headers_value(old, BUCKET_CLASS);
    if (origin == BUCKET_SAME_PLACE || (origin == BUCKET_SAME_SERVICE && !*class)) {
        copy_headers(h, old, BUCKET_CLASS);
        return;
    }
    if (origin == BUCKET_GIVEN && *had)
        class = had;
    if (classes)
        class = bucket_translate(classes, class) ?: "";
    if (*class)
        bucket_headers_add(h, BUCKET_CLASS ": %s", class);
    else if (*had && strcasecmp(had, "Standard") != 0 && !is(had, "Hot"))
        ufs_change_drop(c, BUCKET_CLASS);
}

/* Adds the vendor-specific headers, which are kept only within their service, and the checksums that the caller of a
 * PUT has given. */
static void write_rest(struct bucket_headers *h, struct ufs_change *c, const struct bucket_headers *old,
                       enum bucket_origin origin)
{
    for (const char *line = NULL; (line = bucket_headers_next(old, line));) {
        const bool own = ufs_begins(line, "x-goog-") || ufs_begins(line, "x-ms-");
        const bool checksum = ufs_begins(line, BUCKET_CHECKSUM) && !ufs_begins(line, BUCKET_CHECKSUM "type");
        if (own && (origin == BUCKET_OTHER_SERVICE || origin == BUCKET_GIVEN))
            ufs_change_drop(c, line);
        else if (own || (checksum && origin == BUCKET_GIVEN && c->w.kind == UFS_WRITE_PUT))
            bucket_headers_add(h, "%s", line);
    }
}

/* Handles the ACL of a copy from another service. The ACL is dropped, since its accounts mean nothing here, and a copy
 * must make nothing public. Only "private" is kept, for OSS. */
static void write_foreign_acl(struct bucket_headers *h, struct ufs_change *c, const struct bucket_headers *old)
{
    for (const char *line = NULL; (line = bucket_headers_next(old, line));) {
        if (is(line, BUCKET_ACL ": private") && is(c->op->ufs->scheme, "oss") && !*given_acl(c->op->ufs))
            bucket_headers_add(h, "%s", line);
        else if (ufs_begins(line, BUCKET_ACL ":") || ufs_begins(line, BUCKET_GRANT))
            ufs_change_drop(c, line);
    }
}

void bucket_protection_write(struct bucket_headers *h, struct ufs_change *c, const struct bucket_names *names,
                             const struct bucket_headers *old, enum bucket_origin origin, bool copies)
{
    const struct ufs *u = c->op->ufs;
    const char *acl = given_acl(u);
    write_encryption(h, u, old, origin);
    write_tags(h, u, old, origin, copies);
    write_class(h, c, names->classes, old, origin);
    write_rest(h, c, old, origin);
    if (origin == BUCKET_OTHER_SERVICE)
        write_foreign_acl(h, c, old);
    const bool stays =
        origin == BUCKET_SAME_PLACE || origin == BUCKET_GIVEN || (origin == BUCKET_SAME_SERVICE && !*acl);
    if (!(stays && (copy_headers(h, old, BUCKET_GRANT) || copy_headers(h, old, BUCKET_ACL))) && *acl)
        bucket_headers_add(h, BUCKET_ACL ": %s", acl);
}
