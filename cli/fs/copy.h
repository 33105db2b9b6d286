/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies files between this host and the namespace, or within it. Threads with one buffer each copy several files at
 * once, and large ones in several parts. A file is written under another name (".NAME.cv-XXXX") and renamed when it is
 * complete. Holes stay holes. An interrupt (SIGINT, SIGTERM) ends the copying and removes unfinished files.
 */
#pragma once

#include <stdbool.h>
#include <sys/stat.h>

#include "cli/progress/progress.h"
#include "client/curvine.h"

/* The default numbers of threads. Copies into the namespace use more, because each file waits for a sync of the
 * journal, and many files can share one sync. */
#define COPY_THREADS_IN  32
#define COPY_THREADS_OUT 8
#define COPY_PART        (16u << 20) /* the part of a large file that one thread copies */
#define COPY_BUFFER      (1u << 20)

enum copy_place { COPY_HERE, COPY_CLUSTER };

/* A source or target: a path of this host or of the namespace ("/data/x"). */
struct copy_end {
    enum copy_place place;
    const char *path;
};

struct copier;

/* Creates a copier. With `sync`, each file is on disk before it counts as done. Failures go to progress. Errors:
 * -ENOMEM; -EAGAIN without threads. */
int copier_new(struct curvine *cv, struct progress *progress, unsigned threads, bool sync, struct copier **ret);

/* Queues the copy of one regular file with its permissions and time, and waits while many are pending. The paths are
 * copied. Only one thread may call it. Errors: -ENOMEM; -ECANCELED after an interrupt. */
int copier_file(struct copier *c, struct copy_end from, struct copy_end to, uint64_t size, uint32_t mode,
                uint64_t mtime_ns);

/* Waits for all files, and frees the copier. Returns -ECANCELED after an interrupt. */
int copier_end(struct copier *c);

/* Copies a stream into a new file of the namespace. Errors: errno; those of writing. */
int copy_stream(struct curvine *cv, int fd, const char *to, uint32_t mode, bool sync, struct progress *progress);
