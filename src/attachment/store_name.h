/* SPDX-License-Identifier: Apache-2.0 */
/* Identifies a store by its service, account and bucket, to tell whether two URLs mean the same data. A URL gives only
 * some of these, and parameters give the rest. The mapping of URLs to paths, attaching and copying all use
 * store_compare(). A store_name borrows its texts. */
#pragma once

#include "wire/message.h"

struct store_name {
    struct text scheme, family; /* scheme: as written; family: the same for all spellings, such as s3 for s3a */
    struct text bucket;         /* the bucket, the container, or the list of hosts */
    struct text key;            /* the path in the bucket, without trailing slashes */
    struct text account;        /* the account at Azure or R2; empty: not known */
    struct text endpoint;       /* the service's endpoint; empty: that of the scheme's default cloud */
    struct text host;           /* the service's host, if a URL of Azure or OSS names it */
    struct text domain;         /* Azure's domain, from a connection string. The endpoint takes precedence */
    struct text region;         /* Amazon's region, because its partitions have separate bucket namespaces */
    bool is_masked;             /* the store has a connection string, but its value is masked */
    struct text aliases, namenodes;
    bool any_service; /* an empty endpoint or account matches any, as in a job that names none */
};

/* Splits a URL into *ret. Returns false if the text is not a URL. */
bool store_name_parse(struct text url, struct store_name *ret);
/* Applies a parameter of ufs/ufs_params.def. The order does not matter. */
void store_name_set(struct store_name *s, struct text name, struct text value);
/* Applies the endpoint that a job's connector reports, in the form that curvine_urls_route_at() describes. */
void store_name_set_by_job(struct store_name *s, struct text endpoint);
/* Parses the URL, and applies a list of attachment_param. */
bool store_name_of(struct text url, const struct wire_list *params, struct store_name *ret);

enum store_match {
    STORE_OTHER,
    STORE_UNSURE, /* one bucket name at two addresses, which may lead to one service */
    STORE_SAME,
};
enum store_match store_compare(const struct store_name *a, const struct store_name *b);

/* Returns whether the key of s is that of `top` or lies below it. */
bool store_name_is_within(const struct store_name *s, const struct store_name *top);

/* Returns whether this is a valid value for the parameter aliases. */
bool store_aliases_are_valid(struct text value);
