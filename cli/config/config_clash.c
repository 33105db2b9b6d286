/* SPDX-License-Identifier: Apache-2.0 */
/* Detects a data directory or a port that two daemons of one host would share (config_clash.h). */
#include "cli/config/config_clash.h"

#include <string.h>

#include "conf/common_options.h"
#include "conf/data_dirs.h"

struct port {
    const char *section, *key, *listen_key;
    const char *listen, *origin;
    uint32_t number;
};

static const void *find(const struct config *c, const char *section, const char *key, struct option_ref *ref)
{
    char why[OPTION_MESSAGE_MAX];
    int r = config_find(config_sections(c), text_of(section), text_of(key), ref, why);
    return r < 0 ? NULL : (const char *)config_values(c, ref->section) + ref->option->offset;
}

static void find_port(const struct config *c, struct port *p)
{
    struct option_ref ref;
    const char *const *listen = find(c, p->section, p->listen_key, &ref);
    const uint32_t *number = find(c, p->section, p->key, &ref);
    p->listen = listen ? *listen : "";
    p->number = number ? *number : 0;
    p->origin = number ? config_origin(c, ref) : "default";
}

static bool is_wanted(const char *one, const char *other, bool together)
{
    bool worker = strcmp(one, "worker") == 0 || strcmp(other, "worker") == 0;
    return strcmp(one, other) != 0 && worker != together; /* each daemon itself checks for clashes within its section */
}

/* Takes the origins of two values, and returns the first that is not "default", if there is one. */
static const char *non_default_origin(const char *one, const char *other)
{
    return strcmp(one, "default") != 0 ? one : other;
}

static int ports(const struct config *c, bool together, struct buf *lines)
{
    struct port all[] = {
        {"journal", "port", "listen"}, {"journal", "http_port", "http_listen"},
        {"master", "port", "listen"},  {"master", "http_port", "http_listen"},
        {"worker", "port", "listen"},  {"worker", "http_port", "http_listen"},
    };
    char why[OPTION_MESSAGE_MAX];
    int r = 0;
    for (size_t i = 0; i < array_size(all); i++) {
        struct port *p = &all[i];
        find_port(c, p);
        for (const struct port *q = all; r == 0 && q < p; q++)
            if (is_wanted(p->section, q->section, together) &&
                ports_check(p->listen, p->number, q->listen, q->number, why, sizeof(why)) < 0)
                r = buf_printf(lines, "%s: %s.%s: %u is %s.%s, too\n", non_default_origin(p->origin, q->origin),
                               p->section, p->key, p->number, q->section, q->key);
    }
    return r;
}

static int directories(const struct config *c, bool together, struct buf *lines)
{
    struct data_dir all[DATA_DIRS];
    const char *origins[DATA_DIRS];
    struct option_ref ref;
    int r = data_dirs_find(c, all);
    for (size_t i = 0; i < DATA_DIRS; i++) {
        origins[i] = find(c, all[i].section, strcmp(all[i].section, "worker") ? "dir" : "dirs", &ref)
                         ? config_origin(c, ref)
                         : "default";
        for (size_t k = 0; r == 0 && k < i; k++)
            if (is_wanted(all[i].section, all[k].section, together) && strcmp(all[i].path, all[k].path) == 0)
                r = buf_printf(lines, "%s: %s and %s cannot share the data directory '%s'\n",
                               non_default_origin(origins[i], origins[k]), all[k].program, all[i].program, all[i].path);
    }
    return r;
}

int config_clashes(const struct config *c, bool together, struct buf *lines)
{
    int r = directories(c, together, lines);
    return r < 0 ? r : ports(c, together, lines);
}

int config_problems(struct cli *cli, const char *path, struct buf *problems, struct buf *notes)
{
    struct config *c cleanup(config_free_p) = NULL;
    int r = config_new(cli->sections, &c);
    if (r < 0)
        return r;
    config_be_strict(c);
    bool readable = config_read(c, path, cli->sets, cli->n_sets) == 0;
    r = readable ? config_clashes(c, true, problems) : 0;
    if (r == 0)
        r = buf_printf(problems, "%s", config_errors(c));
    return r == 0 && readable ? config_clashes(c, false, notes) : r;
}
