/* SPDX-License-Identifier: Apache-2.0 */
/* Collects a store's parameters for the commands that attach or access it. They come from --param NAME=VALUE, from a
 * file of such lines or of a cloud's credentials, and from the vendor's default credentials (store_keys.h). The names
 * are those of ufs/ufs_params.def. Secrets are never printed, and are wiped when freed. */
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
    /* Each parameter's origin: "--param", a file's name, "AWS_REGION"; borrowed. */
    const char *from[ATTACHMENT_PARAMS_MAX];
    /* cv has found the parameter in the environment or a vendor's file, and prints its source when it is used. */
    bool found[ATTACHMENT_PARAMS_MAX];
    uint32_t n;
    char ca_file[4096];          /* the CA file that the profile names; "": none */
    char twice[64];              /* a name that was repeated with another value, which is ignored; "": none */
    char temporary_profile[128]; /* the AWS profile from which keys with a session token were taken; "": none */
    char profile[4300];          /* the AWS profile or credentials file that gave parameters; `from` points here */
};

void attachment_params_fini(struct attachment_params *p);

/* The functions that add parameters return 0, or -EINVAL with the reason in why. Of two values for one name, the
 * first counts. scheme is like "s3". */
int attachment_params_add(struct attachment_params *p, const char *scheme, const char *setting, const char *from,
                          char *why, size_t size);

/* As attachment_params_add(), for an attachment without a store. */
int attachment_params_add_scratch(struct attachment_params *p, const char *setting, char *why, size_t size);
/* Adds a parameter of ufs/ufs_params.def, unless it is present. Errors: -E2BIG, -ENOMEM. */
int attachment_params_offer(struct attachment_params *p, const char *name, const char *value, const char *from);

/* Adds the parameters of a --param-file (param_formats.c). */
int attachment_params_read(struct attachment_params *p, const char *scheme, const char *file, char *why, size_t size);

struct cli;
/* Adds the parameters that the flags with these names give: first each NAME=VALUE, then the file (param_flags.c).
 * scheme is NULL for scratch space. */
int attachment_params_of_flags(struct attachment_params *p, const struct cli *cli, const char *scheme,
                               const char *names, char *why, size_t size);

/* Returns a parameter's value, or NULL. */
const char *attachment_params_value(const struct attachment_params *p, const char *name);

/* Returns whether the parameters include credentials. */
bool attachment_params_have_keys(const struct attachment_params *p);

/* Returns the scheme's store in ufs/ufs_schemes.def, or "" for an unknown scheme. */
const char *attachment_store_of(const char *scheme);

/* Prints the source of each parameter that was found rather than given. */
void attachment_params_print_sources(const struct attachment_params *p);
/* Prints only the warning about a repeated name. */
void attachment_params_warn_duplicates(const struct attachment_params *p);

/* attachment_params_find() adds a parameter that cv has found itself, and that the user has not given.
 * attachment_params_drop() removes a parameter. Errors: -E2BIG, -ENOMEM. */
int attachment_params_find(struct attachment_params *p, const char *name, const char *value, const char *from);
void attachment_params_drop(struct attachment_params *p, const char *name);

/* Appends parameter i of p to `to`, without copying it. p still owns the strings. */
void attachment_params_borrow(struct attachment_params *to, const struct attachment_params *p, uint32_t i);

/* Checks that a URI has a known scheme, and something after it. `scheme` gets the scheme, such as "s3". */
int attachment_uri_check(const char *uri, char *scheme, size_t scheme_size, char *why, size_t size);

/* Derives an attachment's name from the URI's last path component, or its bucket: "s3://bucket/a/b/" gives "b". Errors:
 * -EINVAL. */
int attachment_uri_name(const char *uri, char *out, size_t size);

/* Returns the line that tells the user what, if anything, a refused attachment has left in the store. */
const char *attachment_refusal_outcome(struct text reason);
/* For a common mistake, prints the advice from the leader's reason again on a separate line. In the reason it is easy
 * to miss, behind a URL and the store's message. */
void attachment_refusal_advise(const struct attachment_params *p, struct text reason);

struct wire_list;
/* Returns whether p would turn on eviction for an attachment with the parameters `before`. */
bool attachment_params_begin_eviction(const struct attachment_params *p, const struct wire_list *before);
