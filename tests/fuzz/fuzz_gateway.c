/* SPDX-License-Identifier: Apache-2.0 */
/* What the gateway reads from its clients. The first byte chooses the parser. */
#include <assert.h>

#include "auth/auth_token.h"
#include "gateway/s3/s3_object.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A target, then a header on each line. */
static void fuzz_head(char *text)
{
    struct exchange x cleanup(exchange_fini);
    struct s3_fault fault;
    struct signature s;
    exchange_init(&x, NULL, strsep(&text, "\n"));
    x.method = "GET";
    for (char *line; (line = strsep(&text, "\n"));) {
        const char *name = strsep(&line, ":");
        exchange_add_header(&x, name, line ? line : "");
    }
    if (x.path && !files_path_fault(text_of(x.path + 1)))
        assert(!strstr(x.path, "/../") && !strstr(x.path, "//"));
    if (x.path && signature_read(&x, 1700000000, &fault, &s) == 0)
        assert(signature_check(&x, &s, "secret", &fault) < 0);
}

static int count(void *arg, const uint8_t *p, size_t n)
{
    *(size_t *)arg += n;
    return 0;
}

/* Returns the bytes of content, or -1. */
static long decode(uint8_t how, const uint8_t *p, size_t n, size_t step)
{
    struct signature s = {.day = "20231114", .date = "20231114T221320Z", .region = "r"};
    struct s3_fault fault;
    size_t content = 0;
    struct chunks c cleanup(chunks_fini) = {how & 8 ? &s : NULL, how & 16 ? CHECKSUM_CRC32 : CHECKSUM_NONE, &fault,
                                            count, &content};
    for (size_t at = 0; at < n; at += step)
        if (chunks_take(&c, p + at, min(step, n - at)) < 0)
            return -1;
    return chunks_end(&c) < 0 ? -1 : (long)content;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena arena cleanup(arena_release) = {};
    struct buf out cleanup(buf_fini) = {};
    struct s3_fault fault;
    struct record record;
    const struct xml *root;
    if (!size)
        return 0;
    const struct text rest = {(const char *)data + 1, (uint32_t)size - 1};
    char *text = arena_copy(&arena, rest);
    switch (data[0] & 3) {
    case 0: fuzz_head(text); break;
    case 1: assert(decode(data[0], data + 1, rest.n, 1) == decode(data[0], data + 1, rest.n, size)); break;
    case 2:
        if (xml_parse(rest, "a", &arena, &fault, &root) == 0)
            xml_put(&out, "b", xml_text(root, "b"));
        break;
    default:
        (void)auth_token_parse(text, &(struct auth_token){});
        (void)checksum_parse(CHECKSUM_SHA512, text, &(struct checksum_value){});
        (void)parse_date(text, &(int64_t){0});
        record_parse(text, &arena, &record);
        (void)etag_matches(text, tag_of(&(struct curvine_attr){}, record.tag).etag);
    }
    return 0;
}
