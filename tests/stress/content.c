/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/stress/content.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MARK       0xc5ull /* the highest byte of each word before it is mixed: tells our words from others */
#define CHECK_STEP 65536u

/* The last steps of splitmix64, and the way back. */
static uint64_t mix(uint64_t z)
{
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ull;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebull;
    return z ^ (z >> 31);
}

static uint64_t unmix(uint64_t z)
{
    z = (z ^ (z >> 31) ^ (z >> 62)) * 0x319642b2d24d8ec3ull;
    z = (z ^ (z >> 27) ^ (z >> 54)) * 0x96de1b173f119089ull;
    return z ^ (z >> 30) ^ (z >> 60);
}

/* Offsets of 128 MiB and more begin again at 0, versions after 65,535. */
static uint64_t word_of(uint32_t file, uint32_t version, uint64_t at)
{
    return mix(MARK << 56 | (uint64_t)(version & 0xffff) << 40 | (uint64_t)(file & 0xffff) << 24 | (at / 8 & 0xffffff));
}

void content_fini(struct content *c)
{
    free(c->stretches);
    *c = (struct content){};
}

uint64_t content_size(const struct content *c)
{
    return c->n ? c->stretches[c->n - 1].end : 0;
}

void content_make(uint32_t file, uint32_t version, uint64_t at, void *buf, size_t n)
{
    uint8_t *p = buf;
    if (version == 0) {
        memset(p, 0, n);
        return;
    }
    while (n > 0) {
        uint64_t word = word_of(file, version, at);
        size_t skip = at % 8, part = 8 - skip < n ? 8 - skip : n;
        memcpy(p, (uint8_t *)&word + skip, part);
        p += part, at += part, n -= part;
    }
}

uint32_t content_next(struct content *c)
{
    c->version = c->version % 65535 + 1;
    if (c->version > c->highest)
        c->highest = c->version;
    return c->version;
}

/* Make a stretch end at `at`, which lies within the file: the index of the one behind. */
static uint32_t split(struct content *c, uint64_t at)
{
    uint32_t i = 0;
    while (i < c->n && c->stretches[i].end <= at)
        i++;
    if (i == c->n || at == (i ? c->stretches[i - 1].end : 0))
        return i;
    memmove(&c->stretches[i + 1], &c->stretches[i], (c->n++ - i) * sizeof(c->stretches[0]));
    c->stretches[i].end = at;
    return i + 1;
}

static void grow(struct content *c)
{
    if (c->n + 4 <= c->capacity)
        return;
    c->capacity = c->capacity * 2 + 8;
    c->stretches = realloc(c->stretches, c->capacity * sizeof(c->stretches[0]));
    assert(c->stretches);
}

void content_cut(struct content *c, uint64_t size)
{
    grow(c);
    if (size > content_size(c))
        c->stretches[c->n++] = (struct stretch){.end = size};
    else
        c->n = split(c, size);
}

void content_wrote(struct content *c, uint32_t version, uint64_t at, uint64_t n)
{
    if (n == 0)
        return;
    if (at + n > content_size(c))
        content_cut(c, at + n);
    grow(c);
    uint32_t from = split(c, at), to = split(c, at + n);
    c->stretches[from] = (struct stretch){.end = at + n, .version = version};
    memmove(&c->stretches[from + 1], &c->stretches[to], (c->n - to) * sizeof(c->stretches[0]));
    c->n -= to - from - 1;
}

static uint32_t version_at(const struct content *c, uint64_t at)
{
    uint32_t i = 0;
    while (i < c->n && c->stretches[i].end <= at)
        i++;
    return i < c->n ? c->stretches[i].version : 0;
}

static void expect(const struct content *c, uint64_t at, uint8_t *buf, size_t n)
{
    uint32_t i = 0;
    while (i < c->n && c->stretches[i].end <= at)
        i++;
    for (; n > 0; i++) {
        assert(i < c->n);
        uint64_t left = c->stretches[i].end - at;
        size_t part = left < n ? left : n;
        content_make(c->file, c->stretches[i].version, at, buf, part);
        buf += part, at += part, n -= part;
    }
}

/* Where the bytes at `i` came from: two words in a row that are of one file and version. */
static void whose(uint64_t at, const uint8_t *got, size_t n, size_t i, char *ret, size_t size)
{
    size_t zeros = 0;
    while (i + zeros < n && got[i + zeros] == 0)
        zeros++;
    if (zeros >= 8 || i + zeros == n) {
        snprintf(ret, size, "%zu zeros", zeros);
        return;
    }
    for (size_t skip = 0; skip < 64 && i + skip + 16 <= n; skip++) {
        uint64_t words[2];
        memcpy(words, got + i + skip, sizeof(words));
        uint64_t one = unmix(words[0]), two = unmix(words[1]);
        if (one >> 56 != MARK || two != one + 1)
            continue;
        unsigned long long from = (one & 0xffffff) * 8;
        snprintf(ret, size, "from file %u, version %u, offset %llu%s", (unsigned)(one >> 24 & 0xffff),
                 (unsigned)(one >> 40 & 0xffff), from, from == at + i + skip ? ", the same" : "");
        return;
    }
    snprintf(ret, size, "no content of these loads");
}

bool content_check(const struct content *c, uint64_t at, const void *buf, size_t n, char *why, size_t size)
{
    const uint8_t *got = buf;
    uint8_t want[CHECK_STEP];
    size_t first = n, last = 0, bad = 0;
    uint8_t wanted = 0;
    for (size_t done = 0; done < n; done += sizeof(want)) {
        size_t part = n - done < sizeof(want) ? n - done : sizeof(want);
        expect(c, at + done, want, part);
        if (memcmp(want, got + done, part) == 0)
            continue;
        for (size_t i = 0; i < part; i++) {
            if (want[i] == got[done + i])
                continue;
            if (bad++ == 0) {
                first = done + i;
                wanted = want[i];
            }
            last = done + i;
        }
    }
    if (bad == 0)
        return true;
    char owner[96];
    unsigned long long from = at + first, to = at + last;
    whose(at, got, n, first, owner, sizeof(owner));
    snprintf(why, size,
             "%zu of %zu bytes read at %llu differ, from %llu to %llu; the first is %02x, not %02x of file %u, version "
             "%u: %s",
             bad, n, (unsigned long long)at, from, to, got[first], wanted, c->file, version_at(c, at + first), owner);
    return false;
}

/* Words at the edge of a write are of two versions, so bytes are looked at one by one there. */
static bool any_version(const struct content *c, uint64_t at, uint8_t byte)
{
    uint8_t was = 0;
    for (uint32_t v = 0; v <= c->highest; v++) {
        content_make(c->file, v, at, &was, 1);
        if (was == byte)
            return true;
    }
    return false;
}

bool content_check_any(const struct content *c, uint64_t at, const void *buf, size_t n, char *why, size_t size)
{
    const uint8_t *got = buf;
    for (size_t i = 0; i < n; i++) {
        uint64_t word = 1;
        if ((at + i) % 8 == 0 && i + 8 <= n) {
            memcpy(&word, got + i, sizeof(word));
            uint64_t version = unmix(word) >> 40 & 0xffff;
            if (word == 0 || (version <= c->highest && word == word_of(c->file, (uint32_t)version, at + i))) {
                i += 7;
                continue;
            }
        }
        if (any_version(c, at + i, got[i]))
            continue;
        char owner[96];
        unsigned long long place = at + i;
        whose(at, got, n, i, owner, sizeof(owner));
        snprintf(why, size, "the byte at %llu is %02x, which no version of file %u up to %u had there: %s", place,
                 got[i], c->file, c->highest, owner);
        return false;
    }
    return true;
}
