/* SPDX-License-Identifier: Apache-2.0 */
/* The options of the commands that start jobs: one table says which kind takes which. */
#include "base/clock.h"
#include "cli/jobs/job_order.h"
#include "wire/tier.h"

enum {
    CHECK = 1,
    NAMES,
    DETACH,
    FILES_FROM,
    INCLUDE,
    EXCLUDE,
    MIN_SIZE,
    MAX_SIZE,
    NEWER,
    OLDER,
    RANGE,
    LIMIT,
    TIER,
    EVERYWHERE,
    DELETE,
    QUICK,
    OTHER_END,
    PARAM, /* these two: plus JOB_FROM, JOB_TO or JOB_BOTH */
    PARAM_FILE = PARAM + JOB_BOTH + 1,
};

#define KIND(name) (1u << JOB_##name)
#define ALL        (~0u)
#define MOVING     (ALL & ~(KIND(FREE) | KIND(UNPIN)))
#define COPYING    (KIND(COPY) | KIND(EXPORT))
#define TWO_ENDS   (COPYING | KIND(VERIFY))

static const struct {
    const char *name;
    int has_value, code;
    unsigned kinds;
    const char *letters;
} rows[] = {
    {"recursive", no_argument, 'r', ALL, "rR"},
    {"check", no_argument, CHECK, KIND(LOAD)},
    {"names", no_argument, NAMES, KIND(FREE)},
    {"threads", required_argument, 'T', MOVING, "T:"},
    {"detach", no_argument, DETACH, ALL},
    {"files-from", required_argument, FILES_FROM, ALL},
    {"null", no_argument, '0', ALL, "0"},
    {"include", required_argument, INCLUDE, ALL},
    {"exclude", required_argument, EXCLUDE, ALL},
    {"min-size", required_argument, MIN_SIZE, ALL},
    {"max-size", required_argument, MAX_SIZE, ALL},
    {"newer", required_argument, NEWER, ALL},
    {"older", required_argument, OLDER, ALL},
    {"range", required_argument, RANGE, KIND(LOAD) | KIND(VERIFY)},
    {"tier", required_argument, TIER, KIND(LOAD) | KIND(PIN)},
    {"everywhere", no_argument, EVERYWHERE, KIND(LOAD) | KIND(PIN) | KIND(VERIFY)},
    {"limit", required_argument, LIMIT, MOVING},
    {"dry-run", no_argument, 'n', COPYING, "n"},
    {"delete", no_argument, DELETE, COPYING},
    {"checksum", no_argument, 'C', COPYING},
    {"preserve", no_argument, 'p', COPYING, "p"},
    {"quick", no_argument, QUICK, KIND(VERIFY)},
    {"against", required_argument, OTHER_END, KIND(VERIFY)},
    {"to", required_argument, OTHER_END, KIND(EXPORT)},
    {"param", required_argument, PARAM + JOB_BOTH, TWO_ENDS},
    {"param-file", required_argument, PARAM_FILE + JOB_BOTH, TWO_ENDS},
    {"from-param", required_argument, PARAM + JOB_FROM, TWO_ENDS},
    {"from-param-file", required_argument, PARAM_FILE + JOB_FROM, TWO_ENDS},
    {"to-param", required_argument, PARAM + JOB_TO, TWO_ENDS},
    {"to-param-file", required_argument, PARAM_FILE + JOB_TO, TWO_ENDS},
};

int job_limit_parse(struct cli *cli, const char *text, uint64_t *ret)
{
    const uint64_t least = 1024; /* less is a forgotten unit */
    const size_t n = strcspn(text, "/");
    char *size cleanup(freep) = strndup(text, n);
    *ret = 0;
    if (strcmp(text, "off") == 0 ||
        (size && (!text[n] || strcmp(text + n, "/s") == 0) && parse_size(size, ret) == 0 && (!*ret || *ret >= least)))
        return CLI_OK;
    return cli_usage(cli, "limit '%s': expected bytes a second with a unit, such as 100MiB, or off", text);
}

static int take_size(struct job_order *o, uint64_t more, uint64_t *ret)
{
    if (parse_size(optarg, ret) < 0)
        return cli_usage(o->cli, "size '%s': expected e.g. 4KiB or 1GiB", optarg);
    *ret += more;
    return CLI_OK;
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
    if (!text[strspn(text, "0123456789")] || parse_duration_ms(text, &ms) < 0 || ms > INT64_MAX / NS_PER_MS)
        return cli_usage(cli, "time '%s': expected an age such as 12h or 7d, or a date such as 2026-01-31", text);
    *ret_ns = clock_wall_ns() - ms * NS_PER_MS;
    return CLI_OK;
}

/* BEGIN-END, BEGIN- or -LAST. */
static int take_range(struct job_order *o)
{
    const char *dash = strchr(optarg, '-');
    char *first cleanup(freep) = dash ? strndup(optarg, (size_t)(dash - optarg)) : NULL;
    uint64_t begin = 0, end = 0;
    if (!first || (*first && parse_size(first, &begin) < 0) ||
        (dash[1] ? parse_size(dash + 1, &end) < 0 || end <= begin : !*first))
        return cli_usage(o->cli, "--range %s: expected e.g. 0-16MiB, 1GiB- (from there on) or -64KiB (the end)",
                         optarg);
    o->spec.from_end = !*first;
    o->spec.offset = begin;
    o->spec.length = end ? end - begin : 0;
    return CLI_OK;
}

static int take_pattern(struct job_order *o, bool exclude)
{
    const char *pattern = optarg + (strncmp(optarg, "./", 2) == 0);
    if (!*pattern || strstr(pattern, "**") || strncmp(pattern, ":/", 2) == 0)
        return cli_usage(
            o->cli, "pattern '%s': expected a name at any depth ('*.jpg') or a path below the directory ('logs/2025*')",
            optarg);
    int r = rec_job_pattern_append(&o->patterns, &(struct rec_job_pattern){exclude, text_of(pattern)});
    o->spec.patterns = wire_list_of(&o->patterns, o->spec.patterns.count + 1);
    return r < 0 ? cli_fail(o->cli, r, NULL, "pattern '%s'", optarg) : CLI_OK;
}

static int take_tiers(struct job_order *o)
{
    uint8_t tiers;
    if (tier_set_parse(text_of(optarg), &tiers) < 0)
        return cli_usage(o->cli, "--tier %s: expected " TIER_NAMES ", or several with commas", optarg);
    o->job.flags |= (uint32_t)tiers << JOB_TIERS_SHIFT;
    return CLI_OK;
}

static int take_threads(struct job_order *o)
{
    char *end;
    const unsigned long n = strtoul(optarg, &end, 10);
    o->spec.threads = (uint32_t)n;
    return *end || !n || n > JOB_THREADS_MAX
               ? cli_usage(o->cli, "--threads %s: expected 1 to %u", optarg, JOB_THREADS_MAX)
               : CLI_OK;
}

static int take_setting(struct job_order *o, struct job_order_end *end)
{
    if (end->setting_count == ATTACHMENT_PARAMS_MAX)
        return cli_usage(o->cli, "at most %d parameters", ATTACHMENT_PARAMS_MAX);
    end->settings[end->setting_count++] = optarg;
    return CLI_OK;
}

static int take_once(struct job_order *o, const char **value)
{
    if (*value)
        return cli_usage(o->cli, "'%s' and '%s': give that option once", *value, optarg);
    *value = optarg;
    return CLI_OK;
}

static int take_option(struct job_order *o, int code)
{
    switch (code) {
    case 'r':
    case 'R': o->job.flags |= JOB_RECURSIVE; break;
    case 'n': o->job.flags |= JOB_DRY_RUN; break;
    case 'C': o->job.flags |= JOB_CHECKSUM; break;
    case 'p': o->job.flags |= JOB_PRESERVE; break;
    case DELETE: o->job.flags |= JOB_DELETE; break;
    case QUICK: o->job.flags |= JOB_QUICK; break;
    case EVERYWHERE: o->job.flags |= JOB_EVERYWHERE; break;
    case CHECK: o->check = true; break;
    case NAMES: o->names = true; break;
    case DETACH: o->detach = true; break;
    case '0': o->null = true; break;
    case 'T': return take_threads(o);
    case FILES_FROM: return take_once(o, &o->list_file);
    case OTHER_END: return take_once(o, &o->other_end);
    case INCLUDE:
    case EXCLUDE: return take_pattern(o, code == EXCLUDE);
    case MIN_SIZE: return take_size(o, 0, &o->spec.size_min);
    case MAX_SIZE: return take_size(o, 1, &o->spec.size_below);
    case NEWER: return job_time_parse(o->cli, optarg, &o->spec.newer_ns);
    case OLDER: return job_time_parse(o->cli, optarg, &o->spec.older_ns);
    case TIER: return take_tiers(o);
    case RANGE: return take_range(o);
    case LIMIT: return job_limit_parse(o->cli, optarg, &o->job.limit);
    case PARAM ... PARAM + JOB_BOTH: return take_setting(o, &o->ends[code - PARAM]);
    case PARAM_FILE ... PARAM_FILE + JOB_BOTH: return take_once(o, &o->ends[code - PARAM_FILE].file);
    default: return cli_option_status() == CLI_OK ? -1 : cli_option_status();
    }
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
    if (o->check && (o->detach || ranged || o->list_file))
        return cli_usage(o->cli, "--check takes no list, range or --detach; cv verify --quick does");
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

int job_options_parse(struct job_order *o, int argc, char **argv)
{
    struct option options[array_size(rows) + 1] = {0}, *next = options;
    char letters[2 * array_size(rows)] = "", *end = letters;
    for (size_t i = 0; i < array_size(rows); i++)
        if (rows[i].kinds & 1u << o->job.kind) {
            *next++ = (struct option){rows[i].name, rows[i].has_value, NULL, rows[i].code};
            end = stpcpy(end, rows[i].letters ? rows[i].letters : "");
        }
    int status = CLI_OK;
    for (int code; status == CLI_OK && (code = cli_option(o->cli, argc, argv, letters, options)) != -1;)
        status = take_option(o, code);
    o->arguments = argv + optind;
    return status == CLI_OK ? check_together(o) : status;
}

void job_order_fini(struct job_order *o)
{
    buf_fini(&o->paths.encoded);
    buf_fini(&o->patterns);
    for (size_t i = 0; i < array_size(o->ends); i++) {
        if (o->ends[i].params.n)
            explicit_bzero(o->ends[i].params.p, o->ends[i].params.n);
        buf_fini(&o->ends[i].params);
    }
}
