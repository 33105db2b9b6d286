/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv-bytes: loads whose every byte is compared (content.h). From the top down:
 *
 *      cv_bytes.c      options; threads; ends a load that hangs
 *      load_write.c    "write": files that many threads write, read, cut, rename, link and delete
 *      load_file.c     one of those files: its names, lock and descriptor, and what may be lost of it
 *      load_tree.c     "make" and "read": a tree that nobody changes
 *      load.c          what a thread does now; what is said of errors and wrong bytes
 *      content.c       what the bytes are
 *
 * With a seed each thread does the same things in the same order, as long as no two want the same file.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/random.h"

struct content;

struct load {
    const char *dir;
    const char *elsewhere; /* the same directory through another mount, or NULL */
    uint64_t seed, seconds;
    uint32_t threads, files, first; /* numbers of the files: first to first + files - 1 */
    uint32_t keep;                  /* descriptors each reader keeps open */
    uint64_t bytes;                 /* of a file, at most */
    bool forgive;                   /* the mount may end and come back: errors are no fault, what was synced is there */
    bool no_links;                  /* the attachment refuses hard links */

    _Atomic uint64_t operations, errors, faults;
    _Atomic bool over;
};
extern struct load load;

/* What was last done to a file: told with its fault. Any thread that reads it adds to it. */
#define HISTORY_MAX 24
struct history {
    _Atomic uint32_t count;
    struct {
        uint64_t ms;
        const char *what;
        uint64_t from, to;
    } steps[HISTORY_MAX];
};

/* One thread. Its buffer holds a whole file, or LOAD_PIECE. */
#define LOAD_PIECE (1u << 20)
struct actor {
    struct prng rng;
    uint8_t *buf;
    size_t capacity;
    int copy; /* a memfd: content goes between buf and mappings by system calls, which fail where a touch would kill */
    _Atomic uint64_t since_ms; /* when it began what it does now; 0: nothing */
    _Atomic(const char *) doing;
    struct history *history; /* of the file it is at, or NULL */
    char path[512];
};

uint32_t load_below(struct actor *a, uint64_t n); /* 0 for n = 0 */
bool load_chance(struct actor *a, uint32_t percent);
bool load_ended(void);

/* Say what is done next, and to what: the path goes to a->path. */
void load_doing(struct actor *a, const char *what, const char *path);
/* A step of that, for the history of the file. */
void load_note(struct actor *a, const char *what, uint64_t from, uint64_t to);
/* A fault: the load ends, and says this. */
void load_fault(struct actor *a, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* A system call failed (errno). A fault, too, unless errors are forgiven. Returns false. */
bool load_error(struct actor *a, const char *call);

/* Read [at, at + n) and compare. False: it could not be read, or is wrong, which was said. */
bool load_read(struct actor *a, int fd, const struct content *c, uint64_t at, size_t n);
/* From the beginning to the end, in pieces of one size; the end must be where the file's is. */
bool load_read_all(struct actor *a, int fd, const struct content *c);
/* The same by a mapping. */
bool load_read_map(struct actor *a, int fd, const struct content *c, uint64_t at, size_t n);

/* The loads: `make` is called once, the others in each thread. */
int tree_make(struct actor *a);
void tree_read(struct actor *a);
int write_start(struct actor *a);
void write_run(struct actor *a);
void write_end(struct actor *a, uint32_t thread); /* looks at all files once more, each thread at its share */
