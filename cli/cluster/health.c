/* SPDX-License-Identifier: Apache-2.0 */
/* cv health explain prints the meaning of health codes. */
#include "cli/cluster/health.h"

#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/printable.h"
#include "cli/cli.h"

#define WIDTH 80

const struct health_row health_rows[HEALTH_CODES] = {
#define HEALTH(code, state, summary, explanation) {#code, #state, summary, explanation},
#include "cli/cluster/health.def"
#undef HEALTH
};

/* Prints indented paragraphs, wrapped at WIDTH columns. */
static void print_wrapped(const char *text)
{
    size_t column = 0;
    while (*text) {
        size_t n = strcspn(text, " \n");
        if (column && column + 1 + n > WIDTH) {
            putchar('\n');
            column = 0;
        }
        column += (size_t)printf("%s%.*s", column ? " " : "  ", (int)n, text); /* raw: health.def needs no escaping */
        text += n;
        if (*text == '\n') {
            putchar('\n');
            column = 0;
        }
        text += *text != '\0';
    }
    putchar('\n');
}

static int print_all(struct cli *cli, int count, char **codes)
{
    static const struct out_column columns[] = {
        {"code", OUT_TEXT}, {"state", OUT_TEXT}, {"problem", OUT_TEXT}, {"explanation", OUT_TEXT, .wide = true}};
    struct out *o = out_table(columns, array_size(columns));
    for (int i = 0; i < HEALTH_CODES; i++) {
        bool wanted = count == 0;
        for (int k = 0; k < count; k++)
            wanted |= strcasecmp(codes[k], health_rows[i].code) == 0;
        if (!wanted)
            continue;
        out_text(o, health_rows[i].code);
        out_text(o, health_rows[i].state);
        out_text(o, health_rows[i].summary);
        out_text(o, health_rows[i].explanation);
    }
    return cli_print(cli, o);
}

enum health_code health_find(struct text name)
{
    enum health_code i = 0;
    while (i < HEALTH_CODES &&
           (strlen(health_rows[i].code) != name.n || strncasecmp(name.p, health_rows[i].code, name.n) != 0))
        i++;
    return i;
}

int cmd_health_explain(struct cli *cli, int argc, char **argv)
{
    for (int i = 0; i < argc; i++)
        if (health_find(text_of(argv[i])) == HEALTH_CODES)
            return cli_usage(cli, "there is no code '%s'; all of them: cv health explain", argv[i]);
    if (argc == 0 || cli->form != OUT_TABLE)
        return print_all(cli, argc, argv);
    for (int i = 0; i < argc; i++) {
        const struct health_row *h = &health_rows[health_find(text_of(argv[i]))];
        fputs(i > 0 ? "\n" : "", stdout);
        print_text(stdout, "%s (%s)\n", h->code, h->state);
        print_wrapped(h->summary);
        putchar('\n');
        print_wrapped(h->explanation);
    }
    return CLI_OK;
}
