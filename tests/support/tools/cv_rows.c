/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv-rows: what a metadata database holds, row by row, as meta/format/meta_rows.def names it.
 *
 *   cv-rows DATABASE CLUSTER
 *
 * Each row is encoded again on the way. Status 1: it was not the same bytes, or could not be read.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "master/db/master_store.h"
#include "meta/writeback/writeback_item.h"

static uint8_t again[META_INODE_MAX + META_ATTACHMENT_MAX + META_XATTR_MAX];

static void show(struct text t)
{
    putchar('"');
    for (uint32_t i = 0; i < t.n; i++)
        printf(t.p[i] < ' ' || t.p[i] == '"' || t.p[i] == '\\' ? "\\x%02x" : "%c", (uint8_t)t.p[i]);
    putchar('"');
}

static int same(struct text value, uint32_t n)
{
    return value.n == n && memcmp(value.p, again, n) == 0 ? 0 : -CV_BAD_FORMAT;
}

// clang-format off
#define NUMBER_(name)             printf(" " #name " %" PRIu64, (uint64_t)row->name);
#define VERSION_AND(name)         NUMBER_(name)
#define V64(name)                 NUMBER_(name)
#define V32(name)                 NUMBER_(name)
#define BELOW(name, limit)        NUMBER_(name)
#define FLAGS(name, all)          NUMBER_(name)
#define DIFF(type, name, of)      NUMBER_(name)
#define U8(name)                  NUMBER_(name)
#define U16(type, name)           NUMBER_(name)
#define U32(name)                 NUMBER_(name)
#define U64(name)                 NUMBER_(name)
#define S64(name)                 NUMBER_(name)
#define YES(name)                 NUMBER_(name)
#define BYTES(name, most)         printf(" " #name " "); show(row->name);
#define LIST64(count, name, most) for (uint32_t i = 0; i < row->count; i++) printf(" " #name " %016" PRIx64, row->name[i]);
#define PARAMS(count, name)       show_params(row->name);
#define WHEN(name, bit, rule, fields)                                                                                  \
    if (rule) {                                                                                                        \
        fields                                                                                                         \
    }
#define SINCE(version, rule, fields) WHEN(, , rule, fields)
#define SHOW_(name_, tag, fields, optional, ...)                                                                       \
    static int show_##name_(struct text value)                                                                         \
    {                                                                                                                  \
        struct tag decoded, *row = &decoded;                                                                           \
        int r = meta_##name_##_decode(__VA_ARGS__ value, row);                                                         \
        if (r < 0)                                                                                                     \
            return r;                                                                                                  \
        fields optional                                                                                                \
        return same(value, meta_##name_##_encode(row, again));                                                         \
    }
#define COMMA_ ,
#define ROW(name, tag, fields, optional)              SHOW_(name, tag, fields, optional, )
#define ROW_OF(type, id, name, tag, fields, optional) SHOW_(name, tag, fields, optional, 0 COMMA_)

/* Names only: values may be secrets. */
static void show_params(struct text params)
{
    for (struct text name, value; meta_param_next(&params, &name, &value);)
        printf(" param %.*s", (int)name.n, name.p);
}

#include "meta/format/meta_rows.def"
// clang-format on

static int show_number(struct text value, int (*decode)(struct text, uint64_t *),
                       uint32_t (*encode)(uint64_t, uint8_t *))
{
    uint64_t n;
    int r = decode(value, &n);
    if (r == 0)
        printf(" %" PRIu64, n);
    return r < 0 ? r : same(value, encode(n, again));
}

static int show_lane(int lane, struct text value)
{
    switch (lane) {
    case KEYSPACE_ITEM: return show_writeback(value);
    case KEYSPACE_PAST: return show_writeback_past(value);
    case KEYSPACE_KEY: return show_ledger_key(value);
    case KEYSPACE_ENTRY: return show_ledger_entry(value);
    case KEYSPACE_COUNTS: return show_ledger_counts(value);
    default: return 0;
    }
}

static int show_row(enum meta_table table, struct text key, struct text value)
{
    switch (table) {
    case META_TABLE_inode: return show_inode(value);
    case META_TABLE_dentry: return show_dentry(value);
    case META_TABLE_extent: return show_extent(value);
    case META_TABLE_session: return show_session(value);
    case META_TABLE_slot: return show_slot(value);
    case META_TABLE_trash: return show_trash(value);
    case META_TABLE_quota: return show_quota(value);
    case META_TABLE_quota_walk: return show_quota_walk(value);
    case META_TABLE_attachment: return show_attachment(value);
    case META_TABLE_worker: return show_worker(value);
    case META_TABLE_record: return show_record(value);
    case META_TABLE_counters: return show_writeback_counters(value);
    case META_TABLE_writeback: return show_lane(key.p[WRITEBACK_ATTACHMENT_PREFIX], value);
    case META_TABLE_state: return show_state(value);
    case META_TABLE_orphan: return show_number(value, meta_u64_decode, meta_u64_encode);
    case META_TABLE_grant: return show_number(value, meta_limit_decode, meta_limit_encode);
    default: printf(" %u bytes", value.n - 1); return 0;
    }
}

static enum meta_table table_of(enum meta_family family, struct text key)
{
    for (enum meta_table t = 1; t < META_TABLE_COUNT; t++)
        if (meta_table_known((uint8_t)t) && meta_table_family(t) == family && meta_key_fits(t, key))
            return t;
    return 0;
}

int main(int argc, char **argv)
{
    struct master_store *s cleanup(master_store_free_p) = NULL;
    struct uuid cluster;
    int r = argc == 3 ? uuid_parse(argv[2], &cluster) : -EINVAL;
    if (r == 0)
        r = master_store_open(&(struct master_store_options){.path = argv[1], .cache_bytes = 8 << 20}, cluster, &s);
    if (r < 0) {
        fprintf(stderr, "cv-rows DATABASE CLUSTER: %s\n", cv_error_text(r));
        return 1;
    }
    int status = 0;
    for (enum meta_family f = 0; f < META_FAMILY_COUNT; f++) {
        struct master_iter *it cleanup(master_iter_free_p) = NULL;
        if (master_iter_new(s, f, TEXT(""), false, &it) < 0)
            return 1;
        for (bool more = master_iter_seek(it, (struct text){"", 0}); more; more = master_iter_next(it)) {
            struct text key = master_iter_key(it);
            enum meta_table table = table_of(f, key);
            if (f == META_FAMILY_small && !key.p[0]) /* the database's own, not of the namespace */
                continue;
            printf("%s ", meta_table_name(table));
            for (uint32_t i = 0; i < key.n; i++)
                printf("%02x", (uint8_t)key.p[i]);
            r = table ? show_row(table, key, master_iter_value(it)) : -CV_BAD_FORMAT;
            printf("%s%s\n", r < 0 ? "  " : "", r < 0 ? cv_error_text(r) : "");
            status |= r < 0;
        }
        status |= master_iter_error(it) < 0;
    }
    return status;
}
