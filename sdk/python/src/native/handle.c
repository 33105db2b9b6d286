/* SPDX-License-Identifier: Apache-2.0 */
/* Handle: a session with a cluster, and the files that it releases in the background. */
#include "native.h"

bool parse_options(PyObject *args, struct curvine_options *o)
{
    return PyArg_ParseTuple(args, "zzIKKzz", &o->masters, &o->config, &o->timeout_ms, &o->memory_bytes, &o->features,
                            &o->key, &o->key_file);
}

static PyObject *handle_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct curvine_options o = {};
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
void release_later(struct handle *h, struct curvine_file *file)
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

static PyMethodDef handle_methods[] = {{"counters", handle_counters, METH_NOARGS}, {}};
static PyType_Slot handle_slots[] = {
    {Py_tp_new, handle_new}, {Py_tp_dealloc, handle_free}, {Py_tp_methods, handle_methods}, {}};
PyType_Spec handle_spec = {"curvine._native.Handle", sizeof(struct handle), 0, 0, handle_slots};
