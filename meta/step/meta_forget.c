/* SPDX-License-Identifier: Apache-2.0 */
/* Notes which inodes are in use, and prepares imported files for being forgotten (meta_forget.h). */
#include "meta/step/meta_forget.h"

#include "meta/lease/meta_catalog.h"
#include "meta/meta_path.h"

/* The parents count as used, because a program that walks a tree comes back to the files that it has listed there. */
void forget_note_use(const struct run *u, const struct meta_inode *i)
{
    const struct used *used = &u->m->forgetting.used;
    if (!i->attachment || !used->current)
        return;
    used_note(used, i->id);
    struct meta_inode above;
    for (uint64_t id = i->parent; used_note(used, id) && meta_path_inode(u->m, id, &above);)
        id = above.parent;
}

void forget_note_shown(const struct run *u, const struct meta_inode *i)
{
    if (!i->attachment || (!S_ISDIR(i->mode) && !u->m->forgetting.mounted.queries))
        return;
    const struct session *s = session_find(&u->m->sessions, u->q->caller.session);
    if (!s || !s->is_mount)
        return;
    mounted_cancel(&u->m->forgetting.mounted, i->id);
    if (!S_ISDIR(i->mode))
        return;
    /* Mark the directories above as shown, too: a mount finds its top directory by a path, and depends on them. */
    struct meta_inode above = *i;
    while (used_note(&u->m->forgetting.shown, above.id) && meta_path_inode(u->m, above.parent, &above))
        ;
}

bool forget_mount_may_have(const struct meta *m, uint64_t directory)
{
    const struct forgetting *f = &m->forgetting;
    return directory < f->shown_below || used_lately(&f->shown, directory);
}

/* This clears the inode's base_version, since removing an inode without one sends no order to workers. A file that may
 * be open must keep its version. */
/* An import may take the owner from the directory. An extended attribute that was set here has changed the ctime. */
bool forget_would_lose(const struct meta_inode *dir, const struct meta_inode *i)
{
    return i->flags & INODE_LOCAL_ATTRS || (i->xattr_count && i->ctime_ns != i->btime_ns) ||
           (dir->flags & INODE_LOCAL_ATTRS && (i->uid != dir->uid || i->gid != dir->gid));
}

void forget_without_drop(const struct run *u, struct meta_inode *file)
{
    if (file->nlink == 1 && !handle_any(&u->m->sessions, file->id) && !may_be_open_unreported(u->m, file->id) &&
        !catalog_may_be_open(u, file))
        file->base_version = 0;
}

void forget_listing(struct run *u, struct meta_inode *dir)
{
    dir->flags |= INODE_LISTING_PARTIAL;
    fresh_forget(&u->m->listed, dir->id);
}
