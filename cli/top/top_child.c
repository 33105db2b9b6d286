/* SPDX-License-Identifier: Apache-2.0 */
/* Runs another cv command in a child process for cv top, and collects its output (top_child.h). */
#include "cli/top/top_child.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "base/printable.h"
#include "cli/top/top_format.h"

#define OUTPUT_BYTES (256u << 10) /* the most output of a child that is kept */
#define TIDY_MS      1000         /* the wait for an interrupted child; commands end half a second after an interrupt */

#define for_each_word(word, words)                                                                                     \
    for (char *word = (char *)(words)->p; word && word < (char *)(words)->p + (words)->n; word += strlen(word) + 1)

static int add_option(struct buf *words, const char *option, const char *value)
{
    return value ? buf_printf(words, "%s%c%s%c", option, 0, value, 0) : 0;
}

static int add_cluster(const struct cli *cli, struct buf *words)
{
    int r = add_option(words, "--config", cli->config_path);
    r = r ? r : add_option(words, "--dir", cli->dir);
    r = r ? r : add_option(words, "--cluster", cli->masters);
    for (uint32_t i = 0; r == 0 && i < cli->n_sets; i++)
        r = add_option(words, "--set", cli->sets[i]);
    return r;
}

static int add_cell(struct buf *words, struct row row, struct text field_name)
{
    struct words name;
    snprintf(name.s, sizeof(name.s), TEXT_FMT, TEXT_ARG(field_name));
    enum field field = field_by_name(name.s);
    struct text text = row_text(row, field);
    /* Formatting with %s stops at a zero byte, so a cell's text cannot inject another argument. */
    return text.n ? buf_printf(words, TEXT_FMT, TEXT_ARG(text)) : buf_printf(words, "%s", top_format_of(row, field).s);
}

int top_command(const struct cli *cli, const char *pattern, struct row row, struct buf *words)
{
    words->n = 0;
    int r = buf_append(words, "cv", sizeof("cv"));
    if (r == 0 && cli)
        r = add_cluster(cli, words);
    for (const char *p = pattern; r == 0 && *p; p++) {
        uint32_t n = *p == '{' ? (uint32_t)strcspn(p, "}") : 0;
        r = n ? add_cell(words, row, (struct text){p + 1, n - 1}) : buf_append(words, *p == ' ' ? "" : p, 1);
        p += n;
    }
    r = r ? r : buf_append(words, "", 1);
    if (r < 0)
        words->n = 0;
    return r;
}

struct text top_command_line(const struct buf *words, struct buf *line)
{
    line->n = 0;
    for_each_word (word, words)
        (void)buf_printf(line, "%s%s", line->n ? " " : "", SHELL(word));
    return line->n ? (struct text){(const char *)line->p, (uint32_t)line->n} : TEXT("");
}

/* Starts the child. It gets a new session, so it can neither read nor write the terminal. */
static int spawn(char **argv, int out, bool with_stderr, pid_t *ret)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none, all;
    sigemptyset(&none);
    sigfillset(&all);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setsigdefault(&attributes, &all);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDWR, 0);
    posix_spawn_file_actions_adddup2(&files, out, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&files, with_stderr ? out : STDIN_FILENO, STDERR_FILENO);
    int r = -posix_spawn(ret, "/proc/self/exe", &files, &attributes, argv, environ);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attributes);
    return r;
}

int top_child_start(struct top_child *c, bool with_stderr)
{
    char **argv cleanup(freep) = calloc(c->words.n + 1, sizeof(*argv));
    int ends[2], n = 0;
    pid_t pid;
    if (!argv || !c->words.n)
        return -ENOMEM;
    for_each_word (word, &c->words)
        argv[n++] = word;
    if (pipe2(ends, O_CLOEXEC) < 0)
        return -errno;
    int ours cleanup(closep) = ends[0];
    int r = fcntl(ours, F_SETFL, O_NONBLOCK) < 0 ? -EBADF : spawn(argv, ends[1], with_stderr, &pid);
    close(ends[1]);
    if (r != 0)
        return r;
    c->pid = pid;
    c->fd = take_fd(ours);
    c->output.n = 0;
    return 0;
}

int top_child_fd(const struct top_child *c)
{
    return c->pid ? c->fd : -1;
}

bool top_child_read(struct top_child *c)
{
    char piece[16384];
    int status = 0;
    ssize_t n = c->pid ? read(c->fd, piece, sizeof(piece)) : -1;
    if (n > 0 && c->output.n < OUTPUT_BYTES)
        (void)buf_append(&c->output, piece, (size_t)n);
    if (n != 0)
        return false;
    close(c->fd);
    waitpid(c->pid, &status, 0);
    c->status = WIFEXITED(status) ? WEXITSTATUS(status) : CLI_FAILED;
    c->pid = 0;
    return true;
}

void top_child_fini(struct top_child *c)
{
    if (c->pid) {
        kill(c->pid, SIGINT);
        close(c->fd);
        for (uint64_t until = clock_ms() + TIDY_MS; waitpid(c->pid, NULL, WNOHANG) == 0 && clock_ms() < until;)
            usleep(2000);
    }
    buf_fini(&c->words);
    buf_fini(&c->output);
    *c = (struct top_child){.pid = 0};
}
