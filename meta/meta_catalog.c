/* SPDX-License-Identifier: Apache-2.0 */
#include "meta/meta_catalog.h"

#include <sys/stat.h>

#include "base/clock.h"
#include "wire/catalog.h"
#include "wire/meta_flags.h"

#define WORDS (1u << 21) /* for 134 million inodes; only the words in use take memory */

static uint64_t bit_of(uint64_t id)
{
    return 1ull << id % 64;
}

static uint64_t *word_of(const struct leases *t, uint64_t inode)
{
    return &t->cataloged[inode / 64 % WORDS];
}

static bool was_given(const struct leases *t, uint64_t inode)
{
    return t->cataloged && *word_of(t, inode) & bit_of(inode);
}

bool catalog_covers(const struct run *u, uint32_t attachment)
{
    const struct registry_row *r = attachment ? registry_find(&u->m->attachments, attachment) : NULL;
    return r && r->now && r->attachment.mode == ATTACHMENT_CACHE && !(r->attachment.flags & ATTACHMENT_WRITABLE);
}

uint64_t catalog_grant(const struct run *u, uint32_t attachment, const struct wire_list *entries, uint64_t *ret_stamp)
{
    const struct meta_lease_lock *l = &u->m->leases;
    uint64_t now_ns, number = 0;
    struct leases *t = l->lock ? l->lock(l->arg, &now_ns) : NULL;
    if (!t)
        return 0;
    struct lease_holder *h = leases_holder(t, u->q->caller.session);
    if (!t->cataloged)
        t->cataloged = calloc(WORDS, sizeof(*t->cataloged));
    if (t->cataloged && h && now_ns < h->until_ns && h->listens == LISTENS_LEASES) {
        h->catalogs |= attachment ? bit_of(attachment) : 0;
        rec_for_each (catalog_entry, e, entries) {
            *word_of(t, e.attr.inode) |= bit_of(e.attr.inode);
            *word_of(t, e.parent) |= bit_of(e.parent);
        }
        number = h->number;
        *ret_stamp = t->stamp;
    }
    l->unlock(l->arg);
    return number;
}

/* The notice has no name, because it also goes to clients that may not read the directory. */
void catalog_inode_changed(const struct run *u, struct leases *t, const struct lease_change *cause,
                           const struct meta_inode *i)
{
    if (!was_given(t, i->id) || !catalog_covers(u, i->attachment))
        return;
    struct lease_change c = *cause;
    c.notice = (struct rec_notice){.kind = NOTICE_CATALOG, .inode = i->id, .version = !i->nlink};
    leases_changed(t, &c, 0);
    list_for_each (e, &t->all_holders) {
        const struct lease_holder *h = list_entry(e, struct lease_holder, of_all);
        if (h->catalogs & bit_of(i->attachment))
            leases_tell(t, &c, h->link.key);
    }
}

bool catalog_may_be_open(const struct run *u, const struct meta_inode *i)
{
    const struct meta_lease_lock *l = &u->m->leases;
    uint64_t now_ns;
    if (!l->lock || !S_ISREG(i->mode) || !catalog_covers(u, i->attachment))
        return false;
    const bool given = was_given(l->lock(l->arg, &now_ns), i->id);
    l->unlock(l->arg);
    return given;
}

/* An orphan's ctime says when it lost its name. */
bool catalog_keeps_orphan(struct run *u, const struct meta_inode *i)
{
    const struct meta_options *o = &u->m->options;
    const uint64_t keep_ns = ((uint64_t)o->session_ms + o->lease_ms + CATALOG_REGISTER_MS) * NS_PER_MS;
    if (u->now_ns >= (uint64_t)i->ctime_ns + keep_ns || !catalog_may_be_open(u, i))
        return false;
    if (!u->m->purge_again_ns)
        u->m->purge_again_ns = u->now_ns + keep_ns;
    return true;
}

void meta_catalog_tick(struct meta *m, uint64_t wall_ns)
{
    if (!m->purge_again_ns || wall_ns < m->purge_again_ns)
        return;
    m->purge_again_ns = m->purge_cursor = 0;
    m->purge_scan = true;
}
