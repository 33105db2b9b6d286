/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the flat listing (LIST without a delimiter) of an attached bucket, one page at a time, on a helper thread. With
 * --rw, an import costs a LIST for each directory and a HEAD for each object. So a walk gets the keys of directories
 * that have not been imported from this listing. Nothing of those directories is cached, so no GET returns an older
 * object than the listing did.
 */
#pragma once

#include "gateway/s3/s3_object.h"
#include "wire/message.h"

/* The state of a flat listing. Set the first fields and zero the rest. Keys are relative to the directory. */
struct flat {
    struct curvine *cv;
    uint64_t directory;
    const char *prefix;

    /* The object that was found last. */
    char key[KEY_MAX + 1], tag[FILES_NAME_MAX + 1];
    struct curvine_attr attr;

    struct buf page;
    struct wire_list rest;
    bool is_last_page;
};

/* Finds the first key after `after`, which must not decrease from call to call. Returns 1, or 0 at the end. Errors:
 * -EOPNOTSUPP this attachment, or this caller, has no flat listing; those of the store. */
int flat_seek(struct flat *f, const char *after);
void flat_fini(struct flat *f);
