/* SPDX-License-Identifier: Apache-2.0 */
/* Publishes the drafts that the program has left open. */
#include "native.h"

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

/* Runs a PUBLISH if the process ends with status 0, after set_complete(True). The request and `owner` are never freed,
 * so no destructor closes the file. */
PyObject *request_run_at_exit(PyObject *self, PyObject *owner)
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

PyObject *request_set_complete(PyObject *self, PyObject *is_complete)
{
    const struct file *f = ((struct request *)self)->file;
    if (f && f->draft)
        f->draft->is_complete = is_complete == Py_True;
    return Py_NewRef(Py_None);
}

void draft_give_up(struct draft *d)
{
    d->publish.file = NULL;
}
