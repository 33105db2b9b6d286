/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A file of the "write" load. Whoever has its lock shared may read it by any descriptor; who has it alone may change
 * it.
 *
 * With load.forgive the mount may have ended under any call. Then a file is *troubled* (a descriptor of it is dead; its
 * content is as it was) or *unsure* (a change may have happened or not, or was not synced): who has it alone mends
 * that.
 */
#pragma once

#include <pthread.h>

#include "tests/stress/content.h"
#include "tests/stress/load.h"

#define NAME_SIZE 48

struct file {
    pthread_rwlock_t lock;
    struct content content;
    char names[2][NAME_SIZE]; /* below load.dir; empty: none. A file without names is not there */
    char maybe[NAME_SIZE];    /* a name it has if a call that failed happened nevertheless */
    int fd;                   /* kept open for reading and writing; -1: none */
    bool unsure;
    _Atomic bool troubled;
    _Atomic bool dirty; /* written by fd and not synced since */
    struct history history;
    uint64_t changed_ms; /* others may still believe what was before */
};

bool file_there(const struct file *f);
/* A name nobody used before, in any of the directories. */
void file_new_name(struct actor *a, char *ret);
/* The whole path of a name, in a->path. */
const char *file_path(struct actor *a, const char *name);

/* By one of its names. -1: an error, which was said. */
int file_open(struct actor *a, struct file *f, int flags);
/* The descriptor that stays open, opened if need be. */
int file_keep(struct actor *a, struct file *f);
bool file_close(struct actor *a, struct file *f);
/* What was written by that descriptor may be lost with the mount: make it safe before others look at the file by its
 * name. */
bool file_settle(struct actor *a, struct file *f);

/* Write one more version there. */
bool file_write(struct actor *a, struct file *f, int fd, uint64_t at, size_t n);

/* Find out what became of a file in trouble. False: not yet. */
bool file_mend(struct actor *a, struct file *f);
