/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Translates the bucket driver's requests (bucket.h) for Azure Blob Storage ("Azure Blob Storage REST API"). Its files:
 *
 *      azure_folders.c   begins operations, once it is known how the account keeps directories
 *      azure.c           opens a container; responses and errors
 *      azure_write.c     the requests of writes
 *      azure_rights.c    the ACL and owners of a new blob
 *      azure_build.c     a request: URL, headers, signature
 *      azure_list.c      listings
 *      azure_keys.c      connection strings, keys, and tokens of Microsoft Entra ID
 *
 * In the keyring, an account key is access_key (the account) and secret_key. A SAS or a bearer token is session_token.
 */
#pragma once

#include "ufs/bucket/bucket_write.h"

#define AZURE_META   "x-ms-meta-"
#define AZURE_FOLDER "hdi_isfolder"
#define AZURE_ACL    "x-ms-acl"
#define AZURE_OWNER  "x-ms-owner"
#define AZURE_GROUP  "x-ms-group"
#define AZURE_RIGHTS "cv_rights" /* the metadata entry that records a blob's owner and ACL: see azure_rights.c */

struct azure {
    struct bucket bucket;
    uint8_t key[KEYS_KEY_MAX]; /* the account key, decoded */
    size_t key_n;
    bool knows_folders; /* we know whether the account has folders, so bucket.has_folders is final */
    bool refuses_tags;  /* the service has refused a request with tags */
};

static inline struct azure *azure_of(const struct bucket_job *j)
{
    return container_of(bucket_of(j), struct azure, bucket);
}

/* Returns whether this directory key stands for an Azure folder. A folder is a blob whose name lacks the final '/'. */
static inline bool azure_is_folder_key(const struct bucket_job *j, const char *key)
{
    return (bucket_of(j)->has_folders || j->requests_folder) && *key && key[strlen(key) - 1] == '/';
}

/* Returns whether this header holds the ACL, owner or group that a hierarchical namespace keeps. */
static inline bool azure_is_of_access(const char *line)
{
    return ufs_begins(line, AZURE_ACL) || ufs_begins(line, AZURE_OWNER) || ufs_begins(line, AZURE_GROUP);
}

/* Returns whether this query gets or sets an ACL. Its response describes no blob. */
static inline bool azure_is_action(const char *query)
{
    return ufs_begins(query, "action=");
}

extern const struct bucket_dialect azure_dialect;

/* The driver's functions for struct ufs_ops. */
void azure_stat(struct ufs *u, struct ufs_op *op, struct text key);
void azure_list(struct ufs *u, struct ufs_op *op, struct text prefix, struct text after, uint32_t max, bool recursive);
void azure_write(struct ufs *u, struct ufs_op *op);

int azure_request(struct bucket_write *x);
int azure_written(struct bucket_write *x, int result);
bool azure_follows_up(struct bucket_write *x);

/* Adds the owner, group and ACL from x->description to the request as a metadata entry, so that a later attempt can
 * still set them. */
void azure_rights_record(struct bucket_write *x);
/* Call this after a HEAD of a blob whose owner, group or ACL may not be set yet. x->description gets the blob's
 * metadata, and those of the recorded rights that the blob still lacks. */
void azure_rights_recall(struct bucket_write *x);
/* azure_rights_fetch_parent() requests the ACL of the parent folder. After the response, azure_rights_of_child()
 * prints the ACL that a new folder gets there. */
void azure_rights_fetch_parent(struct bucket_write *x);
void azure_rights_of_child(const struct bucket_write *x, struct buf *acl);
bool azure_rights_are_due(const struct bucket_write *x);
void azure_rights_request(struct bucket_write *x);
int azure_rights_written(struct bucket_write *x, int result);

int azure_build(struct bucket_job *j);
uint64_t azure_time_ns(const char *date); /* parses an HTTP date; 0: invalid */
void azure_list_query(const struct bucket_job *j, struct buf *query);
int azure_read_page(struct bucket_job *j, struct text document, struct bucket_page *p);

/* azure_take_connection_string() fills in the parameters that connection_string stands for. azure_open_keys() sets up
 * the credentials. Errors of both: -EINVAL with a message; -ENOMEM. */
int azure_take_connection_string(struct ufs *u, char *message, size_t size);
int azure_open_keys(struct ufs *u, struct azure *a, char *message, size_t size);
