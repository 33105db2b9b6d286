/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the flags of a command that starts a job into the job's record. */
#include "base/clock.h"
#include "cli/jobs/job_order.h"
#include "attachment/tier.h"
#include "cli/units.h"

int job_limit_parse(struct cli *cli, const char *text, uint64_t *ret)
{
    const uint64_t least = 1024; /* a smaller limit means that the unit was forgotten */
    const size_t n = strcspn(text, "/");
    char *size cleanup(freep) = strndup(text, n);
    *ret = 0;
    if (strcmp(text, "off") == 0 ||
        (size && (!text[n] || strcmp(text + n, "/s") == 0) && parse_size(size, ret) == 0 && (!*ret || *ret >= least)))
        return CLI_OK;
    return cli_usage(cli, "limit '%s': expected bytes a second with a unit, such as 100MiB, or off", text);
}

int job_time_parse(struct cli *cli, const char *text, uint64_t *ret_ns)
{
    static const char *const formats[] = {"%Y-%m-%d", "%Y-%m-%d %H:%M", "%Y-%m-%d %T", "%Y-%m-%dT%T"};
    uint64_t ms;
    for (size_t i = 0; i < array_size(formats); i++) {
        struct tm tm = {.tm_isdst = -1};
        const char *end = strptime(text, formats[i], &tm);
        if (end && (!*end || strcmp(end, "Z") == 0)) {
            *ret_ns = ns_of_timespec(*end ? timegm(&tm) : mktime(&tm), 0);
            return CLI_OK;
        }
    }
    if (!text[strspn(text, "0123456789")] || parse_typed_ms(text, &ms) < 0 || ms > INT64_MAX / NS_PER_MS)
        return cli_usage(cli, "time '%s': expected an age such as 12h or 7d, or a date such as 2026-01-31", text);
    *ret_ns = clock_wall_ns() - ms * NS_PER_MS;
    return CLI_OK;
}

/* Parses BEGIN-END, BEGIN- or -LAST. */
static int take_range(struct job_order *o, const struct flag *f)
{
    const char *dash = strchr(f->value, '-');
    char *first cleanup(freep) = dash ? strndup(f->value, (size_t)(dash - f->value)) : NULL;
    uint64_t begin = 0, end = 0;
    if (!first || (*first && parse_size(first, &begin) < 0) ||
        (dash[1] ? parse_size(dash + 1, &end) < 0 || end <= begin : !*first))
        return cli_expected(o->cli, f, "e.g. 0-16MiB, 1GiB- (from there on) or -64KiB (the end)");
    o->spec.from_end = !*first;
    o->spec.offset = begin;
    o->spec.length = end ? end - begin : 0;
    return CLI_OK;
}

static int take_pattern(struct job_order *o, const char *typed, bool exclude)
{
    const char *pattern = typed + (strncmp(typed, "./", 2) == 0);
    if (!*pattern || strstr(pattern, "**") || strncmp(pattern, ":/", 2) == 0)
        return cli_usage(
            o->cli, "pattern '%s': expected a name at any depth ('*.jpg') or a path below the directory ('logs/2025*')",
            typed);
    int r = rec_job_pattern_append(&o->patterns, &(struct rec_job_pattern){exclude, text_of(pattern)});
    o->spec.patterns = wire_list_of(&o->patterns, o->spec.patterns.count + 1);
    return r < 0 ? cli_fail(o->cli, r, NULL, "pattern '%s'", typed) : CLI_OK;
}

static int take_tiers(struct job_order *o, const struct flag *f)
{
    uint8_t tiers;
    if (tier_set_parse(text_of(f->value), &tiers) < 0)
        return cli_expected(o->cli, f, TIER_NAMES ", or several with commas");
    o->job.flags |= (uint32_t)tiers << JOB_TIERS_SHIFT;
    return CLI_OK;
}

static int check_together(struct job_order *o)
{
    const struct rec_job_spec *s = &o->spec;
    const bool ranged = s->offset || s->length;
    if (s->size_below && s->size_min >= s->size_below)
        return cli_usage(o->cli, "no file matches: --min-size is above --max-size");
    if (s->older_ns && s->newer_ns && (int64_t)s->newer_ns >= (int64_t)s->older_ns)
        return cli_usage(o->cli, "no file matches both --newer and --older");
    if (o->names && (o->detach || s->patterns.count || s->size_min || s->size_below || s->newer_ns || s->older_ns))
        return cli_usage(o->cli, "--names forgets whole directories: leave out filters and --detach");
    if (o->check && (o->detach || ranged))
        return cli_usage(o->cli, "--check takes no range or --detach; cv verify --quick does");
    if (!o->check && cli_flag(o->cli, "require-all"))
        return cli_usage(o->cli, "--require-all belongs to --check");
    if (o->check && o->job.flags >> JOB_TIERS_SHIFT)
        return cli_usage(o->cli, "--check takes no --tier; cv why shows the tiers of a file");
    if (o->check && o->job.flags & JOB_EVERYWHERE)
        return cli_usage(o->cli, "--check takes no --everywhere; cv verify --quick does");
    if (o->other_end && o->job.flags & JOB_EVERYWHERE)
        return cli_usage(o->cli, "--against reads each file once: leave out --everywhere");
    if (o->other_end && ranged)
        return cli_usage(o->cli, "--against compares whole files: leave out --range");
    if (o->job.kind == JOB_EXPORT && !o->other_end && (o->job.flags & ~JOB_RECURSIVE || o->job.limit))
        return cli_usage(o->cli, "--dry-run, --delete, --checksum, --preserve and --limit need --to URI");
    return CLI_OK;
}

int job_options_read(struct job_order *o)
{
    struct cli *cli = o->cli;
    o->job.flags |= (cli_flag(cli, "recursive") ? JOB_RECURSIVE : 0) | (cli_flag(cli, "dry-run") ? JOB_DRY_RUN : 0) |
                    (cli_flag(cli, "checksum") ? JOB_CHECKSUM : 0) | (cli_flag(cli, "preserve") ? JOB_PRESERVE : 0) |
                    (cli_flag(cli, "delete") ? JOB_DELETE : 0) | (cli_flag(cli, "quick") ? JOB_QUICK : 0) |
                    (cli_flag(cli, "everywhere") ? JOB_EVERYWHERE : 0);
    o->check = cli_flag(cli, "check");
    o->names = cli_flag(cli, "names");
    o->detach = cli_flag(cli, "detach");
    o->null = cli_flag(cli, "null");
    o->list_file = cli_value(cli, "files-from");
    o->other_end = cli_value(cli, "against to");
    o->spec.threads = (uint32_t)cli_number(cli, "threads", 0);
    o->spec.size_min = cli_number(cli, "min-size", 0);
    o->spec.size_below = cli_flag(cli, "max-size") ? cli_number(cli, "max-size", 0) + 1 : 0;
    int status = CLI_OK;
    for_each_flag (f, cli, "include exclude")
        status = status ?: take_pattern(o, f->value, flag_is(f, "exclude"));
    for_each_flag (f, cli, "newer older")
        status = status ?: job_time_parse(cli, f->value, flag_is(f, "newer") ? &o->spec.newer_ns : &o->spec.older_ns);
    for_each_flag (f, cli, "tier")
        status = status ?: take_tiers(o, f);
    for_each_flag (f, cli, "range")
        status = status ?: take_range(o, f);
    for_each_flag (f, cli, "limit")
        status = status ?: job_limit_parse(cli, f->value, &o->job.limit);
    return status ?: check_together(o);
}

void job_path_trim_slashes(char *path)
{
    for (size_t n = strlen(path); n > 1 && path[n - 1] == '/' && !(n > 3 && memcmp(path + n - 4, ":///", 4) == 0);)
        path[--n] = '\0';
}

int job_order_add_path(struct job_order *o, char *path)
{
    job_path_trim_slashes(path);
    int r = job_paths_add(&o->paths, path);
    o->spec.paths = (struct text){(char *)o->paths.encoded.p, (uint32_t)o->paths.encoded.n};
    return r < 0 ? cli_fail(o->cli, r, NULL, "path number %u", o->paths.count + 1) : CLI_OK;
}

void job_order_fini(struct job_order *o)
{
    curvine_close(o->hub.cv);
    buf_fini(&o->hub.body);
    buf_fini(&o->hub.numbers);
    buf_fini(&o->paths.encoded);
    buf_fini(&o->patterns);
    for (size_t i = 0; i < array_size(o->ends); i++) {
        if (o->ends[i].params.n)
            explicit_bzero(o->ends[i].params.p, o->ends[i].params.n);
        buf_fini(&o->ends[i].params);
    }
}
