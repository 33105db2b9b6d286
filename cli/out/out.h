/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The output of commands: one model of tables and records, printed in four forms. A command adds its values once:
 *
 *     static const struct out_column columns[] = {
 *         {"name", OUT_TEXT}, {"size", OUT_SIZE}, {"modified", OUT_TIME}, {"inode", OUT_NUMBER, .wide = true},
 *     };
 *     struct out *o = out_table(columns, array_size(columns));
 *     for (...) {
 *         out_text(o, name);  out_number(o, size);  out_number(o, mtime_ns);  out_number(o, inode);
 *     }
 *     return cli_print(cli, o);                      prints in the requested form, frees o
 *
 * People get aligned columns with readable sizes and times, and scripts get exact values:
 *
 *     type          cell is given as        table, wide            json, yaml
 *     OUT_TEXT      text                    text, control          string (bytes that are not UTF-8: U+FFFD,
 *                                           characters as \x1b     and a member NAME_base64 follows)
 *     OUT_NUMBER    number                  number                 number
 *     OUT_SIZE      bytes                   1.50 MiB               bytes
 *     OUT_TIME      ns since 1970           2026-01-31 12:30:00    "2026-01-31T11:30:00.123456789Z"
 *     OUT_DURATION  ms                      1m30s                  ms
 *     OUT_BOOL      0 or 1                  yes, no                true, false
 *     OUT_JSON      text and a json value   text                   the value
 *
 * A failed allocation is remembered and reported by out_print(), so building needs no checks.
 *
 * A table of unknown length can be streamed: after out_flow(), rows are printed while others are added, in constant
 * memory.
 * The first 1000 rows determine the column widths. A wider cell later pushes the rest of its row to the right.
 */
#pragma once

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/text.h"

enum out_type { OUT_TEXT, OUT_NUMBER, OUT_SIZE, OUT_TIME, OUT_DURATION, OUT_BOOL, OUT_JSON };

struct out_column {
    const char *name; /* key in json; the heading is the same in capitals, '_' as ' ' */
    enum out_type type;
    bool wide;           /* the column appears only with -o wide, and in JSON and YAML */
    const char *heading; /* the heading for people, if it differs from `name`, which scripts rely on */
};

enum out_form { OUT_TABLE, OUT_WIDE, OUT_AS_JSON, OUT_AS_YAML };
int out_form_parse(const char *name, enum out_form *ret); /* "table", "wide", "json", "yaml"; -EINVAL */

enum out_colour { OUT_PLAIN, OUT_GOOD, OUT_WARN, OUT_BAD, OUT_DIM };

struct out;

/* Creates a table, which is an array of objects in JSON. columns is borrowed. Returns NULL without memory. All
 * functions accept that NULL, and out_print() reports it. */
struct out *out_table(const struct out_column *columns, uint32_t n);

/* Creates a record, which prints one field a line, or an object in JSON. It is filled like one row of a table. */
struct out *out_record(const struct out_column *columns, uint32_t n);

struct out *out_free(struct out *o);
DEFINE_CLEANUP(struct out *, out_free)

/* Makes the still empty table o print its rows to a stream as they are added. out_print() then prints the end. */
void out_flow(struct out *o, FILE *to, enum out_form form, bool colour);

/* Returns 0, or why adding more is useless: -ENOMEM, or the stream's error (-EPIPE if its reader has quit). */
int out_error(const struct out *o);

/* Returns whether rows have been printed. Before that, a failing command may call out_free() and print nothing.
 * Afterwards, out_print() completes the document. */
bool out_begun(const struct out *o);

/* These functions add the next cell, from left to right. After the last column the next row begins. */
void out_text(struct out *o, const char *value);    /* NULL means unknown (null in JSON), in a column of any type */
void out_text_of(struct out *o, struct text value); /* empty means unknown */
void out_id(struct out *o, uint64_t id);            /* 16 hexadecimal digits; 0 means unknown */
void out_number(struct out *o, uint64_t value);     /* for all types but OUT_TEXT and OUT_JSON */
void out_json(struct out *o, const char *shown, json_t *value); /* takes the reference to value */

/* Adds the number if it is known, else an unknown value. */
static inline void out_number_if(struct out *o, bool known, uint64_t value)
{
    if (known)
        out_number(o, value);
    else
        out_text(o, NULL);
}

/* Colours the last cell, on terminals that have colour. */
void out_colour(struct out *o, enum out_colour colour);

/* Nests child in the record o: below a heading, or as a member in JSON. o takes ownership of child. */
void out_nest(struct out *o, const char *name, struct out *child);

bool out_is_utf8(const char *s);

/* Escapes control characters and invalid UTF-8 as \xNN, for a terminal. The caller frees the result. Returns NULL
 * without memory. */
char *out_printable(const char *s);

/* Prints o. For a streaming table, prints the remaining rows with the arguments that out_flow() got. Errors: -ENOMEM;
 * the stream's error, such as -EIO. */
int out_print(struct out *o, FILE *to, enum out_form form, bool colour);

/* Formats a duration with at most two units: "1m30s", "250ms", "3d4h". Returns out, for which 32 bytes are enough. */
char *out_format_duration(uint64_t ms, char *out, size_t size);
