/* SPDX-License-Identifier: Apache-2.0 */
/* Finds paths and inodes in the tree in memory (meta_path.h). */
#include "meta/meta_path.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/hash.h"
#include "meta/meta_core.h"

/* A search compares this many names even if its budget is used up. So the path of a file in a huge directory still
 * shows its parents. */
#define FREE_NAMES 256

static bool resident(const struct tree *t, uint64_t id, struct meta_inode *ret)
{
    const struct node *n = tree_node(t, id);
    return n && !(n->flags & NODE_ABSENT) && meta_inode_decode(id, node_row(n), ret) == 0;
}

static const struct name *name_of(const struct tree *t, const struct meta_inode *i, uint32_t *budget)
{
    struct text guess = i->ufs_at; /* an imported file usually has the same name as in its bucket */
    const struct name *n =
        guess.n ? tree_name(t, i->parent, guess, (uint32_t)hash_bytes(i->parent, guess.p, guess.n)) : NULL;
    if (n && name_child(n) == i->id)
        return n;
    const struct node *parent = tree_node(t, i->parent);
    if (!parent || parent->object.kind != TREE_DIRECTORY)
        return NULL;
    uint32_t seen = 0;
    for (n = tree_first(t, parent); n && name_child(n) != i->id && seen < *budget + FREE_NAMES; n = tree_next(t, n))
        seen++;
    *budget -= min(seen, *budget);
    return n && name_child(n) == i->id ? n : NULL;
}

struct text meta_path_name(const struct meta *m, const struct meta_inode *i, uint32_t *budget)
{
    const struct name *n = i->nlink ? name_of(&m->tree, i, budget) : NULL;
    return n ? name_text(n) : TEXT("");
}

struct text meta_path(const struct meta *m, uint64_t inode, char *buffer, uint32_t size, uint32_t *budget,
                      bool *ret_whole)
{
    struct meta_inode i;
    char *p = buffer + size, unknown[32];
    bool named = true;
    *ret_whole = false;
    if (!resident(&m->tree, inode, &i) || !i.nlink)
        return TEXT("");
    if (S_ISDIR(i.mode))
        *--p = '/';
    while (i.id != META_ROOT) {
        const struct name *n = name_of(&m->tree, &i, budget);
        if (!n)
            snprintf(unknown, sizeof(unknown), "<inode %" PRIu64 ">", i.id);
        struct text name = n ? name_text(n) : text_of(unknown);
        named &= n != NULL;
        if (name.n >= (uint32_t)(p - buffer))
            break;
        p = memcpy(p - name.n, name.p, name.n);
        if (!resident(&m->tree, i.parent, &i))
            break;
        *--p = '/';
    }
    *ret_whole = named && i.id == META_ROOT;
    return (struct text){p, (uint32_t)(buffer + size - p)};
}

uint64_t meta_path_unlisted(const struct meta *m, uint64_t parent, struct text name)
{
    struct meta_inode i;
    const struct name *n = tree_name(&m->tree, parent, name, (uint32_t)hash_bytes(parent, name.p, name.n));
    return n && name_child(n) && resident(&m->tree, name_child(n), &i) && i.flags & INODE_LISTING_UNKNOWN ? i.id : 0;
}

bool meta_path_inode(const struct meta *m, uint64_t id, struct meta_inode *ret)
{
    return id && resident(&m->tree, id, ret);
}

/* Has the inode this path as its key in the store? A renamed directory keeps its old key until write-back has moved
 * it. */
static bool is_at_key(const struct meta_inode *i, struct text path, struct text name)
{
    const struct text at = i->ufs_at;
    return at.n > 1 && at.p[0] == '/' ? text_equal((struct text){at.p + 1, at.n - 1}, path) : text_equal(at, name);
}

bool meta_path_find(const struct meta *m, uint32_t attachment, struct text path, struct meta_inode *ret)
{
    const struct registry_row *row = registry_find(&m->attachments, attachment);
    bool found = row && row->now && meta_path_inode(m, row->attachment.inode, ret);
    for (uint32_t at = 0; found && at < path.n;) {
        const char *slash = memchr(path.p + at, '/', path.n - at);
        const struct text name = {path.p + at, (slash ? (uint32_t)(slash - path.p) : path.n) - at};
        const struct name *n = tree_name(&m->tree, ret->id, name, (uint32_t)hash_bytes(ret->id, name.p, name.n));
        found = n && meta_path_inode(m, name_child(n), ret) && ret->attachment == attachment;
        if (found && row->attachment.flags & ATTACHMENT_WRITABLE)
            found = is_at_key(ret, (struct text){path.p, at + name.n}, name);
        at += name.n + 1;
    }
    return found;
}

struct text meta_path_any_file(const struct meta *m, struct meta_inode *dir)
{
    const struct node *top = tree_node(&m->tree, dir->id);
    const struct name *n = top && top->object.kind == TREE_DIRECTORY ? tree_first(&m->tree, top) : NULL;
    for (uint32_t seen = 0; n && seen < FREE_NAMES; seen++) {
        struct meta_inode i;
        const bool ours = meta_path_inode(m, name_child(n), &i) && i.attachment == dir->attachment;
        if (ours && S_ISREG(i.mode))
            return name_text(n);
        if (ours && S_ISDIR(i.mode) && i.entries) {
            *dir = i;
            n = tree_first(&m->tree, tree_node(&m->tree, i.id));
        } else {
            n = tree_next(&m->tree, n);
        }
    }
    return TEXT("");
}

bool meta_path_only_directory(const struct meta *m, struct meta_inode *dir)
{
    const bool may_lead_on = dir->entries == dir->nlink - 2ull && dir->entries <= FREE_NAMES;
    const struct node *top = may_lead_on ? tree_node(&m->tree, dir->id) : NULL;
    struct meta_inode i, only = {};
    if (!top || top->object.kind != TREE_DIRECTORY)
        return false;
    for (const struct name *n = tree_first(&m->tree, top); n; n = tree_next(&m->tree, n)) {
        if (!meta_path_inode(m, name_child(n), &i) || !i.entries)
            continue;
        if (only.id || i.attachment != dir->attachment)
            return false;
        only = i;
    }
    if (only.id)
        *dir = only;
    return only.id != 0;
}

/* Is the whole tree listed and in memory? Its names use up the budget, which also bounds the depth. */
static bool is_listed_within(const struct meta *m, uint64_t directory, uint32_t *budget)
{
    struct meta_inode i;
    const struct node *d = tree_node(&m->tree, directory);
    if (!meta_path_inode(m, directory, &i) || !(d->flags & NODE_COMPLETE) || i.entries >= *budget ||
        i.flags & (INODE_LISTING_PARTIAL | INODE_LISTING_UNKNOWN))
        return false;
    *budget -= (uint32_t)i.entries;
    for (const struct name *n = i.nlink > 2 ? tree_first(&m->tree, d) : NULL; n; n = tree_next(&m->tree, n))
        if (name_child(n) && n->object.type == DT_DIR && !is_listed_within(m, name_child(n), budget))
            return false;
    return true;
}

bool meta_path_is_small_tree(const struct meta *m, uint64_t directory, uint32_t names)
{
    struct meta_inode i;
    return meta_path_inode(m, directory, &i) && i.nlink > 2 && is_listed_within(m, directory, &names);
}
