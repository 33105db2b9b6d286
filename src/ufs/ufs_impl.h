/* SPDX-License-Identifier: Apache-2.0 */
/* The interface that a store's driver implements, and the helpers that it may use (ufs_impl.c). Only for src/ufs. */
#pragma once

#include <inttypes.h>

#include "ufs/ufs_directory.h"
#include "ufs/ufs_http.h"
#include "ufs/ufs_write.h"

/* Our temporary objects (unfinished files and test objects) have names that begin like this. Listings leave them
 * out. */
#define UFS_HIDDEN        ".curvine-upload-"
#define UFS_TEMPORARY     UFS_HIDDEN "%016" PRIx64 "-" /* the start of a temporary file's name, with its write's tag */
#define UFS_TAG_XATTR     "user.curvine.write"   /* the xattr with a write's tag, in stores without object metadata */
#define UFS_SYMLINK_XATTR "user.curvine.symlink" /* in a store without symlinks: the target of the emulated symlink */

/* A write as the driver receives it. It is validated, has a tag, and each of its texts ends with a zero. Keys of MKDIR
 * end with '/'. */
struct ufs_change {
    struct ufs_write w;
    struct ufs_identity expect, from;
    const char *from_root;    /* the root of the ufs that from.key is in */
    const char *name;         /* the name of the write's kind, for messages */
    unsigned xattrs_left_out; /* extended attributes that the store cannot hold; the driver counts them */
    char dropped[240];        /* the headers that the store could not hold: see ufs_change_drop() */
    bool blind;               /* a test write: send the condition without checking the key first */
    struct ufs_op *op;
    struct loop_job refusal;
    char texts[];
};

/* Records that the store cannot hold this header of the object. The write's message will name the header. */
void ufs_change_drop(struct ufs_change *c, const char *line);

/* The conditional writes that a store enforces. CREATE means that it enforces only "no object exists yet", and is never
 * set with the other two. */
enum { UFS_ENFORCES_PUT = 1, UFS_ENFORCES_DELETE = 2, UFS_ENFORCES_CREATE = 4 };
extern const char *const ufs_enforced_names[5];

struct ufs_level;

struct ufs_ops {
    const char *scheme;
    /* Sets u->impl. u->prefix and the parameters are set already. For `message`, see ufs_open(). */
    int (*open)(struct ufs *u, struct text authority, char *message, size_t size);
    void (*close)(struct ufs *u); /* called after all operations have ended */
    void (*check)(struct ufs *u, struct ufs_op *op);
    void (*stat)(struct ufs *u, struct ufs_op *op, struct text key);
    void (*list)(struct ufs *u, struct ufs_op *op, struct text prefix, struct text after, uint32_t max, bool recursive);
    /* Reads one directory for ufs_tree_list(). */
    void (*read_level)(struct ufs *u, struct ufs_op *op, struct ufs_level *l);
    void (*get)(struct ufs *u, struct ufs_op *op, struct text key, const struct ufs_identity *id, uint64_t offset,
                uint64_t n);
    void (*write)(struct ufs *u, struct ufs_op *op); /* executes op->change; UFS_WRITE_PROBE never comes here */
    void (*cancel)(struct ufs_op *op);               /* only for a running operation */
    /* Returns the kind of the directory at `key`; NULL: every directory is UFS_CHANGING. */
    enum ufs_directory (*directory)(const struct ufs *u, struct text key);
};

extern const struct ufs_ops ufs_file_ops, ufs_s3_ops, ufs_azure_ops, ufs_hdfs_ops, ufs_http_ops, ufs_hub_ops;

#define UFS_PARAMS_MAX 64

struct ufs {
    const struct ufs_ops *ops;
    struct loop *loop;
    const char *scheme; /* a scheme of ufs_schemes.def */
    char *uri;
    char *prefix; /* "" or with a final '/': in front of every key */
    struct {
        const char *name;
        char *value;
    } params[UFS_PARAMS_MAX];
    unsigned param_count;
    char variables[96];  /* the names of the environment variables that stand in for parameters, separated by commas */
    char *root;          /* the URI without "scheme://", with a final '/' */
    unsigned abilities;  /* bits of enum ufs_ability; the driver's open() sets them */
    unsigned enforced;   /* the conditions that the store enforces, as UFS_ENFORCES_ bits */
    bool only_creates;   /* the service has no other condition than UFS_ENFORCES_CREATE */
    bool keeps_versions; /* a response has shown that the bucket keeps replaced objects as versions */
    uint64_t part_bytes; /* the least size of a part */
    const struct ufs_http *pool; /* NULL: the store is not reached by HTTP */
    struct keyring *keyring;     /* NULL: the store needs no keys */
    /* keyring_news() and keyring_stop() of keyring.h. Both pointers are set if `keyring` is. */
    void (*keyring_news)(struct keyring *k);
    void (*keyring_stop)(struct keyring *k);
    struct ufs_counters counters;
    _Atomic uint64_t last_contact_ns; /* when the store last made progress; 0: never */
    struct list running;              /* the running operations, linked by ufs_op.link */
    unsigned busy;                    /* the count of background work that closing waits for: see ufs_busy() */
    bool closing;
    struct ufs *next, *previous; /* the ufs that replaces this one, and the one that it replaces: see ufs_replace() */
    void (*doubted)(void *arg);
    void *doubted_arg;
    void (*closed)(void *arg);
    void *closed_arg;
    struct loop_job close_job;
    struct ufs_paused *paused; /* listings that can be resumed (ufs_tree.c) */
    void *impl;
};

/* Returns the name of a parameter of this scheme as ufs_params.def has it, and its default. NULL: there is none. */
const char *ufs_param_row(const char *scheme, const char *name, const char **ret_default);

/* Returns the value of a parameter of ufs_params.def, or its default if it was not given. */
const char *ufs_param(const struct ufs *u, const char *name);

struct ufs_proxy ufs_proxy_of(const struct ufs *u);

/* Returns the value of a variable of the environment, or "". ufs_variables() then names it. */
const char *ufs_take_variable(struct ufs *u, const char *name);

/* Writes into `message` why a store cannot be opened. Returns -EINVAL. */
int ufs_refuse(char *message, size_t size, const char *format, ...) __attribute__((format(printf, 3, 4)));

/* Sets a parameter unless it was given. Errors: -ENOMEM. */
int ufs_param_preset(struct ufs *u, const char *name, const char *value);

/* Moves op, which has no request in flight, to the ufs with the newest parameters. So op->ufs may change. */
void ufs_catch_up(struct ufs_op *op);

/* Returns the ufs that has the newest parameters of u. */
struct ufs *ufs_newest(struct ufs *u);

/* Returns whether the last component of this key begins with UFS_HIDDEN. */
bool ufs_is_hidden(struct text key);

bool ufs_is_absent(const struct ufs_identity *identity);

/* Returns whether a write's condition holds. `found` is NULL if the key has no object. */
bool ufs_expected(const struct ufs_identity *expect, const struct ufs_identity *found);

/* Returns whether a rename may take this file as its source. */
bool ufs_is_source(const struct ufs_from *from, const struct ufs_identity *found);

/* Returns whether the name is "user.*", and none of Curvine's internal attributes. */
bool ufs_is_user_xattr(struct text name);
/* Returns whether an extended attribute of the previous object stays, with its old value or a new one. */
bool ufs_keeps_xattr(const struct ufs_attributes *a, struct text name);
/* Returns whether this member of a->xattrs replaces the previous object's value. */
bool ufs_sets_xattr(const struct ufs_attributes *a, struct text name);
/* Fills in the mode and owners that the write leaves unchanged from the previous file. Removes the unchanged xattrs
 * from *a, because the driver copies those itself. */
void ufs_inherit(struct ufs_attributes *a, const struct ufs_entry *previous);

/* Mark the start and the end of background work that is not an operation. Closing waits for that work, so u may be
 * freed soon after ufs_idle(). */
void ufs_busy(struct ufs *u);
void ufs_idle(struct ufs *u);

/* Notes that the store has made progress on op. Any thread. */
void ufs_progress(const struct ufs_op *op);

/* Registers op as running on u. The caller then calls the driver. */
void ufs_begin(struct ufs *u, struct ufs_op *op, void (*done)(struct ufs_op *));

/* Ends op. Call it from the loop, never from inside the call that started op. */
void ufs_finish(struct ufs_op *op, int result);

/* Ends op with an error message. */
void ufs_fail(struct ufs_op *op, int result, const char *format, ...) __attribute__((format(printf, 3, 4)));
