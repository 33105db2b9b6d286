/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv-ufs: one operation on an under file system, by src/ufs alone and without daemons, for tests.
 *
 *      cv-ufs [option...] URI check
 *      cv-ufs [option...] URI stat KEY
 *      cv-ufs [option...] URI list [PREFIX]       lines "file|dir SIZE ETAG KEY", as the listing streams in
 *      cv-ufs [option...] URI get KEY             to standard output
 *      cv-ufs [option...] URI put KEY FILE
 *      cv-ufs [option...] URI append KEY FILE     what FILE has beyond the size of --identity
 *      cv-ufs [option...] URI copy|rename KEY     from --base
 *      cv-ufs [option...] URI delete|mkdir|begin|parts|abort|sweep KEY
 *      cv-ufs [option...] URI uploads [PREFIX]
 *      cv-ufs [option...] URI probe
 *      cv-ufs [option...] URI attributes KEY      "MODE UID GID MTIME_NS TAG"
 *      cv-ufs [option...] URI describe|tags KEY   print its description; set the tags of --description
 *
 *   --param N=V          a parameter of ufs_params.def, the last of a name counts
 *   --host-settings      add the parameters that the environment gives, as the leader does
 *   --deadline SECONDS   of each operation (30)
 *   --identity SIZE:ETAG get, put: only if the object is still this one; put: "none": only if there is none
 *   --offset N --length N                get: a range of it (default: what a stat says there is)
 *   --pieces N           get: as N ranges at once, all of the object that a stat found first
 *   --after KEY --max N --recursive      list
 *   --attributes MODE:UID:GID:MTIME_NS --xattr N=V --target TEXT --tag N      of a write
 *   --description TEXT --previous KEY    of a write
 *   --base SIZE:ETAG:KEY [--base-uri URI]    what to copy; put: all but the range of --offset and --length is as there
 *   --upload ID          of parts and abort; put: resume it, and with --share send only the range of --offset and --length
 *   --counters           say on standard error what was sent: "counters GET 1 HEAD 0 ... retries 0"
 *
 * KEY "-" is the URI itself. A line feed and a backslash in a key are printed as \n and \\. Status 0, or 1 with
 * "cv-ufs: CODE: message" on standard error, CODE being the name of the error.
 */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "ufs/clouds/host_settings.h"
#include "ufs/ufs_line.h"
#include "ufs/ufs_upload.h"

#define PIECES_MAX 64

static struct {
    struct ufs_param params[24];
    unsigned param_count;
    uint64_t deadline_s, offset, length;
    const char *after, *file;
    uint32_t max, pieces;
    bool recursive, counters, host_settings, identified, none, share;
    const char *base_uri;
    struct ufs_identity base;
    struct ufs_xattr xattr;
    struct ufs_identity identity;
} options = {.deadline_s = 30, .length = UINT64_MAX, .after = ""};

static struct loop *loop;
static struct ufs *ufs;
static struct ufs_upload upload; /* also holds the options of other writes */
static struct text key;
static const char *command;
static struct buf description;
static int status;

/* One range of a get; other operations use the first one's op. */
static struct range {
    struct ufs_op op;
    uint64_t offset;
} ranges[PIECES_MAX];
static unsigned running;

static void on_closed(void *arg)
{
    if (upload.base.ufs)
        ufs_close(take(upload.base.ufs), on_closed, NULL);
    else
        loop_stop(loop);
}

static void finish(void)
{
    if (options.counters) {
        const struct ufs_counters *c = ufs_counters(ufs);
        fprintf(stderr, "counters");
        for (int v = 0; v < UFS_VERBS; v++)
            fprintf(stderr, " %s %" PRIu64, ufs_verb_name((enum ufs_verb)v), c->requests[v]);
        fprintf(stderr, " retries %" PRIu64 " failures %" PRIu64 " in %" PRIu64 " out %" PRIu64, c->retries,
                c->failures, c->bytes_in, c->bytes_out);
        if (ufs_line_of(ufs))
            fprintf(stderr, " connections %u", ufs_line_of(ufs)->limit);
        fputc('\n', stderr);
    }
    ufs_close(ufs, on_closed, NULL);
}

static void fail(int r, const char *message)
{
    fprintf(stderr, "cv-ufs: %s: %s\n", cv_error_name(r), *message ? message : cv_error_text(r));
    status = 1;
}

static void print_key(struct text k)
{
    for (uint32_t i = 0; i < k.n; i++) {
        if (k.p[i] == '\n')
            fputs("\\n", stdout);
        else if (k.p[i] == '\\')
            fputs("\\\\", stdout);
        else
            putchar(k.p[i]);
    }
    putchar('\n');
}

static void print_entry(const struct ufs_entry *e, struct text k)
{
    static const char *const types[] = {"?", "file", "dir", "symlink", "other"};
    const char *etag = e->identity.etag;
    printf("%s %" PRIu64 " %s ", types[e->type], e->identity.size, *etag ? etag : "-");
    print_key(k);
}

static int on_entry(struct ufs_op *op, const struct ufs_entry *e)
{
    print_entry(e, e->key);
    return 0;
}

static void print_attributes(const struct ufs_entry *e)
{
    struct ufs_metadata k =
        e->mode ? (struct ufs_metadata){e->mode, e->uid, e->gid, e->identity.mtime_ns} : e->metadata;
    printf("%o %u %u %" PRIu64 " %" PRIu64 "\n", k.mode & ALLPERMS, k.uid, k.gid, k.mtime_ns, e->tag);
}

static void on_done(struct ufs_op *op)
{
    if (op->result < 0)
        fail(op->result, op->message);
    else if (strcmp(command, "stat") == 0)
        print_entry(&op->entry, key);
    else if (strcmp(command, "attributes") == 0)
        print_attributes(&op->entry);
    else if (description.n)
        fwrite(description.p, 1, description.n, stdout);
    else if (strcmp(command, "begin") == 0)
        puts(upload.upload_id);
    else if (strcmp(command, "probe") == 0 && ufs_conditions(ufs))
        printf("conditions=%s %s\n", ufs_conditions(ufs), op->message);
    else if (op->more)
        puts("more");
    finish();
}

static int on_piece(struct ufs_op *op, const void *p, size_t n)
{
    struct range *range = container_of(op, struct range, op);
    for (const char *at = p; n;) {
        ssize_t k =
            options.pieces > 1 ? pwrite(STDOUT_FILENO, at, n, (off_t)range->offset) : write(STDOUT_FILENO, at, n);
        if (k < 0)
            return -errno;
        at += k;
        n -= (size_t)k;
        range->offset += (uint64_t)k;
    }
    return 0;
}

static void on_range_done(struct ufs_op *op)
{
    if (op->result < 0)
        fail(op->result, op->message);
    if (--running == 0)
        finish();
}

static uint64_t deadline(void)
{
    return clock_ns() + options.deadline_s * NS_PER_S;
}

static void get_ranges(const struct ufs_identity *identity, uint64_t offset, uint64_t length, unsigned pieces)
{
    uint64_t piece = (length + pieces - 1) / pieces;
    running = 1;
    for (unsigned i = 0; i < pieces && (i == 0 || i * piece < length); i++) {
        struct range *range = &ranges[i];
        *range = (struct range){.offset = offset + i * piece, .op.deadline_ns = deadline()};
        running += i > 0;
        ufs_get(ufs, &range->op, key, identity, range->offset, min(piece, length - i * piece), on_piece, on_range_done);
    }
}

static void on_stat_before_get(struct ufs_op *op)
{
    if (op->result < 0) {
        fail(op->result, op->message);
        finish();
        return;
    }
    static struct ufs_identity found;
    found = op->entry.identity;
    uint64_t left = found.size - min(found.size, options.offset);
    get_ranges(options.identified ? &options.identity : &found, options.offset, min(left, options.length),
               options.pieces ? options.pieces : 1);
}

static void start_get(struct ufs_op *op)
{
    if (options.length == UINT64_MAX || options.pieces > 1)
        ufs_stat(ufs, op, key, on_stat_before_get);
    else
        get_ranges(options.identified ? &options.identity : NULL, options.offset, options.length, 1);
}

static void on_uploaded(struct ufs_upload *up)
{
    if (up->result < 0)
        fail(up->result, up->message);
    else
        print_entry(&(struct ufs_entry){.type = UFS_FILE, .identity = up->identity}, key);
    if (options.counters)
        fprintf(stderr, "sent %" PRIu64 " copied %" PRIu64 " resumed %" PRIu64 " %s\n", up->sent_bytes,
                up->copied_bytes, up->resumed_bytes, up->message);
    finish();
}

static bool is_unchanged(struct ufs_upload *up, uint64_t offset, uint64_t n)
{
    return options.length == UINT64_MAX || offset + n <= options.offset || offset >= options.offset + options.length;
}

static int on_part(struct ufs_op *op, const struct ufs_part *part)
{
    printf("%u %" PRIu64 "\n", part->number, part->size);
    return 0;
}

static int on_open_upload(struct ufs_op *op, const struct ufs_open_upload *open)
{
    printf(TEXT_FMT " ", TEXT_ARG(open->id));
    print_key(open->key);
    return 0;
}

static int open_sources(void)
{
    static struct ufs_fd_source source;
    struct stat st;
    upload.size = options.base.size;
    if (options.file) {
        int fd = open(options.file, O_RDONLY | O_CLOEXEC);
        upload.source = ufs_fd_source_init(&source, loop, fd);
        if (fd < 0 || fstat(fd, &st) < 0)
            return -errno;
        upload.size = (uint64_t)st.st_size;
    }
    if (!options.base_uri)
        return 0;
    unsigned count = strncmp(options.base_uri, "file:", 5) == 0 ? 0 : options.param_count;
    return ufs_open(loop, options.base_uri, options.params, count, &upload.base.ufs, upload.message,
                    sizeof(upload.message));
}

static int start_step(struct ufs_op *op)
{
    static const char *const names[UFS_WRITE_KINDS] = {
        [UFS_WRITE_DELETE] = "delete",     [UFS_WRITE_MKDIR] = "mkdir", [UFS_WRITE_RENAME] = "rename",
        [UFS_WRITE_APPEND] = "append",     [UFS_WRITE_PROBE] = "probe", [UFS_WRITE_BEGIN] = "begin",
        [UFS_WRITE_LIST_PARTS] = "parts",  [UFS_WRITE_ABORT] = "abort", [UFS_WRITE_LIST_UPLOADS] = "uploads",
        [UFS_WRITE_DESCRIBE] = "describe", [UFS_WRITE_TAGS] = "tags",   [UFS_WRITE_SWEEP] = "sweep"};
    struct ufs_write w = {.key = key,
                          .expect = upload.expect,
                          .tag = upload.tag,
                          .attributes = upload.attributes,
                          .source = upload.source,
                          .size = upload.size,
                          .from = upload.base,
                          .previous = upload.previous,
                          .ret_description = &description,
                          .upload_id = text_of(upload.upload_id),
                          .ret_upload_id = upload.upload_id,
                          .each_part = on_part,
                          .each_upload = on_open_upload};
    for (w.kind = 0; w.kind < UFS_WRITE_KINDS; w.kind++)
        if (names[w.kind] && strcmp(names[w.kind], command) == 0) {
            ufs_write(ufs, op, &w, on_done);
            return 0;
        }
    return -EINVAL;
}

static int start_write(struct ufs_op *op)
{
    int r = open_sources();
    if (r < 0)
        return r;
    upload.key = key;
    upload.expect = options.identified ? &options.identity : NULL;
    if (strcmp(command, "put") != 0 && strcmp(command, "copy") != 0)
        return start_step(op);
    upload.unchanged = is_unchanged;
    upload.patience_ms = (uint32_t)options.deadline_s * 1000;
    upload.share_offset = options.offset;
    upload.share_bytes = options.share ? options.length : 0;
    ufs_upload_start(ufs, &upload, on_uploaded);
    return 0;
}

static int start(void *arg)
{
    struct ufs_op *op = &ranges[0].op;
    op->deadline_ns = deadline();
    if (strcmp(command, "check") == 0)
        ufs_check(ufs, op, on_done);
    else if (strcmp(command, "stat") == 0 || strcmp(command, "attributes") == 0)
        ufs_stat(ufs, op, key, on_done);
    else if (strcmp(command, "list") == 0)
        ufs_list(ufs, op, key, text_of(options.after), options.max, options.recursive, on_entry, on_done);
    else if (strcmp(command, "get") == 0)
        start_get(op);
    else
        return start_write(op);
    return 0;
}

static bool read_identity(const char *s)
{
    options.identified = true;
    options.none = strcmp(s, "none") == 0;
    if (options.none)
        return true;
    char *end;
    options.identity.size = strtoull(s, &end, 10);
    snprintf(options.identity.etag, sizeof(options.identity.etag), "%s", *end ? end + 1 : "");
    return *end == ':';
}

/* The last one of a name counts. */
static void add_param(const char *name, const char *value)
{
    unsigned i = 0;
    while (i < options.param_count && strcmp(options.params[i].name, name) != 0)
        i++;
    options.params[i] = (struct ufs_param){name, value};
    options.param_count = max(options.param_count, i + 1);
}

static bool read_write_option(int o, char *value)
{
    struct ufs_attributes *a = &upload.attributes;
    int n = 0;
    switch (o) {
    case 'A': return sscanf(value, "%o:%u:%u:%" SCNu64, &a->mode, &a->uid, &a->gid, &a->mtime_ns) == 4;
    case 'X':
        options.xattr.name = text_of(strsep(&value, "="));
        options.xattr.value = text_of(value);
        a->xattrs = &options.xattr;
        a->xattr_count = 1;
        return true;
    case 'B':
        if (sscanf(value, "%" SCNu64 ":%71[^:]:%n", &options.base.size, options.base.etag, &n) == 2)
            upload.base.identity = &options.base;
        upload.base.key = text_of(value + n);
        return true;
    case 'D': a->description = text_of(value); return true;
    case 'P': upload.previous = text_of(value); return true;
    case 'L': a->target = text_of(value); return true;
    case 'T': upload.tag = strtoull(value, NULL, 10); return true;
    case 'F': options.base_uri = value; return true;
    case 'U': snprintf(upload.upload_id, sizeof(upload.upload_id), "%s", value); return true;
    case 'S': options.share = true; return true;
    default: return false;
    }
}

static bool read_option(int o, char *value)
{
    char *equals;
    switch (o) {
    case 'p':
        equals = strchr(value, '=');
        if (!equals || options.param_count == array_size(options.params))
            return false;
        *equals = '\0';
        add_param(value, equals + 1);
        return true;
    case 'd': options.deadline_s = strtoull(value, NULL, 10); return true;
    case 'i': return read_identity(value);
    case 'o': options.offset = strtoull(value, NULL, 10); return true;
    case 'l': options.length = strtoull(value, NULL, 10); return true;
    case 'n': options.pieces = (uint32_t)strtoul(value, NULL, 10); return options.pieces <= PIECES_MAX;
    case 'a': options.after = value; return true;
    case 'm': options.max = (uint32_t)strtoul(value, NULL, 10); return true;
    case 'r': options.recursive = true; return true;
    case 'H': options.host_settings = true; return true;
    case 'c': options.counters = true; return true;
    default: return read_write_option(o, value);
    }
}

int main(int argc, char **argv)
{
    static const struct option table[] = {
        {"param", required_argument, NULL, 'p'},
        {"deadline", required_argument, NULL, 'd'},
        {"identity", required_argument, NULL, 'i'},
        {"offset", required_argument, NULL, 'o'},
        {"length", required_argument, NULL, 'l'},
        {"pieces", required_argument, NULL, 'n'},
        {"after", required_argument, NULL, 'a'},
        {"max", required_argument, NULL, 'm'},
        {"recursive", no_argument, NULL, 'r'},
        {"host-settings", no_argument, NULL, 'H'},
        {"counters", no_argument, NULL, 'c'},
        {"attributes", required_argument, NULL, 'A'},
        {"xattr", required_argument, NULL, 'X'},
        {"base", required_argument, NULL, 'B'},
        {"target", required_argument, NULL, 'L'},
        {"tag", required_argument, NULL, 'T'},
        {"base-uri", required_argument, NULL, 'F'},
        {"upload", required_argument, NULL, 'U'},
        {"description", required_argument, NULL, 'D'},
        {"previous", required_argument, NULL, 'P'},
        {"share", no_argument, NULL, 'S'},
        {},
    };
    for (int o; (o = getopt_long(argc, argv, "+", table, NULL)) != -1;)
        if (!read_option(o, optarg)) {
            fprintf(stderr, "cv-ufs: see the top of tests/support/tools/cv_ufs.c\n");
            return 2;
        }
    if (argc - optind < 2) {
        fprintf(stderr, "cv-ufs: expected URI and command\n");
        return 2;
    }
    const char *uri = argv[optind];
    command = argv[optind + 1];
    if (argc - optind > 2 && strcmp(argv[optind + 2], "-") != 0)
        key = text_of(argv[optind + 2]);
    options.file = argc - optind > 3 ? argv[optind + 3] : NULL;

    char message[400];
    log_set_level(LOG_LEVEL_WARN);
    int r = loop_new(NULL, &loop);
    if (r < 0)
        return 1;
    struct host_settings host = {};
    if (options.host_settings)
        host_settings_find(uri, options.params, options.param_count, &host);
    for (unsigned i = 0; i < host.count && options.param_count < array_size(options.params); i++)
        options.params[options.param_count++] = host.params[i];
    r = ufs_open(loop, uri, options.params, options.param_count, &ufs, message, sizeof(message));
    if (r < 0) {
        fail(r, message);
        loop_free(loop);
        return status;
    }
    r = start(NULL);
    if (r < 0) {
        fail(r, "");
        finish();
    }
    loop_run(loop);
    loop_free(loop);
    return status;
}
