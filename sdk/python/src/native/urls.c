/* SPDX-License-Identifier: Apache-2.0 */
/* Urls and Object. Their calls wait in the library, where no signal ends them. */
#include "native.h"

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
    struct curvine_options o = {};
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
    struct curvine_caller caller = {};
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
    struct curvine_caller caller = {};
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
    {"counters", urls_counters, METH_NOARGS}, {}};
static PyType_Slot urls_slots[] = {
    {Py_tp_new, urls_new}, {Py_tp_dealloc, urls_free}, {Py_tp_methods, urls_methods}, {}};
static PyMethodDef object_methods[] = {{"read", object_read, METH_VARARGS}, {}};
static PyType_Slot object_slots[] = {{Py_tp_dealloc, object_close}, {Py_tp_methods, object_methods}, {}};
PyType_Spec urls_spec = {"curvine._native.Urls", sizeof(struct urls), 0, 0, urls_slots};
PyType_Spec object_spec = {"curvine._native.Object", sizeof(struct object), 0, Py_TPFLAGS_DISALLOW_INSTANTIATION,
                           object_slots};
