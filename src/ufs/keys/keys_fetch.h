/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for the credential providers: token files, token services and the roles of instances. All of them block, so
 * they run on file threads. */
#pragma once

#include <jansson.h>

#include "ufs/keys/keys.h"
#include "ufs/keys/keys_http.h"
#include "ufs/ufs_text.h"

struct ufs;

struct keys_fetch {
    const struct ufs *u; /* read only the fields that never change after opening */
    _Atomic bool stop;
    char why[360]; /* after an error, names the provider, the reason and the remedy */
};

typedef int keys_fetch_fn(struct keys_fetch *f, struct ufs_keys *ret);

const char *keys_environment(const char *name); /* returns "" if the variable is not set */
int64_t keys_now_s(void);

/* Sets f->why. Returns -EINVAL. */
int keys_refuse(struct keys_fetch *f, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* If r is an error, puts "who: " before the reason. Returns r. */
int keys_of_whom(int r, const char *who, char *why, size_t size);

/* Reads a file that holds one token, and terminates the token with a zero. */
int keys_read_token(const char *file, struct buf *ret, char *why, size_t size);
/* Parse a file or a text with a JSON object, in any encoding that an editor may have saved. `why` never quotes the
 * content. Errors: -EINVAL; those of open(). */
int keys_read_json(const char *file, json_t **ret, char *why, size_t size);
int keys_parse_json(struct text text, json_t **ret, char *why, size_t size);
const char *keys_member(const json_t *object, const char *name); /* "": the member is no string */

/* Returns whether a URL uses TLS or stays within this host. Only such a URL may get a bearer token or a password,
 * since anybody who reads one can use it. */
bool keys_is_private(const char *url);

/* Sends a request with keys_http(), and with the store's proxy and ca_file. */
int keys_fetch_http(struct keys_fetch *f, struct keys_request q, int *ret_status, struct buf *ret);
/* Interprets an unsuccessful response, and copies the service's message to `why`. Returns -CV_UNREACHABLE for a
 * transient fault, else -EACCES. */
int keys_of_failure(int status, struct text document, char *why, size_t size);
/* keys_of_response() takes the credentials from a token service's response, with a keys_parse_fn. Errors: those of
 * keys_of_failure(); a success without keys is -CV_UNREACHABLE. */
typedef int keys_parse_fn(struct text document, struct ufs_keys *ret, char *why, size_t size);
int keys_of_response(int status, struct text document, keys_parse_fn *parse, struct ufs_keys *ret, char *why,
                     size_t size);
/* Requests a token of OAuth 2.0 (RFC 6749, sections 5.1 and 5.2). */
int keys_fetch_token(struct keys_fetch *f, struct keys_request q, struct ufs_keys *ret);
int keys_of_token_response(int status, struct text document, struct ufs_keys *ret, char *why, size_t size);

/* Appends a JSON Web Token that is signed with RS256 (RFC 7519). Takes ownership of header and claims. Errors:
 * -EINVAL pem has no such key. */
int keys_sign_jwt(json_t *header, json_t *claims, const char *pem, struct buf *out);
void keys_print_base64url(struct buf *out, const void *p, size_t n);

/* The metadata service of an instance. Amazon and Alibaba give the role of an instance in the same way. */
struct keys_instance {
    const char *base; /* the URL of the service */
    /* The vendor's prefix of headers, such as "x-aws-ec2", and the URL's segment for roles, such as "iam". */
    const char *vendor, *roles;
    const _Atomic bool *stop;
};
int keys_of_instance(const struct keys_instance *in, struct ufs_keys *ret, char *why, size_t size);

/* Appends the address of the cloud's metadata service, without a final '/'. It comes from the parameter
 * metadata_endpoint, or else from `variable`, which may be NULL. There is no default address, because anybody might
 * respond there. Errors: -EINVAL. */
int keys_metadata_address(struct keys_fetch *f, const char *variable, struct buf *url);
/* Appends a URL without its final '/'. A URL without a scheme gets `scheme`. */
void keys_print_base(struct buf *url, const char *scheme, const char *given);
