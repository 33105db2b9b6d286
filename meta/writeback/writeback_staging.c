/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the file that owns a staging key: a hidden key for a temporary object. writeback_item_staging() builds the key
 * from the attachment's time of creation and the file's inode number.
 */
#include <stdio.h>

#include "base/bound.h"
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
    /* A key with a row in a ledger is still ours: the ledger may be about to delete it. */
    for (uint32_t n = 0; n < u->m->attachments.count; n++) {
        const struct registry_row *k = u->m->attachments.rows[n];
        const struct text whole = {name, (uint32_t)strcspn(name, "/")};
        const int has_row = k->now && k->attachment.created_ns == created_ns
                                ? writeback_key_row_read(u, (uint32_t)k->id, whole, false, &(struct meta_ledger_key){})
                                : 0;
        if (has_row)
            return has_row;
    }
    int r = inode && inode < META_ID_LIMIT ? read_inode(u, inode, &i) : -ENOENT;
    if (r < 0 || !writeback_is_on(u, i.attachment))
        return r == -ENOENT ? 0 : r;
    return registry_find(&u->m->attachments, i.attachment)->attachment.created_ns == created_ns &&
           (i.writeback_due_ns || writeback_is_staging_key(writeback_object_of(&i).key));
}

int writeback_orphans_read(struct run *u, uint64_t from, uint32_t most, struct writeback_place *ret)
{
    struct scan s;
    uint8_t key[META_KEY_MAX];
    struct text k, value;
    uint32_t n = 0;
    int r = scan_init(&s, u, META_TABLE_orphan, key_of(key, meta_key_id(META_TABLE_orphan, from, key)), 1,
                      4 * WRITEBACK_WINDOW, true);
    while (r == 0 && n < most && (r = scan_next(&s, &k, &value)) == 0)
        ret[n++] = (struct writeback_place){0, get_be64(k.p + 1)};
    scan_fini(&s);
    return r < 0 && r != -ENODATA ? r : (int)n;
}

/*
 * Lists the staging key that the inode keeps, and returns 1 if there is one. A staging key does not reveal the name of
 * its file, so anybody may know it.
 */
static int list_if_kept(struct run *u, uint64_t inode)
{
    struct meta_inode i;
    texts_release(u, 0);
    int r = read_inode(u, inode, &i);
    if (r < 0 || i.attachment != u->q->message.writeback_list.attachment || i.trashed_ns || !i.ufs_at.n)
        return r == -ENOENT ? 0 : r;
    const struct rec_writeback_entry e = {inode, writeback_object_of(&i).key,
                                          handle_any(&u->m->sessions, inode) ? WRITEBACK_OPEN : WRITEBACK_WAITING,
                                          .removed = true, .reason = REASON_READER};
    return writeback_is_staging_key(e.key) ? rec_writeback_entry_append(&u->q->data, &e) ?: 1 : 0;
}

int writeback_list_kept(struct run *u)
{
    struct writeback_place page[WRITEBACK_WINDOW];
    uint32_t most = (uint32_t)min(bound(writeback_page), (uint64_t)WRITEBACK_WINDOW), listed = 0;
    const int count = writeback_orphans_read(u, u->q->message.writeback_list.from, most, page);
    int failure = min(count, 0);
    for (int n = 0; n < count; n++) {
        const int r = list_if_kept(u, page[n].b);
        failure = failure ?: min(r, 0);
        listed += r > 0;
    }
    u->q->response.writeback_list = (struct msg_writeback_list_response){
        wire_list_of(&u->q->data, listed), count == (int)most ? page[count - 1].b + 1 : 0};
    return failure;
}
