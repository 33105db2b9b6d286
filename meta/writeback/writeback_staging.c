/* SPDX-License-Identifier: Apache-2.0 */
/* Who owns a staging key. Its name has the attachment's time of creation, and the inode: writeback_item_staging(). */
#include <stdio.h>

#include "meta/writeback/writeback_item.h"

int writeback_owns_staging(struct run *u, struct text key)
{
    char name[96], *end;
    struct meta_inode i;
    if (!writeback_is_staging_key(key))
        return 0;
    snprintf(name, sizeof(name), TEXT_FMT, TEXT_ARG(key));
    const uint64_t created_ns = strtoull(name + strlen(WRITEBACK_STAGING), &end, 16);
    const uint64_t inode = *end == '-' ? strtoull(end + 1, NULL, 10) : 0;
    for (uint32_t n = 0; n < u->m->attachments.count; n++) { /* a ledger may be about to delete it */
        const struct registry_row *k = u->m->attachments.rows[n];
        const struct text whole = {name, (uint32_t)strcspn(name, "/")};
        const int has_row = k->now && k->attachment.created_ns == created_ns
                                ? writeback_key_row_see(u, (uint32_t)k->id, whole, false, &(struct meta_ledger_key){0})
                                : 0;
        if (has_row)
            return has_row;
    }
    int r = inode && inode < META_ID_LIMIT ? see_inode(u, inode, &i) : -ENOENT;
    if (r < 0 || !writeback_is_on(u, i.attachment))
        return r == -ENOENT ? 0 : r;
    return registry_find(&u->m->attachments, i.attachment)->attachment.created_ns == created_ns &&
           (i.writeback_due_ns || writeback_is_staging_key(writeback_object_of(&i).key));
}
