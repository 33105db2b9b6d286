/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/mount/attachment_keys.h"

#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "ufs/s3/aws_profile.h"

/* In the order of preference. */
static const struct {
    const char *variable, *name;
} places[] = {{"AWS_ENDPOINT_URL_S3", "endpoint"},
              {"AWS_ENDPOINT_URL", "endpoint"},
              {"AWS_REGION", "region"},
              {"AWS_DEFAULT_REGION", "region"}},
  keys[] = {{"AWS_ACCESS_KEY_ID", "access_key"},
            {"AWS_SECRET_ACCESS_KEY", "secret_key"},
            {"AWS_SESSION_TOKEN", "session_token"}};

static bool has(const struct attachment_params *p, const char *name)
{
    return attachment_params_value(p, name) != NULL;
}

static const char *environment(const char *variable)
{
    const char *value = getenv(variable);
    return value && *value ? value : NULL;
}

/* A pair of keys of one source with the token of another is never what was meant. */
static bool has_keys(const struct attachment_params *p)
{
    return has(p, "access_key") || has(p, "secret_key") || has(p, "session_token") || has(p, "credentials");
}

static int take_setting(struct attachment_params *p, const char *name, const char *value, const char *from)
{
    return value && !has(p, name) ? attachment_params_find(p, name, value, from) : 0;
}

static int take_keys_of_environment(struct attachment_params *p)
{
    int r = 0;
    if (!environment("AWS_ACCESS_KEY_ID"))
        return 0;
    for (size_t i = 0; r == 0 && i < array_size(keys); i++)
        r = take_setting(p, keys[i].name, environment(keys[i].variable), keys[i].variable);
    return r;
}

static int take_keys_of_profile(struct attachment_params *p, const struct aws_profile *a)
{
    static const char *const names[] = {"access_key", "secret_key", "session_token"};
    int r = 0;
    if (a->value[AWS_SETTING_ACCESS_KEY]) {
        attachment_params_drop(p, "profile"); /* it has done its work */
        for (int i = 0; r == 0 && i < 3; i++)
            r = take_setting(p, names[i], a->value[AWS_SETTING_ACCESS_KEY + i], p->profile);
    } else if (a->value[AWS_SETTING_PROCESS] || a->value[AWS_SETTING_TOKEN_FILE]) {
        r = attachment_params_find(p, "credentials", "profile", p->profile);
        r = r < 0 ? r : take_setting(p, "profile", a->name, p->profile);
    }
    return r;
}

/* Its place counts when its keys do, and where AWS is meant. */
static int take_profile(struct attachment_params *p, const struct aws_profile *a)
{
    bool wants_keys = !has_keys(p);
    int r = 0;
    snprintf(p->profile, sizeof(p->profile), "the profile '%s'%s%s", a->name, *a->keys_file ? " of " : "",
             a->keys_file);
    if (wants_keys)
        r = take_keys_of_profile(p, a);
    if (r == 0 && wants_keys && has_keys(p))
        r = take_setting(p, "endpoint", a->value[AWS_SETTING_ENDPOINT], p->profile);
    if (r == 0 && ((wants_keys && has_keys(p)) || !has(p, "endpoint")))
        r = take_setting(p, "region", a->value[AWS_SETTING_REGION], p->profile);
    return r;
}

static int look_into_profile(struct attachment_params *p, const char *named, char *why, size_t size)
{
    struct aws_profile a cleanup(aws_profile_fini) = {0};
    int r = aws_profile_read(named ? named : aws_profile_usual(), &a, why, size);
    if (r < 0)
        return r;
    const char *beyond = has_keys(p) ? NULL : aws_profile_beyond(&a);
    if (beyond) {
        snprintf(why, size, "profile '%s': %s; or give keys by --param, or credentials=none", a.name, beyond);
        return -EINVAL;
    }
    if (!a.found && (named || (!has_keys(p) && environment("AWS_PROFILE")))) {
        snprintf(why, size, "there is no profile '%s' in ~/.aws/credentials and ~/.aws/config", a.name);
        return -EINVAL;
    }
    return take_profile(p, &a);
}

int attachment_keys_find(struct attachment_params *p, char *why, size_t size)
{
    const char *named = has(p, "credentials") ? NULL : attachment_params_value(p, "profile");
    char name[128];
    int r = 0;
    snprintf(why, size, "too many parameters");
    if (named && has_keys(p)) {
        snprintf(why, size, "profile and access_key exclude each other: give one of them");
        return -EINVAL;
    }
    if (named) /* the parameter may go */
        named = snprintf(name, sizeof(name), "%s", named) < (int)sizeof(name) ? name : "";
    for (size_t i = 0; r == 0 && i < array_size(places); i++)
        r = take_setting(p, places[i].name, environment(places[i].variable), places[i].variable);
    if (r == 0 && !named && !has_keys(p))
        r = take_keys_of_environment(p);
    if (r == 0 && !has(p, "credentials"))
        r = look_into_profile(p, named, why, size);
    if (r == 0 && !has_keys(p) && environment("AWS_ROLE_ARN") && environment("AWS_WEB_IDENTITY_TOKEN_FILE"))
        r = attachment_params_find(p, "credentials", "web-identity", "AWS_WEB_IDENTITY_TOKEN_FILE");
    return r;
}
