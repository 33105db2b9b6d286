/* SPDX-License-Identifier: Apache-2.0 */
/* Configures the gateway of a local cluster, creates a key for its clients, and prints the environment variables that
 * those clients need. */
#include <stdio.h>

#include "auth/auth_file.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/daemons/local.h"
#include "cli/host/process.h"

#define PATH_SIZE (LOCAL_DIR_MAX + 32)

static int make_key(const char *dir, const char *file)
{
    char as[32];
    snprintf(as, sizeof(as), "%u:%u", (unsigned)geteuid(), (unsigned)getegid());
    const bool is_user = geteuid() && getegid();
    const char *const add[] = {"cv", "--dir", dir, "auth", "add", "local-s3", "--file", file, is_user ? "--as" : NULL,
                               as,   NULL};
    return process_run(add);
}

int local_show_gateway(struct cli *cli, const char *dir)
{
    struct auth_file f cleanup(auth_file_wipe) = {.count = 0};
    struct config *c cleanup(config_free_p) = NULL;
    char path[PATH_SIZE], key[AUTH_KEY_TEXT], listen[300];
    snprintf(path, sizeof(path), "%s/s3.key", dir);
    int r = access(path, F_OK) == 0 ? 0 : make_key(dir, path);
    if (r < 0 || (r = auth_file_read(path, &f)) < 0)
        return cli_fail(cli, r, "cv auth show local-s3 --file DIR/s3.key", "make the key '%s'", path);
    local_gateway_config(dir, path, sizeof(path));
    if ((r = config_new(cli->sections, &c)) < 0 || (r = config_load(c, path)) < 0 ||
        (r = config_text(c, "gateway", "listen", listen, sizeof(listen))) < 0)
        return cli_fail(cli, r, NULL, "read '%s'", path);
    if (cli->form == OUT_TABLE)
        print_text(stdout,
                   "export AWS_ENDPOINT_URL=http://%s\nexport AWS_ACCESS_KEY_ID=%s\nexport AWS_SECRET_ACCESS_KEY=%s\n"
                   "export AWS_DEFAULT_REGION=us-east-1\n",
                   listen, f.keys[0].id, auth_key_format(f.keys, key) + AUTH_ID_SIZE + 1);
    return cli_printed(cli, 0);
}
