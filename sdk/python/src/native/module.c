/* SPDX-License-Identifier: Apache-2.0 */
/* The module curvine._native, with its types, constants and functions. */
#include "native.h"

static const struct {
    PyTypeObject **type;
    PyType_Spec *spec;
} types[] = {
    {&handle_type, &handle_spec},   {&file_type, &file_spec},   {&urls_type, &urls_spec},
    {&object_type, &object_spec},   {&blank_type, &blank_spec}, {&queue_type, &queue_spec},
    {&request_type, &request_spec},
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
    {NAMED(READLINK)},    {NAMED(LIST_ATTRS)},  {NAMED(LIST_PREFIX)},  {NAMED(UNLISTED)},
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

static PyMethodDef functions[] = {{"memory_file", memory_file, METH_NOARGS}, {"mount_path", mount_path, METH_O}, {}};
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
        *types[i].type = (PyTypeObject *)PyType_FromSpec(types[i].spec);
        ok = *types[i].type && PyModule_AddType(module, *types[i].type) == 0;
    }
    for (size_t i = 0; ok && i < sizeof(constants) / sizeof(*constants); i++)
        ok = PyModule_AddIntConstant(module, constants[i].name, constants[i].value) == 0;
    if (!ok)
        Py_CLEAR(module);
    return module;
}
