/* SPDX-License-Identifier: Apache-2.0 */
/* The shared part of the commands of cv log. It collects entries, and prints the latest, oldest first. */
#pragma once

#include "cli/rpc/connect.h"

#define AS_ADMINISTRATOR "as root, or as the user the masters run as"

struct log_entry {
    uint64_t wall_ns;
    json_t *line; /* the entry's line of the audit log */
    const char *master;
    struct rec_history_entry history;
};

struct log_view {
    uint64_t lines, since_ns, until_ns;
    struct buf entries; /* an array of struct log_entry */
    bool out_of_memory;
};

struct log_view log_view_of_flags(const struct cli *cli);
void log_view_fini(struct log_view *v);

/* Adds an entry, and takes ownership of its line. An entry outside the time range is dropped. */
void log_view_add(struct log_view *v, struct log_entry e);
/* Adds the rows to o and returns it, or returns NULL without memory. */
struct out *log_view_table(struct log_view *v, struct out *o,
                           void (*add_row)(struct out *o, const struct log_entry *e));
