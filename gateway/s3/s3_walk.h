/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The keys of a bucket in S3's order. The master lists names bytewise, but a directory's keys have a slash after its name: "a-b" and "a.c"
 * come before "a/x". So a directory is held back until a name sorts after its name and slash. A walk costs what it shows, wherever it begins.
 * The few escaped names of an attached store are read first, and take the places of their keys.
 */
#pragma once

#include "gateway/s3/s3_flat.h"

/* Set the first fields and zero the rest. */
struct walk {
    struct call *call;
    const char *prefix, *delimiter, *after; /* each may be empty */
    uint32_t limit;                         /* of keys and common prefixes together */
    /* attr NULL: a common prefix. */
    void (*show)(struct walk *w, const char *key, const struct curvine_attr *attr, const char *tag);

    uint32_t count;
    bool truncated;
    char last[KEY_MAX + 1];                 /* that was shown */
    char key[KEY_MAX + FILES_NAME_MAX + 2]; /* that is looked at */
    struct flat flat;                       /* of the highest directory with --rw that the walk is in */
    size_t flat_at;                         /* the length of that directory's key */
    bool flat_failed;
};

int walk_bucket(struct walk *w);
