/* SPDX-License-Identifier: Apache-2.0 */
/* cv backup --list prints the backups in a directory or a store (backup_list.h). */
#include "cli/backup/backup_list.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"

struct row {
    char name[NAME_MAX + 1];
    bool whole;
    int error; /* the result of reading the backup's manifest */
    struct uuid cluster;
    uint64_t made_ns, entry, bytes;
};

/* Adds the row of one backup. A directory without a manifest is listed only if its name has the form of a scheduled
 * backup's. */
static int add_row(void *arg, struct text name, bool whole)
{
    struct buf *rows = arg;
    struct row row = {.whole = whole};
    if (name.n > NAME_MAX || (!whole && !backup_is_name(name)))
        return 0;
    snprintf(row.name, sizeof(row.name), TEXT_FMT, TEXT_ARG(name));
    for (size_t i = rows->n / sizeof(row); i--;) {
        struct row *known = (struct row *)(void *)rows->p + i;
        if (strcmp(known->name, row.name) == 0) {
            known->whole |= whole;
            return 0;
        }
    }
    return buf_append(rows, &row, sizeof(row));
}

static void read_manifest(struct backup_place *place, struct row *row)
{
    struct manifest m cleanup(manifest_fini) = {};
    row->error = row->whole ? backup_place_manifest(place, row->name, &m) : -ENOENT;
    row->cluster = m.cluster;
    row->made_ns = m.created_ns;
    row->entry = m.index;
    row->bytes = manifest_bytes(&m);
}

static int by_age(const void *first, const void *second)
{
    const struct row *a = first, *b = second;
    return a->made_ns == b->made_ns ? strcmp(a->name, b->name) : a->made_ns < b->made_ns ? -1 : 1;
}

static void print_row(struct out *o, const struct backup_place *place, const struct row *row)
{
    char path[BACKUP_PATH_SIZE], cluster[UUID_STRING];
    const bool known = row->error == 0;
    out_text(o, backup_place_path(place, row->name, path));
    out_number_if(o, known, row->made_ns);
    out_number_if(o, known, row->bytes);
    out_text(o, known ? "complete" : row->error == -ENOENT ? "incomplete" : "unreadable");
    out_colour(o, known ? OUT_GOOD : OUT_WARN);
    out_text(o, known ? uuid_format(row->cluster, cluster) : NULL);
    out_number_if(o, known, row->entry);
    out_text(o, known || row->error == -ENOENT ? NULL : cv_error_text(row->error));
}

int backup_list(struct cli *cli, struct backup_place *place)
{
    static const struct out_column columns[] = {{"backup", OUT_TEXT},
                                                {"made", OUT_TIME},
                                                {"bytes", OUT_SIZE},
                                                {"state", OUT_TEXT},
                                                {"cluster", OUT_TEXT, .wide = true},
                                                {"entry", OUT_NUMBER, .wide = true},
                                                {"error", OUT_TEXT, .wide = true}};
    struct buf rows cleanup(buf_fini) = {};
    int r = backup_place_each(place, add_row, &rows);
    if (r < 0)
        return backup_place_fail(cli, place, r, "list the backups in");
    struct row *all = (struct row *)(void *)rows.p;
    const size_t count = rows.n / sizeof(*all);
    for (size_t i = 0; i < count; i++)
        read_manifest(place, &all[i]);
    if (count)
        qsort(all, count, sizeof(*all), by_age);
    else if (cli->form < OUT_AS_JSON)
        cli_say(cli, "'%s' has no backups%s\n", place->where, backup_place_is_store(place) ? "" : " on this host");
    struct out *o = out_table(columns, array_size(columns));
    for (size_t i = 0; i < count; i++)
        if (all[i].error != -ENOTDIR) /* -ENOTDIR means a plain file, which is no backup */
            print_row(o, place, &all[i]);
    return cli_print(cli, o);
}
