/* SPDX-License-Identifier: Apache-2.0 */
/* cv doctor: checks that the configuration is valid. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "cli/config/config_clash.h"
#include "cli/doctor/doctor.h"

void doctor_check_config(struct doctor *d)
{
    struct buf problems cleanup(buf_fini) = {}, notes cleanup(buf_fini) = {};
    const char *path = cli_config_path(d->cli);
    if (d->cli->dir && !d->cli->config_path && access(path, F_OK) < 0 && errno == ENOENT)
        return doctor_say(d, DOCTOR_WRONG, "check --dir, or make a cluster: cv local up", "%s: %s", path,
                          strerror(ENOENT));
    int r = config_problems(d->cli, path, &problems, &notes);
    if (r < 0)
        doctor_say(d, DOCTOR_WRONG, NULL, "cannot be checked: %s", strerror(-r));
    else if (!problems.n)
        doctor_say(d, DOCTOR_OK, NULL, "%s%s", path ? path : "no file, all options are at their defaults",
                   path ? " is valid" : "");
    for (const char *line = problems.n ? (char *)problems.p : ""; *line; line += strcspn(line, "\n") + 1)
        doctor_say(d, DOCTOR_WRONG, "change that; what is allowed: cv config explain SECTION.KEY", "%.*s",
                   (int)strcspn(line, "\n"), line);
}
