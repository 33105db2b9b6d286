/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves the S3 tagging of objects and buckets. The tags are stored in the record of the object or bucket, in the
 * format of the header x-amz-tagging.
 */
#include <ctype.h>

#include "base/error.h"
#include "gateway/s3/s3_operations.h"
#include "gateway/s3/s3_payload.h"

#define ATTEMPTS_MAX    3 /* attempts for an object that others keep replacing */
#define OBJECT_TAGS_MAX 10u
#define BUCKET_TAGS_MAX 50u
#define TAG_KEY_MAX     128u /* the most characters in a tag's key */
#define TAG_VALUE_MAX   256u
#define TAGS_BYTES_MAX  40000u /* the most bytes of all tags, encoded; a record has 64 KiB */

static bool is_tag_text(const char *s, size_t limit)
{
    size_t characters = 0;
    for (const unsigned char *p = (const unsigned char *)s; *p; p++) {
        if (*p < 0x80 && !isalnum(*p) && !strchr(" _.:/=+-@", *p))
            return false;
        characters += (*p & 0xc0) != 0x80;
    }
    return characters <= limit && is_utf8(s);
}

static int set_tags(struct call *c, const struct fields *tags, enum s3_code if_twice, struct record *record)
{
    struct buf text cleanup(buf_fini) = {};
    const uint32_t limit = c->at.key ? OBJECT_TAGS_MAX : BUCKET_TAGS_MAX;
    if (tags->n > limit)
        return refuse(c, BadRequest, "the limit is %u tags", limit);
    fields_for_each (t, tags) {
        if (!*t->name || !is_tag_text(t->name, TAG_KEY_MAX) || !is_tag_text(t->value, TAG_VALUE_MAX))
            return refuse(c, InvalidTag,
                          "a tag has a key of 1 to 128 and a value of up to 256 letters, digits, spaces and _.:/=+-@");
        if (fields_get(tags, t->name) != t->value) {
            s3_fault_set(&c->fault, if_twice, "two tags have the key %s", t->name);
            return -S3_REFUSED;
        }
        put(&text, "%s%s=%s", text.n ? "&" : "", arena_encode(c->arena, t->name, false),
            arena_encode(c->arena, t->value, false));
    }
    if (text.n > TAGS_BYTES_MAX)
        return refuse(c, InvalidTag, "the tags have more than %u bytes when they are percent-encoded", TAGS_BYTES_MAX);
    fields_set(&record->fields, c->arena, FIELD_TAGS, text.n ? arena_copy(c->arena, text_in(&text)) : NULL);
    return 0;
}

int s3_tags_of_request(struct call *c, struct record *record)
{
    const char *header = call_header(c, "x-amz-tagging");
    struct fields tags = {};
    if (header && !is_percent_encoded(header))
        return refuse(c, InvalidArgument, "x-amz-tagging is not percent-encoded");
    if (header && !fields_parse_query(&tags, c->arena, header))
        return refuse(c, InvalidArgument, "x-amz-tagging holds a zero");
    if (fields_get(&tags, ""))
        return refuse(c, InvalidArgument, "a tag in x-amz-tagging has no key");
    return set_tags(c, &tags, S3_InvalidArgument, record);
}

int s3_tags_of_xml(struct call *c, const struct xml *set, struct record *record)
{
    struct fields tags = {};
    xml_for_each (tag, set, "Tag") {
        const char *key = xml_text(tag, "Key"), *value = xml_text(tag, "Value");
        if (!key || !value)
            return refuse(c, MalformedXML, "a <Tag> needs <Key> and <Value>");
        fields_add(&tags, c->arena, key, arena_copy(c->arena, text_of(value)));
    }
    return set_tags(c, &tags, S3_InvalidTag, record);
}

static int find_tagged(struct call *c, struct object *ret)
{
    if (c->at.key)
        return s3_need_object(c, object_find(c, &c->at, ret));
    *ret = (struct object){.attr = c->at.bucket_attr};
    return record_get(c->x->account, &ret->attr, c->arena, &ret->record);
}

/* Finds the object, and queries its bucket. *ret_query_result receives the result of object_sync_tags(). */
static int find_and_query(struct call *c, const char *tags, struct object *ret, int *ret_query_result)
{
    for (int tries = 0;; tries++) {
        int r = find_tagged(c, ret);
        if (r < 0)
            return r;
        *ret_query_result = object_sync_tags(c, ret, tags);
        if (*ret_query_result == -S3_REFUSED)
            return -S3_REFUSED;
        if ((*ret_query_result != -CV_STALE_IDENTITY && *ret_query_result != -ESTALE) || tries == ATTEMPTS_MAX ||
            !(ret->attr.flags & CURVINE_BUCKET_FIRST))
            return 0;
        place_refresh(c, &c->at);
    }
}

int s3_get_tags(struct call *c)
{
    struct buf out cleanup(buf_fini) = {};
    struct fields tags = {};
    struct object o;
    /* Always ask the bucket: no listing shows that others have changed the tags. */
    int r = find_and_query(c, NULL, &o, &(int){0});
    if (r < 0)
        return r;
    const char *text = fields_get(&o.record.fields, FIELD_TAGS);
    if (!text && !c->at.key)
        return refuse(c, NoSuchTagSet, "the bucket has no tags");
    (void)fields_parse_query(&tags, c->arena, text ? text : "");
    put(&out, "<TagSet>");
    fields_for_each (t, &tags) {
        put(&out, "<Tag>");
        xml_put(&out, "Key", t->name);
        xml_put(&out, "Value", t->value);
        put(&out, "</Tag>");
    }
    put(&out, "</TagSet>");
    return call_respond_xml(c, "Tagging", &out);
}

static int replace_tags(struct call *c, const struct xml *set, unsigned status)
{
    struct record wanted = {};
    struct object o;
    int requested = 0, r = s3_tags_of_xml(c, set, &wanted);
    if (r < 0 || (r = find_and_query(c, fields_get(&wanted.fields, FIELD_TAGS) ?: "", &o, &requested)) < 0)
        return r;
    if (requested != -ENODATA && requested != -EOPNOTSUPP)
        return requested < 0 ? requested : call_respond(c, status);
    fields_set(&o.record.fields, c->arena, FIELD_TAGS, fields_get(&wanted.fields, FIELD_TAGS));
    r = object_update(c, &o, &o.record);
    return r < 0 ? r : call_respond(c, status);
}

int s3_put_tags(struct call *c)
{
    const struct xml *root;
    int r = payload_xml(c, "Tagging", &root);
    return r < 0 ? r : replace_tags(c, xml_child(root, "TagSet"), c->at.key ? 200 : 204);
}

int s3_delete_tags(struct call *c)
{
    return replace_tags(c, NULL, 204);
}
