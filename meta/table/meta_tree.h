/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The *tree* caches the nodes (inodes) and names that were used, within one memory budget. Its entries always equal the
 * rows of the layers (overlay, deltas, base), and any of them may be evicted at any time.
 *
 * A node holds the encoded inode row (meta_format.h), not a struct: a file with a name of 16 bytes costs 56 bytes of
 * node, 48 of name and 8 to 12 in the two hash tables. Both tables are by linear hashing: they grow one bucket at a
 * time, so no insertion ever waits for a table to be rebuilt.
 *
 *      node 7 (dir) --first--> name "a" <--> name "b" <--> name "c"      a list of names for each directory, in no
 *        | complete               | child 12   | child 13   | absent     order; child ids, not pointers
 *
 * A directory is complete when every name in it is here: then a name that is not here does not exist. A name of a
 * directory that is not complete may be cached as absent. Ancestors stay: a directory with names here is not evicted,
 * nor is the name of a directory that is here.
 *
 * Eviction is a clock over the slabs of the arena. Readers (shared lock) set the bit "used" and change nothing else.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"
#include "meta/table/meta_arena.h"

enum tree_kind { TREE_FILE = 1, TREE_DIRECTORY = 2, TREE_NAME = 3 };

enum tree_flag {
    NODE_COMPLETE = 1, /* all names of the directory are cached */
    NODE_ABSENT = 2,   /* there is no such inode */
    NODE_UNKNOWN = 4,  /* a directory that stays only for its cached names: its row is not cached */
};

/* A cached inode: 19 bytes, then its row. A directory has `first` and `names` before the row. */
struct node {
    struct arena_object object; /* object.next links the hash bucket, and object.size is the size of the row */
    uint32_t batch;             /* low bits of the batch of the last change */
    uint32_t id_low;
    uint16_t id_high;
    uint8_t flags;
    uint8_t row[1];
};

struct directory {
    struct node node;
    uint32_t first; /* the handle of the directory's first name; names are linked both ways */
    uint32_t names; /* the length of the directory's list of names */
    uint8_t row[];
};

/*
 * A cached name: 28 bytes, then its text. Child 0 means absent. A name stores no batch. Each change of a name also
 * changes its directory's row, which every reader of the name has read before.
 */
struct name {
    /* object.next links the hash bucket, object.length is the name's length, object.type is DT_*. */
    struct arena_object object;
    uint32_t sibling_next, sibling_previous;
    uint32_t parent_low, child_low;
    uint16_t parent_high, child_high;
    char text[];
};

/* Linear hashing: buckets of handles, chained through arena_object.next. */
struct tree_index {
    struct pages pages;
    uint32_t **segments;
    uint32_t segment_capacity, buckets, count;
    uint64_t bytes;
};

struct tree {
    struct arena arena;
    struct tree_index nodes, names;
    uint64_t budget;
    uint32_t hand; /* the slab that clock eviction visits next */
    uint64_t file_count, directory_count, evicted;
};

static inline uint64_t node_id(const struct node *n)
{
    return (uint64_t)n->id_high << 32 | n->id_low;
}

static inline struct text node_row(const struct node *n)
{
    const uint8_t *row = n->object.kind == TREE_DIRECTORY ? ((const struct directory *)n)->row : n->row;
    return (struct text){(const char *)row, n->object.size};
}

static inline uint64_t name_parent(const struct name *n)
{
    return (uint64_t)n->parent_high << 32 | n->parent_low;
}

static inline uint64_t name_child(const struct name *n)
{
    return (uint64_t)n->child_high << 32 | n->child_low;
}

static inline struct text name_text(const struct name *n)
{
    return (struct text){n->text, n->object.length};
}

/* Errors: -ENOMEM. */
int tree_init(struct tree *t, uint64_t budget);
void tree_fini(struct tree *t);

/* --- reading (shared lock) */
const struct node *tree_node(const struct tree *t, uint64_t id);
const struct name *tree_name(const struct tree *t, uint64_t parent, struct text name, uint32_t hash);
/* Iterate over a directory's cached names: call tree_first(), then tree_next() until it returns NULL. */
const struct name *tree_first(const struct tree *t, const struct node *directory);
const struct name *tree_next(const struct tree *t, const struct name *n);

/* --- changing (exclusive lock). Each change invalidates pointers into the tree ----------------------------------- */

/* Cache an inode's row; an empty row: the inode is absent. It may evict others, and caches nothing if there is no
 * space. The caller may then mark a new, empty directory as complete. */
void tree_put_node(struct tree *t, uint64_t id, bool directory, struct text row, uint32_t batch);
void tree_forget_node(struct tree *t, uint64_t id);
void tree_set_complete(struct tree *t, uint64_t id, bool complete);

/* Cache a name; child 0: the name is absent. It caches nothing if the directory is not cached or there is no space. The
 * directory is then no longer complete. */
void tree_put_name(struct tree *t, uint64_t parent, struct text name, uint32_t hash, uint64_t child, uint8_t type);
void tree_forget_name(struct tree *t, uint64_t parent, struct text name, uint32_t hash);

/* For tests: evict about n objects, used or not. */
void tree_evict(struct tree *t, uint32_t n);

uint64_t tree_bytes(const struct tree *t);
bool tree_is_full(const struct tree *t);                   /* Do new objects evict others? */
uint64_t tree_names_of(const struct tree *t, uint64_t id); /* counts a directory's cached names, absent ones too */
