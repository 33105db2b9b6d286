/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the addresses of the masters, and the key, for a new handle. It reads the same configuration as cv. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "auth/auth_ring.h"
#include "base/error.h"
#include "client/api/client_api.h"
#include "conf/common_options.h"
#include "conf/config.h"

#define LOCAL_SOCKET "/run/master.sock"

static void log_errors(struct config *c, int r)
{
    for (const char *line = config_errors(c); *line; line += strcspn(line, "\n") + 1)
        log_error(r, "%.*s", (int)strcspn(line, "\n"), line);
}

static int join_masters(const struct config *c, struct buf *ret)
{
    const struct option_list *masters = &config_options(c, cluster)->masters;
    int r = 0;
    for (uint32_t i = 0; r == 0 && i < masters->n; i++)
        r = buf_printf(ret, "%s%s", i ? "," : "", masters->items[i]);
    return r < 0 ? r : buf_append(ret, "", 1);
}

/* Returns the directory of `cv local up` that contains the first of these masters' sockets, or NULL. */
static const char *local_dir_of(const char *masters, char out[PATH_MAX])
{
    const char *end = strstr(masters, LOCAL_SOCKET), *dir = masters + strlen("unix:");
    if (!end || strncmp(masters, "unix:", strlen("unix:")) != 0 || end - dir > CONFIG_LOCAL_DIR_MAX)
        return NULL;
    snprintf(out, PATH_MAX, "%.*s", (int)(end - dir), dir);
    return config_local_is_set_up(out) ? out : NULL;
}

int client_find(const struct curvine_options *options, struct buf *ret_masters, struct auth_ring **ret_ring)
{
    static const struct option_section *const sections[] = {&cluster_section, NULL};
    const char *named = options->masters || options->config ? options->masters : getenv("CURVINE_MASTERS");
    bool shares_ring = auth_process_ring() && !options->key && !options->key_file;
    struct config *c cleanup(config_free_p) = NULL;
    char found[PATH_MAX], local[PATH_MAX];
    int r = named ? buf_append(ret_masters, named, strlen(named) + 1) : 0;
    *ret_ring = auth_process_ring();
    if (r < 0 || (named && shares_ring) || (r = config_new(sections, &c)) < 0)
        return r;
    config_allow_unknown(c);
    const char *path = options->config ? options->config : config_client_path(found, sizeof(found));
    int read = config_read(c, path, NULL, 0);
    if (read < 0 && !named) {
        log_errors(c, read);
        return read;
    }
    if ((!named && (r = join_masters(c, ret_masters)) < 0) || shares_ring)
        return r;
    const struct auth_ring_options o = {.config = read == 0 ? c : NULL,
                                        .config_path = path,
                                        .key = options->key,
                                        .key_file = options->key_file,
                                        .local_dir = named ? local_dir_of(named, local) : NULL};
    return auth_ring_new(&o, ret_ring);
}
