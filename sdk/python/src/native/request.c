/* SPDX-License-Identifier: Apache-2.0 */
/* Request: one operation of the library, with its arguments and results. */
#include "native.h"

#define IDLE_QUEUES_MAX 64

static struct curvine_queue *idle_queues[IDLE_QUEUES_MAX];
static unsigned idle_count;

static PyObject *decode_path(PyObject *path)
{
    return path ? PyUnicode_DecodeFSDefault(PyBytes_AsString(path)) : Py_NewRef(Py_None);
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

int request_start(struct request *r, struct curvine_queue *queue)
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
            draft_give_up(f->draft);
    }
    r->state = REQUEST_IN_FLIGHT;
    r->q.queue = queue;
    WITHOUT_LOCK(curvine_submit(r->handle->cv, &r->q));
    return 0;
}

void request_ended(struct request *r)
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
    return Py_BuildValue("KKIIIKLLI", a->inode, a->size, a->mode, a->uid, a->gid, a->version, (long long)a->mtime_ns,
                         (long long)a->btime_ns, a->flags);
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
                                        {}};
static PyMemberDef request_members[] = {{"file", T_OBJECT_EX, offsetof(struct request, file), READONLY}, {}};
static PyGetSetDef request_getters[] = {{"path", request_path}, {}};
static PyType_Slot request_slots[] = {{Py_tp_new, request_new},         {Py_tp_dealloc, request_free},
                                      {Py_tp_methods, request_methods}, {Py_tp_members, request_members},
                                      {Py_tp_getset, request_getters},  {}};
PyType_Spec request_spec = {"curvine._native.Request", sizeof(struct request), 0, 0, request_slots};
