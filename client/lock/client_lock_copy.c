/* SPDX-License-Identifier: Apache-2.0 */
/* Changes our copy of the locks that we hold, and journals each change for the daemon that takes over after a
 * restart (client_resume.h). */
#include <errno.h>

#include "client/lock/client_locks.h"

#define SLACK 64u /* the journal is compacted only when it has this many surplus entries */

static struct resume_lock entry_of(const struct rec_lock *l, const struct curvine_file *f)
{
    return (struct resume_lock){l->inode, l->owner, l->first, l->last, f && f->row ? f->row->number : 0,
                                l->pid,   l->type,  l->flock};
}

static void client_locks_note_all(const struct client_locks *k)
{
    struct resume_session *s = k->cv->resume.state;
    if (!s)
        return;
    uint32_t half = s->locks_end < RESUME_LOCKS, count = 0;
    assert(k->self->account.ranges < RESUME_LOCKS);
    list_for_each (e, &k->self->account.holders) {
        const struct lock_holder *h = list_entry(e, struct lock_holder, of_account);
        for (uint32_t i = 0; i < h->count; i++) {
            const struct rec_lock l = lock_holder_get(h, i);
            s->locks[half][count++] = entry_of(&l, h->user);
        }
    }
    atomic_store_explicit(&s->locks_end, half * RESUME_LOCKS + count, memory_order_release);
}

static void note(const struct client_locks *k, const struct rec_lock *l, const struct curvine_file *f)
{
    struct resume_session *s = k->cv->resume.state;
    if (!s)
        return;
    uint32_t end = s->locks_end, count = end % RESUME_LOCKS;
    if (count >= min(2 * k->self->account.ranges + SLACK, RESUME_LOCKS - 1))
        return client_locks_note_all(k);
    s->locks[end / RESUME_LOCKS][count] = entry_of(l, f);
    atomic_store_explicit(&s->locks_end, end + 1, memory_order_release);
}

static int set(struct client_locks *k, const struct rec_lock *l, struct curvine_file *file)
{
    int r = lock_table_set(&k->copy.table, &k->self->account, l);
    struct lock_holder *h = r == 0 && file ? lock_table_find(&k->copy.table, &k->self->account, l) : NULL;
    if (h) {
        h->user = file;
        file->locked = true;
    }
    return r;
}

int client_locks_set(struct client_locks *k, const struct rec_lock *l, struct curvine_file *file)
{
    int r = set(k, l, file);
    if (r == 0)
        note(k, l, file);
    return r;
}

void client_locks_drop(struct client_locks *k, struct lock_holder *h)
{
    const struct rec_lock all = {h->link.key, h->owner, 0, LOCK_END, 0, LOCK_NONE, h->flock};
    lock_table_drop(&k->copy.table, h);
    note(k, &all, NULL);
}

int client_locks_restore(struct client_locks *k, struct curvine_file *(*file_of)(void *arg, uint64_t number), void *arg)
{
    const struct resume_session *s = k->cv->resume.state;
    uint32_t end = s->locks_end % (2 * RESUME_LOCKS);
    for (uint32_t i = 0; i < end % RESUME_LOCKS; i++) {
        const struct resume_lock *e = &s->locks[end / RESUME_LOCKS][i];
        const struct rec_lock l = {e->inode, e->owner, e->first, e->last, e->pid, e->type, e->flock};
        if (lock_is_valid(&l) && set(k, &l, file_of(arg, e->file)) == -ENOMEM)
            return -ENOMEM;
    }
    list_for_each_safe (e, &k->self->account.holders) {
        struct lock_holder *h = list_entry(e, struct lock_holder, of_account);
        struct curvine_file *f = h->user;
        if (f)
            f->inode->had_locks = true;
        else
            client_locks_drop(k, h);
    }
    return 0;
}
