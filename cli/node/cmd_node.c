/* SPDX-License-Identifier: Apache-2.0 */
/* cv node drain, remove and resume take a worker out of the cluster without losing the data written to it, or bring it
 * back. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "base/printable.h"
#include "base/text.h"
#include "cli/node/drain.h"
#include "cli/node/node_set.h"
#include "cli/progress/interrupt.h"
#include "cli/release.h"
#include "cli/rpc/connect.h"
#include "cli/rpc/records.h"
#include "client/rpc/client_query.h"
#include "client/rpc/cluster_map.h"
#include "wire/meta_flags.h"
#include "wire/operate.h"
#include "base/syntax/address.h"

#define WAIT_MS   600000
#define ID_DIGITS 16
#define STEP_MS   100

struct node {
    struct cli *cli;
    struct curvine *cv;
    struct cluster_map map;
    const char *name; /* the worker's name as the user typed it */
    struct rec_worker worker;
    bool is_former;     /* a restore has removed the worker */
    struct buf records; /* the NODE records; `worker` points into them if is_former */
    bool dry_run, force;
    uint64_t wait_ms;
    uint32_t lease_ms;
    struct drain_count found, left;
};

static void node_fini(struct node *n)
{
    buf_fini(&n->records);
    cluster_map_fini(&n->map);
    curvine_close(n->cv);
}

/* ---- finding the worker ----------------------------------------------------------------------------------------- */

static bool is_id(const char *name)
{
    return strlen(name) == ID_DIGITS && strspn(name, "0123456789abcdef") == ID_DIGITS;
}

static bool has_name(const struct rec_worker *w, const char *name)
{
    const struct text t = text_of(name);
    return text_equal(w->address, t) || address_has_host(w->address, t) || text_equal(w->host, t) ||
           (is_id(name) && strtoull(name, NULL, 16) == w->worker);
}

/* Returns whether the worker was replaced: it is down, and another worker is up at its address, as after its host was
 * reinstalled. */
static bool is_replaced(const struct cluster_map *map, const struct rec_worker *w)
{
    for (unsigned i = 0; !w->up && i < map->count; i++)
        if (map->workers[i].up && text_equal(map->workers[i].address, w->address))
            return true;
    return false;
}

static bool is_listed(const struct cluster_map *map, uint64_t worker)
{
    for (unsigned i = 0; i < map->count; i++)
        if (map->workers[i].worker == worker)
            return true;
    return false;
}

/* Returns whether the name refers to a worker that a restore has removed. */
static bool find_former(struct node *n, struct rec_worker *ret)
{
    struct wire_list all = {};
    (void)cli_record_list(n->cv, RECORD_NODE, &n->records, &all);
    rec_for_each (record, r, &all)
        if (r.key.n == WORKER_KEY_BYTES && r.key.p[0] == WORKER_KEY_FORMER &&
            rec_worker_decode(r.value.p, r.value.n, ret) == 0 && has_name(ret, n->name) &&
            !is_listed(&n->map, ret->worker))
            return true;
    return false;
}

/* Finds the worker that the user has named. A removed worker is not in the map: only its id names it. */
static int find_worker(struct node *n, enum worker_duty duty)
{
    const bool also_removed = duty == WORKER_SERVING;
    struct rec_worker former;
    unsigned matches = 0;
    int r = cli_worker_space(n->cli, n->cv, &n->map);
    if (r < 0)
        return cli_fail(n->cli, r, NULL, "list the workers");
    for (unsigned i = 0; i < n->map.count; i++)
        if (has_name(&n->map.workers[i], n->name)) {
            n->worker = n->map.workers[i];
            matches++;
        }
    for (unsigned i = 0; matches > 1 && !also_removed && i < n->map.count; i++)
        if (has_name(&n->map.workers[i], n->name) && is_replaced(&n->map, &n->map.workers[i]))
            return cli_usage(n->cli, "%u workers have the name '%s': the one that was replaced is %016" PRIx64, matches,
                             n->name, n->map.workers[i].worker);
    if (matches > 1)
        return cli_usage(n->cli, "%u workers have the name '%s': give an id from cv node list", matches, n->name);
    if (duty == WORKER_REMOVED && (!matches || n->force) && find_former(n, &former)) {
        if (matches)
            return cli_usage(n->cli,
                             "'%s' names worker %016" PRIx64 ", and a worker from before the restore, %016" PRIx64
                             ": give one of these ids",
                             n->name, n->worker.worker, former.worker);
        n->worker = former;
        n->is_former = true;
    }
    if (!matches && also_removed && is_id(n->name))
        n->worker.worker = strtoull(n->name, NULL, 16);
    if (n->worker.worker)
        return CLI_OK;
    cli_say(n->cli,
            "cv %s: there is no worker '%s'\n  try: cv node list; for hosts: cv fs df -o wide; for a master or a "
            "journal: cv raft remove\n",
            n->cli->command->name, n->name);
    return CLI_FAILED;
}

/* ---- steps ------------------------------------------------------------------------------------------------------ */

static int fail(struct node *n, int r, const char *verb)
{
    const char *hint = r == -EPERM          ? "as root, or as the user the masters run as"
                       : r == -CV_CANCELLED ? "the workers go on with it; cv node resume takes the worker back"
                                            : NULL;
    return cli_fail(n->cli, r, hint, "%s worker %s", verb, n->name);
}

static int set_duty(struct node *n, enum worker_duty duty)
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_worker_duty m = {.head = cli_head(), .worker = n->worker.worker, .duty = duty};
    struct msg_worker_duty_response a = {};
    int r = client_query(n->cv, MSG_worker_duty, msg_worker_duty_desc(), &m, 0, &body);
    if (r == 0)
        r = msg_worker_duty_response_decode(body.p, body.n, &a);
    n->lease_ms = a.lease_ms;
    return r;
}

static int print(const struct node *n, const char *state)
{
    static const struct out_column columns[] = {{"node", OUT_TEXT},  {"address", OUT_TEXT}, {"state", OUT_TEXT},
                                                {"moved", OUT_SIZE}, {"left", OUT_SIZE},    {"files_left", OUT_NUMBER}};
    struct out *o = out_record(columns, array_size(columns));
    out_id(o, n->worker.worker);
    out_text_of(o, n->worker.address);
    out_text(o, state);
    out_number(o, n->found.bytes - min(n->left.bytes, n->found.bytes));
    out_number(o, n->left.bytes);
    out_number(o, n->left.files);
    return cli_print(n->cli, o);
}

/* Returns why a drain cannot succeed, with a hint, or NULL if it can. */
static const char *obstacle(const struct node *n, const char **ret_hint)
{
    uint64_t space = 0;
    for (unsigned i = 0; i < n->map.count; i++)
        space += n->map.workers[i].worker == n->worker.worker ? 0 : n->map.workers[i].free_space;
    if (!n->worker.up && n->found.sole_bytes) {
        *ret_hint = "start it; if its disk is lost for good, cv node remove --force gives up that data";
        return "it is down, and has written data that no other worker has";
    }
    /* Compare the other workers' free space with the data to move. That needs at most the worker's `dirty` bytes, since
     * that figure excludes the holes of sparse blocks. */
    if (space < min(n->found.bytes, n->worker.dirty) || (!space && n->worker.up)) {
        *ret_hint = "add a worker first; cv fs df shows the space";
        return "the other workers have no room for its data";
    }
    return NULL;
}

static int move_frozen(struct node *n)
{
    struct drain_frozen f;
    const int r = drain_frozen(n->cli, n->cv, n->worker.worker, false, &f);
    if (r < 0)
        return fail(n, r, "move the frozen files of");
    n->found.bytes += f.bytes;
    n->left.bytes += f.bytes_left;
    n->left.files += f.files_left;
    if (f.sets && !n->worker.up)
        cli_say(n->cli, "it is down, and may have the only copies of frozen files\n  try: cv freeze --check :/PATH\n");
    if (!f.files_left || n->force)
        return CLI_OK;
    print(n, "draining");
    cli_say(n->cli,
            "cv %s: worker %s still keeps frozen files of which it may have the only copies\n"
            "  try: free space on a healthy worker, then repeat the command; or cv node resume %s\n",
            n->cli->command->name, n->name, SHELL(n->name));
    return CLI_FAILED;
}

/* Prints how many bytes of frozen files a drain would move. They are not added to the output's field `left`: scripts
 * wait for that field to reach 0, and a drained worker keeps its cached copies of those files. */
static int count_frozen(const struct node *n)
{
    struct drain_frozen f;
    char size[32];
    const int r = drain_frozen(n->cli, n->cv, n->worker.worker, true, &f);
    if (r < 0)
        cli_say(n->cli, "cannot count the frozen files that would move too: %s\n", cv_error_text(r));
    else if (f.bytes)
        cli_say(n->cli, "up to %s of frozen files would move too\n", format_size(f.bytes, size, sizeof(size)));
    return CLI_OK;
}

static int drain(struct node *n)
{
    int r = drain_count(n->cv, n->worker.worker, &n->found);
    if (r < 0)
        return fail(n, r, "look at");
    n->left = n->found;
    const char *hint, *why = obstacle(n, &hint);
    if (why && !n->force) {
        cli_say(n->cli, "cv %s: worker %s stays as it is: %s\n  try: %s\n", n->cli->command->name, n->name, why, hint);
        return CLI_FAILED;
    }
    if (n->dry_run)
        return count_frozen(n);
    const struct drain_options o = {.worker = n->worker.worker, .up = n->worker.up, .wait_ms = n->wait_ms};
    r = set_duty(n, WORKER_DRAINING);
    if (r == 0)
        r = drain_run(n->cli, n->cv, &o, &n->found, &n->left);
    if (r < 0)
        return fail(n, r, "drain");
    if (!n->left.files || n->force)
        return move_frozen(n);
    print(n, "draining");
    cli_say(n->cli,
            "cv %s: worker %s still keeps written data\n"
            "  try: close or delete the files above (find MOUNT -inum INODE), then repeat the command; or cv node "
            "resume %s\n"
            "       a file that is not found may be in the trash: cv trash list, cv trash purge\n"
            "       if its disk has failed, first repair that and restart the worker\n",
            n->cli->command->name, n->name, SHELL(n->name));
    return CLI_FAILED;
}

/* Removes a drained worker. If the worker is up, this first waits for one lease term, because readers may still use a
 * layout from before the last move. */
static int remove_drained(struct node *n)
{
    for (uint32_t ms = 0; ms < n->lease_ms && n->worker.up && !interrupted(); ms += STEP_MS)
        usleep(STEP_MS * 1000);
    uint64_t saved = 0;
    int r = interrupted() ? -CV_CANCELLED : n->left.sole_bytes ? drain_give_up(n->cv, n->worker.worker, &saved) : 0;
    if (r < 0 || (r = set_duty(n, WORKER_REMOVED)) < 0)
        return fail(n, r, "remove");
    if (n->left.sole_bytes)
        cli_say(n->cli,
                "the blocks above cannot be read any more; if the disk comes back: cv node resume %016" PRIx64 "\n",
                n->worker.worker);
    else if (n->worker.up && n->cli->form == OUT_TABLE && !release_find(n->cli, NULL))
        cli_say(n->cli, "next, on its host: systemctl disable --now cv-worker\n");
    if (saved)
        cli_say(n->cli,
                "files among them that their bucket has whole: %" PRIu64 "; do not delete these, they are not lost\n"
                "  try: close them; if write-back is paused: cv sync resume\n",
                saved);
    return print(n, "removed");
}

/* Deletes the record of a worker that a restore has removed. A second cv node remove then fails, as it does for any
 * removed worker. */
static int forget_former(const struct node *n)
{
    uint8_t key[WORKER_KEY_BYTES];
    const struct msg_record_delete m = {.kind = RECORD_NODE,
                                        .key = record_key_of_worker(WORKER_KEY_FORMER, n->worker.worker, key),
                                        .note = n->worker.address};
    const int r = n->dry_run ? 0 : cli_record_delete(n->cv, m);
    if (r < 0)
        return cli_fail(n->cli, r, NULL, "remove worker %s", n->name);
    cli_say(n->cli, "worker %s is removed already: the restore removed the workers of the old cluster\n", n->name);
    return print(n, n->dry_run ? "unchanged" : "removed");
}

/* ---- commands --------------------------------------------------------------------------------------------------- */

static int change(struct node *n, enum worker_duty duty)
{
    if (duty == WORKER_SERVING) {
        int r = set_duty(n, duty);
        return r < 0 ? fail(n, r, "resume") : print(n, "serving");
    }
    if (n->is_former)
        return forget_former(n);
    int status = drain(n);
    if (status != CLI_OK)
        return status;
    if (n->dry_run)
        return print(n, "unchanged");
    return duty == WORKER_REMOVED ? remove_drained(n) : print(n, "drained");
}

/* Finds a NODE record: the maintenance record, or that of a gateway with this name. */
static bool find_record(const struct node *n, bool of_gateway, struct buf *body, struct rec_record *ret)
{
    struct wire_list all = {};
    (void)cli_record_list(n->cv, RECORD_NODE, body, &all); /* ignore an error: the next request reports it */
    rec_for_each (record, r, &all) {
        *ret = r;
        if (of_gateway
                ? r.key.n == sizeof(uint64_t) && (text_equal(r.value, text_of(n->name)) ||
                                                  (is_id(n->name) && strtoull(n->name, NULL, 16) == get_be64(r.key.p)))
                : text_equal(r.key, TEXT(MAINTENANCE_KEY)))
            return true;
    }
    return false;
}

/* Deletes a gateway's record. A gateway that still runs registers again. */
static int forget_gateway(struct node *n, const struct rec_record *gateway)
{
    n->worker = (struct rec_worker){get_be64(gateway->key.p), gateway->value};
    int r = n->dry_run
                ? 0
                : cli_record_delete(n->cv, (struct msg_record_delete){
                                               .kind = RECORD_NODE, .key = gateway->key, .note = gateway->value});
    return r < 0 ? cli_fail(n->cli, r, NULL, "remove the gateway %s", n->name)
                 : print(n, n->dry_run ? "unchanged" : "removed");
}

/* Ends the maintenance of the named nodes. Sets *ret_done if the name does not refer to exactly one worker, so that
 * there is no drain to undo. */
static int end_maintenance(const struct node *n, bool *ret_done)
{
    struct node_set s cleanup(node_set_fini) = {n->cli};
    for (;;) {
        uint32_t absent = 0, workers = 0;
        int status = node_set_refresh(&s);
        if (status != CLI_OK)
            return status;
        const uint32_t chosen = node_set_choose(&s, n->name);
        node_set_for_each (k, &s)
            absent += k->chosen && k->absent;
        for (unsigned i = 0; i < s.map.count; i++)
            workers += has_name(&s.map.workers[i], n->name);
        int r = absent ? node_set_store(&s, 0) : 0;
        *ret_done = absent ? workers != 1 : chosen && !workers;
        if (r != -CV_CONFLICT)
            return r < 0       ? cli_fail(n->cli, r, NULL, "end the maintenance")
                   : *ret_done ? node_set_print(&s, 0)
                               : CLI_OK;
    }
}

static int run(struct cli *cli, int argc, char **argv, enum worker_duty duty)
{
    struct node n cleanup(node_fini) = {.cli = cli,
                                        .dry_run = cli_flag(cli, "dry-run"),
                                        .force = cli_flag(cli, "force"),
                                        .wait_ms = cli_number(cli, "wait", WAIT_MS)};
    if (argc != 1 || !*argv[0])
        return cli_usage(cli, "which worker? Give its host, address or id, as cv fs df -o wide shows them");
    n.name = argv[0];
    struct buf body cleanup(buf_fini) = {};
    struct rec_record record;
    bool done = false;
    int status = cli_connect(cli, &n.cv);
    if (status == CLI_OK && duty == WORKER_REMOVED && find_record(&n, true, &body, &record))
        return forget_gateway(&n, &record);
    if (status == CLI_OK && duty == WORKER_SERVING && find_record(&n, false, &body, &record))
        status = end_maintenance(&n, &done);
    if (done)
        return status;
    if (status == CLI_OK)
        status = find_worker(&n, duty);
    return status == CLI_OK ? change(&n, duty) : status;
}

int cmd_node_drain(struct cli *cli, int argc, char **argv)
{
    return run(cli, argc, argv, WORKER_DRAINING);
}

int cmd_node_remove(struct cli *cli, int argc, char **argv)
{
    return run(cli, argc, argv, WORKER_REMOVED);
}

int cmd_node_resume(struct cli *cli, int argc, char **argv)
{
    return run(cli, argc, argv, WORKER_SERVING);
}
