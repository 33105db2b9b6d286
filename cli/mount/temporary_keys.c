/* SPDX-License-Identifier: Apache-2.0 */
/* Warns of temporary keys in an attachment, or replaces them by their AWS profile (temporary_keys.h). */
#include "cli/mount/temporary_keys.h"

#include "base/printable.h"
#include "cli/daemons/local.h"
#include "cli/host/process.h"
#include "cli/rpc/connect.h"

/* Returns whether the daemons read the same AWS profiles as this user. That can be determined only for a local
 * cluster. */
static bool daemons_read_our_profiles(struct cli *cli)
{
    static const char *const variables[] = {"HOME", "AWS_SHARED_CREDENTIALS_FILE", "AWS_CONFIG_FILE", NULL};
    struct local_daemon daemons[LOCAL_DAEMONS_MAX];
    char dir[LOCAL_DIR_MAX + 1];
    for (const char *const *name = variables; *name; name++)
        if (*(getenv(*name) ?: "/") != '/') /* a relative path differs for the daemons */
            return false;
    if (!cli_is_local(cli, dir, sizeof(dir)))
        return false;
    const unsigned n = local_daemons(dir, daemons);
    for (const struct local_daemon *d = daemons; d < daemons + n; d++)
        if ((strcmp(d->program, "cv-master") == 0 || strcmp(d->program, "cv-worker") == 0) &&
            !process_shares_variables(local_pid(dir, d), variables))
            return false;
    return true;
}

void temporary_keys_follow(struct cli *cli, struct attachment_params *p)
{
    if (!*p->temporary_profile || !daemons_read_our_profiles(cli) ||
        attachment_params_find(p, "profile", p->temporary_profile, p->profile) < 0)
        return;
    if (attachment_params_find(p, "credentials", "profile", p->profile) < 0)
        return attachment_params_drop(p, "profile");
    attachment_params_drop(p, "access_key");
    attachment_params_drop(p, "secret_key");
    attachment_params_drop(p, "session_token");
}

void temporary_keys_warn(struct cli *cli, const struct attachment_params *p, struct text path)
{
    if (*(attachment_params_value(p, "session_token") ?: ""))
        cli_say(cli,
                "these keys are temporary, and reads fail when they expire\n"
                "  try: cv mount update :%s with new keys before that; or let the daemons get their own: --param "
                "credentials=profile\n",
                SHELL_TEXT(path));
}
