/* SPDX-License-Identifier: Apache-2.0 */
/* Extracts the names in a web server's directory from its HTML index page or from a manifest. Both functions modify the
 * document. */
#pragma once

#include "base/text.h"

/* The receiver of names. A negative result ends the search with that code. A name may come more than once. */
struct http_names {
    int (*each)(void *arg, struct text name, bool directory);
    void *arg;
};

/* Emits the links of an HTML page that lead one level down from `url`, which ends with '/'. */
int http_index_names(char *page, const char *url, const struct http_names *out);

/* Emits the names that a manifest, with one path a line, has in a directory ("" or with a final '/'). Lines may have
 * the format of sha256sum. */
int http_manifest_names(char *manifest, const char *directory, const struct http_names *out);
