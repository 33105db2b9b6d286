/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parameters of an under file system as a person gives them: --param NAME=VALUE, a file of such lines or of a cloud's credentials, and what
 * the usual tools find (store_keys.h). Names are those of ufs/ufs_params.def. Values of secrets are never printed, and wiped when freed.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"

#define ATTACHMENT_PARAMS_MAX 32

/* The rows of ufs/ufs_params.def. The last one has no name. */
extern const struct parameter_row {
    const char *store, *name, *value, *help;
    bool secret;
} parameter_rows[];

struct attachment_params {
    char *name[ATTACHMENT_PARAMS_MAX], *value[ATTACHMENT_PARAMS_MAX];
    const char *from[ATTACHMENT_PARAMS_MAX]; /* "--param", a file's name, "AWS_REGION": borrowed */
    bool found[ATTACHMENT_PARAMS_MAX];       /* not given for this attachment: said when it is used */
    uint32_t n;
    char ca_file[4096];          /* that the profile names; "": none */
    char twice[64];              /* a name that was given again with another value, which does not count; "": none */
    char temporary_profile[128]; /* its keys were taken, and have a session token; "": none */
    char profile[4300];          /* what from points to for settings of a profile */
};

void attachment_params_fini(struct attachment_params *p);

/* Each returns 0 or -EINVAL with the reason in why; of two for one name the first given counts. scheme: "s3". */
int attachment_params_add(struct attachment_params *p, const char *scheme, const char *setting, const char *from,
                          char *why, size_t size);

/* As attachment_params_add(), for an attachment without a store. */
int attachment_params_add_scratch(struct attachment_params *p, const char *setting, char *why, size_t size);
/* Add one of ufs/ufs_params.def, unless it is there. Errors: -E2BIG, -ENOMEM. */
int attachment_params_offer(struct attachment_params *p, const char *name, const char *value, const char *from);

/* param_formats.c: add those of a --param-file. */
int attachment_params_read(struct attachment_params *p, const char *scheme, const char *file, char *why, size_t size);

/* param_flags.c: add those of the flags with these names: first each NAME=VALUE, then the file. scheme NULL: scratch space. */
struct cli;
int attachment_params_of_flags(struct attachment_params *p, const struct cli *cli, const char *scheme,
                               const char *names, char *why, size_t size);

/* The value of a name; NULL: not given. */
const char *attachment_params_value(const struct attachment_params *p, const char *name);

/* Do they say who asks the store? */
bool attachment_params_have_keys(const struct attachment_params *p);

/* The store of ufs/ufs_schemes.def; "": there is no such scheme. */
const char *attachment_store_of(const char *scheme);

/* Say of those that were found where they are from. */
void attachment_params_print_sources(const struct attachment_params *p);
void attachment_params_warn_duplicates(const struct attachment_params *p); /* only that a name was given twice */

/* Add what was found for a name of ufs/ufs_params.def, or take one back. Errors: -E2BIG, -ENOMEM. */
int attachment_params_find(struct attachment_params *p, const char *name, const char *value, const char *from);
void attachment_params_drop(struct attachment_params *p, const char *name);

/* Append one of another set, which keeps owning it. */
void attachment_params_borrow(struct attachment_params *to, const struct attachment_params *p, uint32_t i);

/* Check a URI: this version knows the scheme, and something follows it. "s3" goes to scheme. */
int attachment_uri_check(const char *uri, char *scheme, size_t scheme_size, char *why, size_t size);

/* A name for the attachment from the URI: its last path component, or the bucket: "s3://bucket/a/b/" is "b". -EINVAL: none. */
int attachment_uri_name(const char *uri, char *out, size_t size);

/* The line after a refusal, which has the store's reason. */
const char *attachment_refusal_outcome(struct text reason);
/* A reason has its advice after a URL and the store's own words. For the common mistakes, repeat it on a line of its own. */
void attachment_refusal_advise(const struct attachment_params *p, struct text reason);

/* Would they make an attachment evict that has these parameters, and does not? */
struct wire_list;
bool attachment_params_begin_eviction(const struct attachment_params *p, const struct wire_list *before);
