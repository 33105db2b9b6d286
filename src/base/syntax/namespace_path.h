/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the ways to write a path of Curvine's namespace (":/x", "cv:///x") into a plain path, for cv and
 * libcurvine. */
#pragma once

#include <string.h>

/* Returns the text after "cv://" or "curvine://", or NULL if `text` has neither scheme. */
static inline const char *namespace_url_rest(const char *text)
{
    return strncmp(text, "cv://", 5) == 0 ? text + 5 : strncmp(text, "curvine://", 10) == 0 ? text + 10 : NULL;
}

/* Returns "/x" for ":/x", "cv://x", "cv:///x" and "cv://default/x". Any other text, and NULL, is returned unchanged,
 * also "cv://host:port/x". So "/:/x" reaches a directory with the name ":". */
static inline const char *namespace_path(const char *text)
{
    if (!text || text[0] == '/')
        return text;
    if (text[0] == ':')
        return text + (text[1] == '/');
    const char *rest = namespace_url_rest(text);
    if (rest && strcmp(rest, "default") == 0)
        return "/";
    if (rest && strncmp(rest, "default/", 8) == 0)
        return rest + 7;
    if (!rest || rest[strcspn(rest, ":/")] == ':')
        return text;
    return rest[0] == '/' ? rest : rest - 1;
}
