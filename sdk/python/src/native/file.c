/* SPDX-License-Identifier: Apache-2.0 */
/* File: an open file, and the reads that need no request. */
#include "native.h"

#define AT_HAND_MAX (16 << 20) /* bytes that are read without a look at signals */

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

void file_leave(struct file *f)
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
                                     {}};
static PyType_Slot file_slots[] = {{Py_tp_dealloc, file_free}, {Py_tp_methods, file_methods}, {}};
PyType_Spec file_spec = {"curvine._native.File", sizeof(struct file), 0, Py_TPFLAGS_DISALLOW_INSTANTIATION, file_slots};
