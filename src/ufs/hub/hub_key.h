/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parses the keys of hf://, the store for the Hugging Face Hub. They have the layout of the cache of huggingface_hub,
 * so a mount is a valid HF_HUB_CACHE:
 *
 *      models--ORG--NAME/refs/main                 a file that holds the commit. It changes when the branch moves
 *      models--ORG--NAME/snapshots/COMMIT/PATH     the content. It never changes
 *      .records/models--ORG--NAME@WHAT             a response of the Hub's API, for gateways. WHAT is a commit or one of HUB_RECORD_*
 *
 * Data sets begin with "datasets--". In the name of a ref, "%2F" stands for a slash. Any thread.
 */
#pragma once

#include "base/text.h"

#define HUB_COMMIT_DIGITS   40u
#define HUB_SHA256_DIGITS   64u
#define HUB_NAME_MAX        96u /* the longest name of an organization or a repository */
#define HUB_DATASET_PREFIX  "datasets/"
#define HUB_RECORDS_FOLDER  ".records"
#define HUB_RECORD_REFS     "refs"
#define HUB_RECORD_ALL_REFS "refs+prs"
/* The name of a generated file below .records that says why the attachment may not read the repository's files. The
 * file is empty if they are readable. */
#define HUB_RECORD_DENIAL "denial"

struct hub_repository {
    bool dataset;
    char name[2 * HUB_NAME_MAX + sizeof("/")]; /* "ORG/NAME", or "NAME" */
};

struct hub_key {
    enum hub_part {
        HUB_NOTHING, /* the key is malformed, so no such file can exist */
        HUB_RECORDS,
        HUB_TOP,
        HUB_REPOSITORY,
        HUB_REFS, /* "refs", or a directory below it */
        HUB_REF,
        HUB_SNAPSHOTS,
        HUB_CONTENT,
        HUB_RECORD,
    } part;
    struct hub_repository repository;
    struct text revision; /* a ref's name, the commit of content, or a record's WHAT (see above). Borrowed */
    struct text path;     /* for content: the path below the commit, without a final slash. Borrowed */
};

/* Returns whether t consists of so many lowercase hex digits. */
bool hub_is_digest(struct text t, uint32_t digits);

/* Parses "ORG/NAME" or "datasets/ORG/NAME". Returns false if the Hub allows no such name. */
bool hub_repository_parse(struct text name, struct hub_repository *ret);
/* Appends the repository's directory: "models--ORG--NAME". Errors: -ENOMEM. */
int hub_repository_folder(const struct hub_repository *r, struct buf *out);
/* Parses a directory's name, as the inverse of hub_repository_folder(). */
bool hub_repository_of_folder(struct text folder, struct hub_repository *ret);
/* Returns whether a repository matches one of the comma-separated patterns, in which * and ? match no slash. With
 * "", all are allowed. */
bool hub_repository_is_allowed(const struct hub_repository *r, const char *patterns);

/* Splits a key into its parts. A directory's key may have its final slash. */
struct hub_key hub_key_parse(struct text key);
