/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Turns the keys of a listing into names. Keys come in bytewise order, those of directories with a final '/'. An object
 * "a" beside a directory "a/" gets another name (ufs_escape.h), but "a-b" may come between the two. So objects are held
 * back until no directory of their name can follow. The names that are held back are prefixes of one another, so there
 * are few.
 *
 * Left out, and counted by the caller: pipes, sockets, devices, symlinks whose target the store does not report, and
 * keys whose escape is not a single name (longer than 255 bytes, with a zero byte).
 */
#pragma once

#include "base/list.h"
#include "ufs/ufs.h"

/* Callbacks for each name to import, and for each key that is left out. The arguments are borrowed. */
struct import_names_out {
    void *arg;
    int (*name)(void *arg, struct text name, struct text component, const struct ufs_entry *e);
    void (*skipped)(void *arg, struct text component);
};

struct import_names {
    struct list held; /* the objects that are held back (struct held_name) */
};

void import_names_init(struct import_names *n);
void import_names_fini(struct import_names *n);

/* Adds the directory's next entry. component is its key without the prefix, with a final '/' for a directory. Errors:
 * -ENOMEM; those of out->name. */
int import_names_add(struct import_names *n, struct text component, const struct ufs_entry *e,
                     const struct import_names_out *out);
/* An object is held back until it is known whether a directory has the same name. Returns whether any object other than
 * `last` is held back. */
bool import_names_holds_earlier(const struct import_names *n, const struct ufs_entry *last);
/* Passes on all objects that are still held back. Call it at the listing's end. */
int import_names_end(struct import_names *n, const struct import_names_out *out);

/* Returns whether name is the escaped name that an object gets if a directory has the same name. */
static inline bool import_name_is_beside(struct text name)
{
    return name.n > 3 && memcmp(name.p, "%~=", 3) == 0;
}

/* Converts one component of a key (without '/') to a file name. beside: a directory has the same name, so the file's
 * name is escaped. Errors: -ENOTSUP if no file name can represent it; -ENOMEM. */
int import_name_of(struct text component, bool beside, struct buf *name);
