/* SPDX-License-Identifier: Apache-2.0 */
/* What all types use: errors, and the caller's identity. */
#include "native.h"

#ifdef Py_GIL_DISABLED
PyMutex shared_lock;
#endif
PyTypeObject *handle_type, *file_type, *queue_type, *request_type, *blank_type, *urls_type, *object_type;

void object_free(void *object)
{
    PyTypeObject *type = Py_TYPE((PyObject *)object);
    PyObject_Free(object);
    Py_DECREF(type);
}

/* OSError chooses its subclass by the errno, but has none for an unreachable host. */
PyObject *fail_with(int code, const char *text, size_t n)
{
    int number = curvine_errno(code);
    PyObject *type = number == EHOSTUNREACH || number == ENOTCONN ? PyExc_ConnectionError : PyExc_OSError;
    PyObject *error = PyObject_CallFunction(type, "iN", number, PyUnicode_DecodeFSDefaultAndSize(text, (Py_ssize_t)n));
    if (error)
        PyErr_SetObject((PyObject *)Py_TYPE(error), error);
    Py_XDECREF(error);
    return NULL;
}

PyObject *fail(int code)
{
    const char *text = curvine_strerror(code);
    return fail_with(code, text, strlen(text));
}

/* Free ret->groups. */
int find_caller(struct curvine_caller *ret)
{
    int n = getgroups(0, NULL);
    gid_t *groups = calloc((size_t)n + 1, sizeof(*groups));
    if (!groups)
        return -ENOMEM;
    n = getgroups(n + 1, groups);
    *ret = (struct curvine_caller){geteuid(), getegid(), (uint32_t)getpid(), (uint32_t)Py_MAX(n, 0), groups};
    return 0;
}
