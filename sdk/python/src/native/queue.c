/* SPDX-License-Identifier: Apache-2.0 */
/* Queue: the completion queue of one thread. */
#include "native.h"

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
    {"fileno", queue_fileno, METH_NOARGS}, {"submit", queue_submit, METH_VARARGS}, {"take", queue_take, METH_O}, {}};
static PyType_Slot queue_slots[] = {
    {Py_tp_new, queue_new}, {Py_tp_dealloc, queue_free}, {Py_tp_methods, queue_methods}, {}};
PyType_Spec queue_spec = {"curvine._native.Queue", sizeof(struct queue), 0, 0, queue_slots};
