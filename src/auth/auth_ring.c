/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and reloads the keys and certificates of a program, and tracks the cluster's access mode (auth_ring.h). */
#include "auth/auth_ring.h"

#include <assert.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "auth/auth_tls.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/printable.h"
#include "conf/common_options.h"
#include "conf/data_dirs.h"

#define SOURCES_MAX 4
#define FILES_BYTES (SOURCES_MAX * sizeof(struct auth_file))

struct source {
    char *path; /* the key file; NULL: the keys were given as text */
    int error;  /* the result of the last attempt to read the key file */
    struct auth_file *file;
};

struct auth_ring {
    bool named; /* the user has named a key or key file, which is then the only source */
    bool daemon;
    char *access_path; /* a daemon's AUTH_ACCESS_FILE; only the thread of auth_ring_obey() uses it */
    _Atomic enum access_mode mode;
    enum access_mode stored; /* the mode in access_path; only the thread of auth_ring_obey() uses it */
    int store_error;
    enum access_mode first; /* the mode in DATA_DIR_FIRST_ACCESS; ACCESS_UNSET: a version before 0.8 has formatted */
    struct auth_group local_group;
    pthread_mutex_t lock; /* guards the fields below */
    bool mode_is_set;     /* the access mode was set explicitly, so the key files no longer change it */
    struct source sources[SOURCES_MAX];
    struct auth_file *files; /* the keys of each source, in a mapping that core dumps omit */
    unsigned count;
    uint64_t generation, read_ms;
    struct auth_tls tls;
};

static struct auth_ring *process_ring;

/* ---- reading ---- */

static void follow_file(struct auth_ring *r, const struct auth_file *f)
{
    enum access_mode mode = auth_id_is_cluster(text_of(f->keys[0].id)) ? f->mode : ACCESS_CLOSED;
    if (!r->mode_is_set && mode > r->mode)
        r->mode = mode;
}

static int read_source(struct auth_ring *r, struct source *s)
{
    struct auth_file f cleanup(auth_file_wipe) = {.count = 0};
    int e = auth_file_read(s->path, &f);
    for (uint32_t i = 0; e == 0 && r->daemon && i < f.count; i++)
        e = auth_id_is_cluster(text_of(f.keys[i].id)) ? 0 : -CV_KEY_BAD;
    if (e < 0)
        return e;
    if (memcmp(f.keys, s->file->keys, sizeof(f.keys)) != 0) {
        r->generation++;
        if (r->daemon)
            log_info("cluster key %s from '%s'", f.keys[0].id, s->path);
    }
    *s->file = f;
    follow_file(r, &f);
    return 0;
}

static void read_again(struct auth_ring *r, struct source *s)
{
    int e = read_source(r, s);
    bool expected = !s->file->count && (e == -ENOENT || e == -ENOTDIR || (e == -EACCES && !r->daemon));
    if (e < 0 && e != s->error && !expected)
        log_warn(e, "read the key in '%s'%s", s->path, s->file->count ? ", keeping the one before" : "");
    s->error = e;
}

uint64_t auth_ring_refresh(struct auth_ring *r, uint32_t age_ms)
{
    if (!r)
        return 0;
    pthread_mutex_lock(&r->lock);
    if (clock_ms() - r->read_ms >= age_ms) {
        r->read_ms = clock_ms();
        for (struct source *s = r->sources; s < r->sources + r->count; s++)
            if (s->path)
                read_again(r, s);
        (void)auth_tls_load(&r->tls);
    }
    uint64_t generation = r->generation;
    pthread_mutex_unlock(&r->lock);
    return generation;
}

/* ---- opening and closing ---- */

static const char *unless_empty(const char *text)
{
    return text && *text ? text : NULL;
}

/* Makes an absolute copy, which stays valid when the program changes its directory. */
static int copy_path(const char *path, char **ret)
{
    char here[PATH_MAX] = "";
    if (!unless_empty(path))
        return 0;
    bool relative = *path != '/' && getcwd(here, sizeof(here));
    if (asprintf(ret, "%s%s%s", relative ? here : "", relative ? "/" : "", path) >= 0)
        return 0;
    *ret = NULL;
    return -ENOMEM;
}

static int add_source(struct auth_ring *r, const char *path)
{
    assert(r->count < SOURCES_MAX);
    r->sources[r->count].file = &r->files[r->count];
    return copy_path(path, &r->sources[r->count++].path);
}

static int beside(const char *config_path, const char *name, char *out, size_t size)
{
    config_path = config_path ? config_path : config_default_path();
    const char *slash = strrchr(config_path, '/');
    int n = snprintf(out, size, "%.*s%s", slash ? (int)(slash + 1 - config_path) : 0, config_path, name);
    return n < (int)size ? 0 : -ENAMETOOLONG;
}

static const char *named_file(const struct config *config)
{
    return config ? unless_empty(config_options(config, cluster)->key_file) : NULL;
}

int auth_cluster_key_path(const struct config *config, const char *config_path, char *out, size_t size)
{
    if (!named_file(config))
        return beside(config_path, AUTH_CLUSTER_FILE, out, size);
    return snprintf(out, size, "%s", named_file(config)) < (int)size ? 0 : -ENAMETOOLONG;
}

static enum access_mode read_stored(const char *path)
{
    char text[16];
    int fd cleanup(closep) = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd < 0 ? -1 : read(fd, text, sizeof(text));
    if (fd < 0 && (errno == ENOENT || errno == ENOTDIR))
        return ACCESS_UNSET;
    enum access_mode mode = n > 0 ? access_mode_of((struct text){text, (uint32_t)n - 1}) : ACCESS_UNSET;
    if (!mode)
        log_warn(0, "'%s' cannot be read: the cluster counts as closed until the leader says otherwise", path);
    return mode ? mode : ACCESS_CLOSED;
}

static int open_daemon(struct auth_ring *r, const struct auth_ring_options *o)
{
    char path[PATH_MAX];
    struct stat st;
    snprintf(path, sizeof(path), "%s/" AUTH_ACCESS_FILE, o->data_dir);
    r->daemon = true;
    int e = copy_path(path, &r->access_path);
    r->stored = read_stored(path);
    r->mode_is_set = r->stored != ACCESS_UNSET;
    snprintf(path, sizeof(path), "%s/" DATA_DIR_FIRST_ACCESS, o->data_dir);
    r->first = read_stored(path);
    r->mode = r->stored ?: r->first ?: ACCESS_OPEN;
    r->local_group = o->local_group;
    e = e ? e : auth_cluster_key_path(o->config, o->config_path, path, sizeof(path));
    e = e ? e : add_source(r, path);
    if (e < 0)
        return log_error(e, "look for the cluster key");
    e = r->sources[0].error = read_source(r, r->sources);
    if (e < 0 && (e != -ENOENT || named_file(o->config))) {
        log_error(e, "read the cluster key in '%s'%s", path,
                  e == -EACCES ? " (chown root:curvine and chmod 640 let the services read it)" : "");
        return -CV_KEY_BAD;
    }
    if (e < 0 && r->mode > ACCESS_OPEN && !r->stored) {
        log_error(
            0,
            "a new cluster is closed, and this host lacks its key '%s': copy that file from the first host, or on "
            "the first host make it with cv auth init. For an open cluster: cv cluster init --open",
            path);
        return -CV_NO_CLUSTER_KEY;
    }
    if (e < 0 && r->mode > ACCESS_OPEN)
        log_error(-CV_NO_CLUSTER_KEY, "the cluster is closed, so nobody can connect by TCP until '%s' is there", path);
    if (e == 0 && stat(path, &st) == 0 && st.st_mode & S_IROTH)
        log_warn(0, "every user of this host can read the cluster key: chmod o-r %s", SHELL(path));
    return 0;
}

/* Adds the user's client.key as a source, if it exists. Its existence is checked only once, at the start, because a
 * home directory on a network file system may hang later. */
static int add_home(struct auth_ring *r)
{
    const char *configs = unless_empty(getenv("XDG_CONFIG_HOME")), *home = unless_empty(getenv("HOME"));
    char path[PATH_MAX];
    if (!configs && !home)
        return 0;
    snprintf(path, sizeof(path), "%s%s/curvine/" AUTH_CLIENT_FILE, configs ? configs : home, configs ? "" : "/.config");
    return access(path, F_OK) == 0 ? add_source(r, path) : 0;
}

static int search_key_files(struct auth_ring *r, const struct auth_ring_options *o)
{
    char path[PATH_MAX];
    int e = 0;
    if (o->local_dir && snprintf(path, sizeof(path), "%s/" AUTH_CLUSTER_FILE, o->local_dir) < (int)sizeof(path))
        e = add_source(r, path);
    e = e ? e : beside(o->config_path, AUTH_CLUSTER_FILE, path, sizeof(path));
    e = e ? e : add_source(r, path);
    e = e ? e : add_home(r);
    e = e ? e : beside(o->config_path, AUTH_CLIENT_FILE, path, sizeof(path));
    e = e ? e : add_source(r, path);
    for (struct source *s = r->sources; e == 0 && s < r->sources + r->count; s++)
        read_again(r, s);
    return e;
}

static int open_client(struct auth_ring *r, const struct auth_ring_options *o)
{
    const char *key = unless_empty(o->key), *file = unless_empty(o->key_file);
    if (!key && !file) {
        key = unless_empty(getenv("CURVINE_KEY"));
        file = unless_empty(getenv("CURVINE_KEY_FILE"));
    }
    file = file ? file : named_file(o->config);
    if (strcmp(key ?: file ?: "", AUTH_NO_KEY) == 0)
        return 0;
    r->named = key || file;
    if (!r->named)
        return search_key_files(r, o);
    int e = add_source(r, key ? NULL : file);
    if (e == 0)
        e = key ? auth_file_parse(text_of(key), r->files) : read_source(r, r->sources);
    if (e == 0) {
        follow_file(r, r->files);
        return 0;
    }
    log_error(e, "read the key in '%s'", !key ? file : key == o->key ? "the option key" : "$CURVINE_KEY");
    return e == -ENOMEM ? e : -CV_KEY_BAD;
}

static int open_tls(struct auth_ring *r, const struct auth_ring_options *o)
{
    const struct cluster_options *c = o->config ? config_options(o->config, cluster) : NULL;
    int e = c ? copy_path(c->tls_ca, &r->tls.authority) : 0;
    if (e == 0 && c && o->data_dir)
        e = copy_path(c->tls_cert, &r->tls.certificate);
    if (e == 0 && c && o->data_dir)
        e = copy_path(c->tls_key, &r->tls.private_key);
    return e ? e : auth_tls_load(&r->tls);
}

int auth_ring_new(const struct auth_ring_options *o, struct auth_ring **ret)
{
    struct auth_ring *r cleanup(auth_ring_free_p) = calloc(1, sizeof(*r));
    if (!r)
        return -ENOMEM;
    pthread_mutex_init(&r->lock, NULL);
    void *files = mmap(NULL, FILES_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (files == MAP_FAILED)
        return -ENOMEM;
    (void)madvise(files, FILES_BYTES, MADV_DONTDUMP);
    r->files = files;
    r->mode = ACCESS_OPEN;
    r->read_ms = clock_ms();
    int e = o->data_dir ? open_daemon(r, o) : open_client(r, o);
    e = e ? e : open_tls(r, o);
    if (e == 0)
        *ret = take(r);
    return e;
}

struct auth_ring *auth_ring_free(struct auth_ring *r)
{
    if (!r)
        return NULL;
    for (unsigned i = 0; i < r->count; i++)
        free(r->sources[i].path);
    free(r->access_path);
    auth_tls_fini(&r->tls);
    pthread_mutex_destroy(&r->lock);
    if (r->files)
        munmap(r->files, FILES_BYTES);
    free(r);
    return NULL;
}

int auth_process_open(const struct auth_ring_options *o)
{
    return process_ring ? 0 : auth_ring_new(o, &process_ring);
}

struct auth_ring *auth_process_ring(void)
{
    return process_ring;
}

/* ---- the mode ---- */

enum access_mode auth_ring_mode(const struct auth_ring *r)
{
    return r ? r->mode : ACCESS_OPEN;
}

static void set_mode(struct auth_ring *r, enum access_mode mode)
{
    pthread_mutex_lock(&r->lock);
    r->mode_is_set = true;
    r->mode = min(mode, (enum access_mode)ACCESS_TLS);
    pthread_mutex_unlock(&r->lock);
}

void auth_ring_adopt(struct auth_ring *r, enum access_mode mode)
{
    if (!r || !r->daemon || !mode)
        return;
    if (mode != r->mode)
        log_info("access to the cluster: %s", access_mode_name(mode));
    set_mode(r, mode);
}

void auth_ring_receive_mode(struct auth_ring *r, enum access_mode mode)
{
    if (r && !r->daemon && mode)
        set_mode(r, mode);
}

void auth_ring_move(struct auth_ring *r, const char *data_dir)
{
    char *path;
    if (!r || !r->daemon || !*data_dir || asprintf(&path, "%s/" AUTH_ACCESS_FILE, data_dir) < 0)
        return;
    if (strcmp(path, r->access_path) != 0)
        r->stored = ACCESS_UNSET;
    free(r->access_path);
    r->access_path = path;
}

void auth_ring_obey(struct auth_ring *r, enum access_mode mode)
{
    char text[16];
    if (!r || !r->daemon)
        return;
    auth_ring_adopt(r, mode);
    enum access_mode now = r->mode;
    if (now == r->stored || (!mode && now == ACCESS_OPEN))
        return;
    snprintf(text, sizeof(text), "%s\n", access_mode_name(now));
    int e = auth_file_write_text(r->access_path, text_of(text), (gid_t)-1, true);
    if (e < 0 && e != r->store_error)
        log_warn(e, "write '%s', retrying", r->access_path);
    r->store_error = e;
    if (e == 0)
        r->stored = now;
}

bool auth_ring_began_open(const struct auth_ring *r)
{
    return r && r->first == ACCESS_OPEN;
}

bool auth_ring_is_local_member(const struct auth_ring *r, const gid_t *groups, size_t count)
{
    for (size_t i = 0; r && r->local_group.kind == GROUP_BY_ID && i < count; i++)
        if (groups[i] == r->local_group.id)
            return true;
    return r && r->local_group.kind == GROUP_EVERYBODY;
}

/* ---- keys ---- */

/* Copies the first key whose id satisfies fits(). */
static bool find_key(struct auth_ring *r, bool (*fits)(struct text id, struct text wanted), struct text wanted,
                     struct auth_key *ret)
{
    bool found = false;
    if (!r)
        return false;
    pthread_mutex_lock(&r->lock);
    for (const struct source *s = r->sources; !found && s < r->sources + r->count; s++)
        for (const struct auth_key *k = s->file->keys; !found && k < s->file->keys + s->file->count; k++)
            if ((found = fits(text_of(k->id), wanted)))
                *ret = *k;
    pthread_mutex_unlock(&r->lock);
    return found;
}

static bool is_any(struct text id, struct text wanted)
{
    return true;
}

static bool is_of(struct text id, struct text issuers)
{
    for (uint32_t at = 0; at + AUTH_ISSUER_SIZE <= issuers.n; at += AUTH_ISSUER_SIZE)
        if (text_equal(auth_id_issuer(id), (struct text){issuers.p + at, AUTH_ISSUER_SIZE}))
            return true;
    return false;
}

/* Returns whether the id is that of a cluster key of this issuer. An empty issuer matches any. */
static bool is_cluster_key(struct text id, struct text issuer)
{
    return auth_id_is_cluster(id) && (!issuer.n || is_of(id, issuer));
}

const char *auth_ring_cluster_file(struct auth_ring *r)
{
    return r && r->daemon && auth_ring_has_key(r) ? r->sources[0].path : NULL;
}

bool auth_ring_has_key(struct auth_ring *r)
{
    struct auth_key k cleanup(auth_key_wipe);
    return find_key(r, is_any, TEXT(""), &k);
}

bool auth_ring_choose(struct auth_ring *r, struct text issuers, struct auth_key *ret)
{
    return find_key(r, is_of, issuers, ret) || (r && (r->named || r->daemon) && find_key(r, is_any, issuers, ret));
}

struct text auth_ring_issuers(struct auth_ring *r, char out[AUTH_FILE_KEYS * AUTH_ISSUER_SIZE])
{
    uint32_t n = 0;
    if (!r || !r->daemon)
        return TEXT("");
    pthread_mutex_lock(&r->lock);
    for (const struct auth_key *k = r->files->keys; n < r->files->count; n++)
        memcpy(out + (size_t)n * AUTH_ISSUER_SIZE, auth_id_issuer(text_of(k[n].id)).p, AUTH_ISSUER_SIZE);
    pthread_mutex_unlock(&r->lock);
    return (struct text){out, n * AUTH_ISSUER_SIZE};
}

bool auth_ring_find(struct auth_ring *r, struct text id, struct auth_key *ret)
{
    struct auth_key cluster cleanup(auth_key_wipe);
    if (!auth_id_is_valid(id))
        return false;
    if (!find_key(r, is_cluster_key, auth_id_issuer(id), &cluster))
        return find_key(r, text_equal, id, ret);
    auth_key_derive(&cluster, id, ret);
    return true;
}

int auth_ring_encrypt(struct auth_ring *r, struct text name, struct text clear, struct buf *out)
{
    struct auth_key k cleanup(auth_key_wipe);
    return find_key(r, is_cluster_key, TEXT(""), &k) ? auth_key_encrypt(&k, name, clear, out) : -CV_NO_CLUSTER_KEY;
}

int auth_ring_decrypt(struct auth_ring *r, struct text name, struct text encrypted, struct buf *out)
{
    struct auth_key k cleanup(auth_key_wipe);
    (void)auth_ring_refresh(r, 0);
    return find_key(r, is_cluster_key, auth_encrypted_issuer(encrypted), &k)
               ? auth_key_decrypt(&k, name, encrypted, out)
               : -CV_NO_CLUSTER_KEY;
}

/* ---- TLS ---- */

struct ssl_st *auth_ring_tls(struct auth_ring *r, const char *host)
{
    if (!r) {
        struct auth_tls plain cleanup(auth_tls_fini) = {};
        return auth_tls_session(&plain, host);
    }
    pthread_mutex_lock(&r->lock);
    struct ssl_st *session = auth_tls_session(&r->tls, host);
    pthread_mutex_unlock(&r->lock);
    return session;
}

bool auth_ring_needs_tls(const struct auth_ring *r)
{
    return r && r->tls.authority;
}

uint64_t auth_ring_certificate_due(struct auth_ring *r)
{
    if (!r)
        return 0;
    pthread_mutex_lock(&r->lock);
    uint64_t due_ns = clock_wall_ns() >= r->tls.warn_ns ? r->tls.ends_ns : 0;
    if (r->tls.authority_ends_ns && clock_wall_ns() >= r->tls.authority_warn_ns)
        due_ns = min(due_ns ?: UINT64_MAX, r->tls.authority_ends_ns);
    pthread_mutex_unlock(&r->lock);
    return due_ns;
}
