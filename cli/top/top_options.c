/* SPDX-License-Identifier: Apache-2.0 */
/* The options and terminal checks that cv top, cv stats and cv profile share (top_options.h). */
#include "cli/top/top_options.h"

#include <errno.h>
#include <langinfo.h>
#include <sys/ioctl.h>
#include <sys/time.h>

#include "cli/units.h"

#define UNLIMITED_WIDTH 65536
#define SECONDS_MAX     1e9

int top_parse_time(const char *text, uint64_t *ret_ms)
{
    char *end;
    double seconds = strtod(text, &end);
    if (end == text || strcmp(end, "s") != 0)
        return parse_typed_ms(text, ret_ms);
    if (!(seconds >= 0 && seconds < SECONDS_MAX))
        return -EINVAL;
    *ret_ms = (uint64_t)(seconds * 1000);
    return 0;
}

int top_read_pace(struct cli *cli, uint32_t max_ms, uint32_t *interval_ms, uint64_t *count)
{
    for_each_flag (f, cli, "interval") {
        uint64_t ms;
        if (top_parse_time(f->value, &ms) < 0 || ms < TOP_INTERVAL_MIN_MS || ms > max_ms)
            return cli_usage(cli, "--interval %s: expected a time from 0.2s to %us", f->value, max_ms / 1000);
        *interval_ms = (uint32_t)ms;
    }
    for_each_flag (f, cli, "count once")
        *count = f->value ? f->number : 1;
    return CLI_OK;
}

void top_run_on(void)
{
    setitimer(ITIMER_REAL, &(struct itimerval){.it_value.tv_sec = 0}, NULL);
}

int top_print_width(const struct cli *cli)
{
    struct winsize size;
    bool known = ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col;
    return known && cli->form != OUT_WIDE ? size.ws_col : UNLIMITED_WIDTH;
}

/* Returns whether the terminal needs plain ASCII. The fonts of the console and of serial terminals lack the bars of
 * graphs. */
bool top_needs_ascii(void)
{
    const char *term = getenv("TERM");
    if (term && isatty(STDOUT_FILENO) && (!strcmp(term, "linux") || !strcmp(term, "dumb") || !strncmp(term, "vt", 2)))
        return true;
    return strcmp(nl_langinfo(CODESET), "UTF-8") != 0;
}
