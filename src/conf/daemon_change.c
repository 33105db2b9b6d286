/* SPDX-License-Identifier: Apache-2.0 */
/* Applies changed options in a running daemon, after a reload of its files or a change of the cluster's settings. Those
 * settings, the *overlay*, override the files. */
#include "base/log.h"
#include "base/slow.h"
#include "conf/common_options.h"
#include "conf/daemon_internal.h"

struct change {
    const struct config *running, *fresh;
    bool reload; /* the files were reloaded; false: the cluster's settings have changed */
    uint32_t dynamic, waiting;
    const struct option_def *list; /* the option that daemon_program.dynamic_list names */
};

static void report_change(void *arg, struct option_ref ref)
{
    struct change *c = arg;
    struct buf from cleanup(buf_fini) = {};
    struct buf to cleanup(buf_fini) = {};
    if (option_format(ref.option, config_values(c->running, ref.section), &from) < 0 ||
        option_format(ref.option, config_values(c->fresh, ref.section), &to) < 0)
        return;
    if (ref.option == c->list) {
        c->dynamic += c->reload;
    } else if (ref.option->dynamic) {
        c->dynamic++;
        log_info("%s: %s.%s is now %.*s", c->reload ? "reload" : "settings", ref.section->name, ref.option->name,
                 (int)to.n, (char *)to.p);
    } else if (c->reload) {
        c->waiting++;
        log_warn(0, "reload: %s.%s changed from %.*s to %.*s: takes a restart", ref.section->name, ref.option->name,
                 (int)from.n, (char *)from.p, (int)to.n, (char *)to.p);
    }
}

void daemon_set_up_log(const struct daemon *d)
{
    const struct log_options *o = config_options(d->config, log);
    log_set_level(o->level);
    slow_set_limit(o->slow_ms);
}

static struct option_ref dynamic_list_of(const struct daemon *d)
{
    struct option_ref ref = {};
    char why[OPTION_MESSAGE_MAX];
    const char *key = d->program->dynamic_list, *dot = key ? strchr(key, '.') : NULL;
    if (dot)
        (void)config_find(config_sections(d->config), (struct text){key, (uint32_t)(dot - key)}, text_of(dot + 1), &ref,
                          why);
    return ref;
}

static void apply_dynamic_list(struct daemon *d, const struct config *fresh, struct option_ref ref)
{
    const struct option_list *list =
        (const void *)((const char *)config_values(fresh, ref.section) + ref.option->offset);
    if (d->program->take_list(d->arg, list, config_origin(fresh, ref)) < 0)
        return (void)log_error(0, "reload: keeping %s as it was", d->program->dynamic_list);
    pthread_mutex_lock(&d->lock);
    (void)option_set_list(ref.option, (void *)(uintptr_t)config_values(d->config, ref.section), list->items, list->n);
    pthread_mutex_unlock(&d->lock);
}

/* Applies the files, with the cluster's settings on top, to the running daemon. The caller holds change_lock. */
static void put_into_effect(struct daemon *d, bool reload)
{
    struct config *fresh;
    int r = config_copy(d->files, &fresh);
    if (r < 0)
        return (void)log_error(r, "change options, keeping the old ones");
    if (d->overlay)
        d->overlay->apply(d->overlay, d->program->own, &fresh);
    const struct option_ref list = dynamic_list_of(d);
    struct change change = {.running = d->config, .fresh = fresh, .reload = reload, .list = list.option};
    config_diff(d->config, fresh, report_change, &change);
    if (reload)
        log_info("reload: %u options have changed, %u wait for a restart", change.dynamic, change.waiting);
    pthread_mutex_lock(&d->lock);
    config_adopt(d->config, fresh);
    config_free(d->latest);
    d->latest = fresh;
    pthread_mutex_unlock(&d->lock);
    daemon_set_up_log(d);
    if (reload && list.option)
        apply_dynamic_list(d, fresh, list);
    if (d->program->reload && change.dynamic)
        d->program->reload(d->arg, d->config);
}

void daemon_reloaded(struct daemon *d, struct config *fresh)
{
    pthread_mutex_lock(&d->change_lock);
    config_free(d->files);
    d->files = fresh;
    put_into_effect(d, true);
    pthread_mutex_unlock(&d->change_lock);
}

void daemon_set_overlay(struct daemon *d, struct daemon_overlay *o)
{
    pthread_mutex_lock(&d->change_lock);
    d->overlay = o;
    if (o)
        put_into_effect(d, false);
    pthread_mutex_unlock(&d->change_lock);
}
