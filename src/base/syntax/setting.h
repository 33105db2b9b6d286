/* SPDX-License-Identifier: Apache-2.0 */
/* A setting is NAME=VALUE as a user typed it. A message about a wrong one leaves out the value, which may be a
 * secret. */
#pragma once

#include <string.h>

#include "base/text.h"

/* Returns whether the text is a URL like s3://USER:PASSWORD@bucket. The secret of an S3 key may contain a slash. */
static inline bool url_has_password(const char *text)
{
    const char *user = strstr(text, "://");
    if (!user || memchr(text, '/', (size_t)(user - text)))
        return false;
    const char *colon = user + 3 + strcspn(user + 3, ":/@[");
    const bool has_port = *colon == ':' && strchr("/,", colon[1 + strspn(colon + 1, "0123456789")]);
    return *colon == ':' && !has_port && strchr(colon, '@');
}

/* Returns the NAME. It also ends at a colon or a blank, which users type in place of '='. */
static inline struct text setting_name(const char *setting)
{
    return (struct text){setting, (uint32_t)strcspn(setting, "=: \t")};
}
