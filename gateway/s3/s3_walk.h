/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the keys of a bucket in S3's order. The master lists names bytewise, but the keys in a directory have a slash
 * after its name: "a-b" and "a.c" come before "a/x". So a directory is held back until a name sorts after its name and
 * slash. The cost of a walk depends on what it returns, not on where it begins. The few escaped names of an attached
 * store are read first, and are merged in at the positions of their keys. */
#pragma once

#include "gateway/s3/s3_flat.h"

/* The state of a walk. Set the first fields and zero the rest. */
struct walk {
    struct call *call;
    const char *prefix, *delimiter, *after; /* the parameters of the listing; each may be empty */
    uint32_t limit;                         /* the most keys and common prefixes together */
    /* Called for each key. attr is NULL for a common prefix. */
    void (*show)(struct walk *w, const char *key, const struct curvine_attr *attr, const char *tag);

    uint32_t count;
    bool truncated;
    char last[KEY_MAX + 1];                 /* the last key that was passed to show() */
    char key[KEY_MAX + FILES_NAME_MAX + 2]; /* the current key */
    /* The recursive listing of the outermost directory of a writable attachment (--rw) that the walk is in. */
    struct flat flat;
    size_t flat_at; /* the length of the key of the flat listing's directory */
    bool flat_failed;
};

int walk_bucket(struct walk *w);
