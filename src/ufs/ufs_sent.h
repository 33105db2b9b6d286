/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Remembers a quick hash of each part that was sent. So the uploader can check without an MD5 whether the store's part
 * still equals the file, also if its ETag is no MD5. Newer parts displace older ones. Owner: the loop of the uploads.
 */
#pragma once

#include <stdint.h>

struct ufs_part;

/* The cache of hashes. A zeroed struct is empty. */
struct ufs_sent {
    struct ufs_sent_slot *slots;
};

void ufs_sent_fini(struct ufs_sent *s);
void ufs_sent_put(struct ufs_sent *s, const char *upload_id, const struct ufs_part *part, uint64_t hash);
/* Returns the part's hash, or 0 if no part with this number, size and ETag is known. */
uint64_t ufs_sent_find(const struct ufs_sent *s, const char *upload_id, const struct ufs_part *part);
