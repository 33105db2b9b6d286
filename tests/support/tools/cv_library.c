/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv-library CASE DIRECTORY FEATURES: uses libcurvine through its public calls, and stops at the first wrong result. It
 * finds its cluster as any program does. DIRECTORY exists in the namespace. tests/system/library/calls.bats runs it.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/error.h"
#include "client/curvine.h"
#include "wire/meta_flags.h"

#define MIB (1u << 20)

static struct curvine *cv;
static const char *top;
static char content[3 * MIB];

static void expect(int line, const char *what, long long got, long long want)
{
    if (got == want)
        return;
    fprintf(stderr, "line %d: %s is %lld (%s), not %lld\n", line, what, got, got < 0 ? curvine_strerror((int)got) : "",
            want);
    _exit(1);
}
#define IS(got, want) expect(__LINE__, #got, (long long)(got), (long long)(want))
#define OK(call)      IS(call, 0)
#define TRUE(claim)   IS(!!(claim), 1)
#define RUN(...)      curvine_run(cv, &(struct curvine_request){__VA_ARGS__})

/* A path below the directory; the last eight stay valid. */
static const char *at(const char *name)
{
    static _Thread_local char paths[8][512];
    static _Thread_local unsigned turn;
    char *path = paths[turn++ % 8];
    snprintf(path, sizeof(paths[0]), "%s/%s", top, name);
    return path;
}

static const char *numbered(const char *prefix, int number)
{
    char name[64];
    snprintf(name, sizeof(name), "%s%04d", prefix, number);
    return at(name);
}

static struct curvine *open_handle(uint64_t features)
{
    struct curvine *handle = NULL;
    OK(curvine_open(&(struct curvine_options){.features = features}, &handle));
    return handle;
}

static void put(struct curvine *handle, const char *path, const void *p, size_t n)
{
    struct curvine_file *f = NULL;
    OK(curvine_file_open(handle, path, O_WRONLY | O_CREAT | O_TRUNC, 0644, &f));
    IS(curvine_pwrite(f, p, n, 0), n);
    OK(curvine_file_close(f));
}

static struct curvine_attr attr_of(const char *path)
{
    struct curvine_attr attr = {};
    OK(curvine_stat(cv, path, CURVINE_FOLLOW, &attr));
    return attr;
}

static int find(const char *path, int flags)
{
    return curvine_stat(cv, path, flags, NULL);
}

static struct curvine_counters counters(void)
{
    struct curvine_counters c;
    IS(curvine_get_counters(cv, &c, sizeof(c)), sizeof(c));
    return c;
}

struct names {
    char last[256];
    int count, limit;
};

static int note_name(const struct curvine_dirent *entry, void *arg)
{
    struct names *names = arg;
    char name[256];
    snprintf(name, sizeof(name), "%.*s", (int)entry->name.n, entry->name.p);
    TRUE(strcmp(name, names->last) > 0);
    memcpy(names->last, name, sizeof(name));
    return ++names->count == names->limit ? -EINTR : 0;
}

static int count_names(struct curvine *handle, const char *path, const char *after)
{
    struct names names = {.count = 0};
    int r = curvine_list_path(handle, NULL, path, after, note_name, &names);
    return r < 0 ? r : names.count;
}

/* ---- fork ---- */

static int count_sockets_and_rings(void)
{
    int count = 0;
    DIR *fds = opendir("/proc/self/fd");
    TRUE(fds);
    for (const struct dirent *e; fds && (e = readdir(fds));) {
        char target[64] = "";
        if (readlinkat(dirfd(fds), e->d_name, target, sizeof(target) - 1) > 0)
            count += strstr(target, "socket:") || strstr(target, "anon_inode:");
    }
    if (fds)
        closedir(fds);
    return count;
}

static _Atomic bool stops;

static void *keep_busy(void *file)
{
#ifdef __SANITIZE_ADDRESS__
    stops = true; /* the sanitizer's malloc hangs in a child if another thread was in it at the fork */
#endif
    while (!stops) {
        char byte;
        IS(curvine_pread(file, &byte, 1, MIB), 1);
        curvine_close(open_handle(0));
    }
    return NULL;
}

static void in_child(struct curvine_file *file, struct curvine_queue *queue, int descriptors)
{
    struct curvine_request q = {.op = CURVINE_GETATTR, .path = "/", .queue = queue}, *ended;
    struct curvine_counters c;
    char byte;
    alarm(60);
    IS(count_sockets_and_rings(), descriptors);
    IS(find("/", 0), -CV_FORKED);
    IS(curvine_list(cv, CURVINE_ROOT, note_name, NULL), -CV_FORKED);
    IS(curvine_pread(file, &byte, 1, 0), -CV_FORKED);
    IS(curvine_pwrite(file, "x", 1, 0), -CV_FORKED);
    IS(curvine_hosts(file, 0, 0, NULL, NULL), -CV_FORKED);
    IS(curvine_get_counters(cv, &c, sizeof(c)), -CV_FORKED);
    curvine_submit(cv, &q);
    curvine_cancel(cv, &q);
    IS(q.result, -CV_FORKED);
    IS(curvine_queue_take(queue, &ended, 1, -1), -CV_FORKED);
    IS(curvine_queue_fd(queue), -CV_FORKED);
    struct curvine *own = open_handle(CURVINE_CACHE_NAMES); /* it has the numbers of the closed descriptors */
    IS(curvine_file_close(file), -CV_FORKED);
    curvine_queue_free(queue);
    curvine_close(cv);
    IS(curvine_get(own, at("f"), &byte, 1, 7, NULL), 1);
    IS(byte, content[7]);
    curvine_close(own);
    _exit(0);
}

static int descriptors_at_start;

static void case_fork(void)
{
    struct curvine_file *file = NULL;
    struct curvine_queue *queue = NULL;
    pthread_t busy;
    put(cv, at("f"), content, 2 * MIB);
    OK(curvine_file_open(cv, at("f"), O_RDWR, 0, &file));
    OK(curvine_queue_new(&queue));
    TRUE(count_sockets_and_rings() > descriptors_at_start);
    OK(pthread_create(&busy, NULL, keep_busy, file));
    for (unsigned i = 0; i < 10; i++) {
        int status = -1;
        IS(curvine_pwrite(file, content, 1000, 2 * MIB + 1000 * i), 1000);
        pid_t child = fork();
        if (child == 0)
            in_child(file, queue, descriptors_at_start);
        IS(waitpid(child, &status, 0), child);
        OK(status);
    }
    stops = true;
    pthread_join(busy, NULL);
    OK(curvine_file_close(file));
    IS(attr_of(at("f")).size, 2 * MIB + 10000);
    curvine_queue_free(queue);
}

/* ---- paths ---- */

static void walk_symlinks(void)
{
    struct curvine_file *f = NULL;
    OK(curvine_symlink(cv, "a/b", at("near")));
    OK(curvine_symlink(cv, at("near/f"), at("far")));
    OK(curvine_symlink(cv, "loop", at("loop")));
    OK(curvine_symlink(cv, "nowhere", at("dangling")));
    IS(attr_of(at("far")).inode, attr_of(at("near/../b/./f")).inode);
    IS(find(at("loop"), CURVINE_FOLLOW), -ELOOP);
    OK(find(at("loop"), 0));
    IS(find(at("near/f"), CURVINE_NO_SYMLINKS), -ELOOP);
    IS(find(at("far/"), 0), -ENOTDIR);
    IS(find(at("a/b/f/.."), 0), -ENOTDIR);
    IS(find(at("a/none/.."), 0), -ENOENT);
    IS(curvine_file_open(cv, at("far"), O_RDONLY | O_NOFOLLOW, 0, &f), -ELOOP);
    IS(curvine_file_open(cv, at("near"), O_RDONLY, 0, &f), -EISDIR);
    put(cv, at("far"), "through", 7);
    IS(attr_of(at("a/b/f")).size, 7);
    OK(curvine_mkdirs(cv, at("near/c/d"), 0755));
    OK(find(at("a/b/c/d"), 0));
    IS(curvine_mkdirs(cv, at("dangling/x"), 0755), -ENOENT);
    IS(find(at("nowhere"), 0), -ENOENT);
}

static void spell_paths(void)
{
    static const char *const prefixes[] = {":", "cv://", "curvine://", "cv://default"};
    for (size_t i = 0; i < sizeof(prefixes) / sizeof(*prefixes); i++) {
        char from[512], to[512];
        snprintf(from, sizeof(from), "%s%s", prefixes[i], at("spelled/below/."));
        OK(curvine_mkdirs(cv, from, 0755));
        snprintf(from, sizeof(from), "%s%s", prefixes[i], at("spelled"));
        snprintf(to, sizeof(to), "%s%s", prefixes[i], at("moved"));
        OK(curvine_rename(cv, from, to, 0));
        OK(find(at("moved/below"), 0));
        OK(curvine_remove_tree(cv, NULL, to));
        IS(find(at("moved"), 0), -ENOENT);
    }
    IS(find("cv://elsewhere:8995/x", 0), -EINVAL);
    IS(find(":x", 0), -EINVAL);
}

static void case_paths(void)
{
    spell_paths();
    OK(curvine_mkdirs(cv, at("a//b/."), 0750));
    IS(attr_of(at("a")).mode, S_IFDIR | 0750);
    put(cv, at("a/b/f"), "hello", 5);
    walk_symlinks();
    OK(RUN(.op = CURVINE_SETXATTR, .path = at("a/b/f"), .name = {"user.k", 6}, .value = {"v", 1}));
    struct curvine_request q = {
        .op = CURVINE_GETXATTR, .path = at("far"), .path_flags = CURVINE_FOLLOW, .name = {"user.k", 6}};
    OK(curvine_run(cv, &q));
    TRUE(q.data.n == 1 && q.data.p[0] == 'v');
    curvine_request_free(&q);
    q = (struct curvine_request){.op = CURVINE_STATFS, .path = top};
    OK(curvine_run(cv, &q));
    IS(q.statfs.name_max, 255);
    IS(RUN(.op = CURVINE_ACCESS, .path = at("a/b/f"), .mode = X_OK), -EACCES);
    OK(RUN(.op = CURVINE_MKNOD, .path = at("fifo"), .mode = S_IFIFO | 0600));
    OK(RUN(.op = CURVINE_RENAME, .path = at("a/b/f"), .path2 = at("new/place/g"), .path_flags = CURVINE_PARENTS,
           .umask = 022));
    IS(attr_of(at("new")).mode, S_IFDIR | 0755);
    IS(find(at("a/b/f"), 0), -ENOENT);
    OK(curvine_link(cv, at("new/place/g"), at("h")));
    IS(attr_of(at("h")).nlink, 2);
    OK(RUN(.op = CURVINE_MKNOD, .path = at("winner"), .mode = S_IFIFO | 0600));
    uint64_t loser = attr_of(at("fifo")).inode;
    q = (struct curvine_request){.op = CURVINE_RENAME, .path = at("winner"), .path2 = at("fifo")};
    OK(curvine_run(cv, &q));
    IS(q.replaced, loser);

    IS(find("relative", 0), -EINVAL);
    IS(RUN(.op = CURVINE_GET), -EINVAL);
    IS(RUN(.op = CURVINE_WALK, .path = top), -EINVAL);
    IS(RUN(.op = CURVINE_OP_COUNT, .path = top), -EINVAL);
    IS(RUN(.op = CURVINE_RENAME, .path = at("h")), -EINVAL);
    IS(RUN(.op = CURVINE_PUBLISH, .path = at("h")), -EINVAL);
    IS(RUN(.op = CURVINE_GETATTR, .path = top, .path_flags = 1u << 20), -EINVAL);
    struct curvine *none = NULL;
    IS(curvine_open(&(struct curvine_options){.features = 1u << 20}, &none), -E2BIG);
}

static void case_trees(void)
{
    uint64_t files = 0, directories = 0, bytes = 0;
    OK(curvine_mkdirs(cv, at("t/m/deep"), 0755));
    put(cv, at("outside"), "12345", 5);
    OK(curvine_symlink(cv, top, at("t/m/deep/link")));
    for (int i = 0; i < 300; i++)
        put(cv, numbered(i % 30 ? "t/x" : "t/m/x", i), "abc", 3);
    struct names names = {.limit = 100};
    IS(curvine_list_path(cv, NULL, at("t"), NULL, note_name, &names), -EINTR);
    IS(count_names(cv, at("t"), names.last), 191);
    IS(count_names(cv, at("t"), "x0297-missing"), 2);
    IS(count_names(cv, at("outside"), NULL), -ENOTDIR);
    OK(curvine_tree_size(cv, NULL, at("t"), &files, &directories, &bytes));
    TRUE(files == 301 && directories == 3 && bytes == 900);
    IS(curvine_remove_tree(cv, NULL, "/"), -EBUSY);
    IS(curvine_remove_tree(cv, NULL, at("t/.")), -EINVAL);
    OK(curvine_remove_tree(cv, NULL, at("t")));
    IS(curvine_remove_tree(cv, NULL, at("t")), -ENOENT);
    IS(count_names(cv, top, NULL), 1);
    OK(curvine_remove_tree(cv, NULL, at("outside")));
    IS(count_names(cv, top, NULL), 0);
}

/* An attachment lies at above/bucket. */
static void case_attachment_stays(void)
{
    put(cv, at("above/a"), "a", 1);
    IS(curvine_remove_tree(cv, NULL, at("above")), -EBUSY);
    IS(curvine_remove_tree(cv, NULL, at("above/bucket")), -EBUSY);
    OK(find(at("above/a"), 0));
    OK(curvine_remove_tree(cv, NULL, at("above/bucket/inner")));
}

/* Root's own look fills the name cache first. */
static void case_callers(void)
{
    static const uint32_t groups[] = {77};
    const struct curvine_caller stranger = {.uid = 1001, .gid = 1001}, member = {1001, 1001, 0, 1, groups};
    char got[8];
    OK(curvine_mkdirs(cv, at("team"), 0770));
    OK(curvine_chown(cv, at("team"), 0, 77, 0));
    put(cv, at("team/f"), "secret", 6);
    put(cv, at("g"), "secret", 6);
    OK(curvine_chown(cv, at("g"), 0, 77, 0));
    OK(curvine_chmod(cv, at("g"), 0640));
    for (int again = 0; again < 4; again++) {
        OK(find(at("team/f"), 0));
        OK(RUN(.op = CURVINE_GETATTR, .caller = &member, .path = at("team/f")));
        IS(RUN(.op = CURVINE_GETATTR, .caller = &stranger, .path = at("team/f")), -EACCES);
        IS(RUN(.op = CURVINE_GET, .caller = &member, .path = at("g"), .buffer = got, .length = 8), 6);
        IS(RUN(.op = CURVINE_GET, .caller = &stranger, .path = at("g"), .buffer = got, .length = 8), -EACCES);
    }
    IS(curvine_list_path(cv, &stranger, at("team"), NULL, note_name, NULL), -EACCES);
    IS(curvine_tree_size(cv, &stranger, top, NULL, NULL, NULL), -EACCES);
    IS(curvine_remove_tree(cv, &stranger, at("team")), -EACCES);
    OK(RUN(.op = CURVINE_MKDIR, .caller = &member, .path = at("team/x/y"), .path_flags = CURVINE_PARENTS,
           .mode = 0700));
    IS(attr_of(at("team/x")).uid, 1001);
}

/* ---- features ---- */

static void case_cache(void)
{
    struct curvine *other = open_handle(0);
    char got[8];
    OK(curvine_mkdirs(other, at("a/b"), 0755));
    put(other, at("a/b/f"), "1", 1);
    OK(find(at("a/b/f"), 0));
    const struct curvine_counters before = counters();
    for (int i = 0; i < 1000; i++) {
        OK(find(at("a/b/f"), 0));
        IS(find(at("a/b/none"), 0), -ENOENT);
    }
    TRUE(counters().master_requests - before.master_requests < 100);
    TRUE(counters().name_hits - before.name_hits > 5000);
    for (int i = 0; i < 20; i++) { /* each change shows when its call has returned, whoever made it */
        struct curvine *changes = i % 2 ? cv : other;
        put(changes, at("a/b/none"), "1234567", 1 + (size_t)i % 7);
        IS(attr_of(at("a/b/none")).size, 1 + i % 7);
        OK(curvine_rename(changes, at("a/b/none"), at("a/b/f"), 0));
        IS(find(at("a/b/none"), 0), -ENOENT);
        IS(curvine_get(cv, at("a/b/f"), got, sizeof(got), 0, NULL), 1 + i % 7);
        OK(curvine_rename(changes, at("a"), at("z"), 0));
        IS(find(at("a/b/f"), 0), -ENOENT);
        OK(curvine_rename(changes, at("z"), at("a"), 0));
    }
    OK(find(at("a/b/f"), 0));
    OK(RUN(.op = CURVINE_REMOVE_BELOW, .path = at("a"))); /* its answer names nothing that the cache could drop */
    IS(find(at("a/b/f"), 0), -ENOENT);
    IS(find(at("a/b"), 0), -ENOENT);
    curvine_close(other);
}

static void case_own(void)
{
    OK(curvine_mkdirs(cv, at("mine"), 0755));
    uint64_t before = counters().master_requests;
    for (int i = 0; i < 300; i++)
        put(cv, numbered("mine/", i), "abc", 3);
    TRUE(counters().master_requests - before < 300); /* otherwise two for each file */
    curvine_close(cv);
    cv = open_handle(0);
    IS(count_names(cv, at("mine"), NULL), 300);
    IS(attr_of(numbered("mine/", 299)).size, 3);
}

/* ---- queues ---- */

#define BATCH 64

static void case_queue(void)
{
    static struct curvine_request requests[BATCH];
    static char got[BATCH][20000];
    struct curvine_request *ended[7];
    struct curvine_queue *queue = NULL;
    OK(curvine_queue_new(&queue));
    struct pollfd ready = {.fd = curvine_queue_fd(queue), .events = POLLIN};
    for (int i = 0; i < BATCH; i++)
        put(cv, numbered("f", i), content + i, (size_t)i * 300 + 1);
    for (int cancels = 0; cancels < 2; cancels++) {
        for (int i = 0; i < BATCH; i++) {
            requests[i] = (struct curvine_request){.op = CURVINE_GET,
                                                   .path = numbered("f", i),
                                                   .buffer = got[i],
                                                   .length = sizeof(got[i]),
                                                   .queue = queue};
            curvine_submit(cv, &requests[i]);
        }
        for (int i = BATCH - 1; cancels && i >= 0; i--)
            curvine_cancel(cv, &requests[i]);
        for (int left = BATCH, count; left; left -= count) {
            IS(poll(&ready, 1, 60000), 1);
            TRUE((count = curvine_queue_take(queue, ended, 7, 0)) > 0);
            for (int k = 0; k < count; k++) {
                long i = ended[k] - requests;
                if (cancels && curvine_errno(ended[k]->result) == ECANCELED)
                    continue;
                IS(ended[k]->result, i * 300 + 1);
                IS(ended[k]->attr.size, i * 300 + 1);
                OK(memcmp(got[i], content + i, (size_t)i * 300 + 1));
            }
        }
        IS(poll(&ready, 1, 0), 0);
        IS(curvine_queue_take(queue, ended, 7, 1), 0);
    }
    requests[0] = (struct curvine_request){
        .op = CURVINE_READDIR, .path = top, .name = {"f0009", 5}, .max = 2, .queue = queue, .user = got};
    curvine_submit(cv, &requests[0]);
    IS(curvine_queue_take(queue, ended, 7, -1), 1);
    curvine_cancel(cv, ended[0]);
    OK(find(top, 0));
    TRUE(ended[0]->user == got && ended[0]->entry_count == 2 && !memcmp(ended[0]->entries[1].name.p, "f0011", 5));
    curvine_request_free(ended[0]);
    curvine_queue_free(queue);
    TRUE(counters().read_bytes >= 300 * BATCH * (BATCH - 1) / 2);
    IS(counters().written_bytes, 300 * BATCH * (BATCH - 1) / 2 + BATCH);
}

/* ---- publishing ---- */

static int publish(struct curvine *handle, const void *p, size_t n, enum curvine_condition condition,
                   const struct curvine_attr *same)
{
    struct curvine_file *f = NULL;
    OK(curvine_file_open_unnamed(handle, at("f"), 0644, &f));
    IS(curvine_pwrite(f, p, n, 0), n);
    int r = curvine_publish(f, at("f"), condition, same);
    if (r == 0)
        OK(curvine_publish(f, at("f"), CURVINE_ALWAYS, NULL)); /* changes nothing */
    OK(curvine_file_close(f));
    return r;
}

static void case_publish(void)
{
    static char got[sizeof(content)];
    struct curvine *other = open_handle(0);
    struct curvine_file *f = NULL;
    OK(curvine_file_open_unnamed(cv, at("f"), 0644, &f));
    IS(curvine_pwrite(f, content, MIB, 0), MIB);
    IS(count_names(other, top, NULL), 0);
    IS(curvine_publish(f, at("f"), CURVINE_IF_SAME, NULL), -EINVAL);
    IS(curvine_publish(f, top, CURVINE_ALWAYS, NULL) < 0, 1);
    OK(curvine_file_close(f));
    OK(publish(cv, "first", 5, CURVINE_IF_ABSENT, NULL));
    IS(publish(cv, "second", 6, CURVINE_IF_ABSENT, NULL), -EEXIST);
    IS(curvine_get(other, at("f"), got, sizeof(got), 0, NULL), 5);
    OK(publish(cv, content, sizeof(content), CURVINE_ALWAYS, NULL));
    IS(curvine_get(other, at("f"), got, sizeof(got), 0, NULL), sizeof(got));
    OK(memcmp(got, content, sizeof(got)));
    OK(publish(cv, "the last", 8, CURVINE_ALWAYS, NULL));
    IS(count_names(other, top, NULL), 1);
    curvine_close(other);
}

#define RACERS 4
#define ROUNDS 10

static void *count_up(void *arg)
{
    struct curvine *handle = open_handle(CURVINE_CACHE_NAMES);
    for (int round = 0; round < ROUNDS;) {
        struct curvine_attr seen;
        struct curvine_file *f = NULL;
        int number = 0;
        IS(curvine_get(handle, at("f"), &number, sizeof(number), 0, &seen), sizeof(number));
        number++;
        OK(curvine_file_open_unnamed(handle, at("f"), 0644, &f));
        IS(curvine_pwrite(f, &number, sizeof(number), 0), sizeof(number));
        int r = curvine_publish(f, at("f"), CURVINE_IF_SAME, &seen);
        IS(r, r ? -CV_CONFLICT : 0);
        OK(curvine_file_close(f));
        round += r == 0;
    }
    curvine_close(handle);
    return NULL;
}

static void case_condition(void)
{
    pthread_t racers[RACERS];
    int number = 0;
    IS(publish(cv, "x", 1, CURVINE_IF_SAME, &(struct curvine_attr){.inode = 5}), -CV_CONFLICT);
    put(cv, at("f"), "old", 3);
    const struct curvine_attr old = attr_of(at("f"));
    put(cv, at("f"), &number, sizeof(number)); /* the same inode in another version */
    IS(publish(cv, "x", 1, CURVINE_IF_SAME, &old), -CV_CONFLICT);
    put(cv, at("g"), "x", 1); /* the master compares, too: as when the file changes after the library has looked */
    IS(RUN(.op = CURVINE_RENAME, .inode = attr_of(top).inode, .name = {"g", 1}, .inode2 = attr_of(top).inode,
           .value = {"f", 1}, .flags = RENAME_IF_SAME, .if_inode = old.inode, .if_version = old.version),
       -CV_CONFLICT);
    OK(curvine_unlink(cv, at("g")));
    for (int i = 0; i < RACERS; i++)
        OK(pthread_create(&racers[i], NULL, count_up, NULL));
    for (int i = 0; i < RACERS; i++)
        pthread_join(racers[i], NULL);
    IS(curvine_get(cv, at("f"), &number, sizeof(number), 0, NULL), sizeof(number));
    IS(number, RACERS * ROUNDS);
    IS(count_names(cv, top, NULL), 1);
}

static int unlink_same(const char *path, const struct curvine_attr *same)
{
    return RUN(.op = CURVINE_UNLINK_SAME, .path = path, .if_inode = same->inode, .if_version = same->version);
}

/* In a new directory, so that it may be an own one. */
static void case_remove_same(void)
{
    OK(curvine_mkdir(cv, at("d"), 0755));
    put(cv, at("d/f"), "old", 3);
    const struct curvine_attr old = attr_of(at("d/f"));
    put(cv, at("d/f"), "new", 3);
    IS(unlink_same(at("d/f"), &old), -CV_CONFLICT);
    const struct curvine_attr now = attr_of(at("d/f"));
    IS(unlink_same(at("d/f"), &(struct curvine_attr){.inode = now.inode + 1, .version = now.version}), -CV_CONFLICT);
    OK(unlink_same(at("d/f"), &now));
    IS(find(at("d/f"), 0), -ENOENT);
    IS(unlink_same(at("d/f"), &now), -ENOENT);

    put(cv, at("d/g"), "new", 3);
    struct curvine_attr directory = attr_of(at("d"));
    IS(unlink_same(at("d"), &directory), -ENOTEMPTY);
    OK(curvine_unlink(cv, at("d/g")));
    IS(unlink_same(at("d"), &directory), -CV_CONFLICT);
    directory.version++; /* the TTL of scratch space counts on this */
    OK(unlink_same(at("d"), &directory));
    IS(find(at("d"), 0), -ENOENT);
}

/* Leaves only "trashed" in the trash. */
static void case_no_trash(void)
{
    const char *names[] = {"d/trashed", "d/removed", "d/moved", "d/replaced"};
    struct curvine_file *f = NULL;
    OK(curvine_mkdir(cv, at("d"), 0755));
    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
        put(cv, at(names[i]), content, 5000);
    OK(curvine_unlink(cv, at("d/trashed")));
    OK(RUN(.op = CURVINE_UNLINK, .path = at("d/removed"), .path_flags = CURVINE_NO_TRASH));
    OK(RUN(.op = CURVINE_RENAME, .path = at("d/moved"), .path2 = at("d/replaced"), .path_flags = CURVINE_NO_TRASH));
    OK(curvine_file_open_unnamed(cv, at("d/replaced"), 0644, &f));
    OK(RUN(.op = CURVINE_PUBLISH, .file = f, .path = at("d/replaced"), .path_flags = CURVINE_NO_TRASH));
    OK(curvine_file_close(f));
}

/* Prints each name with its tag, from pages that have room for a few. */
static void case_tags(void)
{
    char after[256] = "";
    for (bool end = false; !end;) {
        struct curvine_request q = {.op = CURVINE_READDIR,
                                    .path = top,
                                    .name = {after, (uint32_t)strlen(after)},
                                    .size = 1024,
                                    .flags = CURVINE_LIST_ATTRS | CURVINE_LIST_TAGS};
        OK(curvine_run(cv, &q));
        const char *tag = q.data.p;
        for (uint32_t i = 0; i < q.entry_count; i++, tag += strlen(tag) + 1) {
            snprintf(after, sizeof(after), "%.*s", (int)q.entries[i].name.n, q.entries[i].name.p);
            printf("%s=%s\n", after, tag);
        }
        IS(tag - q.data.p, q.data.n);
        end = q.end;
        curvine_request_free(&q);
    }
}

static void case_copy(void)
{
    static char got[sizeof(content)];
    struct curvine_file *from = NULL, *to = NULL;
    OK(curvine_file_open(cv, at("from"), O_RDWR | O_CREAT, 0644, &from));
    OK(curvine_file_open(cv, at("to"), O_RDWR | O_CREAT, 0644, &to));
    for (uint64_t i = 0; i < 3; i++)
        IS(curvine_pwrite(from, content, sizeof(content), i * sizeof(content)), sizeof(content));
    IS(curvine_copy_range(from, 5, to, 7, 0), 9 * MIB - 5);
    IS(curvine_pread(to, got, sizeof(got), 6 * MIB + 2), sizeof(got));
    OK(memcmp(got, content, sizeof(got)));
    IS(curvine_copy_range(from, 9 * MIB - 3, to, 0, 100), 3);
    IS(curvine_copy_range(from, 10 * MIB, to, 0, 100), 0);
    IS(curvine_copy_range(from, 0, from, 99, 100), -EINVAL);
    IS(curvine_copy_range(from, 0, from, 100, 100), 100);
    OK(curvine_file_close(from));
    OK(curvine_file_close(to));

    OK(curvine_file_open(cv, at("to"), O_RDONLY, 0, &from));
    IS(curvine_copy_range(from, 0, from, MIB, 100), -EBADF);
    IS(curvine_pread(from, got, 3, 0), 3);
    int64_t r = curvine_pread_nowait(from, got + 3, 3, 0); /* its lease may just have ended */
    TRUE(r == -EAGAIN || (r == 3 && memcmp(got, got + 3, 3) == 0));
    OK(curvine_file_close(from));
}

static void print_line(enum curvine_log_level level, const char *line)
{
    printf("level %d: %s\n", level, line);
}

static void case_log(void)
{
    struct curvine *none = NULL;
    curvine_set_log(CURVINE_LOG_DEBUG, print_line);
    IS(curvine_open(&(struct curvine_options){.config = top}, &none), -CV_CONFIG_BAD);
    curvine_set_log(CURVINE_LOG_ERROR, NULL);
    IS(curvine_open(&(struct curvine_options){.config = top}, &none), -CV_CONFIG_BAD);
}

static void case_no_condition(void)
{
    const struct curvine_attr same = attr_of(at("f"));
    IS(unlink_same(at("f"), &(struct curvine_attr){.inode = same.inode, .version = same.version + 1}), -CV_CONFLICT);
    IS(publish(cv, "x", 1, CURVINE_IF_SAME, &same), -CV_NO_CONDITIONS);
}

/* ---- advice and hosts: the directory is a bucket with the cold file a of 16 MiB ---- */

static int note_hosts(uint64_t offset, uint64_t n, const char *const *hosts, unsigned count, void *arg)
{
    char host[256] = "";
    gethostname(host, sizeof(host) - 1);
    IS(count, 1);
    OK(strcmp(hosts[0], host));
    *(uint64_t *)arg += n;
    return 0;
}

static uint64_t bytes_with_hosts(struct curvine_file *f, uint64_t offset, uint64_t n)
{
    uint64_t bytes = 0;
    OK(curvine_hosts(f, offset, n, note_hosts, &bytes));
    return bytes;
}

static void case_advice(void)
{
    struct curvine_file *f = NULL;
    OK(curvine_file_open(cv, at("a"), O_RDONLY, 0, &f));
    IS(bytes_with_hosts(f, 5, 1), 16 * MIB);
    IS(bytes_with_hosts(f, 16 * MIB, 0), 0);
    IS(curvine_advise(f, (enum curvine_advice)99, 0, 0), -EINVAL);
    OK(curvine_advise(f, CURVINE_ADVISE_WILLNEED, UINT64_MAX, UINT64_MAX));
    OK(curvine_advise(f, CURVINE_ADVISE_WILLNEED, 8 * MIB, 4 * MIB));
    for (int look = 0; counters().missed_bytes < 5 * MIB; look++) { /* with the first, for the open */
        TRUE(look < 6000);
        nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);
    }
    OK(curvine_advise(f, CURVINE_ADVISE_RANDOM, 0, 0));
    for (uint64_t offset = 8 * MIB; offset < 12 * MIB; offset += MIB / 4)
        IS(curvine_pread(f, content, MIB / 4, offset), MIB / 4);
    OK(curvine_file_close(f));
    printf("missed %llu\n", (unsigned long long)counters().missed_bytes / MIB);

    OK(curvine_file_open(cv, "/written", O_RDWR | O_CREAT, 0644, &f));
    IS(curvine_pwrite(f, content, MIB, 0), MIB);
    IS(curvine_pwrite(f, content, MIB, 1024 * MIB), MIB);
    OK(curvine_fsync(f));
    IS(bytes_with_hosts(f, 512 * MIB, 0), MIB);
    IS(bytes_with_hosts(f, 512 * MIB, MIB), 0);
    OK(curvine_file_close(f));
}

/* ---- for model-twin: the directory is the path of a file ---- */

static struct curvine_file *draft_of_input(void)
{
    struct curvine_file *f = NULL;
    uint64_t offset = 0;
    OK(curvine_file_open_unnamed(cv, top, 0644, &f));
    for (size_t n; (n = fread(content, 1, 300000, stdin)) > 0; offset += n)
        IS(curvine_pwrite(f, content, n, offset), n);
    return f;
}

static void case_publish_input(void)
{
    struct curvine_file *f = draft_of_input();
    OK(curvine_publish(f, top, CURVINE_ALWAYS, NULL));
    OK(curvine_file_close(f));
}

/* As the SDKs overwrite a file. */
static void case_overwrite(void)
{
    struct curvine_file *f = draft_of_input();
    OK(RUN(.op = CURVINE_PUBLISH, .file = f, .path = top, .path_flags = CURVINE_KEEP_RIGHTS));
    OK(curvine_file_close(f));
}

static void case_get_output(void)
{
    int64_t n;
    for (uint64_t offset = 0; (n = curvine_get(cv, top, content, sizeof(content), offset, NULL)) > 0;
         offset += (uint64_t)n)
        IS(fwrite(content, 1, (size_t)n, stdout), n);
    OK(n);
}

/* Compares the file's pieces with `content`. Returns whether any of them lay in a worker's file. */
static bool compare_pieces(struct curvine_file *f)
{
    static char got[sizeof(content)];
    struct curvine_piece pieces[16];
    unsigned count = 0;
    void *pin = NULL;
    int64_t n;
    const time_t deadline = time(NULL) + 60;
    while ((n = curvine_read_pieces(f, 0, sizeof(content), pieces, 16, &count, &pin)) == -EAGAIN) {
        TRUE(time(NULL) < deadline);
        IS(RUN(.op = CURVINE_READ, .file = f, .length = sizeof(got), .buffer = got), sizeof(got));
        OK(memcmp(got, content, sizeof(got)));
    }
    IS(n, sizeof(content));
    bool in_place = false;
    for (size_t i = 0, offset = 0; i < count; offset += pieces[i++].n) {
        TRUE(pieces[i].p && memcmp(pieces[i].p, content + offset, pieces[i].n) == 0);
        in_place |= pieces[i].fd >= 0;
    }
    curvine_pieces_done(f, pin);
    return in_place;
}

/* The path is a file with the bytes of standard input. $WORKER_FILE caches it, and gets a hole between two reads.
 * Prints how the first read was served. */
static void case_punched_pieces(void)
{
    struct curvine_file *f = NULL;
    IS(fread(content, 1, sizeof(content), stdin), sizeof(content));
    OK(curvine_file_open(cv, top, O_RDONLY, 0, &f));
    puts(compare_pieces(f) ? "in place" : "copied");
    const int fd = open(getenv("WORKER_FILE") ?: "", O_WRONLY | O_CLOEXEC);
    TRUE(fd >= 0);
    OK(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 1500005, 100000));
    OK(close(fd));
    compare_pieces(f);
    OK(curvine_file_close(f));
}

static void case_remove_for_good(void)
{
    OK(RUN(.op = CURVINE_UNLINK, .path = top, .path_flags = CURVINE_NO_TRASH));
}

static void case_version(void)
{
    uint64_t larger[20];
    memset(larger, 1, sizeof(larger));
    IS(curvine_get_counters(cv, (struct curvine_counters *)larger, sizeof(larger)), sizeof(struct curvine_counters));
    IS(larger[19], 0);
    printf("cv %s\n", curvine_version());
}

static struct curvine_file *opened(struct curvine *handle, const char *name, int flags)
{
    struct curvine_file *f = NULL;
    OK(curvine_file_open(handle, at(name), flags, 0644, &f));
    return f;
}

static struct curvine_file *reader_that_finds(char first)
{
    struct curvine_file *f = opened(cv, "f", O_RDONLY | CURVINE_ONE_STATE);
    char byte = 0;
    IS(curvine_pread(f, &byte, 1, 0), 1);
    IS(byte, first);
    return f;
}

static void close_changed(struct curvine_file *f)
{
    char byte;
    IS(curvine_pread(f, &byte, 1, 1), -CV_FILE_CHANGED);
    IS(curvine_pread(f, &byte, 1, 100ull * MIB), -CV_FILE_CHANGED);
    IS(RUN(.op = CURVINE_SEEK, .file = f, .flags = CURVINE_SEEK_DATA), -CV_FILE_CHANGED);
    OK(curvine_file_close(f));
}

static void change_under_readers(struct curvine *writer, uint32_t size)
{
    char byte = 0;
    put(writer, at("f"), content, size);
    struct curvine_file *r = reader_that_finds(content[0]), *w = opened(writer, "f", O_RDWR);
    IS(curvine_pwrite(w, "a", 1, size), 1);
    OK(curvine_fsync(w));
    IS(curvine_pread(r, &byte, 1, size), 1);
    for (const char *next = "xyz"; *next; next++) { /* each open takes the writer's permission away again */
        IS(curvine_pwrite(w, next, 1, 0), 1);
        if (size < INLINE_MAX) /* inline content changes with its commit */
            OK(curvine_fsync(w));
        close_changed(r);
        r = reader_that_finds(*next);
    }
    IS(curvine_pwrite(w, "w", 1, 0), 1);
    IS(curvine_pwrite(w, content, MIB, size + 1), MIB); /* moves inline content to a block */
    close_changed(r);
    OK(curvine_file_close(w));

    r = reader_that_finds('w');
    put(writer, at("f"), "t", 1);
    close_changed(r);

    r = reader_that_finds('t');
    put(writer, at("next"), content, size);
    OK(curvine_run(writer, &(struct curvine_request){.op = CURVINE_RENAME, .path = at("next"), .path2 = at("f")}));
    IS(curvine_pread(r, &byte, 1, 0), 1);
    IS(byte, 't');
    OK(curvine_file_close(r));
}

static void case_one_state(void)
{
    struct curvine *other = open_handle(0);
    for (unsigned i = 0; i < 4; i++)
        change_under_readers(i & 1 ? cv : other, i & 2 ? 100 : MIB);
    curvine_close(other);
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*run)(void);
    } cases[] = {
        {"fork", case_fork},
        {"paths", case_paths},
        {"trees", case_trees},
        {"attachment-stays", case_attachment_stays},
        {"callers", case_callers},
        {"cache", case_cache},
        {"own", case_own},
        {"queue", case_queue},
        {"publish", case_publish},
        {"condition", case_condition},
        {"remove-same", case_remove_same},
        {"no-trash", case_no_trash},
        {"tags", case_tags},
        {"copy", case_copy},
        {"one-state", case_one_state},
        {"log", case_log},
        {"no-condition", case_no_condition},
        {"advice", case_advice},
        {"publish-input", case_publish_input},
        {"overwrite", case_overwrite},
        {"get-output", case_get_output},
        {"punched-pieces", case_punched_pieces},
        {"remove-for-good", case_remove_for_good},
        {"version", case_version},
    };
    for (size_t i = 0; argc == 4 && i < sizeof(cases) / sizeof(*cases); i++) {
        if (strcmp(argv[1], cases[i].name) != 0)
            continue;
        for (size_t k = 0; k < sizeof(content); k++)
            content[k] = (char)(k * 7 + k / 251);
        top = argv[2];
        descriptors_at_start = count_sockets_and_rings();
        cv = open_handle(strtoull(argv[3], NULL, 0));
        cases[i].run();
        curvine_close(cv);
        return 0;
    }
    fprintf(stderr, "usage: cv-library CASE DIRECTORY FEATURES\n");
    return 2;
}
