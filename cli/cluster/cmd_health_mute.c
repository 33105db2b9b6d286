/* SPDX-License-Identifier: Apache-2.0 */
/* cv health mute and cv health unmute silence a health code for a while. The masters store a mute as a record: its key
 * is the code, and its value is the duration in ms (u64, little-endian). The duration starts at the record's revision,
 * which is the leader's time, so this host's clock does not matter. */
#include <errno.h>

#include "base/bytes.h"
#include "base/error.h"
#include "cli/cluster/cluster_survey.h"
#include "cli/rpc/records.h"

#define DEFAULT_MS (3600 * 1000ull)

static int choose(struct cli *cli, char **words, bool wanted[HEALTH_CODES])
{
    for (; *words; words++) {
        enum health_code code = health_find(text_of(*words));
        if (code == HEALTH_CODES)
            return cli_usage(cli, "there is no code '%s'; all of them: cv health explain", *words);
        wanted[code] = true;
    }
    return CLI_OK;
}

static int print_mutes(struct cli *cli)
{
    static const struct out_column columns[] = {{"code", OUT_TEXT}, {"muted_until", OUT_TIME}};
    struct cluster_survey l cleanup(cluster_survey_end) = {.cli = cli};
    bool any = false;
    int status = cluster_survey(cli, &l);
    if (status != CLI_OK)
        return status;
    out_free(l.table);
    if (!l.view.leader)
        return cli_fail(cli, -CV_UNREACHABLE, cli_leaderless_hint(cli), "ask the leader what is muted");
    struct out *o cleanup(out_free_p) = out_table(columns, array_size(columns));
    for (unsigned i = 0; i < HEALTH_CODES; i++) {
        if (!l.muted_until_ns[i])
            continue;
        out_text(o, health_rows[i].code);
        out_number(o, l.muted_until_ns[i]);
        any = true;
    }
    if (any || cli->form != OUT_TABLE)
        return cli_print(cli, take(o));
    printf("nothing is muted\n");
    return cli_printed(cli, 0);
}

/* Mutes one health code for `ms` milliseconds. 0 removes the mute. */
static int change_one(struct curvine *cv, const char *code, uint64_t ms)
{
    char value[sizeof(ms)], note[100], duration[32];
    if (!ms) {
        snprintf(note, sizeof(note), "unmute %s", code);
        int r = cli_record_delete(
            cv, (struct msg_record_delete){.kind = RECORD_MUTE, .key = text_of(code), .note = text_of(note)});
        return r == -ENOENT ? 0 : r;
    }
    put_le64(value, ms);
    snprintf(note, sizeof(note), "mute %s for %s", code, out_format_duration(ms, duration, sizeof(duration)));
    const struct msg_record_put put = {
        .kind = RECORD_MUTE, .key = text_of(code), .value = {value, sizeof(value)}, .note = text_of(note)};
    return cli_record_put(cv, put, NULL);
}

static int change(struct cli *cli, const bool wanted[HEALTH_CODES], uint64_t ms)
{
    struct curvine *cv cleanup(curvine_closep) = NULL;
    int status = cli_connect(cli, &cv);
    for (unsigned i = 0; status == CLI_OK && i < HEALTH_CODES; i++) {
        int r = wanted[i] ? change_one(cv, health_rows[i].code, ms) : 0;
        if (r < 0)
            status = cli_fail(cli, r, r == -EPERM ? "run it as root, or as the user of the masters" : NULL, "%s %s",
                              ms ? "mute" : "unmute", health_rows[i].code);
    }
    return status == CLI_OK ? print_mutes(cli) : status;
}

int cmd_health_mute(struct cli *cli, int argc, char **argv)
{
    bool wanted[HEALTH_CODES] = {};
    const uint64_t ms = cli_number(cli, "for", 0);
    if (argc == 0)
        return ms ? cli_usage(cli, "expected a code; those that are raised: cv health") : print_mutes(cli);
    int status = choose(cli, argv, wanted);
    if (status == CLI_OK && wanted[HEALTH_NO_LEADER])
        return cli_usage(cli, "NO_LEADER cannot be muted: only a leader says what is muted");
    return status == CLI_OK ? change(cli, wanted, ms ? ms : DEFAULT_MS) : status;
}

int cmd_health_unmute(struct cli *cli, int argc, char **argv)
{
    bool wanted[HEALTH_CODES];
    memset(wanted, argc == 0, sizeof(wanted));
    int status = choose(cli, argv, wanted);
    return status == CLI_OK ? change(cli, wanted, 0) : status;
}
