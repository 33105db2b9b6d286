/* SPDX-License-Identifier: Apache-2.0 */
/* Blank: the memory of a future bytes object, as a writable buffer. */
#include "native.h"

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

static PyMethodDef blank_methods[] = {{"filled", blank_filled, METH_VARARGS}, {}};
static PyType_Slot blank_slots[] = {{Py_tp_new, blank_new},
                                    {Py_tp_dealloc, blank_free},
                                    {Py_bf_getbuffer, blank_buffer},
                                    {Py_tp_methods, blank_methods},
                                    {}};
PyType_Spec blank_spec = {"curvine._native.Blank", sizeof(struct blank), 0, 0, blank_slots};
