/* SPDX-License-Identifier: Apache-2.0 */
/* Implements cv-master check, which reads and decodes every row of a stopped master. */
#include "master/db/master_check.h"

#include "base/error.h"
#include "master/db/master_dir.h"
#include "master/db/master_store.h"
#include "meta/format/meta_redo.h"

static int check_row(enum meta_family family, struct text key, struct text value)
{
    /* Skip the database's own rows, which are not part of the namespace. */
    if (family == META_FAMILY_small && key.n && !key.p[0])
        return 0;
    for (enum meta_table t = 1; t < META_TABLE_COUNT; t++)
        if (meta_table_known((uint8_t)t) && meta_table_family(t) == family && meta_key_fits(t, key))
            return t == META_TABLE_state ? 0 : redo_row_check(&(struct redo_row){t, false, key, value});
    return -CV_BAD_FORMAT;
}

static int check_family(struct master_store *s, enum meta_family family, uint64_t *rows)
{
    struct master_iter *it cleanup(master_iter_free_p) = NULL;
    int r = master_iter_new(s, family, TEXT(""), false, &it);
    for (bool more = r == 0 && master_iter_seek(it, TEXT("")); r == 0 && more; more = master_iter_next(it)) {
        r = check_row(family, master_iter_key(it), master_iter_value(it));
        ++*rows;
    }
    return r ?: master_iter_error(it);
}

int master_check(const char *path, uint64_t *ret_rows)
{
    struct master_dir dir cleanup(master_dir_close) = MASTER_DIR_NONE;
    struct master_store *s cleanup(master_store_free_p) = NULL;
    struct meta_state state = {};
    uint64_t rows = 0;
    int r = master_dir_open(path, &dir) ?: master_store_open_to_read(dir.rows, dir.cluster, &s, &state);
    if (r == 0 && state.feature_level > META_FEATURE_LEVEL)
        r = -CV_FORMAT_TOO_NEW;
    for (enum meta_family family = 0; r == 0 && family < META_FAMILY_COUNT; family++)
        r = check_family(s, family, &rows);
    if (r == 0)
        *ret_rows = rows;
    return r;
}
