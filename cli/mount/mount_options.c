/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the mount options of fstab and mount(8) into settings for the kernel and cv-fuse (mount_options.h). */
#include "cli/mount/mount_options.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "conf/nearest.h"

enum meaning {
    KERNEL,  /* cv-fuse passes the option to the kernel, or acts on it: fuse.mount_options */
    IMPLIES, /* the option stands for those in `argument`; later options may override them */
    NOTHING, /* the option is ignored: it is meant for mount(8) or systemd, or is in effect anyway */
    REFUSED, /* the option cannot be supported; `argument` gives the reason */
    REMOUNT,
    OVER,
    WAIT,
    ALLOW_OTHER,
    MASTERS,
    CONFIG,
    KEY_FILE,
    AUTHORITY,
    TIMEOUT,
    NAMES,
    KEEP_SECONDS, /* the value is in seconds, for the setting that `argument` names */
};

static const struct row {
    const char *name; /* "x=" takes a value; "x-*" matches a prefix */
    enum meaning meaning;
    const char *argument;
} rows[] = {
    {"masters=", MASTERS, NULL},
    {"config=", CONFIG, NULL},
    {"key_file=", KEY_FILE, NULL},
    {"tls_ca=", AUTHORITY, NULL},
    {"timeout=", TIMEOUT, NULL},
    {"names=", NAMES, NULL},
    {"wait", WAIT, NULL},
    {"over", OVER, NULL},
    {"nonempty", OVER, NULL},
    {"ro", KERNEL, NULL},
    {"rw", KERNEL, NULL},
    {"remount", REMOUNT, NULL},
    {"allow_other", ALLOW_OTHER, NULL},
    {"entry_timeout=", KEEP_SECONDS, "entry_timeout_ms"},
    {"attr_timeout=", KEEP_SECONDS, "attr_timeout_ms"},
    {"negative_timeout=", KEEP_SECONDS, "negative_timeout_ms"},

    {"exec", KERNEL, NULL},
    {"noexec", KERNEL, NULL},
    {"suid", KERNEL, NULL},
    {"nosuid", KERNEL, NULL},
    {"dev", KERNEL, NULL},
    {"nodev", KERNEL, NULL},
    {"sync", KERNEL, NULL},
    {"async", KERNEL, NULL},
    {"dirsync", KERNEL, NULL},
    {"atime", KERNEL, NULL},
    {"noatime", KERNEL, NULL},
    {"diratime", KERNEL, NULL},
    {"nodiratime", KERNEL, NULL},
    {"relatime", KERNEL, NULL},
    {"norelatime", KERNEL, NULL},
    {"strictatime", KERNEL, NULL},
    {"nostrictatime", KERNEL, NULL},
    {"user", IMPLIES, "noexec,nosuid,nodev"},
    {"user=", IMPLIES, "noexec,nosuid,nodev"},
    {"users", IMPLIES, "noexec,nosuid,nodev"},
    {"owner", IMPLIES, "nosuid,nodev"},
    {"group", IMPLIES, "nosuid,nodev"},

    {"defaults", NOTHING, NULL},
    {"auto", NOTHING, NULL},
    {"noauto", NOTHING, NULL},
    {"nofail", NOTHING, NULL},
    {"_netdev", NOTHING, NULL},
    {"nouser", NOTHING, NULL},
    {"nousers", NOTHING, NULL},
    {"noowner", NOTHING, NULL},
    {"nogroup", NOTHING, NULL},
    {"comment", NOTHING, NULL},
    {"comment=", NOTHING, NULL},
    {"x-*", NOTHING, NULL},
    {"X-*", NOTHING, NULL},
    {"uhelper=", NOTHING, NULL},
    {"helper=", NOTHING, NULL},
    {"silent", NOTHING, NULL},
    {"loud", NOTHING, NULL},
    {"lazytime", NOTHING, NULL}, /* the master keeps the times, so the kernel has none to write */
    {"nolazytime", NOTHING, NULL},
    {"iversion", NOTHING, NULL},
    {"noiversion", NOTHING, NULL},
    {"nomand", NOTHING, NULL},
    {"default_permissions", NOTHING, NULL}, /* always in effect */
    {"auto_cache", NOTHING, NULL},          /* always in effect: pages stay while the content is the same */
    {"big_writes", NOTHING, NULL},          /* always in effect */

    {"mand", REFUSED, "Linux has no mandatory locks any more"},
    {"allow_root", REFUSED, "allow_other lets all users in; permissions decide"},
    {"uid=", REFUSED, "files have owners of their own: cv fs chown"},
    {"gid=", REFUSED, "files have groups of their own: cv fs chown"},
    {"umask=", REFUSED, "files have modes of their own: cv fs chmod"},
    {"auto_unmount", REFUSED, "a mount whose cv-fuse died is mounted again by the same command"},
    {"kernel_cache", REFUSED, "writes of other hosts would not be seen; auto_cache is always on"},
};

static const struct row *find(const char *option)
{
    size_t n = strcspn(option, "=");
    for (const struct row *r = rows; r < rows + array_size(rows); r++) {
        size_t length = strlen(r->name);
        if (r->name[length - 1] == '*'   ? strncmp(option, r->name, length - 1) == 0
            : r->name[length - 1] == '=' ? length == n + 1 && strncmp(option, r->name, length) == 0
                                         : strcmp(option, r->name) == 0)
            return r;
    }
    return NULL;
}

static int refuse_unknown(const char *option, char *why, size_t size)
{
    char names[array_size(rows)][32];
    struct nearest near = {.wanted = {option, (uint32_t)strcspn(option, "=")}};
    for (size_t i = 0; i < array_size(rows); i++) {
        snprintf(names[i], sizeof(names[i]), "%.*s", (int)strcspn(rows[i].name, "=*"), rows[i].name);
        nearest_offer(&near, names[i]);
    }
    if (near.word)
        snprintf(why, size, "unknown mount option '%s', did you mean '%s'?", option, near.word);
    else
        snprintf(why, size, "unknown mount option '%s'", option);
    return -EINVAL;
}

static int add_kernel(struct mount_options *o, const char *options)
{
    size_t n = strlen(o->kernel);
    return snprintf(o->kernel + n, sizeof(o->kernel) - n, "%s%s", n ? "," : "", options) < (int)(sizeof(o->kernel) - n)
               ? 0
               : -EINVAL;
}

static int add_set(struct mount_options *o, const char *key, const char *value)
{
    if (o->n_sets == MOUNT_SETS_MAX)
        return -EINVAL;
    return asprintf(&o->sets[o->n_sets], "fuse.%s=%s", key, value) < 0 ? -ENOMEM : (o->n_sets++, 0);
}

/* Parses seconds in the form of libfuse, such as "1.5". */
static int add_seconds(struct mount_options *o, const char *key, const char *value)
{
    char *end, ms[32];
    double seconds = strtod(value, &end);
    if (end == value || *end || !(seconds >= 0 && seconds <= 1e6))
        return -EINVAL;
    uint64_t whole = (uint64_t)(seconds * 1000);
    whole += (double)whole < seconds * 1000; /* round up */
    snprintf(ms, sizeof(ms), "%llums", (unsigned long long)whole);
    return add_set(o, key, ms);
}

static int take_option(struct mount_options *o, struct cli *cli, const struct row *row, char *value)
{
    switch (row->meaning) {
    case KERNEL: return add_kernel(o, row->name);
    case IMPLIES: return add_kernel(o, row->argument);
    case REMOUNT: o->remount = true; return 0;
    case OVER: o->over = true; return 0;
    case WAIT: o->waits = true; return 0;
    case ALLOW_OTHER: o->allow_other = true; return 0;
    case MASTERS:
        for (char *p = value; *p; p++) /* masters are separated by ';', since a comma ends the option */
            *p = *p == ';' ? ',' : *p;
        cli->masters = value;
        return *value ? 0 : -EINVAL;
    case CONFIG: cli->config_path = value; return *value ? 0 : -EINVAL;
    case KEY_FILE:
        return !*value ? -EINVAL : unsetenv("CURVINE_KEY") < 0 || setenv("CURVINE_KEY_FILE", value, 1) < 0 ? -errno : 0;
    case AUTHORITY: return *value == '/' ? cli_add_set(cli, "cluster.tls_ca", value) : -EINVAL;
    case TIMEOUT: return cli_set_timeout(cli, value);
    case NAMES: return strcmp(value, "async") == 0 || strcmp(value, "sync") == 0 ? add_set(o, "names", value) : -EINVAL;
    case KEEP_SECONDS: return add_seconds(o, row->argument, value);
    default: return 0;
    }
}

int mount_options_parse(struct mount_options *o, struct cli *cli, const char *list, char *why, size_t size)
{
    *o = (struct mount_options){.copy = strdup(list)};
    if (!o->copy)
        return -ENOMEM;
    for (char *rest = o->copy, *option; (option = strsep(&rest, ","));) {
        if (!*option)
            continue;
        const struct row *row = find(option);
        if (!row)
            return refuse_unknown(option, why, size);
        if (row->meaning == REFUSED) {
            snprintf(why, size, "mount option '%s' is not possible: %s", option, row->argument);
            return -EINVAL;
        }
        char *equals = strchr(option, '=');
        int r = take_option(o, cli, row, equals ? equals + 1 : option + strlen(option));
        if (r == -EINVAL)
            snprintf(why, size, "mount option '%s': invalid value", option);
        if (r < 0)
            return r;
    }
    return 0;
}

void mount_options_fini(struct mount_options *o)
{
    for (unsigned i = 0; i < o->n_sets; i++)
        free(o->sets[i]);
    free(o->copy);
    *o = (struct mount_options){};
}
