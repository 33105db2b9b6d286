/* SPDX-License-Identifier: Apache-2.0 */
/* Holds the size limits of caches, tables and queues, and lowers them for tests as CV_TEST_BOUNDS says (bound.h). */
#include "base/bound.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"

#define SPARE(name, normal, what) BOUND(name, BOUND_SANITIZED ? 0 : (normal), 0, what)

uint64_t bound_values[BOUND_COUNT] = {
#define BOUND(name, normal, least, what) normal,
#include "base/bound.def"
#undef BOUND
};

static const struct {
    const char *name;
    uint64_t normal, least;
} rows[] = {
#define BOUND(name, normal, least, what) {#name, normal, least},
#include "base/bound.def"
#undef BOUND
};

static int lower_one(const char *name, size_t n, const char *value, size_t value_n)
{
    size_t i = 0;
    while (i < array_size(rows) && (strlen(rows[i].name) != n || memcmp(rows[i].name, name, n) != 0))
        i++;
    if (i == array_size(rows))
        return -ENOENT;
    char *end;
    errno = 0;
    uint64_t v = strtoull(value, &end, 10);
    if (!isdigit((unsigned char)*value) || end != value + value_n || errno)
        return -EINVAL;
    if (v < rows[i].least || v > rows[i].normal)
        return -ERANGE;
    bound_values[i] = v;
    return 0;
}

static int lower_next(const char *text, size_t n)
{
    if (n == 5 && memcmp(text, "least", n) == 0) {
        for (size_t i = 0; i < array_size(rows); i++)
            bound_values[i] = rows[i].least;
        return 0;
    }
    const char *equals = memchr(text, '=', n);
    return equals ? lower_one(text, (size_t)(equals - text), equals + 1, n - (size_t)(equals + 1 - text)) : -EINVAL;
}

int bounds_lower(const char *text)
{
    int r = 0;
    while (*text && r == 0) {
        size_t n = strcspn(text, ",");
        r = lower_next(text, n);
        text += n + (text[n] == ',');
    }
    return r;
}

/* Applies CV_TEST_BOUNDS. With a misspelt bound a test would test nothing, so the program refuses to start. */
__attribute__((constructor)) static void lower_by_environment(void)
{
    const char *text = secure_getenv("CV_TEST_BOUNDS");
    int r = text ? bounds_lower(text) : 0;
    if (r == 0)
        return;
    fprintf(stderr, "CV_TEST_BOUNDS=%s: %s; bounds are the rows of src/base/bound.def\n", text,
            r == -ENOENT   ? "there is no such bound"
            : r == -ERANGE ? "a value is above the normal one or below the least"
                           : "want \"least\" or NAME=VALUE, separated by commas");
    _exit(2);
}
