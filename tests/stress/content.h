/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a file of the loads must contain. Each eight bytes are a function of (file, version, offset) that can be undone:
 * of a wrong byte one can say which it should have been, and from which file, version and offset the one that is there
 * came. Each write has a version of its own; what was never written is zeros.
 *
 * A struct content belongs to whoever holds the lock of its file.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CONTENT_FILES_MAX 65535u

struct stretch {
    uint64_t end;     /* it begins where the one before ends */
    uint32_t version; /* 0: never written */
};

struct content {
    uint32_t file;    /* its number, 1 to CONTENT_FILES_MAX */
    uint32_t version; /* of the latest write */
    uint32_t highest; /* ever: they begin again after 65,535 */
    uint32_t n, capacity;
    struct stretch *stretches; /* the last one ends where the file does */
};

void content_fini(struct content *c);
uint64_t content_size(const struct content *c);

/* The bytes of one version from offset at on. */
void content_make(uint32_t file, uint32_t version, uint64_t at, void *buf, size_t n);

/* The next write is about to happen: its version. It does not count before content_wrote(). */
uint32_t content_next(struct content *c);
void content_wrote(struct content *c, uint32_t version, uint64_t at, uint64_t n);
/* The file got shorter or longer. */
void content_cut(struct content *c, uint64_t size);

/* Whether buf is what the file has from offset at on; if not, why says what is wrong, in one line. */
bool content_check(const struct content *c, uint64_t at, const void *buf, size_t n, char *why, size_t size);

/* For a file whose last writes may have been lost: whether each byte is what some version had there, or zero. */
bool content_check_any(const struct content *c, uint64_t at, const void *buf, size_t n, char *why, size_t size);
