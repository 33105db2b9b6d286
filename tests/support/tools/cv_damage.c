/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv-damage DATABASE CLUSTER: change rows of a master that does not run, as a bug would. One change a line of stdin:
 *
 *      set INODE nlink|entries|parent|flags VALUE        garble INODE
 *      name PARENT NAME CHILD TYPE                       unname PARENT NAME
 *      delete INODE inode|inline                         orphan INODE            (only the row that lists it)
 *      unqueue INODE item|due|move                       (delete that write-back row)
 *      unjob ID                                          (only its record, not its pages)
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/error.h"
#include "master/db/master_store.h"
#include "meta/format/meta_job.h"
#include "meta/writeback/writeback_item.h"

static struct master_store *store;
static uint8_t key[META_KEY_MAX], value[META_INODE_MAX];

/* value_n 0: delete the row. */
static int put(enum meta_table table, uint32_t key_n, uint32_t value_n)
{
    struct master_batch *b cleanup(master_batch_free_p) = NULL;
    struct text k = {(char *)key, key_n};
    int r = master_batch_new(&b);
    if (r < 0)
        return r;
    if (value_n)
        master_batch_put(store, b, meta_table_family(table), k, (struct text){(char *)value, value_n});
    else
        master_batch_remove(store, b, meta_table_family(table), k);
    return master_store_write(store, b, master_store_flushed(store));
}

static int get(uint64_t id, struct master_value *row, struct meta_inode *ret)
{
    int r = master_store_get(store, META_FAMILY_inode, key_of(key, meta_key_inode(id, key)), row);
    return r < 0 ? r : meta_inode_decode(id, row->text, ret);
}

static int unqueue(uint64_t id, const char *name)
{
    struct master_value row cleanup(master_value_release) = {};
    struct meta_inode i;
    enum writeback_keyspace lane = strcmp(name, "due") == 0    ? KEYSPACE_DUE
                                   : strcmp(name, "move") == 0 ? KEYSPACE_MOVE
                                                               : KEYSPACE_ITEM;
    int r = get(id, &row, &i);
    if (r < 0)
        return r;
    const struct writeback_place place = {lane == KEYSPACE_DUE ? i.writeback_due_ns : 0, id};
    return put(META_TABLE_writeback, writeback_key(i.attachment, lane, place, key).n, 0);
}

static int set(uint64_t id, const char *field, uint64_t to)
{
    struct master_value row cleanup(master_value_release) = {};
    struct meta_inode i;
    int r = get(id, &row, &i);
    if (r < 0)
        return r;
    if (strcmp(field, "nlink") == 0)
        i.nlink = (uint32_t)to;
    else if (strcmp(field, "entries") == 0)
        i.entries = to;
    else if (strcmp(field, "parent") == 0)
        i.parent = to;
    else if (strcmp(field, "flags") == 0)
        i.flags |= (uint32_t)to;
    else
        return -EINVAL;
    return put(META_TABLE_inode, meta_key_inode(id, key), meta_inode_encode(&i, value));
}

static int change(const char *line)
{
    char verb[16], word[256] = "";
    uint64_t id, number = 0;
    uint8_t type = 0;
    if (sscanf(line, "%15s %" SCNu64 " %255s %" SCNu64 " %" SCNu8, verb, &id, word, &number, &type) < 2)
        return -EINVAL;
    if (strcmp(verb, "set") == 0)
        return set(id, word, number);
    if (strcmp(verb, "garble") == 0)
        return put(META_TABLE_inode, meta_key_inode(id, key), meta_limit_encode(0, value));
    if (strcmp(verb, "name") == 0)
        return put(META_TABLE_dentry, meta_key_dentry(id, text_of(word), key),
                   meta_dentry_encode(&(struct meta_dentry){.child = number, .type = type}, value));
    if (strcmp(verb, "unname") == 0)
        return put(META_TABLE_dentry, meta_key_dentry(id, text_of(word), key), 0);
    if (strcmp(verb, "orphan") == 0)
        return put(META_TABLE_orphan, meta_key_id(META_TABLE_orphan, id, key), meta_u64_encode(1, value));
    if (strcmp(verb, "unqueue") == 0)
        return unqueue(id, word);
    if (strcmp(verb, "unjob") == 0)
        return put(META_TABLE_record, meta_key_record(RECORD_JOB, job_key(value, id), key), 0);
    if (strcmp(verb, "delete") != 0)
        return -EINVAL;
    return strcmp(word, "inline") == 0 ? put(META_TABLE_inline, meta_key_id(META_TABLE_inline, id, key), 0)
                                       : put(META_TABLE_inode, meta_key_inode(id, key), 0);
}

int main(int argc, char **argv)
{
    struct uuid cluster;
    char line[512] = "";
    int r = argc == 3 ? uuid_parse(argv[2], &cluster) : -EINVAL;
    if (r == 0)
        r = master_store_open(&(struct master_store_options){.path = argv[1], .cache_bytes = 8 << 20}, cluster, &store);
    while (r == 0 && fgets(line, sizeof(line), stdin))
        r = change(line);
    if (r == 0)
        r = master_store_flush(store);
    master_store_free(store);
    if (r < 0)
        fprintf(stderr, "cv-damage DATABASE CLUSTER: %s: %s\n", cv_error_text(r), line);
    return r < 0;
}
