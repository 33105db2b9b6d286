/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encodes and decodes the compact tables behind cv top: the programs' load reports, the leader's summary of them (the
 * *view*), and recordings. A table is a series of rows, and a row has cells (fields.def):
 *
 *      row     u8 kind, le16 bytes, cells
 *      cell    u8 field * 2, varint number       or       u8 field * 2 + 1, varint length, text
 *
 * They are not records of src/wire, because a cell may be absent ("unknown" is not 0), and because most cells are small
 * or absent in the thousand reports of each second. Readers skip unknown kinds and fields, and stop at malformed bytes.
 * Their results borrow from the bytes.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"

enum row_kind {
    ROW_SELF = 1, /* in a report: the program that sends it */
    ROW_OP = 2,
    ROW_HOT = 3,
    ROW_EVENT = 4,
    ROW_CLUSTER = 5,
    ROW_TREND = 6, /* the cluster's load in one of the last seconds, oldest first */
    ROW_CLIENT = 7,
    ROW_WORKER = 8,
    ROW_MASTER = 9,
    ROW_JOB = 10,
    ROW_BUCKET = 11,
    ROW_VIEWER = 12, /* added by cv top: when it took this view, and whether a leader responded */
    /* In a report: the outcomes of the sender's requests to one worker, or to the store of one attachment
     * (report/outcomes.h). */
    ROW_FROM_WORKER = 13,
    ROW_FROM_STORE = 14,
    ROW_SERVED = 15, /* in a client's report: its reads of one attachment (report/served.h) */
    ROW_SLOW = 16,   /* from a client that is not a mount: F_text is a slow operation, as REC history_entry */
};

#define TREND_SECONDS 60 /* rows of ROW_TREND in a view, at most */

enum row_level { LEVEL_OK, LEVEL_STALE, LEVEL_WARN, LEVEL_BAD };

/* The unit of a cell. In a report, cells with a rate unit hold plain amounts: the totals for the time that the report
 * covers. */
enum unit {
    UNIT_HIDDEN, /* not shown; also used for an unknown field */
    UNIT_TEXT,
    UNIT_PATH, /* a text that is shortened at its start, since its end matters most */
    UNIT_ID,
    UNIT_NUMBER, /* shown exactly */
    UNIT_COUNT,
    UNIT_BYTES,
    UNIT_BYTES_PER_S,
    UNIT_PER_S, /* a rate, in thousandths per second */
    UNIT_SHARE, /* a fraction, in thousandths */
    UNIT_MONEY, /* thousandths of the user's currency per hour */
    UNIT_NS,
    UNIT_MS,
    UNIT_CLOCK, /* ms since 1970 */
};
#define THOUSANDTHS 1000u

enum field {
    F_NONE,
#define CELL(number, name, unit, heading, meaning) F_##name = (number),
#include "report/fields.def"
#undef CELL
    FIELDS_MAX = 128
};

extern const struct field_desc {
    const char *name, *heading, *meaning;
    enum unit unit;
} field_descs[FIELDS_MAX];

/* Converts an amount that was counted during span_ns to a rate per second, in the field's unit. */
uint64_t field_rate(enum field field, uint64_t amount, uint64_t span_ns);
/* Returns the value of a UNIT_SHARE field, at most 100%. */
uint64_t field_share(uint64_t part, uint64_t whole);

struct row {
    uint8_t kind;
    struct text cells;
};

struct cell {
    enum field field;
    uint64_t number;  /* 0 for a text */
    struct text text; /* p is NULL for a number */
};

/* ---- writing: a cell is left out if memory runs out or its row is full ---- */

#define CELL_TEXT_MAX 4096

/* A buffer in which rows are written. A zeroed struct is empty. */
struct rows {
    struct buf bytes;
    size_t cells_at; /* the offset of the last row's cells; 0: there is no row */
};

void rows_fini(struct rows *w);
void rows_clear(struct rows *w);
struct text rows_bytes(const struct rows *w);

void rows_add(struct rows *w, enum row_kind kind); /* begins a row, to which the calls below add cells */
void rows_number(struct rows *w, enum field field, uint64_t number);
/* Adds a text cell. An empty text is left out, and a long one is truncated. */
void rows_text(struct rows *w, enum field field, struct text text);
void rows_cell(struct rows *w, const struct cell *cell);
void rows_cells(struct rows *w, struct text cells); /* appends all cells of another row */
void rows_append(struct rows *w, struct text rows); /* appends whole rows */

/* ---- reading ---- */

/* Remove the first row or cell from *rest. Return false at the end. */
bool row_next(struct text *rest, struct row *ret);
bool cell_next(struct text *rest, struct cell *ret);

struct row row_first(struct text rows, enum row_kind kind); /* returns a row without cells if there is none */
bool row_find(struct row row, enum field field, struct cell *ret);
uint64_t row_number(struct row row, enum field field);  /* returns 0 if the cell is absent */
struct text row_text(struct row row, enum field field); /* returns "" if the cell is absent */

#define VARINT_BYTES_MAX 10

static inline uint8_t *varint_put(uint8_t *p, uint64_t value)
{
    for (; value >= 0x80; value >>= 7)
        *p++ = (uint8_t)(value | 0x80);
    *p++ = (uint8_t)value;
    return p;
}

static inline bool varint_take(struct text *rest, uint64_t *ret)
{
    uint64_t value = 0;
    for (uint32_t i = 0; i < rest->n && i < VARINT_BYTES_MAX; i++) {
        value |= (uint64_t)(rest->p[i] & 0x7f) << (7 * i);
        if (!(rest->p[i] & 0x80)) {
            *rest = (struct text){rest->p + i + 1, rest->n - i - 1};
            *ret = value;
            return true;
        }
    }
    return false;
}
