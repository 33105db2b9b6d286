/* SPDX-License-Identifier: Apache-2.0 */
/* The functions that an under file system implements, and those it may use (ufs_impl.c). Only for src/ufs. */
#pragma once

#include "ufs/ufs_directory.h"
#include "ufs/ufs_http.h"
#include "ufs/ufs_write.h"

/* Our unfinished files and probes have names that begin like this. Listings leave them out. */
#define UFS_HIDDEN        ".curvine-upload-"
#define UFS_TAG_XATTR     "user.curvine.write"   /* where stores without metadata keep a write's tag */
#define UFS_SYMLINK_XATTR "user.curvine.symlink" /* in a store without symlinks: the target that this file stands for */

/* A write as a store gets it: checked, with a tag, and with a zero after each text. Keys of MKDIR end with '/'. */
struct ufs_change {
    struct ufs_write w;
    struct ufs_identity expect, from;
    const char *from_root;    /* the root of the ufs that from.key is in */
    const char *name;         /* of its kind, for messages */
    unsigned xattrs_left_out; /* the store says */
    char dropped[240];        /* see ufs_change_drop() */
    bool blind;               /* a probe: leave the condition to the store */
    struct ufs_op *op;
    struct loop_job refusal;
    char texts[];
};

/* The store cannot hold this line of a description. The write's message names it. */
void ufs_change_drop(struct ufs_change *c, const char *line);

/* CREATE: only that there is no object yet. It goes with neither of the others. */
enum { UFS_ENFORCES_PUT = 1, UFS_ENFORCES_DELETE = 2, UFS_ENFORCES_CREATE = 4 };
extern const char *const ufs_enforced_names[5];

struct ufs_level;

struct ufs_ops {
    const char *scheme;
    /* u->prefix and parameters are set. Set u->impl. message: see ufs_open. */
    int (*open)(struct ufs *u, struct text authority, char *message, size_t size);
    void (*close)(struct ufs *u); /* nothing runs any more */
    void (*check)(struct ufs *u, struct ufs_op *op);
    void (*stat)(struct ufs *u, struct ufs_op *op, struct text key);
    void (*list)(struct ufs *u, struct ufs_op *op, struct text prefix, struct text after, uint32_t max, bool recursive);
    void (*read_level)(struct ufs *u, struct ufs_op *op, struct ufs_level *l); /* for ufs_tree_list() */
    void (*get)(struct ufs *u, struct ufs_op *op, struct text key, const struct ufs_identity *id, uint64_t offset,
                uint64_t n);
    void (*write)(struct ufs *u, struct ufs_op *op);                       /* op->change; never a probe */
    void (*cancel)(struct ufs_op *op);                                     /* op runs */
    enum ufs_directory (*directory)(const struct ufs *u, struct text key); /* NULL: all are UFS_CHANGING */
};

extern const struct ufs_ops ufs_file_ops, ufs_s3_ops, ufs_azure_ops, ufs_hdfs_ops, ufs_http_ops, ufs_hub_ops;

#define UFS_PARAMS_MAX 64

struct ufs {
    const struct ufs_ops *ops;
    struct loop *loop;
    const char *scheme; /* of ufs_schemes.def */
    char *uri;
    char *prefix; /* "" or with a final '/': in front of every key */
    struct {
        const char *name;
        char *value;
    } params[UFS_PARAMS_MAX];
    unsigned param_count;
    char variables[96];                      /* see ufs_variables() */
    char *root;                              /* the URI without "scheme://", with a final '/' */
    unsigned abilities;                      /* enum ufs_ability; open sets it */
    unsigned enforced;                       /* UFS_ENFORCES_ */
    bool only_creates;                       /* the service has no other condition than UFS_ENFORCES_CREATE */
    bool keeps_versions;                     /* learned: what a write replaces stays as an older version */
    uint64_t part_bytes;                     /* the least size of a part */
    const struct ufs_http *pool;             /* NULL: the store is not reached by HTTP */
    struct keyring *keyring;                 /* NULL: the store needs no keys */
    void (*keyring_news)(struct keyring *k); /* both come with it: see keyring.h */
    void (*keyring_stop)(struct keyring *k);
    struct ufs_counters counters;
    _Atomic uint64_t last_contact_ns; /* see ufs_last_contact_ns() */
    struct list running;              /* struct ufs_op.link */
    unsigned busy;                    /* see ufs_busy() */
    bool closing;
    struct ufs *next, *previous; /* see ufs_replace() */
    void (*doubted)(void *arg);
    void *doubted_arg;
    void (*closed)(void *arg);
    void *closed_arg;
    struct loop_job close_job;
    struct ufs_paused *paused; /* ufs_tree.c */
    void *impl;
};

/* The name of a parameter of this scheme as ufs_params.def has it, and its default. NULL: there is none. */
const char *ufs_param_row(const char *scheme, const char *name, const char **ret_default);

/* The value of a parameter of ufs_params.def: given, or its default. */
const char *ufs_param(const struct ufs *u, const char *name);

struct ufs_proxy ufs_proxy_of(const struct ufs *u);

/* The value of a variable of the environment, or "". ufs_variables() then names it. */
const char *ufs_take_variable(struct ufs *u, const char *name);

/* Write why a store cannot be opened. Returns -EINVAL. */
int ufs_refuse(char *message, size_t size, const char *format, ...) __attribute__((format(printf, 3, 4)));

/* Set a parameter unless it was given. Errors: -ENOMEM. */
int ufs_param_preset(struct ufs *u, const char *name, const char *value);

/* op, of which nothing is under way, goes on with the newest parameters: op->ufs may be another one then. */
void ufs_catch_up(struct ufs_op *op);

/* The ufs that has the newest parameters of u. */
struct ufs *ufs_newest(struct ufs *u);

/* Is the last name of this key one of UFS_HIDDEN? */
bool ufs_is_hidden(struct text key);

bool ufs_is_absent(const struct ufs_identity *identity);

/* Does a write's condition hold? found NULL: the key holds nothing. */
bool ufs_expected(const struct ufs_identity *expect, const struct ufs_identity *found);

/* May a rename take this file as its source? */
bool ufs_is_source(const struct ufs_from *from, const struct ufs_identity *found);

/* Is it "user.*", and not our tag? */
bool ufs_is_user_xattr(struct text name);
/* Does an extended attribute of the previous object stay, with its old value or a new one? */
bool ufs_keeps_xattr(const struct ufs_attributes *a, struct text name);
/* Does this one of a->xattrs replace what the previous object has? */
bool ufs_sets_xattr(const struct ufs_attributes *a, struct text name);
/* Replace the unchanged mode and owners by those of the previous file, and drop unchanged xattrs: the store copies its own. */
void ufs_inherit(struct ufs_attributes *a, const struct ufs_entry *previous);

/* Something besides operations runs, which closing has to wait for; and has ended: u may be gone soon after. */
void ufs_busy(struct ufs *u);
void ufs_idle(struct ufs *u);

/* The store has advanced op. Any thread. */
void ufs_progress(const struct ufs_op *op);

/* op runs on u from here on; then the call of ops follows. */
void ufs_begin(struct ufs *u, struct ufs_op *op, void (*done)(struct ufs_op *));

/* End op: from the loop, never from inside the call that started it. */
void ufs_finish(struct ufs_op *op, int result);

/* End op with a reason in words. */
void ufs_fail(struct ufs_op *op, int result, const char *format, ...) __attribute__((format(printf, 3, 4)));
