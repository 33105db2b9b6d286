/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The methods of io.curvine.Native. They return the codes of libcurvine, and Java makes exceptions of them.
 *
 * Texts are arrays of UTF-8, because JNI's own strings encode some characters differently. Paths and names end in a
 * zero. No array is pinned: a call may wait for the cluster, and the garbage collector would wait with it.
 */
#include <curvine_urls.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <jni.h>
#include <pwd.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define NATIVE(type, name, ...)                                                                                        \
    JNIEXPORT type JNICALL Java_io_curvine_Native_##name(JNIEnv *env, jclass class, ##__VA_ARGS__)
#define JNI(function, ...) (*env)->function(env, __VA_ARGS__)
#define POINTER(number)    ((void *)(uintptr_t)(number))
#define COUNT(array)       (sizeof(array) / sizeof((array)[0]))

#define COPY_BYTES_MAX (4 << 20) /* between an array and the library, in one call */

/* Request.java has the same numbers. */
_Static_assert(O_WRONLY == 1 && O_EXCL == 0200 && O_TRUNC == 01000 && O_APPEND == 02000, "flags of open");
_Static_assert(CURVINE_ONE_STATE == 0x10000000, "our flag of open");

/* ---- arrays ---- */

/* What a call has copied out of arrays. */
struct copies {
    void *p[8];
    unsigned count;
    bool failed;
};

static void *copies_add(struct copies *c, size_t n)
{
    void *p = c->count < COUNT(c->p) ? malloc(n ? n : 1) : NULL;
    if (p)
        c->p[c->count++] = p;
    c->failed |= !p;
    return p;
}

static void copies_fini(struct copies *c)
{
    while (c->count)
        free(c->p[--c->count]);
}

static struct curvine_text copy_bytes(JNIEnv *env, struct copies *c, jbyteArray array)
{
    jsize n = array ? JNI(GetArrayLength, array) : 0;
    jbyte *p = array ? copies_add(c, (size_t)n) : NULL;
    if (p)
        JNI(GetByteArrayRegion, array, 0, n, p);
    return (struct curvine_text){(const char *)p, p ? (uint32_t)n : 0};
}

/* ids: the user, the group, then the other groups. */
static struct curvine_caller copy_caller(JNIEnv *env, struct copies *c, jintArray ids)
{
    static _Atomic uint32_t pid;
    jsize n = JNI(GetArrayLength, ids);
    uint32_t *p = copies_add(c, (size_t)n * sizeof(*p));
    if (!p)
        return (struct curvine_caller){};
    if (!pid)
        pid = (uint32_t)getpid();
    JNI(GetIntArrayRegion, ids, 0, n, (jint *)p);
    return (struct curvine_caller){p[0], p[1], pid, (uint32_t)n - 2, p + 2};
}

static jbyteArray new_bytes(JNIEnv *env, const char *p, size_t n)
{
    jbyteArray array = JNI(NewByteArray, (jsize)n);
    if (array && n)
        JNI(SetByteArrayRegion, array, 0, (jsize)n, (const jbyte *)p);
    return array;
}

static jintArray new_ints(JNIEnv *env, const uint32_t *p, int n)
{
    jintArray array = JNI(NewIntArray, n);
    if (array)
        JNI(SetIntArrayRegion, array, 0, n, (const jint *)p);
    return array;
}

/* ---- the classes Request and Attributes ---- */

// clang-format off
#define REQUEST_FIELDS(X) \
    X(op, "I") X(flags, "I") X(pathFlags, "I") X(mode, "I") X(umask, "I") X(valid, "I") X(uid, "I") X(gid, "I") X(max, "I") \
    X(inode, "J") X(file, "J") X(size, "J") X(atimeNs, "J") X(mtimeNs, "J") X(totalBytes, "J") X(freeBytes, "J") X(end, "Z") \
    X(path, "[B") X(path2, "[B") X(name, "[B") X(value, "[B") X(data, "[B") \
    X(attributes, "Lio/curvine/Attributes;") X(entries, "[Lio/curvine/Attributes;")
// clang-format on

static struct {
#define X(name, type) jfieldID name;
    REQUEST_FIELDS(X)
#undef X
} fields;
static jclass attributes_class;
static jmethodID attributes_new;

#define GET(type, name)        JNI(Get##type##Field, request, fields.name)
#define SET(type, name, value) JNI(Set##type##Field, request, fields.name, value)

NATIVE(void, init, jclass request, jclass attributes)
{
#define X(name, type)                                                                                                  \
    if (!(fields.name = JNI(GetFieldID, request, #name, type)))                                                        \
        return;
    REQUEST_FIELDS(X)
#undef X
    attributes_class = JNI(NewGlobalRef, attributes);
    attributes_new = JNI(GetMethodID, attributes, "<init>", "([BJJJJIIII)V");
}

static jobject new_attributes(JNIEnv *env, jbyteArray name, const struct curvine_attr *a)
{
    return JNI(NewObject, attributes_class, attributes_new, name, (jlong)a->inode, (jlong)a->size, (jlong)a->atime_ns,
               (jlong)a->mtime_ns, (jint)a->mode, (jint)a->uid, (jint)a->gid, (jint)a->flags);
}

static jobjectArray new_entries(JNIEnv *env, const struct curvine_request *q)
{
    jobjectArray entries = JNI(NewObjectArray, (jsize)q->entry_count, attributes_class, NULL);
    for (uint32_t i = 0; entries && i < q->entry_count; i++) {
        jbyteArray name = new_bytes(env, q->entries[i].name.p, q->entries[i].name.n);
        jobject entry = name ? new_attributes(env, name, &q->entries[i].attr) : NULL;
        if (!entry)
            return NULL;
        JNI(SetObjectArrayElement, entries, (jsize)i, entry);
        JNI(DeleteLocalRef, entry);
        JNI(DeleteLocalRef, name);
    }
    return entries;
}

/* It stops at the first exception, which can only be a lack of memory. */
static void store_results(JNIEnv *env, jobject request, const struct curvine_request *q)
{
    SET(Long, file, (jlong)(uintptr_t)q->file);
    jobject attributes = new_attributes(env, NULL, &q->attr), more = NULL;
    if (!attributes)
        return;
    SET(Object, attributes, attributes);
    switch (q->op) {
    case CURVINE_READDIR:
        SET(Boolean, end, q->end);
        if ((more = new_entries(env, q)))
            SET(Object, entries, more);
        return;
    case CURVINE_STATFS:
        SET(Long, totalBytes, (jlong)q->statfs.total_bytes);
        SET(Long, freeBytes, (jlong)q->statfs.free_bytes);
        return;
    case CURVINE_GET: more = new_bytes(env, q->buffer, (size_t)q->result); break;
    case CURVINE_GETXATTR:
    case CURVINE_LISTXATTR: more = new_bytes(env, q->data.p, q->data.n); break;
    default: break;
    }
    if (more)
        SET(Object, data, more);
}

NATIVE(jint, run, jlong cv, jintArray ids, jobject request)
{
    struct copies c = {.count = 0};
    const struct curvine_caller caller = copy_caller(env, &c, ids);
    struct curvine_request q = {
        .op = (enum curvine_op)GET(Int, op),
        .caller = &caller,
        .flags = (uint32_t)GET(Int, flags),
        .path_flags = (uint32_t)GET(Int, pathFlags),
        .mode = (uint32_t)GET(Int, mode),
        .umask = (uint32_t)GET(Int, umask),
        .valid = (uint32_t)GET(Int, valid),
        .uid = (uint32_t)GET(Int, uid),
        .gid = (uint32_t)GET(Int, gid),
        .max = (uint32_t)GET(Int, max),
        .inode = (uint64_t)GET(Long, inode),
        .file = POINTER(GET(Long, file)),
        .size = (uint64_t)GET(Long, size),
        .atime_ns = (uint64_t)GET(Long, atimeNs),
        .mtime_ns = (uint64_t)GET(Long, mtimeNs),
    };
    q.path = copy_bytes(env, &c, GET(Object, path)).p;
    q.path2 = copy_bytes(env, &c, GET(Object, path2)).p;
    q.name = copy_bytes(env, &c, GET(Object, name));
    q.value = copy_bytes(env, &c, GET(Object, value));
    if (q.op == CURVINE_GET) {
        q.flags = CURVINE_KEEP_SMALL;
        q.length = (uint32_t)q.size;
        q.buffer = copies_add(&c, q.length);
    }
    int r = c.failed ? -ENOMEM : curvine_run(POINTER(cv), &q);
    if (r >= 0)
        store_results(env, request, &q);
    curvine_request_free(&q);
    copies_fini(&c);
    return r;
}

/* ---- sessions ---- */

#define WHY_BYTES 2048

static _Thread_local char *why; /* while this thread opens a session: for its exception */

/* No Java code runs on the library's threads: a pause of the garbage collector must not stop them. */
static void on_log(enum curvine_log_level level, const char *line)
{
    size_t used = why ? strlen(why) : 0;
    if (why && level == CURVINE_LOG_ERROR)
        snprintf(why + used, WHY_BYTES - used, "%s%s", used ? "; " : "", line);
    else
        fprintf(stderr, "libcurvine: %s\n", line);
}

static struct curvine_options copy_options(JNIEnv *env, struct copies *c, const jbyteArray texts[4], jint timeout_ms,
                                           jlong memory_bytes, jint features)
{
    struct curvine_options options = {
        .timeout_ms = (uint32_t)timeout_ms, .memory_bytes = (uint64_t)memory_bytes, .features = (uint64_t)features};
    options.masters = copy_bytes(env, c, texts[0]).p;
    options.config = copy_bytes(env, c, texts[1]).p;
    options.key = copy_bytes(env, c, texts[2]).p;
    options.key_file = copy_bytes(env, c, texts[3]).p;
    return options;
}

NATIVE(jint, open, jbyteArray masters, jbyteArray config, jbyteArray key, jbyteArray key_file, jint timeout_ms,
       jlong memory_bytes, jint features, jlongArray ret, jobjectArray ret_why)
{
    struct copies c = {.count = 0};
    const struct curvine_options options =
        copy_options(env, &c, (jbyteArray[]){masters, config, key, key_file}, timeout_ms, memory_bytes, features);
    struct curvine *cv = NULL;
    char lines[WHY_BYTES] = "";
    curvine_set_log(CURVINE_LOG_WARN, on_log);
    why = lines;
    int r = c.failed ? -ENOMEM : curvine_open(&options, &cv);
    why = NULL;
    copies_fini(&c);
    JNI(SetLongArrayRegion, ret, 0, 1, &(jlong){(jlong)(uintptr_t)cv});
    jbyteArray text = r < 0 ? new_bytes(env, lines, strlen(lines)) : NULL;
    if (text)
        JNI(SetObjectArrayElement, ret_why, 0, text);
    return r;
}

NATIVE(void, close, jlong cv)
{
    curvine_close(POINTER(cv));
}

NATIVE(jbyteArray, strerror, jint code)
{
    const char *text = curvine_strerror(code);
    return new_bytes(env, text, strlen(text));
}

NATIVE(jint, errnoOf, jint code)
{
    return curvine_errno(code);
}

NATIVE(jint, counters, jlong cv, jlongArray ret)
{
    struct curvine_counters counters;
    int r = curvine_get_counters(POINTER(cv), &counters, sizeof(counters));
    if (r >= 0)
        JNI(SetLongArrayRegion, ret, 0, JNI(GetArrayLength, ret), (const jlong *)&counters);
    return r;
}

/* ---- trees ---- */

NATIVE(jint, removeTree, jlong cv, jintArray ids, jbyteArray path)
{
    struct copies c = {.count = 0};
    const struct curvine_caller caller = copy_caller(env, &c, ids);
    const char *text = copy_bytes(env, &c, path).p;
    int r = c.failed ? -ENOMEM : curvine_remove_tree(POINTER(cv), &caller, text);
    copies_fini(&c);
    return r;
}

NATIVE(jint, treeSize, jlong cv, jintArray ids, jbyteArray path, jlongArray ret)
{
    struct copies c = {.count = 0};
    const struct curvine_caller caller = copy_caller(env, &c, ids);
    const char *text = copy_bytes(env, &c, path).p;
    uint64_t sums[3] = {};
    int r = c.failed ? -ENOMEM : curvine_tree_size(POINTER(cv), &caller, text, &sums[0], &sums[1], &sums[2]);
    copies_fini(&c);
    JNI(SetLongArrayRegion, ret, 0, 3, (const jlong *)sums);
    return r;
}

/* ---- open files ---- */

NATIVE(jint, read, jlong file, jlong offset, jbyteArray array, jint from, jint length)
{
    size_t n = (size_t)(length < COPY_BYTES_MAX ? length : COPY_BYTES_MAX);
    jbyte *p = malloc(n);
    jint r = p ? (jint)curvine_pread(POINTER(file), p, n, (uint64_t)offset) : -ENOMEM;
    if (r > 0)
        JNI(SetByteArrayRegion, array, from, r, p);
    free(p);
    return r;
}

NATIVE(jint, readDirect, jlong file, jlong offset, jobject buffer, jint from, jint length)
{
    char *p = JNI(GetDirectBufferAddress, buffer);
    return p ? (jint)curvine_pread(POINTER(file), p + from, (size_t)length, (uint64_t)offset) : -EINVAL;
}

/* The file has no O_APPEND, because write-back would take it for a log, and upload it unfinished after a crash. */
NATIVE(jint, append, jlong cv, jlong file, jbyteArray array, jint from, jint length)
{
    jint n = length < COPY_BYTES_MAX ? length : COPY_BYTES_MAX;
    jbyte *p = malloc((size_t)n);
    if (!p)
        return -ENOMEM;
    JNI(GetByteArrayRegion, array, from, n, p);
    struct curvine_request q = {
        .op = CURVINE_WRITE, .file = POINTER(file), .flags = CURVINE_WRITE_AT_END, .value = {(char *)p, (uint32_t)n}};
    jint r = (*env)->ExceptionCheck(env) ? -EINVAL : curvine_run(POINTER(cv), &q);
    free(p);
    return r;
}

NATIVE(jint, release, jlong file)
{
    return curvine_file_close(POINTER(file));
}

struct blocks {
    JNIEnv *env;
    jobject object;
    jmethodID add_block, add_host, add_file;
};

static int on_block(uint64_t offset, uint64_t n, const char *const *hosts, unsigned count, void *arg)
{
    const struct blocks *b = arg;
    JNIEnv *env = b->env;
    for (unsigned i = 0; i < count; i++) {
        jbyteArray host = new_bytes(env, hosts[i], strlen(hosts[i]));
        if (host)
            JNI(CallVoidMethod, b->object, b->add_host, host);
        if ((*env)->ExceptionCheck(env))
            return -ENOMEM;
        JNI(DeleteLocalRef, host);
    }
    JNI(CallVoidMethod, b->object, b->add_block, (jlong)offset, (jlong)n);
    return (*env)->ExceptionCheck(env) ? -ENOMEM : 0;
}

/* add_host is NULL after a failure. */
static struct blocks blocks_of(JNIEnv *env, jobject object)
{
    jclass class = JNI(GetObjectClass, object);
    struct blocks b = {env, object, JNI(GetMethodID, class, "addBlock", "(JJ)V")};
    b.add_host = b.add_block ? JNI(GetMethodID, class, "addHost", "([B)V") : NULL;
    return b;
}

NATIVE(jint, hosts, jlong file, jlong offset, jlong n, jobject blocks)
{
    struct blocks b = blocks_of(env, blocks);
    return b.add_host ? curvine_hosts(POINTER(file), (uint64_t)offset, (uint64_t)n, on_block, &b) : -EINVAL;
}

static int on_file(uint64_t inode, uint64_t size, void *arg)
{
    const struct blocks *b = arg;
    JNIEnv *env = b->env;
    JNI(CallVoidMethod, b->object, b->add_file, (jlong)inode, (jlong)size);
    return (*env)->ExceptionCheck(env) ? -ENOMEM : 0;
}

NATIVE(jint, listHosts, jlong cv, jintArray ids, jbyteArray path, jbyteArray after, jbyteArray last, jobject page)
{
    struct blocks b = blocks_of(env, page);
    if (!b.add_host || !(b.add_file = JNI(GetMethodID, JNI(GetObjectClass, page), "addFile", "(JJ)V")))
        return -EINVAL;
    struct copies c = {.count = 0};
    const struct curvine_caller caller = copy_caller(env, &c, ids);
    const char *directory = copy_bytes(env, &c, path).p;
    const struct curvine_text from = copy_bytes(env, &c, after), to = copy_bytes(env, &c, last);
    int r = c.failed ? -ENOMEM : curvine_list_hosts(POINTER(cv), &caller, directory, from, to, on_file, on_block, &b);
    copies_fini(&c);
    return r;
}

/* ---- attachments, and their URLs ---- */

struct paths {
    JNIEnv *env;
    jobject list;
    jmethodID add;
};

static int on_attachment(const char *path, const char *url, void *arg)
{
    const struct paths *p = arg;
    JNIEnv *env = p->env;
    jbyteArray text = new_bytes(env, path, strlen(path));
    if (text)
        JNI(CallBooleanMethod, p->list, p->add, text);
    if ((*env)->ExceptionCheck(env))
        return -ENOMEM;
    JNI(DeleteLocalRef, text);
    return 0;
}

NATIVE(jint, attachments, jlong cv, jobject list)
{
    struct paths p = {env, list, JNI(GetMethodID, JNI(GetObjectClass, list), "add", "(Ljava/lang/Object;)Z")};
    return p.add ? curvine_attachments(POINTER(cv), on_attachment, &p) : -EINVAL;
}

NATIVE(jint, openUrls, jbyteArray masters, jbyteArray config, jbyteArray key, jbyteArray key_file, jint timeout_ms,
       jlong memory_bytes, jint features, jbyteArray fallback_urls, jlongArray ret)
{
    struct copies c = {.count = 0};
    const struct curvine_options options =
        copy_options(env, &c, (jbyteArray[]){masters, config, key, key_file}, timeout_ms, memory_bytes, features);
    const char *fallback = copy_bytes(env, &c, fallback_urls).p;
    struct curvine_urls *urls = NULL;
    curvine_set_log(CURVINE_LOG_WARN, on_log);
    int r = c.failed ? -ENOMEM : curvine_urls_open(&options, sizeof(options), fallback, &urls);
    copies_fini(&c);
    JNI(SetLongArrayRegion, ret, 0, 1, &(jlong){(jlong)(uintptr_t)urls});
    return r;
}

NATIVE(void, closeUrls, jlong urls)
{
    curvine_urls_close(POINTER(urls));
}

NATIVE(jint, urlCounters, jlong urls, jlongArray ret)
{
    struct curvine_url_counters counters;
    int r = curvine_urls_get_counters(POINTER(urls), &counters, sizeof(counters));
    if (r >= 0)
        JNI(SetLongArrayRegion, ret, 0, JNI(GetArrayLength, ret), (const jlong *)&counters);
    return r;
}

NATIVE(jint, route, jlong urls, jbyteArray endpoint, jbyteArray url, jobjectArray ret)
{
    struct copies c = {.count = 0};
    struct curvine_place place;
    const char *text = copy_bytes(env, &c, url).p, *service = copy_bytes(env, &c, endpoint).p;
    int r = c.failed ? -ENOMEM : curvine_urls_route_at(POINTER(urls), service, text, &place);
    copies_fini(&c);
    for (int i = 0; r > 0 && i < 2; i++) {
        const char *rest = place.path + place.top_length;
        jbyteArray part = i ? new_bytes(env, rest, strlen(rest)) : new_bytes(env, place.path, place.top_length);
        if (!part)
            return -ENOMEM;
        JNI(SetObjectArrayElement, ret, i, part);
    }
    return r;
}

NATIVE(jint, below, jlong urls, jbyteArray endpoint, jbyteArray url, jobjectArray ret)
{
    struct copies c = {.count = 0};
    const char *text = copy_bytes(env, &c, url).p, *service = copy_bytes(env, &c, endpoint).p;
    char *names = NULL;
    int r = c.failed ? -ENOMEM : curvine_urls_below_at(POINTER(urls), service, text, &names);
    copies_fini(&c);
    jbyteArray array = r < 0 ? NULL : new_bytes(env, names, strlen(names));
    if (array)
        JNI(SetObjectArrayElement, ret, 0, array);
    free(names);
    return r;
}

NATIVE(jint, openObject, jlong urls, jintArray ids, jbyteArray path, jbyteArray tags, jlong size, jlong mtime_ns,
       jlongArray ret)
{
    struct copies c = {.count = 0};
    const struct curvine_caller caller = copy_caller(env, &c, ids);
    const struct curvine_identity identity = {copy_bytes(env, &c, tags).p, (uint64_t)size, (uint64_t)mtime_ns};
    const char *text = copy_bytes(env, &c, path).p;
    struct curvine_object *object = NULL;
    int r = c.failed ? -ENOMEM : curvine_object_open(POINTER(urls), &caller, text, &identity, &object);
    copies_fini(&c);
    JNI(SetLongArrayRegion, ret, 0, 1, &(jlong){(jlong)(uintptr_t)object});
    return r;
}

NATIVE(jint, readObject, jlong object, jlong offset, jobject buffer, jbyteArray array, jint from, jint length)
{
    if (buffer) {
        char *direct = JNI(GetDirectBufferAddress, buffer);
        return direct ? (jint)curvine_object_pread(POINTER(object), direct + from, (size_t)length, (uint64_t)offset)
                      : -EINVAL;
    }
    size_t n = (size_t)(length < COPY_BYTES_MAX ? length : COPY_BYTES_MAX);
    jbyte *p = malloc(n);
    jint r = p ? (jint)curvine_object_pread(POINTER(object), p, n, (uint64_t)offset) : -ENOMEM;
    if (r > 0)
        JNI(SetByteArrayRegion, array, from, r, p);
    free(p);
    return r;
}

NATIVE(void, closeObject, jlong object)
{
    curvine_object_close(POINTER(object));
}

/* ---- the host's users and groups ---- */

struct account {
    uint32_t id, gid;
    const char *name;
    char *memory;
};

/* By name, or without one by id. A large group needs much memory for its members. Free ret->memory in any case. */
static bool find_account(bool is_group, const char *name, uint32_t id, struct account *ret)
{
    struct passwd user, *found_user = NULL;
    struct group group, *found_group = NULL;
    int r = ERANGE;
    *ret = (struct account){};
    for (size_t n = 16 << 10; r == ERANGE && n <= 256u << 20; n *= 4) {
        free(ret->memory);
        char *p = ret->memory = malloc(n);
        if (!p)
            return false;
        if (is_group)
            r = name ? getgrnam_r(name, &group, p, n, &found_group) : getgrgid_r(id, &group, p, n, &found_group);
        else
            r = name ? getpwnam_r(name, &user, p, n, &found_user) : getpwuid_r(id, &user, p, n, &found_user);
    }
    if (found_user)
        *ret = (struct account){user.pw_uid, user.pw_gid, user.pw_name, ret->memory};
    if (found_group)
        *ret = (struct account){group.gr_gid, group.gr_gid, group.gr_name, ret->memory};
    return found_user || found_group;
}

NATIVE(jbyteArray, nameOf, jboolean is_group, jint id)
{
    struct account a;
    jbyteArray name = find_account(is_group, NULL, (uint32_t)id, &a) ? new_bytes(env, a.name, strlen(a.name)) : NULL;
    free(a.memory);
    return name;
}

NATIVE(jintArray, idsOf, jboolean is_group, jbyteArray name)
{
    struct copies c = {.count = 0};
    struct account a = {};
    const char *text = copy_bytes(env, &c, name).p;
    int count = (int)sysconf(_SC_NGROUPS_MAX);
    uint32_t *ids = copies_add(&c, ((size_t)count + 2) * sizeof(*ids));
    jintArray array = NULL;
    if (!c.failed && find_account(is_group, text, 0, &a)) {
        ids[0] = a.id;
        ids[1] = a.gid;
        if (is_group || getgrouplist(text, a.gid, ids + 2, &count) < 0)
            count = 0;
        array = new_ints(env, ids, 2 + count);
    }
    free(a.memory);
    copies_fini(&c);
    return array;
}

NATIVE(jintArray, processIds)
{
    int groups_max = (int)sysconf(_SC_NGROUPS_MAX);
    uint32_t *ids = malloc(((size_t)groups_max + 2) * sizeof(*ids));
    if (!ids)
        return NULL;
    ids[0] = geteuid();
    ids[1] = getegid();
    int count = getgroups(groups_max, ids + 2);
    jintArray array = new_ints(env, ids, 2 + (count > 0 ? count : 0));
    free(ids);
    return array;
}
