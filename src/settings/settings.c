/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the cluster's settings to a daemon's configuration, and keeps a copy on disk (settings.h). */
#include "settings/settings.h"

#include <fcntl.h>
#include <stdio.h>

#include "base/error.h"
#include "base/file.h"
#include "base/log.h"
#include "wire/record.h"

#define COPY_NAME "settings"

/* ---- the overlay on the configuration files ---- */

static bool is_of_sections(struct text key, const struct option_section *const *own)
{
    const char *dot = key.n ? memchr(key.p, '.', key.n) : NULL;
    return dot && option_find_section(own, (struct text){key.p, (uint32_t)(dot - key.p)});
}

static bool is_for_us(const struct settings *s, const struct wire_list *all, const struct rec_setting *setting)
{
    if (setting->host.n)
        return text_equal(setting->host, text_of(s->host));
    rec_for_each (setting, other, all)
        if (text_equal(other.key, setting->key) && text_equal(other.host, text_of(s->host)))
            return false;
    return true;
}

/* Applies one setting to *config. Errors: -ENOENT the setting is unknown or overridden here; others: the setting is
 * refused. */
static int apply_one(const struct settings *s, const struct rec_setting *setting, struct config **config, char *why)
{
    struct config *changed cleanup(config_free_p) = NULL;
    struct option_ref ref;
    bool known = config_find_dynamic(config_sections(*config), setting->key, &ref, why) == 0;
    if (!known || strcmp(config_origin(*config, ref), "--set") == 0) {
        snprintf(why, OPTION_MESSAGE_MAX, "%s", known ? "its command line sets it" : "its version cannot change it");
        return -ENOENT;
    }
    int r = config_with(*config, setting->key, setting->value, &changed, why);
    if (r < 0)
        return r;
    /* Refuse the setting only if it makes the daemon's check fail. If the check failed before, this setting is not the
     * cause. */
    if (s->fits && s->fits(s->arg, *config, why, OPTION_MESSAGE_MAX) == 0 &&
        s->fits(s->arg, changed, why, OPTION_MESSAGE_MAX) < 0)
        return -CV_CONFIG_BAD;
    config_free(*config);
    *config = take(changed);
    return 0;
}

static void apply(struct daemon_overlay *o, const struct option_section *const *own, struct config **config)
{
    struct settings *s = container_of(o, struct settings, overlay);
    struct rec_settings all;
    char why[OPTION_MESSAGE_MAX];
    pthread_mutex_lock(&s->lock);
    s->unapplied.n = s->unapplied_count = 0;
    (void)rec_settings_decode(s->encoded.p, s->encoded.n, &all); /* validated when it arrived */
    rec_for_each (setting, setting, &all.list) {
        if (!is_of_sections(setting.key, own) || !is_for_us(s, &all.list, &setting))
            continue;
        int r = apply_one(s, &setting, config, why);
        if (r == 0)
            continue;
        const struct rec_unapplied u = {setting.key, text_of(why), .refused = r != -ENOENT};
        s->unapplied_count += rec_unapplied_append(&s->unapplied, &u) == 0;
        log_warn(0, "settings: ignoring " TEXT_FMT ": %s", TEXT_ARG(setting.key), why);
    }
    pthread_mutex_unlock(&s->lock);
}

/* Returns 1 if the settings differ from the previous ones. */
static int install_settings(struct settings *s, struct text encoded)
{
    struct rec_settings all;
    int r = encoded.n ? rec_settings_decode(encoded.p, encoded.n, &all) : 0;
    if (r < 0)
        return r;
    pthread_mutex_lock(&s->lock);
    bool same = text_equal(encoded, (struct text){(const char *)s->encoded.p, (uint32_t)s->encoded.n});
    s->encoded.n = 0;
    r = buf_append(&s->encoded, encoded.p, encoded.n);
    pthread_mutex_unlock(&s->lock);
    if (r < 0 || same)
        return r;
    daemon_set_overlay(s->daemon, &s->overlay);
    return 1;
}

/* ---- the copy on disk ---- */

static int write_copy(const char *path, struct text encoded)
{
    return file_replace_in(path, COPY_NAME, &(struct file_content){encoded.p, encoded.n, 0600});
}

void settings_load(struct settings *s)
{
    char dir[PATH_MAX - sizeof(COPY_NAME)], path[PATH_MAX];
    struct buf content cleanup(buf_fini) = {};
    s->dir(s->arg, dir, sizeof(dir));
    snprintf(path, sizeof(path), "%s/" COPY_NAME, dir);
    int r = file_read_whole(path, RECORD_VALUE_MAX, &content);
    r = r < 0 ? r : install_settings(s, (struct text){(const char *)content.p, (uint32_t)content.n});
    if (r < 0 && r != -ENOENT)
        log_warn(r, "read '%s', ignoring it: the leader has the settings too", path);
}

/* ---- public functions ---- */

int settings_change(struct settings *s, struct text encoded)
{
    int r = install_settings(s, encoded);
    char dir[PATH_MAX];
    if (r <= 0 || !s->dir)
        return min(r, 0);
    s->dir(s->arg, dir, sizeof(dir));
    r = s->replace ? s->replace(s->arg, COPY_NAME, encoded.p ?: "", encoded.n) : write_copy(dir, encoded);
    if (r < 0)
        log_warn(r, "keep a copy of the settings in '%s'; they are in effect", dir);
    return 0;
}

struct wire_list settings_unapplied(struct settings *s, struct buf *texts)
{
    pthread_mutex_lock(&s->lock);
    uint32_t count = buf_append(texts, s->unapplied.p, s->unapplied.n) == 0 ? s->unapplied_count : 0;
    pthread_mutex_unlock(&s->lock);
    return wire_list_of(texts, count);
}

void settings_init(struct settings *s, struct daemon *d)
{
    *s = (struct settings){.daemon = d, .overlay.apply = apply};
    (void)gethostname(s->host, sizeof(s->host) - 1);
    pthread_mutex_init(&s->lock, NULL);
}

void settings_fini(struct settings *s)
{
    daemon_set_overlay(s->daemon, NULL);
    pthread_mutex_destroy(&s->lock);
    buf_fini(&s->encoded);
    buf_fini(&s->unapplied);
}
