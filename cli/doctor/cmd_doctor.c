/* SPDX-License-Identifier: Apache-2.0 */
/* cv doctor checks whether this host has what Curvine needs, and names the remedies. */
#include <string.h>

#include "cli/doctor/doctor.h"

#define CHECK_MS 8000

struct response {
    struct out *out;
    bool mend;
};

static void add(enum doctor_check check, const struct doctor_finding *f, void *arg)
{
    static const char *const states[] = {"ok", "warning", "wrong"};
    static const enum out_colour colours[] = {OUT_GOOD, OUT_WARN, OUT_BAD};
    struct response *a = arg;
    out_text(a->out, doctor_name(check));
    out_text(a->out, states[f->state]);
    out_colour(a->out, colours[f->state]);
    out_text(a->out, f->found);
    out_text(a->out, f->action[0] ? f->action : NULL);
    a->mend |= f->state != DOCTOR_OK;
}

/* Selects the checks that the arguments name, or all. */
static int choose(struct cli *cli, char **words, bool wanted[DOCTOR_CHECKS])
{
    for (unsigned i = 0; i < DOCTOR_CHECKS; i++)
        wanted[i] = !*words;
    for (; *words; words++) {
        unsigned i = 0;
        while (i < DOCTOR_CHECKS && strcmp(doctor_name((enum doctor_check)i), *words) != 0)
            i++;
        if (i == DOCTOR_CHECKS)
            return cli_usage(cli, "there is no check '%s'", *words);
        wanted[i] = true;
    }
    return CLI_OK;
}

int cmd_doctor(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {
        {"check", OUT_TEXT}, {"state", OUT_TEXT}, {"found", OUT_TEXT}, {"action", OUT_TEXT}};
    bool wanted[DOCTOR_CHECKS];
    int status = choose(cli, argv, wanted);
    if (status != CLI_OK)
        return status;
    struct response a = {.out = out_table(columns, array_size(columns))};
    int r = doctor_run(cli, wanted, cli_timeout_ms(cli, CHECK_MS), add, &a);
    if (r < 0) {
        out_free(a.out);
        return cli_fail(cli, r, NULL, "start the checks");
    }
    status = cli_print(cli, a.out);
    return status == CLI_OK && a.mend ? CLI_DEGRADED : status;
}
