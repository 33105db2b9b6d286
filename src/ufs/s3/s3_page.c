/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the parts that S3's listings of objects and of versions have in common: an entry's properties, and encoded
 * keys. */
#include <stdio.h>

#include "ufs/s3/s3.h"

void s3_take_property(struct ufs_entry *e, bool *indirect, const char *name, const char *value)
{
    if (strcmp(name, "LastModified") == 0)
        e->identity.mtime_ns = ufs_time_ns(value);
    else if (strcmp(name, "Size") == 0)
        e->identity.size = strtoull(value, NULL, 10);
    else if (strcmp(name, "ETag") == 0)
        bucket_page_set_etag(e, value);
    else if (strcmp(name, "Type") == 0)
        *indirect = strcmp(value, "Symlink") == 0;
    else if (strcmp(name, "StorageClass") == 0)
        snprintf(e->storage_class, sizeof(e->storage_class), "%s", value);
}

void s3_decode_keys(struct bucket_page *p)
{
    for (size_t i = 0; i < p->count; i++)
        p->entries[i].key_n = url_decode_form(p->entries[i].key, p->entries[i].key_n);
    if (p->marker.n)
        p->marker.n = url_decode_form((char *)p->marker.p, p->marker.n);
}
