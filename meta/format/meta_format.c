/* SPDX-License-Identifier: Apache-2.0 */
/* Builds row keys, and generates the encoders and decoders of values from meta_rows.def (meta_format.h). */
#include "meta/format/meta_format.h"

#include <assert.h>

#include "base/cleanup.h"
#include "meta/format/meta_cursor.h"

/* --- tables ------------------------------------------------------------------------------------------------------ */

static const struct {
    const char *name;
    enum meta_family family;
    uint8_t letter;
} tables[META_TABLE_COUNT] = {
#define TABLE(name_, code, family_, letter_) [code] = {#name_, META_FAMILY_##family_, letter_},
    META_TABLES_(TABLE)
#undef TABLE
};

const char *meta_family_name(enum meta_family family)
{
    static const char *const names[] = {
#define F(name) #name,
        META_FAMILIES_(F)
#undef F
    };
    return (unsigned)family < META_FAMILY_COUNT ? names[family] : "?";
}

bool meta_table_known(uint8_t code)
{
    return code < META_TABLE_COUNT && tables[code].name;
}

const char *meta_table_name(enum meta_table table)
{
    return meta_table_known((uint8_t)table) ? tables[table].name : "?";
}

enum meta_family meta_table_family(enum meta_table table)
{
    assert(meta_table_known((uint8_t)table));
    return tables[table].family;
}

/* --- keys -------------------------------------------------------------------------------------------------------- */

uint32_t meta_key_inode(uint64_t inode, uint8_t *out)
{
    put_be64(out, inode);
    return 8;
}

uint32_t meta_key_dentry(uint64_t parent, struct text name, uint8_t *out)
{
    assert(name.n <= META_NAME_MAX);
    put_be64(out, parent);
    if (name.n)
        memcpy(out + 8, name.p, name.n);
    return 8 + name.n;
}

uint32_t meta_key_extent(uint64_t inode, uint32_t block, uint8_t *out)
{
    put_be64(out, inode);
    put_be32(out + 8, block);
    return 12;
}

uint32_t meta_key_xattr(uint64_t inode, struct text name, uint8_t *out)
{
    assert(name.n <= META_NAME_MAX);
    out[0] = tables[META_TABLE_xattr].letter;
    put_be64(out + 1, inode);
    if (name.n)
        memcpy(out + 9, name.p, name.n);
    return 9 + name.n;
}

uint32_t meta_key_id(enum meta_table table, uint64_t id, uint8_t *out)
{
    out[0] = tables[table].letter;
    put_be64(out + 1, id);
    return 9;
}

uint32_t meta_key_slot(uint64_t session, uint32_t slot, uint8_t *out)
{
    out[0] = tables[META_TABLE_slot].letter;
    put_be64(out + 1, session);
    put_be16(out + 9, (uint16_t)slot);
    return 11;
}

uint32_t meta_key_grant(uint8_t kind, uint8_t *out)
{
    out[0] = tables[META_TABLE_grant].letter;
    out[1] = kind;
    return 2;
}

uint32_t meta_key_attachment(uint32_t attachment, uint8_t *out)
{
    out[0] = tables[META_TABLE_attachment].letter;
    put_be32(out + 1, attachment);
    return 5;
}

uint32_t meta_key_state(uint8_t *out)
{
    out[0] = tables[META_TABLE_state].letter;
    return 1;
}

uint32_t meta_key_record(uint8_t kind, struct text key, uint8_t *out)
{
    static_assert(RECORD_KEY_MAX == META_NAME_MAX, "meta_key_fits() takes a key for a name");
    static_assert(META_RECORD_HEAD + RECORD_VALUE_MAX <= META_VALUE_MAX, "the largest record fits a row");
    assert(key.n && key.n <= RECORD_KEY_MAX);
    out[0] = tables[META_TABLE_record].letter;
    out[1] = kind;
    memcpy(out + 2, key.p, key.n);
    return 2 + key.n;
}

bool meta_key_fits(enum meta_table table, struct text key)
{
    static const uint16_t least[META_TABLE_COUNT] = {
        [META_TABLE_inode] = 8,      [META_TABLE_dentry] = 9,   [META_TABLE_extent] = 12, [META_TABLE_ttl] = 17,
        [META_TABLE_writeback] = 22, [META_TABLE_inline] = 9,   [META_TABLE_xattr] = 10,  [META_TABLE_orphan] = 9,
        [META_TABLE_attachment] = 5, [META_TABLE_quota] = 9,    [META_TABLE_job] = 9,     [META_TABLE_worker] = 9,
        [META_TABLE_session] = 9,    [META_TABLE_slot] = 11,    [META_TABLE_grant] = 2,   [META_TABLE_state] = 1,
        [META_TABLE_record] = 3,     [META_TABLE_counters] = 9, [META_TABLE_trash] = 13,  [META_TABLE_quota_walk] = 9,
    };
    bool named = table == META_TABLE_dentry || table == META_TABLE_xattr || table == META_TABLE_record ||
                 table == META_TABLE_writeback;
    if (key.n < least[table] || key.n > META_KEY_MAX || key.n > least[table] + (named ? META_NAME_MAX - 1u : 0u))
        return false;
    if (table == META_TABLE_record && (uint8_t)key.p[1] >= RECORD_KINDS_MAX)
        return false;
    return !tables[table].letter || (uint8_t)key.p[0] == tables[table].letter;
}

/* --- values: meta_rows.def --------------------------------------------------------------------------------------- */

uint8_t *meta_param_put(uint8_t *p, struct text name, struct text value)
{
    return bytes_put(bytes_put(p, name), value);
}

static void take_param(struct cursor *c, struct text *name, struct text *value)
{
    *name = take_bytes(c, META_NAME_MAX);
    *value = take_bytes(c, META_PATH_MAX);
}

bool meta_param_next(struct text *params, struct text *name, struct text *value)
{
    struct cursor c = cursor_of(*params);
    if (!params->n)
        return false;
    take_param(&c, name, value);
    *params = (struct text){(const char *)c.p, (uint32_t)(c.end - c.p)};
    return !c.error;
}

uint32_t meta_attachment_bytes(const struct meta_attachment_row *m)
{
    const uint32_t numbers = m->freeze_state ? 104 : 64; /* bytes for the row's version, numbers and string lengths */
    return numbers + m->name.n + m->path.n + m->uri.n + m->params.n + m->freeze_digest.n;
}

// clang-format off
/* For each row: the bits of its present optional fields, the bits of all known ones, and the newest version. */
#define WHEN(name, bit, rule, fields) | ((rule) ? (bit) : 0)
#define ROW(name, tag, fields, optional)                                                                               \
    static inline uint32_t name##_which(const struct tag *row)                                                         \
    {                                                                                                                  \
        return 0 fields optional;                                                                                      \
    }
#define ROW_OF(type, id, name, tag, fields, optional) ROW(name, tag, fields, optional)
#include "meta/format/meta_rows.def"

#define WHEN(name, bit, rule, fields)                 | (bit)
#define ROW(name, tag, fields, optional)              enum { name##_known = 0 optional };
#define ROW_OF(type, id, name, tag, fields, optional) ROW(name, tag, fields, optional)
#include "meta/format/meta_rows.def"

#define SINCE(version, rule, fields)                  +1 /* versions have no gaps */
#define ROW(name, tag, fields, optional)              enum { name##_newest = META_ROW_VERSION fields };
#define ROW_OF(type, id, name, tag, fields, optional) ROW(name, tag, fields, optional)
#include "meta/format/meta_rows.def"

static uint8_t *u16_put(uint8_t *p, uint16_t v)
{
    put_le16(p, v);
    return p + 2;
}

static uint8_t *u32_put(uint8_t *p, uint32_t v)
{
    put_le32(p, v);
    return p + 4;
}

#define VERSION              *p++ = META_ROW_VERSION;
#define VERSION_AND(name)    assert(row->name < 16); *p++ = (uint8_t)(META_ROW_VERSION << 4 | row->name);
#define WHICH                p = varint_put(p, which);
#define V64(name)            p = varint_put(p, row->name);
#define V32(name)            p = varint_put(p, row->name);
#define BELOW(name, limit)   p = varint_put(p, row->name);
#define FLAGS(name, all)     p = varint_put(p, row->name);
#define DIFF(type, name, of) p = zigzag_put(p, (int64_t)row->of, (int64_t)row->name);
#define U8(name)             *p++ = row->name;
#define U16(type, name)      p = u16_put(p, (uint16_t)row->name);
#define U32(name)            p = u32_put(p, row->name);
#define U64(name)            p = u64_put(p, row->name);
#define S64(name)            p = u64_put(p, (uint64_t)row->name);
#define YES(name)            *p++ = row->name;
#define BYTES(name, most)    p = bytes_put(p, row->name);
#define LIST64(count, name, most)                                                                                      \
    assert(row->count <= (most));                                                                                      \
    p = varint_put(p, row->count);                                                                                     \
    for (uint32_t i = 0; i < row->count; i++)                                                                          \
        p = u64_put(p, row->name[i]);
#define PARAMS(count, name)                                                                                            \
    p = varint_put(p, row->count);                                                                                     \
    if (row->name.n)                                                                                                   \
        p = (uint8_t *)memcpy(p, row->name.p, row->name.n) + row->name.n;
#define MAX_BYTES(most) assert(p - out <= (most));
#define WHEN(name, bit, rule, fields)                                                                                  \
    if (which & (bit)) {                                                                                               \
        fields                                                                                                         \
    }
#define SINCE(version, rule, fields)                                                                                   \
    if (rule) {                                                                                                        \
        out[0] = (version);                                                                                            \
        fields                                                                                                         \
    }
#define ROW(name_, tag, fields, optional)                                                                              \
    uint32_t meta_##name_##_encode(const struct tag *row, uint8_t *out)                                                \
    {                                                                                                                  \
        const uint32_t which = name_##_which(row);                                                                     \
        uint8_t *p = out;                                                                                              \
        fields                                                                                                         \
        if (which) {                                                                                                   \
            optional                                                                                                   \
        }                                                                                                              \
        return (uint32_t)(p - out);                                                                                    \
    }
#define ROW_OF(type, id, name, tag, fields, optional) ROW(name, tag, fields, optional)
#include "meta/format/meta_rows.def"

static uint16_t take_fixed16(struct cursor *c)
{
    if (!has(c, 2))
        return 0;
    c->p += 2;
    return get_le16(c->p - 2);
}

static uint32_t take_fixed32(struct cursor *c)
{
    if (!has(c, 4))
        return 0;
    c->p += 4;
    return get_le32(c->p - 4);
}

static void take_params(struct cursor *c, uint32_t *count, struct text *params)
{
    struct text name, value;
    *count = (uint32_t)take_below(c, META_PARAMS_MAX + 1);
    const char *from = (const char *)c->p;
    for (uint32_t i = 0; i < *count; i++)
        take_param(c, &name, &value);
    *params = (struct text){from, (uint32_t)((const char *)c->p - from)};
}

static uint8_t version_known(struct cursor *c, uint8_t version, uint8_t newest)
{
    if (!c->error && (version < META_ROW_VERSION || version > newest))
        cursor_fail(c, version > newest ? -CV_FORMAT_TOO_NEW : -CV_BAD_FORMAT);
    return version;
}

static uint32_t take_bits(struct cursor *c, uint32_t known)
{
    uint64_t v = take_varint(c);
    if (!c->error && v > known)
        cursor_fail(c, -CV_FORMAT_TOO_NEW);
    return c->error ? 0 : (uint32_t)v;
}

/* Reads the bits that say which optional fields follow. The known bits need not be the lowest. */
static uint32_t take_parts(struct cursor *c, uint32_t known)
{
    const uint32_t which = take_bits(c, known);
    if (which & ~known)
        cursor_fail(c, -CV_FORMAT_TOO_NEW);
    return c->error ? 0 : which;
}

#define VERSION              version = version_known(&c, take_u8(&c), newest);
#define VERSION_AND(name)                                                                                              \
    version = take_u8(&c);                                                                                             \
    row->name = version & 15;                                                                                          \
    version_known(&c, version >> 4, newest);
#define WHICH                which = take_parts(&c, known);
#define V64(name)            row->name = take_varint(&c);
#define V32(name)            row->name = take_u32(&c);
#define BELOW(name, limit)   row->name = (uint32_t)take_below(&c, limit);
#define FLAGS(name, all)     row->name = take_bits(&c, all);
#define DIFF(type, name, of) row->name = (type)take_zigzag(&c, (int64_t)row->of);
#define U8(name)             row->name = take_u8(&c);
#define U16(type, name)      row->name = take_fixed16(&c);
#define U32(name)            row->name = take_fixed32(&c);
#define U64(name)            row->name = take_fixed64(&c);
#define S64(name)            row->name = (int64_t)take_fixed64(&c);
#define YES(name)            row->name = take_below(&c, 2);
#define BYTES(name, most)    row->name = take_bytes(&c, most);
#define LIST64(count, name, most)                                                                                      \
    row->count = (uint32_t)take_below(&c, (most) + 1);                                                                 \
    for (uint32_t i = 0; i < row->count; i++)                                                                          \
        row->name[i] = take_fixed64(&c);
#define PARAMS(count, name)    take_params(&c, &row->count, &row->name);
#define CHECK(rule)                                                                                                    \
    if (!(rule))                                                                                                       \
        cursor_fail(&c, -CV_BAD_FORMAT);
#define OTHERWISE(name, value) row->name = value;
#define WHEN(name, bit, rule, fields)                                                                                  \
    if (which & (bit)) {                                                                                               \
        fields                                                                                                         \
    }
#define SINCE(since, rule, fields)                                                                                     \
    if (version >= (since)) {                                                                                          \
        fields                                                                                                         \
    }
#define DECODE_(name_, fields, optional)                                                                               \
    enum { newest = name_##_newest, known = name_##_known };                                                           \
    struct cursor c = cursor_of(value);                                                                                \
    uint32_t which = 0;                                                                                                \
    uint8_t version;                                                                                                   \
    memset(row, 0, sizeof(*row));                                                                                      \
    fields                                                                                                             \
    if (which) {                                                                                                       \
        optional                                                                                                       \
    }                                                                                                                  \
    (void)version;
#define ROW(name, tag, fields, optional)                                                                               \
    int meta_##name##_decode(struct text value, struct tag *row)                                                       \
    {                                                                                                                  \
        DECODE_(name, fields, optional)                                                                                \
        return cursor_end(&c);                                                                                         \
    }
#define ROW_OF(type, id, name, tag, fields, optional)                                                                  \
    int meta_##name##_decode(type id, struct text value, struct tag *row)                                              \
    {                                                                                                                  \
        DECODE_(name, fields, optional)                                                                                \
        row->id = id;                                                                                                  \
        return cursor_end(&c);                                                                                         \
    }
#include "meta/format/meta_rows.def"
// clang-format on

/* --- values with a single field ---------------------------------------------------------------------------------- */

uint32_t meta_u64_encode(uint64_t fixed, uint8_t *out)
{
    out[0] = META_ROW_VERSION;
    put_le64(out + 1, fixed);
    return 9;
}

int meta_u64_decode(struct text value, uint64_t *ret)
{
    struct cursor c = cursor_of(value);
    take_version(&c);
    *ret = take_fixed64(&c);
    return cursor_end(&c);
}

uint32_t meta_limit_encode(uint64_t limit, uint8_t *out)
{
    out[0] = META_ROW_VERSION;
    return (uint32_t)(varint_put(out + 1, limit) - out);
}

int meta_limit_decode(struct text value, uint64_t *ret)
{
    struct cursor c = cursor_of(value);
    take_version(&c);
    *ret = take_varint(&c);
    return cursor_end(&c);
}
