/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the credentials, region and endpoint for s3:// where AWS's tools keep them (attachment_keys.h). */
#include "cli/mount/attachment_keys.h"

#include <errno.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "ufs/s3/aws_profile.h"

/* The environment variables for the region and the keys, in the order of preference. */
static const struct {
    const char *variable, *name;
} places[] = {{"AWS_REGION", "region"}, {"AWS_DEFAULT_REGION", "region"}},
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

/* Returns whether p has any credential parameter. Keys from one source are never combined with the token of another. */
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

static int take_keys_of_profile(struct attachment_params *p, const struct aws_profile *a, int way)
{
    static const char *const names[] = {"access_key", "secret_key", "session_token"};
    int r = 0;
    if (way == AWS_WAY_KEYS) {
        attachment_params_drop(p, "profile"); /* the profile is no longer needed */
        if (a->value[AWS_SETTING_ACCESS_KEY + 2] && strlen(a->name) < sizeof(p->temporary_profile))
            snprintf(p->temporary_profile, sizeof(p->temporary_profile), "%s", a->name);
        for (int i = 0; r == 0 && i < 3; i++)
            r = take_setting(p, names[i], a->value[AWS_SETTING_ACCESS_KEY + i], p->profile);
    } else if (way != AWS_WAY_NONE) {
        r = attachment_params_find(p, "credentials", "profile", p->profile);
        r = r < 0 ? r : take_setting(p, "profile", a->name, p->profile);
    }
    return r;
}

/* Takes the credentials from an AWS profile, or from a web identity in the environment. If the environment has a web
 * identity, the profile is used only if it is `named`, or has a role without a token file. */
static int take_keys(struct attachment_params *p, const struct aws_profile *a, bool named, char *why, size_t size)
{
    const char *reason = NULL;
    bool has_role = a->value[AWS_SETTING_ROLE] && !a->value[AWS_SETTING_TOKEN_FILE];
    if (!named && !has_role && environment("AWS_ROLE_ARN") && environment("AWS_WEB_IDENTITY_TOKEN_FILE"))
        return attachment_params_find(p, "credentials", "web-identity", "AWS_WEB_IDENTITY_TOKEN_FILE");
    int way = aws_profile_way(a, false, &reason);
    if (way >= 0)
        return take_keys_of_profile(p, a, way);
    snprintf(why, size, "profile '%s': %s; or give keys by --param, or credentials=none", a->name, reason);
    return way;
}

/* Takes the endpoint from the environment or the profile. `a` may be NULL. */
static int take_endpoint(struct attachment_params *p, const struct aws_profile *a)
{
    const char *variable, *endpoint = aws_profile_endpoint(a, AWS_SETTING_S3_ENDPOINT, &variable);
    return take_setting(p, "endpoint", endpoint, variable ? variable : p->profile);
}

/* Takes the endpoint, region and addressing style from the AWS profile. Keys given by --param may be for another
 * service than the profile's. So with such keys the profile supplies no endpoint and no style, and supplies the region
 * only if no endpoint is set, which means AWS. AWS's FIPS and dual-stack settings apply in either case. */
static int take_place(struct attachment_params *p, const struct aws_profile *a, bool keys_given)
{
    const char *style = a->value[AWS_SETTING_ADDRESSING];
    char variant[200];
    int r = take_endpoint(p, keys_given ? NULL : a);
    if (r == 0 && (!keys_given || !has(p, "endpoint")))
        r = take_setting(p, "region", a->value[AWS_SETTING_REGION], p->profile);
    if (r == 0 && aws_profile_url(a, "s3", attachment_params_value(p, "region") ?: "", variant, sizeof(variant)))
        r = take_setting(p, "endpoint", variant, "AWS's FIPS and dual-stack settings");
    if (r == 0 && !keys_given && style && strcmp(style, "virtual") == 0)
        r = take_setting(p, "addressing", style, p->profile);
    return r;
}

static int read_profile(struct attachment_params *p, const char *named, bool keys_given, char *why, size_t size)
{
    struct aws_profile a cleanup(aws_profile_fini) = {};
    int r = aws_profile_read(named ? named : aws_profile_usual(), &a, why, size);
    if (r < 0)
        return r;
    if (!a.found && (named || (!has_keys(p) && (environment("AWS_PROFILE") || environment("AWS_DEFAULT_PROFILE"))))) {
        snprintf(why, size, "there is no profile '%s' in ~/.aws/credentials and ~/.aws/config", a.name);
        return -EINVAL;
    }
    snprintf(p->profile, sizeof(p->profile), "the profile '%s'%s%s", a.name, *a.keys_file ? " of " : "", a.keys_file);
    snprintf(p->ca_file, sizeof(p->ca_file), "%s", a.value[AWS_SETTING_CA_FILE] ?: "");
    if (!has_keys(p))
        r = take_keys(p, &a, named, why, size);
    return r < 0 ? r : take_place(p, &a, keys_given);
}

int attachment_keys_find(struct attachment_params *p, char *why, size_t size)
{
    const char *named = has(p, "credentials") ? NULL : attachment_params_value(p, "profile");
    const bool keys_given = has_keys(p);
    char name[128];
    int r = 0;
    snprintf(why, size, "too many parameters");
    if (named && has_keys(p)) {
        snprintf(why, size, "profile and access_key exclude each other: give one of them");
        return -EINVAL;
    }
    if (named) /* copied, because the parameter may be dropped */
        named = snprintf(name, sizeof(name), "%s", named) < (int)sizeof(name) ? name : "";
    for (size_t i = 0; r == 0 && i < array_size(places); i++)
        r = take_setting(p, places[i].name, environment(places[i].variable), places[i].variable);
    if (r == 0 && !named && !keys_given)
        r = take_keys_of_environment(p);
    if (r < 0)
        return r;
    return has(p, "credentials") ? take_endpoint(p, NULL) : read_profile(p, named, keys_given, why, size);
}
