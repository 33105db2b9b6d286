/* SPDX-License-Identifier: Apache-2.0 */
/* Receives and verifies the body of an S3 request (s3_payload.h). */
#include "gateway/s3/s3_payload.h"

#include <assert.h>
#include <stdio.h>
#include <strings.h>

#include "base/random.h"

#define COPY_BYTES (1u << 20)

int payload_header_checksum(struct call *c, enum checksum_kind *ret_kind, const char **ret_value)
{
    *ret_kind = CHECKSUM_NONE;
    *ret_value = NULL;
    fields_for_each (h, &c->x->headers) {
        enum checksum_kind kind = checksum_of_header(h->name);
        bool other = equals(h->name, "x-amz-checksum-algorithm") || equals(h->name, "x-amz-checksum-type") ||
                     equals(h->name, "x-amz-checksum-mode");
        if (!begins(h->name, "x-amz-checksum-") || other)
            continue;
        if (!kind || *ret_kind)
            return refuse(c, InvalidRequest, "%s is %s", h->name, kind ? "a second checksum" : "no known checksum");
        *ret_kind = kind;
        *ret_value = h->value;
    }
    return 0;
}

static int check_form(struct call *c, const char *value)
{
    struct checksum_value parsed;
    if (value && !checksum_parse(c->payload.kind, value, &parsed))
        return refuse(c, InvalidRequest, "%s is not such a checksum in Base64", checksum_infos[c->payload.kind].header);
    return 0;
}

static int read_checksums(struct call *c, bool in_trailer)
{
    struct payload *p = &c->payload;
    const char *trailer = in_trailer ? header_of(c->x, "x-amz-trailer") : NULL;
    const char *named = header_of(c->x, "x-amz-sdk-checksum-algorithm");
    int r = payload_header_checksum(c, &p->kind, &p->given);
    if (r < 0 || (r = check_form(c, p->given)) < 0)
        return r;
    if (trailer && (p->kind || !checksum_of_header(trailer)))
        return refuse(c, InvalidRequest, "x-amz-trailer must name the only checksum of the request");
    if (trailer)
        p->kind = p->chunks.trailer = checksum_of_header(trailer);
    if (named && (!p->kind || checksum_named(named) != p->kind))
        return refuse(c, InvalidRequest, "the request lacks the checksum that x-amz-sdk-checksum-algorithm names");
    checksum_init(&p->sum, p->kind);
    return 0;
}

static int reserve_xml_memory(struct call *c, uint64_t bytes)
{
    if (exchange_hold(c->x, bytes) < 0)
        return refuse(c, SlowDown, "other requests hold the memory for XML (gateway.document_bytes)");
    return 0;
}

static int take_content(void *arg, const uint8_t *bytes, size_t n)
{
    struct call *c = arg;
    struct payload *p = &c->payload;
    if (n > p->length - p->taken)
        return refuse(c, IncompleteBody, "the chunks have more bytes than x-amz-decoded-content-length says");
    if (n > p->limit - p->taken)
        return p->file ? refuse(c, EntityTooLarge, "the limit is %llu bytes", (unsigned long long)p->limit)
                       : refuse(c, MaxMessageLengthExceeded, "the limit for XML is 4 MiB");
    checksum_add(&p->md5, bytes, n);
    checksum_add(&p->sum, bytes, n);
    p->taken += n;
    if (p->file)
        return files_pwrite(p->file, bytes, n, p->offset + p->taken - n);
    int r = p->is_xml ? reserve_xml_memory(c, p->taken) : 0;
    return r < 0 || !p->is_xml ? r : buf_append(&p->xml, bytes, n);
}

static bool has_trailer(const char *hash)
{
    return equals(hash, "STREAMING-UNSIGNED-PAYLOAD-TRAILER") ||
           equals(hash, "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER");
}

static bool has_chunks(const char *hash)
{
    return has_trailer(hash) || equals(hash, "STREAMING-AWS4-HMAC-SHA256-PAYLOAD");
}

int payload_check_hash(struct call *c)
{
    const char *hash = c->signature.payload_hash;
    if (begins(hash, "STREAMING-AWS4-ECDSA"))
        return refuse(c, NotImplemented, "chunks signed by ECDSA are not supported");
    if (!equals(hash, "UNSIGNED-PAYLOAD") && !has_chunks(hash) && !is_sha256_hex(hash))
        return refuse(c, InvalidArgument,
                      "x-amz-content-sha256 must be a SHA-256 in hex, UNSIGNED-PAYLOAD or STREAMING-*");
    return 0;
}

int payload_begin(struct call *c, bool of_content)
{
    struct payload *p = &c->payload;
    const char *hash = c->signature.payload_hash, *md5 = header_of(c->x, "content-md5");
    *p = (struct payload){.length = c->x->length,
                          .limit = XML_BYTES_MAX,
                          .chunked = has_chunks(hash),
                          .chunks = {.signature = begins(hash, "STREAMING-AWS4") ? &c->signature : NULL,
                                     .fault = &c->fault,
                                     .content = take_content,
                                     .arg = c}};
    if (p->chunked && !parse_number(header_of(c->x, "x-amz-decoded-content-length"), &p->length))
        return refuse(c, MissingContentLength, "a body in chunks needs x-amz-decoded-content-length");
    if (md5 && !checksum_parse(CHECKSUM_MD5, md5, &p->given_md5))
        return refuse(c, InvalidDigest, "Content-MD5 is not an MD5 in Base64");
    checksum_init(&p->sha256, is_sha256_hex(hash) ? CHECKSUM_SHA256 : CHECKSUM_NONE);
    checksum_init(&p->md5, md5 ? CHECKSUM_MD5 : CHECKSUM_NONE);
    return of_content ? read_checksums(c, has_trailer(hash)) : 0;
}

static void compute_etag(struct call *c)
{
    if (c->x->gateway->options->hash_etags && !c->payload.md5.kind)
        checksum_init(&c->payload.md5, CHECKSUM_MD5);
}

int payload_expect_content(struct call *c, uint64_t limit)
{
    struct payload *p = &c->payload;
    if (!c->x->length && !header_of(c->x, "content-length"))
        return refuse(c, MissingContentLength, "the request needs Content-Length");
    if (p->length != LENGTH_UNKNOWN && p->length > limit)
        return refuse(c, EntityTooLarge, "the limit is %llu bytes", (unsigned long long)limit);
    p->limit = limit;
    compute_etag(c);
    return 0;
}

void payload_compute(struct call *c, enum checksum_kind kind)
{
    if (!c->payload.kind)
        checksum_init(&c->payload.sum, c->payload.kind = kind);
}

void payload_expect_copy(struct call *c, uint64_t length, enum checksum_kind kind)
{
    payload_fini(c);
    c->payload = (struct payload){.length = length, .limit = length};
    compute_etag(c);
    payload_compute(c, kind);
}

int payload_take(struct call *c, const uint8_t *p, size_t n)
{
    checksum_add(&c->payload.sha256, p, n);
    return c->payload.chunked ? chunks_take(&c->payload.chunks, p, n) : take_content(c, p, n);
}

int payload_copy(struct call *c, struct curvine_file *from, uint64_t offset)
{
    const struct payload *p = &c->payload;
    uint8_t *bytes cleanup(freep) = must_have(malloc(COPY_BYTES));
    while (p->taken < p->length) {
        int64_t got = curvine_pread(from, bytes, min(p->length - p->taken, (uint64_t)COPY_BYTES), offset + p->taken);
        int r = got > 0 ? take_content(c, bytes, (size_t)got) : got ? (int)got : -ESTALE;
        if (r < 0)
            return r;
    }
    return payload_end(c);
}

int payload_end(struct call *c)
{
    struct payload *p = &c->payload;
    char hex[SHA256_HEX + 1];
    int r = p->chunked ? chunks_end(&p->chunks) : 0;
    const char *given = p->chunks.trailer ? p->chunks.checksum : p->given;
    if (r < 0 || (r = check_form(c, given)) < 0)
        return r;
    if (p->length != LENGTH_UNKNOWN && p->taken != p->length)
        return refuse(c, IncompleteBody, "the chunks have fewer bytes than x-amz-decoded-content-length says");
    const struct checksum_value sha256 = checksum_end(&p->sha256), md5 = checksum_end(&p->md5),
                                sum = checksum_end(&p->sum);
    if (sha256.n && strcasecmp(checksum_hex(&sha256, hex), c->signature.payload_hash) != 0)
        return refuse(c, XAmzContentSHA256Mismatch, "the body has the SHA-256 %s, not that of x-amz-content-sha256",
                      hex);
    if (p->given_md5.n && !checksum_equal(&md5, &p->given_md5))
        return refuse(c, BadDigest, "the body does not match Content-MD5");
    checksum_format(&sum, p->checksum);
    if (given && strcmp(given, p->checksum) != 0)
        return refuse(c, BadDigest, "the body has the %s %s, not %s", checksum_infos[p->kind].name, p->checksum, given);
    if (md5.n)
        checksum_hex(&md5, p->etag);
    else if (p->file) /* the suffix "-1" shows clients that the ETag is not an MD5 */
        snprintf(p->etag, sizeof(p->etag), "%016llx%016llx-1", (unsigned long long)random_u64(),
                 (unsigned long long)random_u64());
    return 0;
}

void payload_fini(struct call *c)
{
    struct payload *p = &c->payload;
    chunks_fini(&p->chunks);
    checksum_fini(&p->sha256);
    checksum_fini(&p->md5);
    checksum_fini(&p->sum);
    buf_fini(&p->xml);
    files_close_p(&p->file);
}

int payload_xml(struct call *c, const char *root, const struct xml **ret)
{
    const struct text document = text_in(&c->payload.xml);
    assert(c->payload.is_xml);
    int r = reserve_xml_memory(c, document.n + xml_tree_bytes(document));
    return r < 0 ? r : xml_parse(document, root, c->arena, &c->fault, ret);
}

void payload_reply(struct call *c)
{
    const struct payload *p = &c->payload;
    exchange_reply(c->x, "ETag", arena_printf(c->arena, "\"%s\"", p->etag));
    if (p->kind)
        exchange_reply(c->x, checksum_infos[p->kind].header, p->checksum);
}
