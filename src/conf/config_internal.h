/* SPDX-License-Identifier: Apache-2.0 */
/* Declares the private state of a configuration, which config.c shares with the readers of YAML and TOML files. */
#pragma once

#include "conf/config.h"

struct config_section {
    void *values;   /* the section's struct */
    char **origins; /* where each option was set; NULL: it has its default */
    uint32_t *seen; /* each option's line in the file being read; 0: not found yet */
    uint32_t seen_section;
};

struct config {
    const struct option_section *const *sections; /* borrowed */
    uint32_t n;
    struct config_section *filled; /* the values of each section */
    struct buf errors;
    uint32_t error_count;
    bool errors_closed; /* the line "and n more" has been appended to the errors */
    bool allows_unknown, is_strict;
};

/* Records one problem for config_errors(). Returns -CV_CONFIG_BAD. */
int config_refuse(struct config *c, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Sets an option from a scalar (`value`), or from list items if `value` is NULL. A bad value is recorded as a
 * problem. `where` is the origin: "curvine.yaml:3". */
int config_assign(struct config *c, struct option_ref ref, const char *where, const char *value, char *const *items,
                  uint32_t n);

/* Returns a remark such as " (it has a no-break space)" if s has a character that resembles another one, or else "".
 * The result is static. */
const char *config_odd(const char *s);

int config_set_origin(struct config *c, struct option_ref ref, const char *origin);

/* Returns whether the file is named *.toml. Such a file is the configuration of the Rust project that is also named
 * Curvine. Only its masters' addresses are read. */
bool config_is_toml(const char *path);
int config_load_toml(struct config *c, const char *name, const char *text);
