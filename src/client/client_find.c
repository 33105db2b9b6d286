/* SPDX-License-Identifier: Apache-2.0 */
/* Which masters a handle asks. Without addresses it reads the configuration that cv reads. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "client/client_internal.h"
#include "conf/common_options.h"
#include "conf/config.h"

static void log_errors(struct config *c, int r)
{
    for (const char *line = config_errors(c); *line; line += strcspn(line, "\n") + 1)
        log_error(r, "%.*s", (int)strcspn(line, "\n"), line);
}

int client_find_masters(const struct curvine_options *options, struct buf *ret)
{
    static const struct option_section *const sections[] = {&cluster_section, NULL};
    const char *named = options->masters || options->config ? options->masters : getenv("CURVINE_MASTERS");
    if (named)
        return buf_append(ret, named, strlen(named) + 1);
    struct config *c cleanup(config_free_p) = NULL;
    char found[PATH_MAX];
    int r = config_new(sections, &c);
    if (r < 0)
        return r;
    config_allow_unknown(c);
    r = config_read(c, options->config ? options->config : config_client_path(found, sizeof(found)), NULL, 0);
    if (r < 0) {
        log_errors(c, r);
        return r;
    }
    const struct option_list *masters = &config_options(c, cluster)->masters;
    for (uint32_t i = 0; r == 0 && i < masters->n; i++)
        r = buf_printf(ret, "%s%s", i ? "," : "", masters->items[i]);
    return r < 0 ? r : buf_append(ret, "", 1);
}
