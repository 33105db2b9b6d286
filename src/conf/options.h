/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Option tables: each section of curvine.yaml is declared once, as rows of a .def file, and everything else
 * (typed struct, defaults, range check, help, sample file, documentation) comes from those rows.
 *
 *     OPT(heartbeat_ms, duration, 3s, 100ms, 1m, "time between two heartbeats")             worker_options.def
 *     OPT_DYNAMIC(...)                                 a number that a reload or cv config set changes in place: an atomic field
 *     OPT_ENUM(ack_mode, enum ack_mode, ACK_QUORUM, (ACK_QUORUM, ACK_LOCAL), "when ...")       written quorum, local
 *
 *     name      key in the file and field of the struct; unit last (_ms, _bytes, _max)
 *     type      bool | u32 | u64 | size (bytes) | space (a size or a percentage) | rate (a size, or auto) |
 *               duration (ms) | text | list (of text); and text of a certain form: host (to listen on, without a port)
 *               | address (host:port or unix:/path; the port may be left out) | addresses (a list of them) | path
 *     default, low, high   as people write them: 3s, 64MiB, 100, true, "text", "a, b". For text low and high bound the
 *               length, for lists the number of elements.
 *     help      one line, lower case, no full stop
 *
 * No option is a secret: secrets live in files of mode 0600 and options name them, so all options may be shown.
 *
 * A section is declared by a header and a source file:
 *
 *     #define OPTIONS_DEF "worker/conf/worker_options.def"          #define OPTIONS_DEF    "worker/conf/worker_options.def"
 *     struct worker_options {                                  #define OPTIONS_STRUCT struct worker_options
 *     #include "conf/option_fields.h"                          static const struct option_def rows[] = {
 *     };                                                       #include "conf/option_rows.h"
 *     extern const struct option_section worker_section;       };
 *                                                              const struct option_section worker_section = {...};
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/text.h"

enum option_type {
    OPTION_BOOL,     /* bool */
    OPTION_U32,      /* uint32_t */
    OPTION_U64,      /* uint64_t */
    OPTION_SIZE,     /* uint64_t, bytes */
    OPTION_DURATION, /* uint64_t, milliseconds */
    OPTION_TEXT,     /* char *, never NULL, one line */
    OPTION_LIST,     /* struct option_list */
    OPTION_ENUM,     /* an enum, 4 bytes */
};

/* In an option of the type `space`, this bit marks a percentage, from 1 to 50, instead of bytes. */
#define OPTION_PERCENT (1ull << 63)

/* Converts an option of the type `space`, a size or a percentage, to bytes on a file system of this size. */
static inline uint64_t option_space_bytes(uint64_t space, uint64_t total_bytes)
{
    return space & OPTION_PERCENT ? total_bytes / 100 * (space & ~OPTION_PERCENT) : space;
}

/* In an option of the type `rate`, this value stands for the word auto: the program derives the rate. */
#define OPTION_AUTO UINT64_MAX

/* The form that a text, or each item of a list, must have. */
enum option_form {
    OPTION_ANY,
    OPTION_HOST,    /* a host, which is stored without the brackets of "[::1]" */
    OPTION_ADDRESS, /* an address in the syntax of base/syntax/address.h */
    OPTION_PATH,
    OPTION_SPACE, /* a size that may also be a percentage */
    OPTION_RATE,  /* a size that may also be the word auto */
};

struct option_list {
    char **items;
    uint32_t n;
};

struct option_def {
    const char *name, *help;
    enum option_type type;
    enum option_form form;
    bool dynamic;             /* a reload or cv config set changes the option; otherwise a change needs a restart */
    uint32_t offset;          /* the place of the option's field in the section's struct */
    const char *initial;      /* the default, as in the table */
    const char *low, *high;   /* the bounds of the value, as written in the table */
    const char *choices;      /* an enum's constants: "(ACK_QUORUM, ACK_LOCAL)" */
    const int *choice_values; /* the value of each of an enum's constants */
};

struct option_section {
    const char *name;    /* key of the section in the file */
    const char *summary; /* a one-line description of the section */
    const struct option_def *options;
    uint32_t n;
    uint32_t size; /* bytes of the struct */
    /* Validates what ranges cannot express: options that depend on each other. Returns 0, or -CV_CONFIG_BAD with the
     * reason in `why`, which begins with an option's name: "election_ms must be at least 4 times heartbeat_ms". May be
     * NULL. */
    int (*check)(const void *options, char *why, size_t why_size);
};

#define OPTION_SECTION(name_, summary_, type_, rows_)                                                                  \
    .name = (name_), .summary = (summary_), .options = (rows_), .n = sizeof(rows_) / sizeof((rows_)[0]),               \
    .size = sizeof(type_)

/* The largest size of one option as text. Lists and texts are truncated to it only in messages. */
#define OPTION_WRITTEN_MAX 64

/* Parses `value` (zero-terminated, as written in a file) into the struct at `options`, and frees the old value. Errors,
 * which change nothing: -EINVAL wrong type or out of range (option_allowed() describes the valid values); -ENOMEM. */
int option_set(const struct option_def *o, void *options, const char *value);

/* Like option_set(), for the items of a list. */
int option_set_list(const struct option_def *o, void *options, char *const *items, uint32_t n);

/* Returns whether an item is valid in a list. */
bool option_fits(const struct option_def *o, const char *item);

/* Sets the default. The table's defaults are valid, because a unit test checks all of them against their ranges. */
int option_set_default(const struct option_def *o, void *options);

/* Frees the memory of an option's value. */
void option_clear(const struct option_def *o, void *options);

/* Appends the value as it would be written in a file: "3s", "64MiB", "quorum", "[a, b]". Errors: -ENOMEM. */
int option_format(const struct option_def *o, const void *options, struct buf *out);

/* Appends the default in the same form. */
int option_format_default(const struct option_def *o, struct buf *out);

/* Appends a description of the valid values: "a duration from 100ms to 1m", "one of quorum, local, applied". */
int option_allowed(const struct option_def *o, struct buf *out);

/* Appends the value as JSON: numbers exact, durations in ms, sizes in bytes. */
int option_format_json(const struct option_def *o, const void *options, struct buf *out);

bool option_equal(const struct option_def *o, const void *options_a, const void *options_b);

/* Returns the name that the documentation uses: "duration", "size" and so on. */
const char *option_type_name(enum option_type type);

/* Identifies an option in a NULL-terminated list of sections. */
struct option_ref {
    const struct option_section *section;
    const struct option_def *option;
};

/* Find a section or an option by its name. Both return NULL if the name is unknown. */
const struct option_section *option_find_section(const struct option_section *const *sections, struct text name);
const struct option_def *option_find(const struct option_section *section, struct text name);
