/* SPDX-License-Identifier: Apache-2.0 */
/* A pair of keys with the token that belongs to it, and until when they hold; and the documents in which services give them. */
#pragma once

#include <stdint.h>

#include "base/text.h"

#define AWS_KEY_MAX   129  /* with the final zero */
#define AWS_TOKEN_MAX 4097 /* the same */

struct aws_keys {
    char access_key[AWS_KEY_MAX], secret_key[AWS_KEY_MAX], session_token[AWS_TOKEN_MAX]; /* token "": none */
    int64_t expires_s;                                                                   /* since 1970; 0: never */
};

/* Wipe. */
void aws_keys_fini(struct aws_keys *k);

bool aws_keys_equal(const struct aws_keys *a, const struct aws_keys *b);

/* The JSON of a credential_process, of an instance and of a container. Errors: -EINVAL, with the reason in why. */
int aws_keys_of_json(struct text document, struct aws_keys *ret, char *why, size_t size);

/* The XML of AssumeRole and AssumeRoleWithWebIdentity. Errors: the same. */
int aws_keys_of_xml(struct text document, struct aws_keys *ret, char *why, size_t size);

/* "2026-12-21T05:00:00Z", also with a fraction or "+01:00". Seconds since 1970. Errors: -EINVAL. */
int aws_time_parse(const char *s, int64_t *ret);
