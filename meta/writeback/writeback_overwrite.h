/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An SDK overwrites a file with a new inode (PUBLISH_KEEPS). The new object has to inherit the headers and attributes of the old one, and
 * only the store knows those. In mode fs, both keys can change before the upload. So the rows of the two inodes name each other, as
 * *predecessor* and *successor*. Further overwrites make a chain. A link counts only while both rows have it.
 *
 *      1. The first inode of a chain holds the *original*: the object to inherit from. That is not deleted, and only the successor may
 *         overwrite it. It makes way for others under a staging key.
 *      2. A step that inherits and a step that may move the original never run at the same time.
 *      3. An inode leaves the chain if it has no original and will write no object before its successor.
 *      4. In a queue from below feature level 13, an inode can be its own predecessor. The original is then its obsolete object.
 *      5. An inode that owes headers (writeback_record.h) passes them on before it leaves, and before its successor inherits.
 */
#pragma once

#include "meta/writeback/writeback_item.h"

/* Has the draft something to inherit from the file that it replaces? 1 or 0. */
int writeback_overwrite_read(struct run *u, const struct meta_inode *replaced, const struct meta_inode *draft);
/* Links the draft to the file that it replaces, once both are queued. Reserve two writeback rows. */
void writeback_overwrite_put(struct run *u, const struct meta_inode *replaced, const struct meta_inode *draft);
/* -CV_DIRTY: the file has returned from the trash, and its successor would inherit a new record. */
int writeback_overwrite_check_record(struct run *u, const struct meta_inode *i);

struct writeback_successor {
    uint64_t id; /* 0: nobody is going to inherit */
    bool is_open;
    bool inherits_now; /* a worker may be reading the original object */
};
int writeback_successor_read(struct run *u, uint64_t inode, uint64_t successor, struct writeback_successor *ret);
/* Reads the item's predecessor. Returns 1, or 0 if it has none other than itself. */
int writeback_predecessor_read(const struct writeback_item *t, struct writeback_item *ret);

static inline bool writeback_obsolete_is_original(const struct writeback_item *t)
{
    return t->row.predecessor == t->inode.id;
}
/* Returns the object that the item's successor would inherit from. The key is empty if there is none, or none yet. */
struct rec_writeback_object writeback_original_of(const struct writeback_item *t);
/* Does this step of an inode with a predecessor inherit from the original object? An upload that only frees the cache does not. */
bool writeback_step_inherits(const struct meta_inode *i, uint8_t step, struct text key);
/* Will the file's later objects inherit from the one that the item's step writes? After a copy to a staging key, the source may count. */
bool writeback_step_lasts(const struct writeback_item *t);

/*
 * Takes the inode out of its chain of overwrites. Under rule 5, the inode only passes its headers on, and stays.
 * Without `put`, this only has the rows fetched.
 */
int writeback_leave_chain(struct run *u, uint64_t inode, bool put);
