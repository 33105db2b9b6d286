/* SPDX-License-Identifier: Apache-2.0 */
/* cv support collects logs, configuration and status into one archive for a bug report. The archive is built in memory
 * and written at the end, so Ctrl-C leaves no file. */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "cli/support/support.h"

#define PARTS_MS 20000
#define POLL_MS  20

struct bundle {
    struct support_part parts[SUPPORT_PARTS_MAX];
    struct buf archive, notes; /* notes: the parts' stderr */
    unsigned files, missing;
};

static int start(struct cli *cli, struct support_part *p, uint32_t timeout_ms)
{
    p->out = memfd_create("out", MFD_CLOEXEC);
    p->err = memfd_create("err", MFD_CLOEXEC);
    if (p->out < 0 || p->err < 0 || (p->pid = fork()) < 0)
        return -errno;
    if (p->pid)
        return 0;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    dup2(p->out, STDOUT_FILENO);
    dup2(p->err, STDERR_FILENO);
    cli->timeout_ms = timeout_ms / 3 + 1; /* time out early enough to report which daemon is silent */
    int status = p->gather(cli, p->source);
    fflush(stdout);
    _exit(status);
}

/* Waits for the process that collects one part of the archive, and kills it at the deadline. Does not wait for a killed
 * process, since a disk may block it uninterruptibly. */
static bool ends_in_time(pid_t pid, uint64_t deadline_ns)
{
    while (waitpid(pid, NULL, WNOHANG) == 0) {
        if (clock_ns() >= deadline_ns) {
            kill(pid, SIGKILL);
            return false;
        }
        usleep(POLL_MS * 1000);
    }
    return true;
}

/* Appends the last SUPPORT_PART_BYTES of a file without its secrets, and closes the file. A truncated first line is
 * dropped, since it may have lost the word that marks a secret. */
static int take_output(int file, struct buf *out)
{
    int fd cleanup(closep) = file;
    off_t size = lseek(fd, 0, SEEK_END), from = max(size - SUPPORT_PART_BYTES, (off_t)0);
    char *text cleanup(freep) = malloc(SUPPORT_PART_BYTES);
    ssize_t n = text ? pread(fd, text, SUPPORT_PART_BYTES, from) : -1;
    if (n < 0)
        return -ENOMEM;
    const char *begin = from ? memchr(text, '\n', (size_t)n) : text;
    return begin ? support_without_secrets((struct text){begin, (uint32_t)(text + n - begin)}, out) : 0;
}

static int add_file(struct bundle *b, const char *name, const struct buf *content)
{
    b->files++;
    return support_tar_add(&b->archive, name, (struct text){(const char *)content->p, (uint32_t)content->n});
}

static int finish(struct bundle *b, const struct support_part *p, uint64_t deadline_ns)
{
    struct buf content cleanup(buf_fini) = {};
    bool ended = ends_in_time(p->pid, deadline_ns);
    int r = take_output(p->out, &content);
    b->missing += !ended || (!content.n && lseek(p->err, 0, SEEK_END) > 0);
    if (r == 0)
        r = buf_printf(&b->notes, "== %s: %zu bytes%s\n", p->name, content.n, ended ? "" : ", gave up waiting");
    if (r == 0)
        r = take_output(p->err, &b->notes);
    return r == 0 && content.n ? add_file(b, p->name, &content) : r;
}

static int gather(struct cli *cli, struct bundle *b)
{
    uint32_t timeout_ms = cli_timeout_ms(cli, PARTS_MS);
    uint64_t deadline_ns = clock_ns() + timeout_ms * NS_PER_MS;
    unsigned n = support_parts(cli, b->parts);
    int r = 0;
    alarm(0); /* --timeout applies to the parts; the archive is still written afterwards */
    for (unsigned i = 0; r == 0 && i < n; i++)
        r = start(cli, &b->parts[i], timeout_ms);
    for (unsigned i = 0; r == 0 && i < n; i++)
        r = finish(b, &b->parts[i], deadline_ns);
    r = r < 0 ? r : add_file(b, "notes.txt", &b->notes);
    return r < 0 ? r : support_tar_end(&b->archive);
}

static int save(const char *path, const struct buf *archive)
{
    sigset_t all, before;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &before);
    umask(S_IRWXG | S_IRWXO);
    FILE *f = fopen(path, "wxe");
    int r = f && fwrite(archive->p, archive->n, 1, f) == 1 ? 0 : -errno; /* raw: this goes to a file */
    if (f && fclose(f) != 0 && r == 0)
        r = -errno;
    if (f && r < 0)
        unlink(path);
    sigprocmask(SIG_SETMASK, &before, NULL);
    return r;
}

/* Checks that the archive can be created, before the slow collection of its contents. */
static int check_place(const char *path)
{
    char *copy cleanup(freep) = strdup(path);
    if (access(path, F_OK) == 0)
        return -EEXIST;
    return !copy || access(dirname(copy), W_OK | X_OK) < 0 ? -errno : 0;
}

static int report(struct cli *cli, const char *path, const struct bundle *b)
{
    static const struct out_column columns[] = {
        {"archive", OUT_TEXT}, {"size", OUT_SIZE}, {"files", OUT_NUMBER}, {"missing", OUT_NUMBER}};
    struct out *o = out_record(columns, array_size(columns));
    out_text(o, path);
    out_number(o, b->archive.n);
    out_number(o, b->files);
    out_number(o, b->missing);
    int status = cli_print(cli, o);
    if (cli->form == OUT_TABLE)
        fprintf(stderr, "Keys are left out; names of hosts, buckets and files are not.%s\n",
                b->missing ? " notes.txt in it says what is missing." : "");
    return status;
}

int cmd_support(struct cli *cli, int argc, char **argv)
{
    char name[64];
    struct tm now;
    if (argc > 1)
        return cli_usage(cli, "expected one file at most");
    strftime(name, sizeof(name), "curvine-support-%Y%m%d-%H%M%S.tar.gz", localtime_r(&(time_t){time(NULL)}, &now));
    const char *path = argc ? argv[0] : name;
    struct bundle *b cleanup(freep) = calloc(1, sizeof(*b));
    int r = b ? check_place(path) : -ENOMEM;
    if (r < 0)
        return cli_fail(cli, r, "name a new file in a directory of yours", "write '%s'", path);
    if (isatty(STDERR_FILENO))
        fprintf(stderr, "gathering, for %u s at most\n", cli_timeout_ms(cli, PARTS_MS) / 1000);
    r = gather(cli, b);
    r = r < 0 ? r : save(path, &b->archive);
    int status = r < 0 ? cli_fail(cli, r, NULL, "write '%s'", path) : report(cli, path, b);
    buf_fini(&b->archive);
    buf_fini(&b->notes);
    return status;
}
