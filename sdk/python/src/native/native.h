/* SPDX-License-Identifier: Apache-2.0 */
/*
 * curvine._native: libcurvine's handles, files, requests and queues as Python objects.
 *
 * Every request ends in a completion queue, so no thread of the library needs the interpreter lock, and a signal can
 * end a wait. Reads of what is at hand on this host need no request.
 * References keep memory in place: a request in flight holds itself, its buffer, its queue and its file; a file holds
 * its handle. A request and a queue belong to one thread at a time. What threads share is changed between LOCK() and
 * UNLOCK().
 *
 * Each file calls those below it:
 *
 *      module.c     the module, with its types, constants and functions
 *      urls.c       Urls and Object: reads by the URLs of stores
 *      blank.c      Blank: a bytes object that is still to be filled
 *      queue.c      Queue: many requests in flight
 *      request.c    Request
 *      draft.c      publishes the files that are open at exit
 *      file.c       File
 *      handle.c     Handle: a session
 *      common.c     errors, and the caller's identity
 */
#pragma once

#include <patchlevel.h>
#include <pyconfig.h>
/* Of the stable ABI of 3.11 we use only buffers. Python 3.10 has the same ones, but its limited headers hide them.
 * We avoid Py_RETURN_NONE: with the headers of 3.12 it takes no reference, which 3.10 and 3.11 need. */
#if PY_VERSION_HEX >= 0x030b0000 && !defined(Py_GIL_DISABLED)
#define Py_LIMITED_API 0x030b0000
#endif
#define PY_SSIZE_T_CLEAN
#include <Python.h>

#include <curvine_urls.h>
#include <errno.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <structmember.h>
#include <sys/mman.h>
#include <unistd.h>

#define SIGNAL_CHECK_MS 100 /* a signal may go to another thread, or come just before the wait */
#define TAKE_MAX        64

#define WITHOUT_LOCK(statement)                                                                                        \
    do {                                                                                                               \
        PyThreadState *saved_ = PyEval_SaveThread();                                                                   \
        statement;                                                                                                     \
        PyEval_RestoreThread(saved_);                                                                                  \
    } while (0)

/* No code between these waits, or calls Python. With an interpreter lock, that does their work. */
#ifdef Py_GIL_DISABLED
extern PyMutex shared_lock;
#define LOCK()   PyMutex_Lock(&shared_lock)
#define UNLOCK() PyMutex_Unlock(&shared_lock)
#else
#define LOCK()   (void)0
#define UNLOCK() (void)0
#endif

struct handle {
    PyObject base;
    struct curvine *cv;
    struct curvine_queue *releases; /* of files that close in the background */
    _Atomic unsigned releasing;
};

struct file {
    PyObject base;
    struct handle *handle;
    struct curvine_file *file; /* NULL once it is released */
    unsigned users;            /* requests in flight, and calls that use the file */
    bool closes;               /* the last user releases it */
    struct draft *draft;       /* set if it is published at exit */
};

struct queue {
    PyObject base;
    struct curvine_queue *queue;
};

enum state { REQUEST_NEW, REQUEST_IN_FLIGHT, REQUEST_ENDED };

struct request {
    PyObject base;
    enum state state;
    struct handle *handle;
    struct file *file;   /* that it works on, or has opened */
    struct queue *queue; /* while in flight, unless run() waits for it */
    PyObject *path, *path2, *name;
    PyObject *bytes;                    /* what a read without a buffer fills */
    Py_buffer view, shared_name, paths; /* name and path2, if the library uses them in place */
    struct curvine_caller caller;
    struct curvine_request q;
};

extern PyType_Spec handle_spec, file_spec, queue_spec, request_spec, blank_spec, urls_spec, object_spec;

/* ---- request.c ---- */
int request_start(struct request *r, struct curvine_queue *queue);
void request_ended(struct request *r);

/* ---- draft.c ---- */
PyObject *request_run_at_exit(PyObject *self, PyObject *owner);
PyObject *request_set_complete(PyObject *self, PyObject *is_complete);
void draft_give_up(struct draft *d);

/* ---- file.c ---- */
void file_leave(struct file *f);

/* ---- handle.c ---- */
bool parse_options(PyObject *args, struct curvine_options *o);
void release_later(struct handle *h, struct curvine_file *file);

/* ---- common.c ---- */
extern PyTypeObject *handle_type, *file_type, *queue_type, *request_type, *blank_type, *urls_type, *object_type;
void object_free(void *object);
PyObject *fail_with(int code, const char *text, size_t n);
PyObject *fail(int code);
int find_caller(struct curvine_caller *ret);
