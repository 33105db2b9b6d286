/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which store is meant: a service, an account and a bucket. A URL tells only some of that, and parameters tell the rest.
 * Routing, attaching and copying all compare stores with store_compare(). A name borrows its texts.
 */
#pragma once

#include "wire/message.h"

struct store_name {
    struct text scheme, family; /* as written; the same for all its spellings, such as s3 for s3a */
    struct text bucket;         /* or the container, or the hosts */
    struct text key;            /* without slashes at its end */
    struct text account;        /* of Azure or R2; empty: not known */
    struct text endpoint;       /* empty: the scheme's own cloud */
    struct text host;           /* of the service, in a URL of Azure or OSS */
    struct text domain;         /* of Azure, from a connection string. The endpoint comes first */
    struct text region;         /* of Amazon, whose partitions have their own names of buckets */
    bool is_masked;             /* it has a connection string that we cannot read */
    struct text aliases, namenodes;
    bool any_service; /* an empty endpoint or account says nothing, as in a job that names none */
};

/* false: it is no URL. */
bool store_name_parse(struct text url, struct store_name *ret);
/* Take a parameter of ufs/ufs_params.def, in any order. */
void store_name_set(struct store_name *s, struct text name, struct text value);
/* Take what a job's connector tells, as curvine_urls_route_at() describes it. */
void store_name_set_by_job(struct store_name *s, struct text endpoint);
/* Parse and set, with a list of attachment_param. */
bool store_name_of(struct text url, const struct wire_list *params, struct store_name *ret);

enum store_match {
    STORE_OTHER,
    STORE_UNSURE, /* one name at two addresses, which may lead to one service */
    STORE_SAME,
};
enum store_match store_compare(const struct store_name *a, const struct store_name *b);

/* Is its key that of top, or below it? */
bool store_name_is_within(const struct store_name *s, const struct store_name *top);

/* Is this a value for the parameter aliases? */
bool store_aliases_are_valid(struct text value);
