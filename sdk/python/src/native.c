/* SPDX-License-Identifier: Apache-2.0 */
/*
 * curvine._native: libcurvine's handles, files, requests and queues as Python objects.
 *
 * Every request ends in a completion queue, so no thread of the library needs the interpreter lock, and a signal can end a wait.
 * Reads of what is at hand on this host need no request.
 * References keep memory in place: a request in flight holds itself, its buffer, its queue and its file; a file holds its handle.
 * A request and a queue belong to one thread at a time. What threads share is changed between LOCK() and UNLOCK().
 */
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
#define IDLE_QUEUES_MAX 64
#define TAKE_MAX        64
#define AT_HAND_MAX     (16 << 20) /* bytes that are read without a look at signals */

#define WITHOUT_LOCK(statement)                                                                                        \
    do {                                                                                                               \
        PyThreadState *saved_ = PyEval_SaveThread();                                                                   \
        statement;                                                                                                     \
        PyEval_RestoreThread(saved_);                                                                                  \
    } while (0)

/* No code between these waits, or calls Python. With an interpreter lock, that does their work. */
#ifdef Py_GIL_DISABLED
static PyMutex shared_lock;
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

static PyTypeObject *handle_type, *file_type, *queue_type, *request_type, *blank_type, *urls_type, *object_type;
static struct curvine_queue *idle_queues[IDLE_QUEUES_MAX];
static unsigned idle_count;

static void object_free(void *object)
{
    PyTypeObject *type = Py_TYPE((PyObject *)object);
    PyObject_Free(object);
    Py_DECREF(type);
}

static PyObject *decode_path(PyObject *path)
{
    return path ? PyUnicode_DecodeFSDefault(PyBytes_AsString(path)) : Py_NewRef(Py_None);
}

/* OSError chooses its subclass by the errno, but has none for an unreachable host. */
static PyObject *fail_with(int code, const char *text, size_t n)
{
    int number = curvine_errno(code);
    PyObject *type = number == EHOSTUNREACH || number == ENOTCONN ? PyExc_ConnectionError : PyExc_OSError;
    PyObject *error = PyObject_CallFunction(type, "iN", number, PyUnicode_DecodeFSDefaultAndSize(text, (Py_ssize_t)n));
    if (error)
        PyErr_SetObject((PyObject *)Py_TYPE(error), error);
    Py_XDECREF(error);
    return NULL;
}

static PyObject *fail(int code)
{
    const char *text = curvine_strerror(code);
    return fail_with(code, text, strlen(text));
}

/* ---- Handle ---- */

static bool parse_options(PyObject *args, struct curvine_options *o)
{
    return PyArg_ParseTuple(args, "zzIKKzz", &o->masters, &o->config, &o->timeout_ms, &o->memory_bytes, &o->features,
                            &o->key, &o->key_file);
}

static PyObject *handle_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct curvine_options o = {0};
    if (!parse_options(args, &o))
        return NULL;
    struct handle *h = (struct handle *)PyType_GenericAlloc(type, 0);
    if (!h)
        return NULL;
    int r;
    struct curvine *cv;
    WITHOUT_LOCK(r = curvine_queue_new(&h->releases) ?: curvine_open(&o, &cv));
    if (r < 0) {
        Py_DECREF(h);
        return fail(r);
    }
    h->cv = cv;
    return &h->base;
}

/* Frees the requests of finished releases. Returns false in a forked child. */
static bool collect_releases(struct handle *h, int timeout_ms)
{
    struct curvine_request *ended[TAKE_MAX];
    const int n = curvine_queue_take(h->releases, ended, TAKE_MAX, timeout_ms);
    for (int i = 0; i < n; i++, h->releasing--) {
        curvine_request_free(ended[i]);
        free(ended[i]);
    }
    return n >= 0 || n == -EINTR;
}

/* Keeps the interpreter lock. A thread that asks for it again while Python ends is killed, and in C++ that aborts. */
static void release_later(struct handle *h, struct curvine_file *file)
{
    struct curvine_request *q = collect_releases(h, 0) ? malloc(sizeof(*q)) : NULL;
    if (!q)
        return (void)curvine_file_close(file);
    *q = (struct curvine_request){.op = CURVINE_RELEASE, .file = file, .queue = h->releases};
    h->releasing++;
    curvine_submit(h->cv, q);
}

static void handle_close(struct handle *h)
{
    while (h->releasing && collect_releases(h, -1))
        continue;
    curvine_close(h->cv);
    curvine_queue_free(h->releases);
}

static void handle_free(struct handle *h)
{
    WITHOUT_LOCK(handle_close(h));
    object_free(h);
}

static PyObject *handle_counters(PyObject *self, PyObject *unused)
{
    struct curvine_counters c;
    int r;
    WITHOUT_LOCK(r = curvine_get_counters(((struct handle *)self)->cv, &c, sizeof(c)));
    if (r < 0)
        return fail(r);
    return Py_BuildValue("KKKKKKKK", c.read_bytes, c.written_bytes, c.missed_bytes, c.network_bytes, c.name_hits,
                         c.name_misses, c.master_requests, c.errors);
}

static PyMethodDef handle_methods[] = {{"counters", handle_counters, METH_NOARGS}, {0}};
static PyType_Slot handle_slots[] = {
    {Py_tp_new, handle_new}, {Py_tp_dealloc, handle_free}, {Py_tp_methods, handle_methods}, {0}};

/* ---- File ---- */

/* Only a file whose opener was interrupted is still open here. */
static void file_free(struct file *f)
{
    if (f->file)
        release_later(f->handle, f->file);
    Py_DECREF(f->handle);
    object_free(f);
}

/* Returns NULL if the file is closed. Otherwise call file_leave() afterwards. */
static struct curvine_file *file_use(struct file *f)
{
    LOCK();
    struct curvine_file *file = f->closes ? NULL : f->file;
    f->users += file != NULL;
    UNLOCK();
    return file;
}

static void file_leave(struct file *f)
{
    LOCK();
    struct curvine_file *file = --f->users == 0 && f->closes ? f->file : NULL;
    if (file)
        f->file = NULL;
    UNLOCK();
    if (file)
        release_later(f->handle, file);
}

/* For a file that was only read: its release has no error to report. */
static PyObject *file_close_later(PyObject *self, PyObject *unused)
{
    struct file *f = (struct file *)self;
    if (file_use(f)) {
        LOCK();
        f->closes = true;
        UNLOCK();
        file_leave(f);
    }
    return Py_NewRef(Py_None);
}

static PyObject *file_size(PyObject *self, PyObject *unused)
{
    struct curvine_file *file = file_use((struct file *)self);
    if (!file)
        return fail(-EBADF);
    const uint64_t size = curvine_file_size(file);
    file_leave((struct file *)self);
    return PyLong_FromUnsignedLongLong(size);
}

/* Negative: a request has to read it, and to explain an error. */
static int64_t read_at_hand(struct file *f, void *p, Py_ssize_t n, uint64_t offset)
{
    int64_t got = -EAGAIN;
    struct curvine_file *file = n <= AT_HAND_MAX ? file_use(f) : NULL;
    if (file) {
        WITHOUT_LOCK(got = curvine_pread_nowait(file, p, (size_t)n, offset));
        file_leave(f);
    }
    return got;
}

static PyObject *file_readinto_at_hand(PyObject *self, PyObject *args)
{
    Py_buffer view;
    unsigned long long offset;
    if (!PyArg_ParseTuple(args, "w*K", &view, &offset))
        return NULL;
    int64_t got = read_at_hand((struct file *)self, view.buf, view.len, offset);
    PyBuffer_Release(&view);
    return got < 0 ? Py_NewRef(Py_None) : PyLong_FromLongLong(got);
}

static PyObject *file_read_at_hand(PyObject *self, PyObject *args)
{
    Py_ssize_t n;
    unsigned long long offset;
    if (!PyArg_ParseTuple(args, "nK", &n, &offset))
        return NULL;
    if (n > AT_HAND_MAX)
        return Py_NewRef(Py_None);
    PyObject *bytes = PyBytes_FromStringAndSize(NULL, n);
    if (!bytes)
        return NULL;
    int64_t got = read_at_hand((struct file *)self, PyBytes_AsString(bytes), n, offset);
    if (got == n)
        return bytes;
    PyObject *fewer = got < 0 ? Py_NewRef(Py_None) : PyBytes_FromStringAndSize(PyBytes_AsString(bytes), got);
    Py_DECREF(bytes);
    return fewer;
}

static PyObject *file_extents(PyObject *self, PyObject *unused)
{
    struct file *f = (struct file *)self;
    struct curvine_file *file = file_use(f);
    const struct curvine_extent *e = NULL;
    int count;
    if (!file)
        return fail(-EBADF);
    WITHOUT_LOCK(count = curvine_extents(file, &e));
    PyObject *list = count < 0 ? fail(count) : PyList_New(count);
    for (int i = 0; list && i < count; i++, e++) {
        PyObject *item = Py_BuildValue("KKiK", (unsigned long long)e->offset, (unsigned long long)e->n, e->fd,
                                       (unsigned long long)e->fd_offset);
        if (!item || PyList_SetItem(list, i, item) < 0)
            Py_CLEAR(list);
    }
    file_leave(f);
    return list;
}

static PyMethodDef file_methods[] = {{"close_later", file_close_later, METH_NOARGS},
                                     {"extents", file_extents, METH_NOARGS},
                                     {"size", file_size, METH_NOARGS},
                                     {"readinto_at_hand", file_readinto_at_hand, METH_VARARGS},
                                     {"read_at_hand", file_read_at_hand, METH_VARARGS},
                                     {0}};
static PyType_Slot file_slots[] = {{Py_tp_dealloc, file_free}, {Py_tp_methods, file_methods}, {0}};

/* ---- Blank: the memory of a future bytes object, as a writable buffer ---- */

struct blank {
    PyObject base;
    PyObject *bytes;
};

static PyObject *blank_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    Py_ssize_t n;
    struct blank *b = PyArg_ParseTuple(args, "n", &n) ? (struct blank *)PyType_GenericAlloc(type, 0) : NULL;
    if (b && !(b->bytes = PyBytes_FromStringAndSize(NULL, n)))
        Py_CLEAR(b);
    return (PyObject *)b;
}

static void blank_free(struct blank *b)
{
    Py_XDECREF(b->bytes);
    object_free(b);
}

static int blank_buffer(struct blank *b, Py_buffer *view, int flags)
{
    return PyBuffer_FillInfo(view, &b->base, PyBytes_AsString(b->bytes), PyBytes_Size(b->bytes), 0, flags);
}

/* Nobody may write to the buffer afterwards. */
static PyObject *blank_filled(PyObject *self, PyObject *args)
{
    PyObject *bytes = ((struct blank *)self)->bytes;
    Py_ssize_t n;
    if (!PyArg_ParseTuple(args, "n", &n))
        return NULL;
    return n >= PyBytes_Size(bytes) ? Py_NewRef(bytes) : PyBytes_FromStringAndSize(PyBytes_AsString(bytes), n);
}

static PyMethodDef blank_methods[] = {{"filled", blank_filled, METH_VARARGS}, {0}};
static PyType_Slot blank_slots[] = {{Py_tp_new, blank_new},
                                    {Py_tp_dealloc, blank_free},
                                    {Py_bf_getbuffer, blank_buffer},
                                    {Py_tp_methods, blank_methods},
                                    {0}};

/* ---- drafts that the program has left open ---- */

/* Only the exit status tells whether the program has failed, and Python has ended by then. */
struct draft {
    struct curvine *cv;
    struct curvine_request publish; /* its file is NULL if the draft was given up */
    struct curvine_caller caller;
    pid_t pid;
    bool is_complete; /* no wrapper can still hold data */
};

static void publish_draft(int status, void *arg)
{
    static bool has_failed;
    struct draft *d = arg;
    if (!d) { /* this one runs last */
        if (has_failed) {
            fflush(NULL);
            _exit(1);
        }
        return;
    }
    if (d->pid != getpid() || !d->publish.file)
        return;
    struct curvine_file *file = d->publish.file;
    const char *why = status ? "the program has failed" : d->is_complete ? NULL : "a thread or a library still uses it";
    const int r = why ? 0 : curvine_run(d->cv, &d->publish);
    if (why || r < 0)
        fprintf(stderr, "curvine: %s was not closed, and is not saved: %s\n", d->publish.path,
                why ?: curvine_strerror(r));
    has_failed |= !status && (why || r < 0);
    (void)curvine_file_close(file);
}

/* ---- Request ---- */

/* Free ret->groups. */
static int find_caller(struct curvine_caller *ret)
{
    int n = getgroups(0, NULL);
    gid_t *groups = calloc((size_t)n + 1, sizeof(*groups));
    if (!groups)
        return -ENOMEM;
    n = getgroups(n + 1, groups);
    *ret = (struct curvine_caller){geteuid(), getegid(), (uint32_t)getpid(), (uint32_t)Py_MAX(n, 0), groups};
    return 0;
}

/* With CURVINE_WITH_TICKET, the buffer is the ticket. */
static bool set_content(struct request *r, PyObject *buffer)
{
    struct curvine_request *q = &r->q;
    const bool is_ticket = buffer && q->op == CURVINE_GET && q->flags & CURVINE_WITH_TICKET;
    if (is_ticket) {
        if (PyObject_GetBuffer(buffer, &r->view, PyBUF_WRITABLE) < 0)
            return false;
        q->value = (struct curvine_text){r->view.buf, (uint32_t)r->view.len};
    }
    if (buffer && !is_ticket) {
        if (PyObject_GetBuffer(buffer, &r->view, q->op == CURVINE_WRITE ? PyBUF_SIMPLE : PyBUF_WRITABLE) < 0)
            return false;
        uint32_t n = (uint32_t)Py_MIN(r->view.len, INT32_MAX);
        if (q->op == CURVINE_WRITE) {
            q->value = (struct curvine_text){r->view.buf, n};
        } else {
            q->buffer = r->view.buf;
            q->length = n;
        }
    } else if (q->op == CURVINE_READ || q->op == CURVINE_GET) {
        if (!(r->bytes = PyBytes_FromStringAndSize(NULL, q->length)))
            return false;
        q->buffer = PyBytes_AsString(r->bytes);
    }
    return true;
}

static PyObject *request_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    static char *names[] = {"handle",     "op",     "path",  "path2",       "name",  "file",   "buffer",
                            "flags",      "mode",   "umask", "max",         "valid", "length", "size",
                            "path_flags", "offset", "inode", "shared_name", "paths", NULL};
    struct request *r = (struct request *)PyType_GenericAlloc(type, 0);
    if (!r)
        return NULL;
    struct curvine_request *q = &r->q;
    PyObject *handle, *file = NULL, *buffer = NULL;
    if (!PyArg_ParseTupleAndKeywords(args, keywords, "O!I|O&$O&O&O!OIIIIIIKKKKw*y*", names, handle_type, &handle,
                                     &q->op, PyUnicode_FSConverter, &r->path, PyUnicode_FSConverter, &r->path2,
                                     PyUnicode_FSConverter, &r->name, file_type, &file, &buffer, &q->flags, &q->mode,
                                     &q->umask, &q->max, &q->valid, &q->length, &q->size, &q->path_flags, &q->offset,
                                     &q->inode, &r->shared_name, &r->paths) ||
        !set_content(r, buffer)) {
        Py_DECREF(r);
        return NULL;
    }
    r->handle = (struct handle *)Py_NewRef(handle);
    r->file = (struct file *)Py_XNewRef(file);
    q->user = r;
    q->path = r->path ? PyBytes_AsString(r->path) : NULL;
    q->path2 = r->path2 ? PyBytes_AsString(r->path2) : r->paths.buf;
    q->name = (struct curvine_text){r->shared_name.buf, (uint32_t)r->shared_name.len};
    if (r->name)
        q->name = (struct curvine_text){PyBytes_AsString(r->name), (uint32_t)PyBytes_Size(r->name)};
    if (q->op != CURVINE_READ && q->op != CURVINE_WRITE && find_caller(&r->caller) < 0) {
        Py_DECREF(r);
        return PyErr_NoMemory();
    }
    q->caller = r->caller.groups ? &r->caller : NULL;
    return &r->base;
}

static void request_free(struct request *r)
{
    curvine_request_free(&r->q);
    PyBuffer_Release(&r->view);
    PyBuffer_Release(&r->shared_name);
    PyBuffer_Release(&r->paths);
    free((void *)r->caller.groups);
    Py_XDECREF(r->path);
    Py_XDECREF(r->path2);
    Py_XDECREF(r->name);
    Py_XDECREF(r->bytes);
    Py_XDECREF((PyObject *)r->file);
    Py_XDECREF((PyObject *)r->handle);
    object_free(r);
}

static int request_start(struct request *r, struct curvine_queue *queue)
{
    struct file *f = r->file;
    int fd = curvine_queue_fd(queue);
    if (fd < 0)
        return fd;
    if (r->state != REQUEST_NEW)
        return -EALREADY;
    if (f) {
        const bool releases = r->q.op == CURVINE_RELEASE;
        LOCK();
        const int refusal = !f->file || f->closes ? -EBADF : releases && f->users ? -EBUSY : 0;
        if (!refusal) {
            r->q.file = f->file;
            f->users++;
        }
        if (!refusal && releases)
            f->file = NULL;
        UNLOCK();
        if (refusal)
            return refusal;
        if (releases && f->draft)
            f->draft->publish.file = NULL;
    }
    r->state = REQUEST_IN_FLIGHT;
    r->q.queue = queue;
    WITHOUT_LOCK(curvine_submit(r->handle->cv, &r->q));
    return 0;
}

static void request_ended(struct request *r)
{
    r->state = REQUEST_ENDED;
    PyBuffer_Release(&r->view);
    if (r->file) {
        file_leave(r->file);
    } else if (r->q.result >= 0 && (r->q.op == CURVINE_OPEN || r->q.op == CURVINE_CREATE)) {
        if ((r->file = (struct file *)PyType_GenericAlloc(file_type, 0))) {
            r->file->handle = (struct handle *)Py_NewRef((PyObject *)r->handle);
            r->file->file = r->q.file;
        } else {
            PyErr_Clear();
            WITHOUT_LOCK(curvine_file_close(r->q.file));
            r->q.result = -ENOMEM;
        }
    }
}

static int borrow_queue(struct curvine_queue **ret)
{
    do {
        LOCK();
        *ret = idle_count ? idle_queues[--idle_count] : NULL;
        UNLOCK();
    } while (*ret && curvine_queue_fd(*ret) < 0); /* it is the parent's */
    return *ret ? 0 : curvine_queue_new(ret);
}

static void return_queue(struct curvine_queue *queue)
{
    LOCK();
    const bool is_kept = idle_count < IDLE_QUEUES_MAX;
    if (is_kept)
        idle_queues[idle_count++] = queue;
    UNLOCK();
    if (!is_kept)
        curvine_queue_free(queue);
}

/* If a signal handler raises, cancel the request and wait on: the library must be done with the caller's buffer. */
static PyObject *request_run(PyObject *self, PyObject *unused)
{
    struct request *r = (struct request *)self;
    struct curvine_queue *queue;
    struct curvine_request *ended;
    bool interrupted = false;
    int n = borrow_queue(&queue);
    if (n < 0)
        return fail(n);
    n = request_start(r, queue);
    while (n == 0 || n == -EINTR) {
        WITHOUT_LOCK(n = curvine_queue_take(queue, &ended, 1, SIGNAL_CHECK_MS));
        if (n <= 0 && !interrupted && PyErr_CheckSignals() < 0) {
            interrupted = true;
            WITHOUT_LOCK(curvine_cancel(r->handle->cv, &r->q));
        }
    }
    if (n < 0 && r->state == REQUEST_IN_FLIGHT) { /* poll failed, or a signal handler forked: leak what may be in use */
        Py_INCREF(self);
    } else {
        return_queue(queue);
        if (n > 0)
            request_ended(r);
    }
    return interrupted ? NULL : n < 0 ? fail(n) : Py_NewRef(Py_None);
}

/* Runs a PUBLISH if the process ends with status 0, after set_complete(True). The request and `owner` are never freed, so no destructor closes the file. */
static PyObject *request_run_at_exit(PyObject *self, PyObject *owner)
{
    static atomic_flag has_last = ATOMIC_FLAG_INIT;
    struct request *r = (struct request *)self;
    if (r->q.op != CURVINE_PUBLISH || !r->q.path || !r->file || !r->file->file)
        return fail(-EINVAL);
    struct draft *d = malloc(sizeof(*d));
    char *path = strdup(r->q.path);
    if (!d || !path || (!atomic_flag_test_and_set(&has_last) && on_exit(publish_draft, NULL)) ||
        on_exit(publish_draft, d)) {
        free(d);
        free(path);
        return PyErr_NoMemory();
    }
    *d = (struct draft){r->handle->cv, r->q, r->caller, getpid()};
    d->publish.file = r->file->file;
    d->publish.path = path;
    d->publish.caller = &d->caller;
    r->file->draft = d;
    Py_INCREF(self);
    Py_INCREF(owner);
    return Py_NewRef(Py_None);
}

static PyObject *request_set_complete(PyObject *self, PyObject *is_complete)
{
    const struct file *f = ((struct request *)self)->file;
    if (f && f->draft)
        f->draft->is_complete = is_complete == Py_True;
    return Py_NewRef(Py_None);
}

/* Only the thread of the request's queue may call it. */
static PyObject *request_cancel(PyObject *self, PyObject *unused)
{
    struct request *r = (struct request *)self;
    if (r->queue)
        curvine_cancel(r->handle->cv, &r->q);
    return Py_NewRef(Py_None);
}

static bool succeeded(const struct request *r)
{
    int result = r->state == REQUEST_ENDED ? r->q.result : -EINPROGRESS;
    if (result < 0 && r->state == REQUEST_ENDED && r->q.data.n)
        fail_with(result, r->q.data.p, r->q.data.n);
    else if (result < 0)
        fail(result);
    return result >= 0;
}

static PyObject *request_result(PyObject *self, PyObject *unused)
{
    struct request *r = (struct request *)self;
    return succeeded(r) ? PyLong_FromLong(r->q.result) : NULL;
}

static PyObject *request_data(PyObject *self, PyObject *unused)
{
    struct request *r = (struct request *)self;
    if (!succeeded(r))
        return NULL;
    if (r->q.op == CURVINE_READLINK)
        return PyBytes_FromStringAndSize(r->q.data.p, r->q.data.n);
    if (r->bytes && (uint32_t)r->q.result == r->q.length)
        return Py_NewRef(r->bytes);
    return PyBytes_FromStringAndSize(r->q.buffer, r->bytes ? r->q.result : 0);
}

static PyObject *attr_tuple(const struct curvine_attr *a)
{
    return Py_BuildValue("KKIIIKLL", a->inode, a->size, a->mode, a->uid, a->gid, a->version, (long long)a->mtime_ns,
                         (long long)a->btime_ns);
}

static PyObject *request_attr(PyObject *self, PyObject *unused)
{
    struct request *r = (struct request *)self;
    return succeeded(r) ? attr_tuple(&r->q.attr) : NULL;
}

static PyObject *request_page(PyObject *self, PyObject *unused)
{
    struct request *r = (struct request *)self;
    PyObject *list = succeeded(r) ? PyList_New(r->q.entry_count) : NULL;
    for (uint32_t i = 0; list && i < r->q.entry_count; i++) {
        const struct curvine_dirent *e = &r->q.entries[i];
        PyObject *name = PyUnicode_DecodeFSDefaultAndSize(e->name.p, e->name.n);
        PyObject *entry = name ? Py_BuildValue("NN", name, attr_tuple(&e->attr)) : NULL;
        if (!entry || PyList_SetItem(list, i, entry) < 0)
            Py_CLEAR(list);
    }
    return list ? Py_BuildValue("NO", list, r->q.end ? Py_True : Py_False) : NULL;
}

static PyObject *request_path(PyObject *self, void *unused)
{
    return decode_path(((struct request *)self)->path);
}

static PyMethodDef request_methods[] = {{"run", request_run, METH_NOARGS},
                                        {"set_complete", request_set_complete, METH_O},
                                        {"run_at_exit", request_run_at_exit, METH_O},
                                        {"cancel", request_cancel, METH_NOARGS},
                                        {"result", request_result, METH_NOARGS},
                                        {"data", request_data, METH_NOARGS},
                                        {"attr", request_attr, METH_NOARGS},
                                        {"page", request_page, METH_NOARGS},
                                        {0}};
static PyMemberDef request_members[] = {{"file", T_OBJECT_EX, offsetof(struct request, file), READONLY}, {0}};
static PyGetSetDef request_getters[] = {{"path", request_path}, {0}};
static PyType_Slot request_slots[] = {{Py_tp_new, request_new},         {Py_tp_dealloc, request_free},
                                      {Py_tp_methods, request_methods}, {Py_tp_members, request_members},
                                      {Py_tp_getset, request_getters},  {0}};

/* ---- Queue: for one thread ---- */

static PyObject *queue_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct queue *queue = (struct queue *)PyType_GenericAlloc(type, 0);
    int r = queue ? curvine_queue_new(&queue->queue) : 0;
    if (r < 0) {
        Py_DECREF(queue);
        return fail(r);
    }
    return (PyObject *)queue;
}

static void queue_free(struct queue *queue)
{
    curvine_queue_free(queue->queue);
    object_free(queue);
}

static PyObject *queue_fileno(PyObject *self, PyObject *unused)
{
    int fd = curvine_queue_fd(((struct queue *)self)->queue);
    return fd < 0 ? fail(fd) : PyLong_FromLong(fd);
}

static PyObject *queue_submit(PyObject *self, PyObject *args)
{
    struct request *r;
    if (!PyArg_ParseTuple(args, "O!", request_type, &r))
        return NULL;
    int result = request_start(r, ((struct queue *)self)->queue);
    if (result < 0)
        return fail(result);
    Py_INCREF((PyObject *)r);
    r->queue = (struct queue *)Py_NewRef(self);
    return Py_NewRef(Py_None);
}

static PyObject *queue_take(PyObject *self, PyObject *wait)
{
    struct curvine_request *ended[TAKE_MAX];
    int n, timeout_ms = wait == Py_True ? SIGNAL_CHECK_MS : 0;
    WITHOUT_LOCK(n = curvine_queue_take(((struct queue *)self)->queue, ended, TAKE_MAX, timeout_ms));
    if (n < 0 && n != -EINTR)
        return fail(n);
    PyObject *list = PyList_New(Py_MAX(n, 0));
    for (int i = 0; i < n; i++) {
        struct request *r = ended[i]->user;
        r->queue = NULL;
        Py_DECREF(self);
        request_ended(r);
        if (list)
            PyList_SetItem(list, i, &r->base);
        else
            Py_DECREF(r);
    }
    return list;
}

static PyMethodDef queue_methods[] = {
    {"fileno", queue_fileno, METH_NOARGS}, {"submit", queue_submit, METH_VARARGS}, {"take", queue_take, METH_O}, {0}};
static PyType_Slot queue_slots[] = {
    {Py_tp_new, queue_new}, {Py_tp_dealloc, queue_free}, {Py_tp_methods, queue_methods}, {0}};

/* ---- Urls and Object. Their calls wait in the library, where no signal ends them. ---- */

struct urls {
    PyObject base;
    struct curvine_urls *urls;
};

struct object {
    PyObject base;
    PyObject *urls;
    Py_buffer ticket;
    struct curvine_object *object;
};

static PyObject *urls_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct curvine_options o = {0};
    struct urls *u = parse_options(args, &o) ? (struct urls *)PyType_GenericAlloc(type, 0) : NULL;
    int r = u ? curvine_urls_open(&o, sizeof(o), NULL, &u->urls) : 0;
    if (r == 0)
        return (PyObject *)u;
    Py_DECREF(u);
    return fail(r);
}

static void urls_free(struct urls *u)
{
    WITHOUT_LOCK(curvine_urls_close(u->urls));
    object_free(u);
}

static PyObject *urls_route(PyObject *self, PyObject *args)
{
    struct curvine_place place;
    const char *url, *endpoint = NULL;
    int r;
    if (!PyArg_ParseTuple(args, "s|s", &url, &endpoint))
        return NULL;
    WITHOUT_LOCK(r = curvine_urls_route_at(((struct urls *)self)->urls, endpoint, url, &place));
    return r < 0 ? fail(r) : Py_BuildValue("is", r, r == CURVINE_ROUTE_STORE ? "" : place.path);
}

static PyObject *urls_below(PyObject *self, PyObject *args)
{
    const char *url, *endpoint = NULL;
    char *names = NULL;
    if (!PyArg_ParseTuple(args, "s|s", &url, &endpoint))
        return NULL;
    const int r = curvine_urls_below_at(((struct urls *)self)->urls, endpoint, url, &names);
    PyObject *text = r < 0 ? fail(r) : PyUnicode_DecodeFSDefault(names);
    free(names);
    return text;
}

static PyObject *urls_open(PyObject *self, PyObject *args)
{
    struct curvine_identity id;
    struct curvine_caller caller = {0};
    const char *path;
    struct object *o = (struct object *)PyType_GenericAlloc(object_type, 0);
    if (!o)
        return NULL;
    o->urls = Py_NewRef(self);
    if (!PyArg_ParseTuple(args, "ssKK|w*", &path, &id.tags, &id.size, &id.mtime_ns, &o->ticket)) {
        Py_DECREF(o);
        return NULL;
    }
    id.ticket = o->ticket.len == sizeof(*id.ticket) ? o->ticket.buf : NULL;
    int r = find_caller(&caller) ?: curvine_object_open(((struct urls *)self)->urls, &caller, path, &id, &o->object);
    free((void *)caller.groups);
    if (r == 0)
        return &o->base;
    Py_DECREF(o);
    return fail(r);
}

/* The paths end with a zero byte each, and there is one for each sample. */
static PyObject *urls_fill_tickets(PyObject *self, PyObject *args)
{
    struct curvine_caller caller = {0};
    Py_buffer paths, samples, tickets;
    if (!PyArg_ParseTuple(args, "y*w*w*", &paths, &samples, &tickets))
        return NULL;
    int r = find_caller(&caller);
    if (r == 0)
        WITHOUT_LOCK(r = curvine_urls_fill_tickets(((struct urls *)self)->urls, &caller, paths.buf, samples.buf,
                                                   (uint32_t)((size_t)samples.len / sizeof(struct curvine_sample)),
                                                   tickets.buf, (size_t)tickets.len / sizeof(struct curvine_ticket)));
    free((void *)caller.groups);
    PyBuffer_Release(&paths);
    PyBuffer_Release(&samples);
    PyBuffer_Release(&tickets);
    return r < 0 ? fail(r) : Py_NewRef(Py_None);
}

static PyObject *urls_counters(PyObject *self, PyObject *unused)
{
    struct curvine_url_counters c;
    int r;
    WITHOUT_LOCK(r = curvine_urls_get_counters(((struct urls *)self)->urls, &c, sizeof(c)));
    return r < 0 ? fail(r)
                 : Py_BuildValue("KKKKK", c.read_bytes, c.missed_bytes, c.master_requests, c.fallbacks, c.mismatches);
}

static void object_close(struct object *o)
{
    curvine_object_close(o->object);
    PyBuffer_Release(&o->ticket);
    Py_DECREF(o->urls);
    object_free(o);
}

/* The range lies within the object. */
static PyObject *object_read(PyObject *self, PyObject *args)
{
    unsigned long long offset;
    Py_ssize_t n;
    int64_t got;
    PyObject *bytes = PyArg_ParseTuple(args, "Kn", &offset, &n) ? PyBytes_FromStringAndSize(NULL, n) : NULL;
    if (!bytes)
        return NULL;
    char *p = PyBytes_AsString(bytes);
    WITHOUT_LOCK(got = curvine_object_pread(((struct object *)self)->object, p, (size_t)n, offset));
    if (got == n)
        return bytes;
    Py_DECREF(bytes);
    return got == -EREMOTE ? Py_NewRef(Py_None) : fail(got < 0 ? (int)got : -EINVAL);
}

static PyMethodDef urls_methods[] = {
    {"route", urls_route, METH_VARARGS},      {"below", urls_below, METH_VARARGS},
    {"open", urls_open, METH_VARARGS},        {"fill_tickets", urls_fill_tickets, METH_VARARGS},
    {"counters", urls_counters, METH_NOARGS}, {0}};
static PyType_Slot urls_slots[] = {
    {Py_tp_new, urls_new}, {Py_tp_dealloc, urls_free}, {Py_tp_methods, urls_methods}, {0}};
static PyMethodDef object_methods[] = {{"read", object_read, METH_VARARGS}, {0}};
static PyType_Slot object_slots[] = {{Py_tp_dealloc, object_close}, {Py_tp_methods, object_methods}, {0}};

/* ---- the module ---- */

static struct {
    PyTypeObject **type;
    PyType_Spec spec;
} types[] = {
    {&handle_type, {"curvine._native.Handle", sizeof(struct handle), 0, 0, handle_slots}},
    {&file_type, {"curvine._native.File", sizeof(struct file), 0, Py_TPFLAGS_DISALLOW_INSTANTIATION, file_slots}},
    {&urls_type, {"curvine._native.Urls", sizeof(struct urls), 0, 0, urls_slots}},
    {&object_type,
     {"curvine._native.Object", sizeof(struct object), 0, Py_TPFLAGS_DISALLOW_INSTANTIATION, object_slots}},
    {&blank_type, {"curvine._native.Blank", sizeof(struct blank), 0, 0, blank_slots}},
    {&queue_type, {"curvine._native.Queue", sizeof(struct queue), 0, 0, queue_slots}},
    {&request_type, {"curvine._native.Request", sizeof(struct request), 0, 0, request_slots}},
};

#define NAMED(name) #name, CURVINE_##name
static const struct {
    const char *name;
    long value;
} constants[] = {
    {NAMED(GETATTR)},     {NAMED(SETATTR)},     {NAMED(MKDIR)},        {NAMED(UNLINK)},       {NAMED(RMDIR)},
    {NAMED(RENAME)},      {NAMED(READDIR)},     {NAMED(CREATE)},       {NAMED(OPEN)},         {NAMED(RELEASE)},
    {NAMED(READ)},        {NAMED(WRITE)},       {NAMED(FSYNC)},        {NAMED(GET)},          {NAMED(PUBLISH)},
    {NAMED(KEEP_RIGHTS)}, {NAMED(PREFIXES)},    {NAMED(FOLLOW)},       {NAMED(PARENTS)},      {NAMED(UNNAMED)},
    {NAMED(ALWAYS)},      {NAMED(IF_ABSENT)},   {NAMED(SET_SIZE)},     {NAMED(CACHE_NAMES)},  {NAMED(GATHER_WRITES)},
    {NAMED(NO_TRASH)},    {NAMED(ONE_STATE)},   {NAMED(REMOVE_BELOW)}, {NAMED(REMOVE_CHECK)}, {NAMED(WITH_TICKET)},
    {NAMED(KEEP_SMALL)},  {NAMED(TICKET_ONLY)}, {NAMED(FILL_TICKETS)}, {NAMED(MOUNT_PATHS)},  {NAMED(GUARD_TOP)},
    {NAMED(READLINK)},
};

static PyObject *mount_path(PyObject *self, PyObject *given)
{
    char out[PATH_MAX];
    PyObject *path;
    if (!PyUnicode_FSConverter(given, &path))
        return NULL;
    const int r = curvine_mount_path(PyBytes_AsString(path), out, sizeof(out));
    Py_DECREF(path);
    return r < 0 ? fail(r) : r ? PyUnicode_DecodeFSDefault(out) : Py_NewRef(Py_None);
}

/* Some builds of Python lack os.memfd_create(). */
static PyObject *memory_file(PyObject *self, PyObject *unused)
{
    const int fd = memfd_create("curvine-datasets", MFD_CLOEXEC);
    return fd < 0 ? fail(-errno) : PyLong_FromLong(fd);
}

static PyMethodDef functions[] = {{"memory_file", memory_file, METH_NOARGS}, {"mount_path", mount_path, METH_O}, {0}};
static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "curvine._native", .m_size = -1,
                                 .m_methods = functions};

PyMODINIT_FUNC PyInit__native(void)
{
    PyObject *module = PyModule_Create(&definition);
    bool ok = module && PyModule_AddStringConstant(module, "VERSION", curvine_version()) == 0;
#ifdef Py_GIL_DISABLED
    ok = ok && PyUnstable_Module_SetGIL(module, Py_MOD_GIL_NOT_USED) == 0;
#endif
    for (size_t i = 0; ok && i < sizeof(types) / sizeof(*types); i++) {
        *types[i].type = (PyTypeObject *)PyType_FromSpec(&types[i].spec);
        ok = *types[i].type && PyModule_AddType(module, *types[i].type) == 0;
    }
    for (size_t i = 0; ok && i < sizeof(constants) / sizeof(*constants); i++)
        ok = PyModule_AddIntConstant(module, constants[i].name, constants[i].value) == 0;
    if (!ok)
        Py_CLEAR(module);
    return module;
}
