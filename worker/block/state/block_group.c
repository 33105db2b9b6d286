/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Brings many new files to the disk with one syncfs. An fdatasync for each would flush the disk's cache each time, and
 * write the blocks of inodes and folders over and over.
 *
 * syncfs also writes what other programs have on this file system, so a small number of files is synced one by one. It
 * cannot say which file failed, and it reports a failure only once. So after its first error every file gets its own
 * fdatasync, which does say.
 */
#include "base/log.h"
#include "worker/block/state/block_file.h"

#define GROUP_MIN 256 /* with fewer new files, each gets its own fdatasync */

/* Note the change count of each new file that waits for a sync, and return how many there are. Such files are always
 * open. Lock held. */
static uint32_t note_new_files(struct block_store *s)
{
    uint32_t count = 0;
    list_for_each (e, &s->open_files) {
        struct block_file *f = list_entry(e, struct block_file, open);
        f->enlisted = f->fresh && f->changes != f->synced ? f->changes : 0;
        count += f->enlisted != 0;
    }
    return count;
}

/* Mark the files that the syncfs has covered as synced. Lock held. */
static void note_synced(struct block_store *s, uint64_t names)
{
    list_for_each (e, &s->open_files) {
        struct block_file *f = list_entry(e, struct block_file, open);
        if (f->enlisted && f->enlisted == f->changes)
            f->synced = f->changes;
    }
    for (unsigned i = 0; i < BLOCK_FOLDERS; i++)
        s->folder_synced[i] = max(s->folder_synced[i], names);
}

void block_group_sync(struct block_store *s)
{
    pthread_mutex_lock(&s->lock);
    while (s->group_busy)
        pthread_cond_wait(&s->changed, &s->lock);
    uint64_t names = s->names;
    bool worth = s->group_works && names - s->group_names >= GROUP_MIN;
    if (worth) {
        s->group_names = names;
        s->group_busy = worth = note_new_files(s) >= GROUP_MIN;
    }
    pthread_mutex_unlock(&s->lock);
    if (!worth)
        return;
    int r = block_io_sync_all(s->dir.fd);
    if (r < 0)
        log_warn(r, "sync the file system of the data directory: syncing each file by itself from now on");
    pthread_mutex_lock(&s->lock);
    if (r == 0)
        note_synced(s, names);
    s->group_works = r == 0;
    s->group_busy = false;
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
}
