/* SPDX-License-Identifier: Apache-2.0 */
/* Output of commands: results to stdout, failures to stderr, and the matching exit status. */
#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "auth/auth_tls.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/cli.h"
#include "cli/release.h"

static bool nobody_responds(int r)
{
    return r == -CV_UNREACHABLE || r == -CV_CLOSED || r == -ECONNREFUSED || r == -EHOSTUNREACH || r == -ENETUNREACH;
}

static void say(struct cli *cli, const char *format, va_list args)
{
    char *text cleanup(freep) = printable_format(format, args);
    fputs(text ? cli_typed(cli, text) : "out of memory\n", stderr);
}

void cli_say(struct cli *cli, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    say(cli, format, args);
    va_end(args);
}

bool cli_reads_yes(void)
{
    char response[16];
    return fgets(response, sizeof(response), stdin) && (response[0] == 'y' || response[0] == 'Y');
}

const char *cli_hint(struct cli *cli, int r)
{
    char dir[PATH_MAX];
    if (r == -CV_NO_SPACE)
        return "cv fs df shows what holds the space; worker.dirs gives more";
    if (r == -CV_TLS_FAILED && auth_tls_last_failure() && strstr(auth_tls_last_failure(), "expired"))
        return "a certificate has expired: replace cluster.tls_cert on that host, or cluster.tls_ca here. Meanwhile "
               "root on a master's host can add --cluster unix:/run/curvine/master.sock";
    if (r == -EDQUOT)
        return "cv quota list shows which quota is full";
    if (r == -EXDEV && cli->command && strncmp(cli->command->name, "fs ", 3) == 0)
        return "the two lie in different attachments (cv mount) or quotas (cv quota list): copy it with cv fs cp -r";
    if (r != -CV_NO_WORKER)
        return NULL;
    return cli_is_local(cli, dir, sizeof(dir))
               ? "cv local up starts what is down"
               : release_hint(cli, "worker") ?: "cv node list shows which are down or draining; there: systemctl start cv-worker";
}

int cli_fail(struct cli *cli, int r, const char *hint, const char *format, ...)
{
    va_list args;
    fprintf(stderr, "cv%s%s: ", cli->command ? " " : "", cli->command ? cli->command->name : "");
    va_start(args, format);
    say(cli, format, args);
    va_end(args);
    fprintf(stderr, ": %s (%s)\n", cv_error_text(r), failure_name(r));
    hint = hint ? hint : cli_hint(cli, r);
    if (hint)
        cli_say(cli, "  try: %s\n", hint);
    return nobody_responds(r) ? CLI_UNREACHABLE : CLI_FAILED;
}

/* Returns the exit status for the result r of writing to stdout. */
static int status_of_write(struct cli *cli, int r)
{
    if (r == -EPIPE) { /* a reader such as head has closed the pipe */
        clearerr(stdout);
        return CLI_OK;
    }
    return r < 0 ? cli_fail(cli, r, NULL, "print") : CLI_OK;
}

struct out *cli_flow(struct cli *cli, const struct out_column *columns, uint32_t n)
{
    struct out *o = out_table(columns, n);
    out_flow(o, stdout, cli->form, cli->colour);
    return o;
}

void cli_abandon(struct out *o)
{
    if (out_begun(o))
        /* OUT_TABLE is ignored: a table that has begun to print keeps its format. */
        (void)out_print(o, stdout, OUT_TABLE, false);
    out_free(o);
}

int cli_print(struct cli *cli, struct out *o)
{
    int r = out_print(o, stdout, cli->form, cli->colour);
    out_free(o);
    return status_of_write(cli, r);
}

int cli_printed(struct cli *cli, int r)
{
    errno = 0;
    if (r == 0 && fflush(stdout) != 0)
        r = errno ? -errno : -EIO;
    return status_of_write(cli, r);
}

int cli_write(struct cli *cli, const struct buf *text)
{
    errno = 0;
    bool good = fwrite(text->p, 1, text->n, stdout) == text->n && fflush(stdout) == 0;
    return status_of_write(cli, good ? 0 : errno ? -errno : -EIO);
}
