/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the flat listing of an attached bucket, a page at a time. With --rw an import costs a LIST for each directory and a HEAD for each
 * object. So a walk takes from here the keys of directories that nobody has imported. Nothing of those is cached, so no GET shows an
 * older object than the listing did. On a helper thread.
 */
#pragma once

#include "gateway/s3/s3_object.h"
#include "wire/message.h"

/* Set the first fields and zero the rest. Keys are relative to the directory. */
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

/* Find the first key after this one, which never sinks from call to call. Returns 1, or 0 at the end.
 * Errors: -EOPNOTSUPP not in this attachment, or not for this caller; the store's. */
int flat_seek(struct flat *f, const char *after);
void flat_fini(struct flat *f);
