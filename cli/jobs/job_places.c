/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the targets of a job: the paths on the command line, a file with a list of paths, or the source and destination
 * of a copy (its two "ends"). */
#include <fcntl.h>
#include <search.h>

#include "attachment/store_name.h"
#include "base/error.h"
#include "base/file.h"
#include "base/syntax/namespace_path.h"
#include "base/printable.h"
#include "base/utf8.h"
#include "cli/jobs/job_order.h"
#include "cli/jobs/models.h"
#include "cli/mount/store_keys.h"
#include "cli/rpc/connect.h"

#define LIST_BYTES_MAX (256u << 20)

/* ---- lists ------------------------------------------------------------------------------------------------------ */

static int read_whole(const char *file, struct buf *ret)
{
    return strcmp(file, "-") == 0 ? file_read_fd(STDIN_FILENO, LIST_BYTES_MAX, ret)
                                  : file_read_whole(file, LIST_BYTES_MAX, ret);
}

/* Reads the entries of the list file, and ends each with a zero. */
static int read_entries(struct job_order *o, struct buf *ret)
{
    struct buf raw cleanup(buf_fini) = {};
    char why[200];
    uint32_t line;
    int r = read_whole(o->list_file, o->null ? ret : &raw);
    if (r == 0 && !o->null)
        r = utf8_read(raw.p, raw.n, ret, &line, why, sizeof(why));
    if (r == -EILSEQ)
        return cli_usage(o->cli, "%s, line %u: %s; --null takes any bytes, with a zero after each path", o->list_file,
                         line, why);
    for (size_t i = 0; r == 0 && !o->null && i < ret->n; i++)
        ret->p[i] = ret->p[i] == '\n' ? '\0' : ret->p[i];
    return r < 0 ? cli_fail(o->cli, r, NULL, "read the list '%s'", o->list_file) : CLI_OK;
}

/* Strips a line of surrounding blanks, and of the quotes that a spreadsheet adds. A comment becomes "". */
static char *line_trim(char *line)
{
    line += strspn(line, " \t");
    size_t n = *line == '#' && (!line[1] || line[1] == ' ') ? 0 : strlen(line);
    while (n && (line[n - 1] == ' ' || line[n - 1] == '\t'))
        n--;
    const bool quoted = n >= 2 && line[0] == '"' && line[n - 1] == '"';
    line[n - quoted] = '\0';
    return line + quoted;
}

struct list_reader {
    const char *base; /* the directory of relative entries; NULL: they are local paths */
    char local[JOB_PATH_SIZE], inside[JOB_PATH_SIZE]; /* the last local directory, and its path in the namespace */
};

static int join(struct job_order *o, const char *directory, const char *name, char path[JOB_PATH_SIZE])
{
    const char *slash = *directory && directory[strlen(directory) - 1] != '/' ? "/" : "";
    return snprintf(path, JOB_PATH_SIZE, "%s%s%s", directory, slash, name) < JOB_PATH_SIZE
               ? CLI_OK
               : cli_usage(o->cli, "a path is too long");
}

/* Translates a local path to a path of the namespace. Finding the path's mount is slow, so consecutive entries of one
 * directory reuse the result. */
static int local_entry(struct job_order *o, struct list_reader *l, const char *entry, char path[JOB_PATH_SIZE])
{
    const char *slash = strrchr(entry, '/'), *name = slash ? slash + 1 : entry;
    const struct text directory = {entry, (uint32_t)(name - entry)};
    if (l->inside[0] && text_equal(directory, text_of(l->local)))
        return join(o, l->inside, name, path);
    int status = cli_any_path(o->cli, entry, path, JOB_PATH_SIZE);
    const char *inside_name = status == CLI_OK ? strrchr(path, '/') + 1 : "";
    if (*name && strcmp(inside_name, name) == 0) {
        snprintf(l->local, sizeof(l->local), TEXT_FMT, TEXT_ARG(directory));
        snprintf(l->inside, sizeof(l->inside), "%.*s", (int)(inside_name - path), path);
    }
    return status;
}

static int add_entry(struct job_order *o, struct list_reader *l, char *entry)
{
    char path[JOB_PATH_SIZE];
    const bool relative = entry[0] != '/' && strncmp(entry, ":/", 2) != 0 && !strstr(entry, "://");
    if (o->job.flags & JOB_TWO_ENDS)
        return relative && job_path_is_plain(entry)
                   ? job_order_add_path(o, entry)
                   : cli_usage(o->cli, "expected a path below the source, such as dir/file");
    if (model_is_name(entry))
        return model_add(o, entry);
    int status = relative && l->base ? join(o, l->base, entry, path) : local_entry(o, l, entry, path);
    return status ?: job_order_add_path(o, path) ?: model_fill_folder(o, path);
}

static int compare_entries(const void *a, const void *b)
{
    return strcmp(a, b);
}

static void keep_entry(void *entry)
{
}

/* Adds the paths of the list file in their order. A repeated entry counts once. */
static int add_list(struct job_order *o, const char *base)
{
    struct buf entries cleanup(buf_fini) = {};
    struct list_reader l = {.base = base};
    void *seen = NULL;
    int status = read_entries(o, &entries);
    for (size_t at = 0, line = 1; status == CLI_OK && at < entries.n; line++) {
        char *entry = (char *)entries.p + at;
        at += strlen(entry) + 1;
        entry = o->null ? entry : line_trim(entry);
        entry += strncmp(entry, "./", 2) == 0 && entry[2] ? 2 : 0;
        job_path_trim_slashes(entry + (*entry == ':'));
        char **first = *entry ? tsearch(entry, &seen, compare_entries) : NULL;
        if (*entry && (!first || *first == entry) && (status = add_entry(o, &l, entry)) != CLI_OK)
            print_text(stderr, "  that is line %zu of the list '%s'; nothing was started\n", line, o->list_file);
        if (status != CLI_OK && !base && !(o->job.flags & JOB_TWO_ENDS))
            fputs("  for relative paths name their directory: --files-from LIST :/DIR\n", stderr);
    }
    tdestroy(seen, keep_entry);
    return status == CLI_OK && !o->paths.count ? cli_usage(o->cli, "the list '%s' has no paths", o->list_file) : status;
}

/* ---- two ends --------------------------------------------------------------------------------------------------- */

static bool is_uri(const char *place)
{
    return place[0] != ':' && place[0] != '/' && strstr(place, "://") && !namespace_url_rest(place);
}

static const char *const param_flags[] = {
    [JOB_FROM] = "from-param from-param-file", [JOB_TO] = "to-param to-param-file", [JOB_BOTH] = "param param-file"};

/* Collects the parameters of the store that is a copy's source or destination. Parameters given for that side take
 * precedence over those given for both. */
static int read_store(struct job_order *o, struct job_order_end *e, const char *uri, struct wire_list *ret_params)
{
    struct attachment_params p cleanup(attachment_params_fini) = {};
    char scheme[16], why[600] = "the URI is too long";
    int r = snprintf(e->place, sizeof(e->place), "%s", uri) < (int)sizeof(e->place) ? 0 : -EINVAL;
    r = r ? r : attachment_uri_check(uri, scheme, sizeof(scheme), why, sizeof(why));
    r = r ? r : attachment_params_of_flags(&p, o->cli, scheme, param_flags[e - o->ends], why, sizeof(why));
    if (r == 0 && strcmp(scheme, "file") != 0)
        r = attachment_params_of_flags(&p, o->cli, scheme, param_flags[JOB_BOTH], why, sizeof(why));
    if (r == 0)
        r = store_keys_find(&p, scheme, uri, why, sizeof(why));
    if (r < 0)
        return cli_usage(o->cli, "%s", why);
    o->cli->form == OUT_TABLE ? attachment_params_print_sources(&p) : attachment_params_warn_duplicates(&p);
    for (uint32_t i = 0; r == 0 && i < p.n; i++)
        r = rec_attachment_param_append(&e->params,
                                        &(struct rec_attachment_param){text_of(p.name[i]), text_of(p.value[i])});
    *ret_params = wire_list_of(&e->params, p.n);
    o->job.flags |= JOB_STORES;
    return r < 0 ? cli_fail(o->cli, r, NULL, "read the parameters") : CLI_OK;
}

static int read_end(struct job_order *o, struct job_order_end *e, const char *argument, struct rec_job_end *ret)
{
    int status = is_uri(argument) ? read_store(o, e, argument, &ret->params)
                                  : cli_any_path(o->cli, argument, e->place, JOB_PATH_SIZE);
    if (status != CLI_OK && !is_uri(argument) && argument[0] != ':')
        cli_say(o->cli, "  files of this host: cv fs put, cv fs get; a directory that all workers see: file:///DIR\n");
    job_path_trim_slashes(e->place);
    ret->place = text_of(e->place);
    const char *path = is_uri(e->place) ? strchr(strstr(e->place, "://") + 3, '/') : e->place;
    /* Require a normalized path, because job_places_check() compares paths as strings. */
    if (status == CLI_OK && path && path[1] && !job_path_is_plain(path + 1))
        return cli_usage(o->cli, "'%s': write it without '//', '.' and '..'", argument);
    return status;
}

static int read_ends(struct job_order *o)
{
    char **a = o->arguments;
    if (!a[0] || (o->other_end ? a[1] != NULL : !a[1] || a[2]))
        return cli_usage(o->cli, o->other_end ? "expected one source" : "expected a source and a destination");
    o->job.flags |= JOB_TWO_ENDS;
    int status = read_end(o, &o->ends[JOB_FROM], a[0], &o->spec.from);
    if (status == CLI_OK)
        status = read_end(o, &o->ends[JOB_TO], o->other_end ? o->other_end : a[1], &o->spec.to);
    const char *from = o->ends[JOB_FROM].place, *to = o->ends[JOB_TO].place;
    snprintf(o->title, sizeof(o->title), "%s%.110s -> %s%.110s", is_uri(from) ? "" : ":", from, is_uri(to) ? "" : ":",
             to);
    return status == CLI_OK && o->list_file ? add_list(o, NULL) : status;
}

static bool is_inside(struct text inner, struct text outer)
{
    while (outer.n && outer.p[outer.n - 1] == '/')
        outer.n--;
    return inner.n >= outer.n && memcmp(inner.p, outer.p, outer.n) == 0 &&
           (inner.n == outer.n || inner.p[outer.n] == '/');
}

/* Returns whether one side of a copy lies inside the other. Two stores must certainly be the same to count, because a
 * migration usually copies between buckets of the same name at two endpoints. */
static bool lies_in(const struct rec_job_end *inner, const struct rec_job_end *outer)
{
    struct store_name a, b;
    if (!store_name_of(inner->place, &inner->params, &a) || !store_name_of(outer->place, &outer->params, &b))
        return is_inside(inner->place, outer->place);
    return store_compare(&a, &b) == STORE_SAME && store_name_is_within(&a, &b);
}

/* Returns whether source and destination overlap. The source may lie inside the destination unless --delete would
 * remove it there. */
static bool overlap(const struct job_order *o, const struct rec_job_end *from, const struct rec_job_end *to)
{
    return lies_in(to, from) || (o->job.flags & JOB_DELETE && lies_in(from, to));
}

/* Translates a path below an attachment to its place in the store. */
static struct rec_job_end stored_at(const struct wire_list *attachments, struct rec_job_end e, char uri[JOB_PATH_SIZE])
{
    rec_for_each (attachment, m, attachments)
        if (m.uri.n && is_inside(e.place, m.path)) {
            m.uri.n -= m.uri.p[m.uri.n - 1] == '/';
            snprintf(uri, JOB_PATH_SIZE, TEXT_FMT "%s", TEXT_ARG(m.uri), e.place.p + m.path.n);
            return (struct rec_job_end){text_of(uri), m.params};
        }
    return e;
}

/* Returns whether the attachment lies below the copy's destination, and not in a directory that the job excludes. */
static bool is_reached(const struct job_order *o, const struct rec_attachment *m)
{
    const struct text top = o->spec.to.place;
    const uint32_t from = top.n > 1 ? top.n + 1 : 1;
    char below[JOB_PATH_SIZE];
    if (m->path.n <= from || !is_inside(m->path, top))
        return false;
    for (uint32_t end = from; end <= m->path.n; end++) {
        if (end < m->path.n && m->path.p[end] != '/')
            continue;
        snprintf(below, sizeof(below), "%.*s/", (int)(end - from), m->path.p + from);
        if (job_excludes_directory(&o->spec, below))
            return false;
    }
    return true;
}

int job_places_check(struct job_order *o, struct curvine *cv)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    char from_uri[JOB_PATH_SIZE], to_uri[JOB_PATH_SIZE];
    if (!(o->job.flags & JOB_TWO_ENDS) || o->job.kind == JOB_VERIFY)
        return CLI_OK;
    int r = cli_attachment_list(cv, &body, &list);
    if (r < 0)
        return cli_fail(o->cli, r, NULL, "list what is attached");
    const struct rec_job_end from = stored_at(&list.attachments, o->spec.from, from_uri),
                             to = stored_at(&list.attachments, o->spec.to, to_uri);
    if (overlap(o, &o->spec.from, &o->spec.to) || overlap(o, &from, &to))
        return cli_usage(o->cli, "%s: one lies inside the other; choose a destination beside the source", o->title);
    rec_for_each (attachment, m, &list.attachments)
        if (o->job.flags & JOB_DELETE && !o->list_file && is_reached(o, &m))
            return cli_usage(o->cli,
                             "--delete would remove files of the attachment :" TEXT_FMT
                             "; --exclude it, or name it as the destination",
                             TEXT_ARG(m.path));
    return CLI_OK;
}

/* ---- one end ---------------------------------------------------------------------------------------------------- */

static int read_paths(struct job_order *o)
{
    char path[JOB_PATH_SIZE], first[JOB_PATH_SIZE] = "";
    int status = CLI_OK;
    if (!o->arguments[0] && !o->list_file)
        return cli_usage(o->cli, "%s what?", job_kind_name(o->job.kind));
    if (o->list_file && o->arguments[0] && o->arguments[1])
        return cli_usage(o->cli, "with --files-from give at most one path: the directory of the list's relative paths");
    for (char **a = o->arguments; status == CLI_OK && *a; a++) {
        if (model_is_name(*a) && !o->list_file)
            status = model_add(o, *a);
        else if ((status = cli_any_path(o->cli, *a, path, JOB_PATH_SIZE)) == CLI_OK && !o->list_file)
            status = job_order_add_path(o, path) ?: model_fill_folder(o, path);
    }
    if (status == CLI_OK && o->list_file)
        status = add_list(o, o->arguments[0] ? path : NULL);
    struct text paths = o->spec.paths;
    job_paths_next(&paths, first);
    snprintf(o->title, sizeof(o->title), o->paths.count > 1 ? ":%.200s and %u more" : ":%.200s", first,
             o->paths.count - 1);
    return status;
}

int job_places_read(struct job_order *o)
{
    int status = o->job.kind == JOB_COPY || o->other_end ? read_ends(o) : read_paths(o);
    o->job.title = text_of(o->title);
    for (int i = JOB_FROM; status == CLI_OK && i <= JOB_BOTH; i++)
        if (cli_flag(o->cli, param_flags[i]) && !(i == JOB_BOTH ? o->job.flags & JOB_STORES : is_uri(o->ends[i].place)))
            status = cli_usage(o->cli, "parameters belong to a URI, not to a path of the namespace");
    return status;
}
