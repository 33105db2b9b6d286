/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets a new object inherit the headers and attributes of the object that it replaces, which only the store knows. That
 * is needed when an SDK overwrites a file with a new inode (PUBLISH_KEEPS). In mode fs, both keys can change before the
 * upload. So the rows of the two inodes name each other, as *predecessor* and *successor*. Further overwrites make a
 * chain. A link counts only while both rows have it.
 *
 *      1. The first inode of a chain holds the *original*: the object to inherit from. That is not deleted, and only
 *         the successor may overwrite it. If another file needs its key, it moves to a staging key.
 *      2. A step that inherits and a step that may move the original never run at the same time.
 *      3. An inode leaves the chain if it has no original and will write no object before its successor.
 *      4. In a queue from below feature level 13, an inode can be its own predecessor. The original is then its
 *         obsolete object.
 *      5. An inode with headers that the store still lacks (writeback_record.h) passes them on before it leaves, and
 *         before its successor inherits.
 */
#pragma once

#include "meta/writeback/writeback_item.h"

/* Does the new file (`draft`) have to inherit anything from the file that it replaces? Returns 1 or 0. */
int writeback_overwrite_read(struct run *u, const struct meta_inode *replaced, const struct meta_inode *draft);
/* Links the new file (`draft`) to the file that it replaces, once both are queued. Reserve two writeback rows. */
void writeback_overwrite_put(struct run *u, const struct meta_inode *replaced, const struct meta_inode *draft);
/* Checks whether the file may get a new object record. Errors: -CV_DIRTY the file has returned from the trash, and the
 * file that overwrote it would inherit the new record. */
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
/* Does this step inherit metadata from the object that the inode has overwritten? The inode must have a predecessor. An
 * upload that only frees the cache inherits nothing. */
bool writeback_step_inherits(const struct meta_inode *i, uint8_t step, struct text key);
/* Will the file's later objects inherit their metadata from the object that the item's step writes? After a copy to a
 * staging key, they may still inherit from the copy's source. */
bool writeback_step_lasts(const struct writeback_item *t);

/*
 * Takes the inode out of its chain of overwrites. If the inode has headers that the store lacks (rule 5), it only
 * passes them to its successor, and stays. Without `put`, this only requests the rows.
 */
int writeback_leave_chain(struct run *u, uint64_t inode, bool put);
