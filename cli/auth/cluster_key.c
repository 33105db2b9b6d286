/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and edits the file with the cluster key on this host (cluster_key.h). */
#include "cli/auth/cluster_key.h"

#include <fcntl.h>
#include <pwd.h>
#include <sys/stat.h>

#include "auth/auth_ring.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/daemons/host.h"

int cluster_key_path(struct cli *cli, char ret[PATH_MAX])
{
    const struct config *config;
    if (cli_config(cli, &config) < 0)
        return CLI_USAGE;
    int r = auth_cluster_key_path(config, cli_config_path(cli), ret, PATH_MAX);
    return r < 0 ? cli_fail(cli, r, NULL, "find the cluster key") : CLI_OK;
}

/* Returns the services' group, or -1 if the daemons run as the file's owner. */
static gid_t services_group(struct cli *cli)
{
    char dir[PATH_MAX];
    const struct passwd *services = cli_is_local(cli, dir, sizeof(dir)) ? NULL : host_user();
    return services ? services->pw_gid : (gid_t)-1;
}

/* Gives the key file to the owner of the local cluster. Root may write into the local cluster of another user. */
static int give_to_owner(struct cli *cli, const char *path)
{
    char dir[PATH_MAX];
    struct stat st;
    if (geteuid() != 0 || !cli_is_local(cli, dir, sizeof(dir)))
        return 0;
    return stat(dir, &st) < 0 || lchown(path, st.st_uid, st.st_gid) < 0 ? -errno : 0;
}

int cluster_key_make(struct cli *cli, const char *path, enum access_mode mode, bool adds)
{
    struct auth_file f cleanup(auth_file_wipe) = {.count = 0};
    int r = adds ? auth_file_read(path, &f) : 0;
    if (r < 0 || f.count == AUTH_FILE_KEYS)
        return cli_fail(cli, r < 0 ? r : -E2BIG, r < 0 ? NULL : "delete the last key in it first", "add a key to '%s'",
                        path);
    memmove(f.keys + 1, f.keys, f.count++ * sizeof(*f.keys));
    auth_key_new_cluster(f.keys);
    f.mode = mode ? mode : f.mode;
    r = auth_file_write(path, &f, services_group(cli), adds);
    r = r ? r : give_to_owner(cli, path);
    if (r < 0)
        return cli_fail(cli, r,
                        r == -EEXIST   ? "use the key that is there; to replace it: cv auth init --add"
                        : r == -EACCES ? "be root"
                                       : NULL,
                        "write the cluster key '%s'", path);
    print_text(stderr, "key         %s: made. Keep a copy with your backups\n", path);
    return CLI_OK;
}

/* Never adds the line "tls" to the key file. Copies of the file on other hosts would insist on TLS after the cluster
 * has stopped using it. */
int cluster_key_note_mode(struct cli *cli, struct text issuer, enum access_mode mode)
{
    struct auth_file f cleanup(auth_file_wipe) = {.count = 0};
    char path[PATH_MAX];
    struct stat st;
    int status = cluster_key_path(cli, path);
    if (status != CLI_OK || lstat(path, &st) < 0 || !S_ISREG(st.st_mode) || auth_file_read(path, &f) < 0 ||
        !auth_id_is_cluster(text_of(f.keys[0].id)) || !text_equal(auth_id_issuer(text_of(f.keys[0].id)), issuer))
        return status;
    enum access_mode line = mode == ACCESS_OPEN ? ACCESS_UNSET : f.mode == mode ? mode : ACCESS_CLOSED;
    if (line == f.mode)
        return CLI_OK;
    f.mode = line;
    int r = st.st_uid != geteuid() && geteuid() != 0
                ? -EACCES
                : auth_file_write(path, &f, st.st_mode & S_IRGRP ? st.st_gid : (gid_t)-1, true);
    if (r == 0 && (lchown(path, st.st_uid, (gid_t)-1) < 0 ||
                   fchmodat(AT_FDCWD, path, st.st_mode & 0777, AT_SYMLINK_NOFOLLOW) < 0))
        r = -errno;
    if (r < 0)
        cli_fail(cli, r, line ? "add the line 'closed' to it" : "delete its line 'closed' or 'tls'",
                 "it is decided; note it in '%s'", path);
    return CLI_OK;
}

int cluster_key_share(struct cli *cli, const char *path)
{
    gid_t group = services_group(cli);
    struct stat st;
    if (group == (gid_t)-1 || (stat(path, &st) == 0 && st.st_gid == group && (st.st_mode & 0777) == 0640))
        return CLI_OK;
    if (chown(path, (uid_t)-1, group) < 0 || chmod(path, 0640) < 0)
        return cli_fail(cli, -errno, NULL, "let the services read '%s'", path);
    return CLI_OK;
}
