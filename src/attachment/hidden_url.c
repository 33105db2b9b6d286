/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces the names in a URL with short hashes (hidden_url.h). */
#include "attachment/hidden_url.h"

#include <ctype.h>

#include "base/hash.h"

int url_hide(struct text url, struct buf *out)
{
    const char *slashes = url.n ? memmem(url.p, url.n, "://", 3) : NULL;
    uint32_t at = slashes ? (uint32_t)(slashes + 3 - url.p) : 0;
    bool in_key = false;
    int r = at ? buf_append(out, url.p, at) : 0;
    while (r == 0 && at < url.n) {
        const uint32_t first = at;
        uint64_t hash = 0;
        for (; at < url.n && !strchr(in_key ? "/" : "/@:,.", url.p[at]); at++)
            hash = hash_u64(hash + (uint8_t)(in_key ? url.p[at] : tolower((uint8_t)url.p[at])));
        if (at > first) {
            r = buf_printf(out, "%08x", (uint32_t)hash);
        } else {
            in_key |= url.p[at] == '/';
            r = buf_append(out, &url.p[at++], 1);
        }
    }
    return r;
}
