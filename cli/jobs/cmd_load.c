/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that start a job: cv load, free, pin, unpin, verify, export and copy. They differ only in the job's
 * kind. */
#include <sys/stat.h>

#include "attachment/tier.h"
#include "base/error.h"
#include "cli/jobs/job_follow.h"
#include "cli/jobs/models.h"
#include "cli/mount/left_out.h"
#include "cli/progress/interrupt.h"
#include "cli/rpc/connect.h"
#include "cli/rpc/volumes.h"

/* Warns of objects below the job's paths whose names the namespace cannot represent. */
static void say_left_out(struct job_order *o, struct curvine *cv)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    char path[JOB_PATH_SIZE] = "";
    if (interrupted() || cli_attachment_list(cv, &body, &list) < 0)
        return;
    for (struct text paths = o->spec.paths; job_paths_next(&paths, path) > 0;)
        left_out_say(o->cli, &list.attachments, path);
}

/* Checks that the paths of a background job exist, and that a directory has -r. Nobody waits for such a job, so a
 * mistyped argument must be refused before it starts. */
static int check_arguments(struct job_order *o, struct curvine *cv)
{
    char path[JOB_PATH_SIZE] = "";
    for (struct text paths = o->spec.paths; job_paths_next(&paths, path) > 0;) {
        struct curvine_attr attr;
        int r = curvine_stat(cv, path, 0, &attr);
        if (r < 0)
            return cli_fail_path(o->cli, r, job_kind_name(o->job.kind), path);
        if (S_ISDIR(attr.mode) && !(o->job.flags & JOB_RECURSIVE))
            return cli_fail(o->cli, -EISDIR, "add -r for everything in it", ":%s", path);
    }
    return CLI_OK;
}

static int check_tiers(struct job_order *o, struct curvine *cv, const struct cluster_map *map)
{
    char wanted[TIER_SET_TEXT], there[TIER_SET_TEXT];
    const unsigned tiers = o->job.flags >> JOB_TIERS_SHIFT;
    bool all = false;
    const unsigned have = tiers ? volumes_tiers(cv, map, tiers, &all) : 0;
    if (!all || have & tiers)
        return CLI_OK;
    return cli_fail(o->cli, -ENODEV, "cv fs df --volumes; worker.dirs adds a tier",
                    "--tier %s: the workers have only %s", tier_set_format(tiers, wanted),
                    have ? tier_set_format(have, there) : "failed volumes");
}

static int run(struct job_order *o, struct curvine *cv)
{
    struct cluster_map map cleanup(cluster_map_fini) = {};
    int r = cluster_map_get(cv, &map);
    if (r < 0)
        return cli_fail(o->cli, r, NULL, "get the list of workers");
    if (!cluster_any_up(&map, 0))
        return cli_fail(o->cli, -CV_NO_WORKER, NULL, "no worker is up");
    if (o->check)
        return load_check(o, cv, &map);
    int status = check_tiers(o, cv, &map) ?: job_places_check(o, cv) ?: model_check_others(o);
    if (status == CLI_OK && o->detach && !o->list_file)
        status = check_arguments(o, cv);
    if (status == CLI_OK && o->names)
        status = free_names_check(o, cv);
    if (status == CLI_OK && o->job.kind == JOB_FREE && !cli_flag(o->cli, "force"))
        status = free_frozen_check(o, cv, &map);
    if (status == CLI_OK)
        status = job_start(o, cv, &map);
    if (status == CLI_OK && o->names)
        status = free_names(o, cv);
    if (o->job.kind == JOB_LOAD && !o->detach && status <= CLI_FAILED)
        say_left_out(o, cv);
    return status;
}

static int order(struct cli *cli, char **argv, enum job_kind kind)
{
    struct job_order o cleanup(job_order_fini) = {
        .cli = cli, .job = {.kind = kind, .state = JOB_WAITING, .uid = geteuid(), .gid = getegid()}};
    struct curvine *cv cleanup(curvine_closep) = NULL;
    o.arguments = argv;
    return job_options_read(&o) ?: job_places_read(&o) ?: cli_connect(cli, &cv) ?: run(&o, cv);
}

int cmd_load(struct cli *cli, int argc, char **argv)
{
    return order(cli, argv, JOB_LOAD);
}

int cmd_free(struct cli *cli, int argc, char **argv)
{
    return order(cli, argv, JOB_FREE);
}

int cmd_pin(struct cli *cli, int argc, char **argv)
{
    return order(cli, argv, JOB_PIN);
}

int cmd_unpin(struct cli *cli, int argc, char **argv)
{
    return order(cli, argv, JOB_UNPIN);
}

int cmd_verify(struct cli *cli, int argc, char **argv)
{
    return order(cli, argv, JOB_VERIFY);
}

int cmd_export(struct cli *cli, int argc, char **argv)
{
    return order(cli, argv, JOB_EXPORT);
}

int cmd_copy(struct cli *cli, int argc, char **argv)
{
    return order(cli, argv, JOB_COPY);
}
