/* SPDX-License-Identifier: Apache-2.0 */
/* The decoder of aws-chunked bodies (s3_chunks.h). */
#include "gateway/s3/s3_chunks.h"

#include <stdio.h>

#define SIGNATURE_FIELD   ";chunk-signature="
#define TRAILER_LINES_MAX 8u

static int malformed(struct chunks *c)
{
    if (c->state == CHUNKS_TRAILER)
        return s3_refuse(c->fault, MalformedTrailerError, "the trailer is not the checksum that x-amz-trailer names");
    return s3_refuse(c->fault, IncompleteBody, "the body is not in aws-chunked encoding");
}

static int check_signature(struct chunks *c, bool trailer, const char *given)
{
    char hash[SHA256_HEX + 1];
    if (!c->signature)
        return 0;
    const struct checksum_value value = checksum_end(&c->sum);
    return signature_check_next(c->signature, trailer, checksum_hex(&value, hash), given, c->fault);
}

static int take_size(struct chunks *c)
{
    const size_t digits = strspn(c->line, "0123456789abcdefABCDEF");
    const char *rest = c->line + digits;
    if (!digits || digits > 15 ||
        (c->signature ? !begins(rest, SIGNATURE_FIELD) || !is_sha256_hex(rest + strlen(SIGNATURE_FIELD)) : *rest))
        return malformed(c);
    c->left = strtoull(c->line, NULL, 16);
    c->state = c->left ? CHUNKS_CONTENT : CHUNKS_TRAILER;
    if (c->signature) {
        snprintf(c->given, sizeof(c->given), "%s", rest + strlen(SIGNATURE_FIELD));
        checksum_init(&c->sum, CHECKSUM_SHA256);
    }
    return c->left ? 0 : check_signature(c, false, c->given);
}

/* Handles a line of the trailer. Clients differ in the empty lines that they put between its lines. */
static int take_trailer(struct chunks *c)
{
    char *value = c->line, signed_text[2 * CHUNKS_LINE_MAX];
    const char *name = strsep(&value, ":");
    c->ended = !*name && !value;
    if (++c->trailer_lines > TRAILER_LINES_MAX || (!c->ended && (!value || !c->trailer)))
        return malformed(c);
    if (c->ended)
        return 0;
    value += strspn(value, " ");
    if (checksum_of_header(name) == c->trailer && !c->checksum[0] && *value) {
        snprintf(c->checksum, sizeof(c->checksum), "%s", value);
        return 0;
    }
    if (!equals(name, "x-amz-trailer-signature") || !c->signature || !c->checksum[0] || c->trailer_signed)
        return malformed(c);
    c->trailer_signed = true;
    checksum_init(&c->sum, CHECKSUM_SHA256);
    checksum_add(
        &c->sum, signed_text,
        (size_t)snprintf(signed_text, sizeof(signed_text), "%s:%s\n", checksum_infos[c->trailer].header, c->checksum));
    return check_signature(c, true, value);
}

static int take_line(struct chunks *c)
{
    const bool has_return = c->line_n && c->line[c->line_n - 1] == '\r';
    c->line[c->line_n - has_return] = '\0';
    c->line_n = 0;
    if (c->state == CHUNKS_TRAILER)
        return take_trailer(c);
    if (!has_return || (c->state == CHUNKS_CONTENT_END && c->line[0]))
        return malformed(c);
    if (c->state == CHUNKS_SIZE)
        return take_size(c);
    c->state = CHUNKS_SIZE;
    return check_signature(c, false, c->given);
}

int chunks_take(struct chunks *c, const uint8_t *p, size_t n)
{
    int r = 0;
    for (size_t step; r == 0 && n; p += step, n -= step) {
        step = c->state == CHUNKS_CONTENT ? (size_t)min((uint64_t)n, c->left) : 1;
        if (c->state == CHUNKS_CONTENT) {
            checksum_add(&c->sum, p, step);
            r = c->content(c->arg, p, step);
            if (!(c->left -= step))
                c->state = CHUNKS_CONTENT_END;
        } else if (*p == '\n') {
            r = take_line(c);
        } else if (!*p || c->line_n == CHUNKS_LINE_MAX) {
            r = malformed(c);
        } else {
            c->line[c->line_n++] = (char)*p;
        }
    }
    return r;
}

int chunks_end(struct chunks *c)
{
    if (!c->ended || c->line_n)
        return s3_refuse(c->fault, IncompleteBody, "the body ends before its last chunk does");
    return c->trailer && (!c->checksum[0] || (c->signature && !c->trailer_signed)) ? malformed(c) : 0;
}

void chunks_fini(struct chunks *c)
{
    checksum_fini(&c->sum);
}
