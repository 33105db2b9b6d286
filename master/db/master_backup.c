/* SPDX-License-Identifier: Apache-2.0 */
/* Describes a backup's database, and removes revoked keys and old workers from a restored one, for cv restore. */
#include "master/db/master_backup.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "auth/auth_key.h"
#include "base/bound.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "manifest/manifest.h"
#include "master/db/master_store.h"
#include "wire/check.h"
#include "wire/message.h"
#include "wire/meta_flags.h"
#include "wire/operate.h"
#include "wire/record.h"

#define CACHE_BYTES (8u << 20)

static int note_encrypted(json_t *all, struct text value, const char *owner)
{
    const struct text issuer = auth_encrypted_issuer(value);
    return issuer.n && json_object_setn_new(json_object_get(all, "sealed"), issuer.p, issuer.n,
                                            json_string(owner) ?: json_string("an attachment")) < 0
               ? -ENOMEM
               : 0;
}

static int visit_attachment(json_t *all, struct text key, struct text value)
{
    struct meta_attachment_row row;
    char path[256];
    int r = meta_attachment_decode(0, value, &row);
    if (r < 0)
        return r;
    snprintf(path, sizeof(path), ":" TEXT_FMT, TEXT_ARG(row.path));
    for (struct text name, param; r == 0 && meta_param_next(&row.params, &name, &param);)
        r = note_encrypted(all, param, path);
    return r;
}

static int visit_record(json_t *all, struct text key, struct text value)
{
    struct meta_record_row row;
    struct rec_backup_plan plan;
    struct rec_key k;
    int r = meta_record_decode(value, &row);
    if (r < 0 || key.n < 2)
        return r;
    const struct text name = {key.p + 2, key.n - 2}, content = row.content;
    if (key.p[1] == RECORD_ACCESS && content.n)
        json_integer_set(json_object_get(all, "access"), content.p[0]);
    if (key.p[1] == RECORD_KEY && rec_key_decode(content.p, content.n, &k) == 0)
        return json_object_setn_new(json_object_get(all, "keys"), k.name.p, k.name.n, json_stringn(k.id.p, k.id.n)) < 0
                   ? -ENOMEM
                   : 0;
    if (key.p[1] == RECORD_BACKUP && text_equal(name, TEXT(BACKUP_PLAN_KEY)) &&
        rec_backup_plan_decode(content.p, content.n, &plan) == 0)
        rec_for_each (attachment_param, p, &plan.params)
            r = r ?: note_encrypted(all, p.value, "the backups' bucket");
    return r;
}

/* Visits the rows of one table. `key` is any key of that table. */
static int visit_table(struct master_store *s, const uint8_t *key,
                       int (*visit)(json_t *all, struct text key, struct text value), json_t *all)
{
    struct master_iter *it cleanup(master_iter_free_p) = NULL;
    const struct text prefix = {(const char *)key, 1};
    int r = master_iter_new(s, META_FAMILY_small, prefix, false, &it);
    for (bool more = r == 0 && master_iter_seek(it, prefix); r == 0 && more; more = master_iter_next(it))
        r = visit(all, master_iter_key(it), master_iter_value(it));
    return r ?: master_iter_error(it);
}

int master_backup_describe(const char *dir, json_t **ret)
{
    struct manifest m cleanup(manifest_fini) = {};
    struct master_store *s cleanup(master_store_free_p) = NULL;
    uint8_t attachments[META_KEY_MAX], records[META_KEY_MAX];
    struct meta_state state = {};
    int r = manifest_read(dir, &m) ?: master_store_open_to_read(dir, m.cluster, &s, &state);
    if (r < 0)
        return r;
    json_t *all = json_pack("{s:I, s:I, s:i, s:{}, s:{}}", "entry", (json_int_t)state.applied, "inodes",
                            (json_int_t)state.inodes, "access", ACCESS_UNSET, "keys", "sealed");
    meta_key_attachment(0, attachments);
    meta_key_record(RECORD_ACCESS, TEXT(ACCESS_KEY), records);
    r = !all ? -ENOMEM : visit_table(s, attachments, visit_attachment, all) ?: visit_table(s, records, visit_record, all);
    if (r < 0)
        json_decref(all);
    else
        *ret = all;
    return r;
}

/* Adds records of one kind, until their table is full. */
struct filler {
    struct master_store *store;
    struct master_batch *batch;
    enum record_kind kind;
    uint64_t space;
};

static int filler_init(struct filler *f, struct master_store *s, struct master_batch *b, enum record_kind kind)
{
    struct master_iter *it cleanup(master_iter_free_p) = NULL;
    uint8_t key[META_KEY_MAX];
    const struct text prefix = {(char *)key, meta_key_record(kind, TEXT("x"), key) - 1};
    *f = (struct filler){s, b, kind, bound(meta_records)};
    int r = master_iter_new(s, META_FAMILY_small, prefix, false, &it);
    for (bool more = r == 0 && master_iter_seek(it, prefix); more && f->space; more = master_iter_next(it))
        f->space--;
    return r ?: master_iter_error(it);
}

static int filler_put(struct filler *f, struct text name, const struct buf *content)
{
    uint8_t key[META_KEY_MAX], value[META_RECORD_HEAD + META_WORKER_MAX];
    if (content->n > META_WORKER_MAX)
        return -E2BIG;
    const struct meta_record_row row = {.revision = clock_wall_ns(),
                                        .content = {(char *)content->p, (uint32_t)content->n}};
    master_batch_put(f->store, f->batch, META_FAMILY_small,
                     (struct text){(char *)key, meta_key_record(f->kind, name, key)},
                     (struct text){(char *)value, meta_record_encode(&row, value)});
    f->space--;
    return 0;
}

/* Records a worker that the restore has removed. Scripts for 0.5 remove each old worker after the restore, and this
 * record lets cv node remove succeed once. */
static int note_former(struct filler *f, const struct meta_worker_row *row)
{
    struct buf content cleanup(buf_fini) = {};
    uint8_t name[WORKER_KEY_BYTES];
    const struct rec_worker w = {.worker = row->worker, .address = row->address, .host = row->host};
    return rec_worker_encode(&w, &content)
               ?: filler_put(f, record_key_of_worker(WORKER_KEY_FORMER, row->worker, name), &content);
}

/* Removes all workers from a restored copy, as cv node remove --force does. They cannot join the copy, but may still
 * serve the original cluster. */
static int remove_workers(struct master_store *s, struct master_batch *b)
{
    struct master_iter *it cleanup(master_iter_free_p) = NULL;
    uint8_t first[META_KEY_MAX], value[META_WORKER_MAX];
    meta_key_id(META_TABLE_worker, 0, first);
    const struct text prefix = {(char *)first, 1};
    struct filler formers;
    int r = filler_init(&formers, s, b, RECORD_NODE) ?: master_iter_new(s, META_FAMILY_small, prefix, false, &it);
    for (bool more = r == 0 && master_iter_seek(it, prefix); more; more = master_iter_next(it)) {
        struct meta_worker_row row;
        r = meta_worker_decode(get_be64(master_iter_key(it).p + 1), master_iter_value(it), &row);
        if (r == 0 && row.duty != WORKER_REMOVED && formers.space)
            r = note_former(&formers, &row);
        if (r < 0)
            break;
        row.duty = WORKER_REMOVED;
        master_batch_put(s, b, META_FAMILY_small, master_iter_key(it),
                         (struct text){(char *)value, meta_worker_encode(&row, value)});
    }
    return r ?: master_iter_error(it);
}

/* Returns whether the file's content is in its store. A file keeps its written blocks for some seconds after its
 * upload. The leader then makes it clean (writeback_pass_sweep). */
static bool is_saved(const struct meta_inode *i)
{
    return i->writeback_due_ns && !i->writeback_bytes;
}

/* Returns whether the bytes of this extent row are only on workers. Damaged rows are left to cv fsck. */
static bool is_lost(struct master_store *s, struct text id, struct text value, bool removed)
{
    struct master_value stored cleanup(master_value_release) = {};
    struct meta_extent e;
    struct meta_inode i;
    return meta_extent_decode(value, &e) == 0 && e.valid_length &&
           master_store_get(s, META_FAMILY_inode, id, &stored) == 0 &&
           meta_inode_decode(get_be64(id.p), stored.text, &i) == 0 && removed == !i.nlink &&
           i.flags & INODE_HAS_EXTENTS && e.version >= i.base_version && !is_saved(&i);
}

static int note_lost(struct filler *f, struct text id, uint32_t block, bool removed)
{
    struct buf content cleanup(buf_fini) = {};
    return rec_lost_file_encode(&(struct rec_lost_file){.block = block, .removed = removed}, &content)
               ?: filler_put(f, id, &content);
}

static int list_lost(struct filler *f, bool removed)
{
    struct master_iter *it cleanup(master_iter_free_p) = NULL;
    uint64_t last = 0;
    int r = master_iter_new(f->store, META_FAMILY_extent, TEXT(""), false, &it);
    for (bool more = r == 0 && master_iter_seek(it, TEXT("")); more && r == 0 && f->space;
         more = master_iter_next(it)) {
        const struct text key = master_iter_key(it), id = {key.p, sizeof(uint64_t)};
        if (meta_key_fits(META_TABLE_extent, key) && get_be64(id.p) != last &&
            is_lost(f->store, id, master_iter_value(it), removed)) {
            last = get_be64(id.p);
            r = note_lost(f, id, get_be32(key.p + id.n), removed);
        }
    }
    return r ?: master_iter_error(it);
}

/* Records the files with unsaved blocks as lost, as cv node remove --force does. The leader finds the paths. Removed
 * files come last, since cv health does not show them. */
static int list_lost_files(struct master_store *s, struct master_batch *b)
{
    struct filler f;
    return filler_init(&f, s, b, RECORD_LOST) ?: list_lost(&f, false) ?: list_lost(&f, true);
}

int master_backup_exclude(const char *path, struct uuid cluster, bool is_copy, const struct master_exclusion *e)
{
    struct master_store *s cleanup(master_store_free_p) = NULL;
    struct master_batch *b cleanup(master_batch_free_p) = NULL;
    uint8_t key[META_KEY_MAX], value[META_RECORD_HEAD + 1];
    char holder[HOLDER_TEXT_SIZE], mode = (char)e->access;
    if (!*e->keys && !e->access && !is_copy)
        return 0;
    struct meta_state state = {};
    int r = master_store_peek(path, cluster, &state);
    if (r == 0)
        r = master_store_open(&(struct master_store_options){path, CACHE_BYTES}, cluster, &s) ?: master_batch_new(&b);
    if (r == 0 && is_copy)
        r = remove_workers(s, b) ?: list_lost_files(s, b);
    if (r < 0)
        return r;
    for (struct text name = {e->keys}; *name.p; name.p += name.n + (name.p[name.n] == ',')) {
        name.n = (uint32_t)strcspn(name.p, ",");
        auth_holder_text(auth_name_holder(name), holder);
        master_batch_remove(s, b, META_FAMILY_small,
                            (struct text){(char *)key, meta_key_record(RECORD_KEY, text_of(holder), key)});
    }
    const struct text schedule[] = {TEXT(BACKUP_PLAN_KEY), TEXT(BACKUP_MADE_KEY), TEXT(BACKUP_DRILL_KEY)};
    for (size_t i = 0; is_copy && i < array_size(schedule); i++)
        master_batch_remove(s, b, META_FAMILY_small,
                            (struct text){(char *)key, meta_key_record(RECORD_BACKUP, schedule[i], key)});
    const struct meta_record_row row = {.revision = clock_wall_ns(), .content = {&mode, 1}};
    if (e->access)
        master_batch_put(s, b, META_FAMILY_small,
                         (struct text){(char *)key, meta_key_record(RECORD_ACCESS, TEXT(ACCESS_KEY), key)},
                         (struct text){(char *)value, meta_record_encode(&row, value)});
    return master_store_write(s, b, master_store_flushed(s)) ?: master_store_flush(s);
}
