/* SPDX-License-Identifier: Apache-2.0 */
/* cv auth add, list, show, rotate, token and revoke manage the access keys of clients. The masters store a key as a
 * record without its secret (REC key). The leader derives the secret from the cluster key. */
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <sys/stat.h>

#include "auth/auth_file.h"
#include "auth/auth_rights.h"
#include "auth/auth_token.h"
#include "auth/id_map_text.h"
#include "base/syntax/address.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/printable.h"
#include "cli/auth/auth_leader.h"
#include "cli/rpc/records.h"
#include "client/rpc/client_key.h"
#include "wire/id_map.h"

#define DAY_MS       (24ull * 3600 * 1000)
#define HUB_PATH     "/hub" /* where the manual attaches hf:// */
#define NOBODY       65534
#define NAME_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-@"

struct order {
    struct rec_key key;
    const char *subtree, *file, *gateway;
    uint64_t expires_ms, overlap_ms;
    struct buf *id_map;
    bool has_as, tls;
};

/* ---- the command line ---- */

static bool parse_id(const char *text, char ends, uint32_t *ret)
{
    char *end;
    unsigned long long id = strtoull(text, &end, 10);
    *ret = (uint32_t)id;
    return *text >= '0' && *text <= '9' && *end == ends && id && id < UINT32_MAX;
}

static int take_ranges(struct cli *cli, const struct flag *f, struct buf *map)
{
    const char *name = f->row->name;
    int r = id_map_parse(map, flag_is(f, "map-users") ? ID_USER : ID_GROUP, f->value);
    if (r == -EEXIST)
        return cli_usage(cli, "--%s %s: two ranges overlap, at the client or in the cluster", name, f->value);
    if (r == -E2BIG)
        return cli_usage(cli, "--%s: more than %d ranges", name, ID_RANGES_MAX);
    if (r == -EINVAL)
        return cli_expected(cli, f, "CLIENT:CLUSTER:COUNT, such as 0:100000:65536, of ids below 4294967295");
    return r < 0 ? cli_fail(cli, r, NULL, "--%s", name) : CLI_OK;
}

static int read_rights(struct cli *cli, struct order *o)
{
    int status = CLI_OK;
    for_each_flag (f, cli, "role")
        if (!(o->key.role = (uint8_t)auth_role_of(f->value)))
            return cli_expected(cli, f, "read-only, read-write, admin or gateway");
    for_each_flag (f, cli, "squash") {
        o->key.squash = strcmp(f->value, "root") == 0 ? SQUASH_ROOT : SQUASH_ALL;
        if (o->key.squash == SQUASH_ALL && strcmp(f->value, "all") != 0)
            return cli_expected(cli, f, "root or all");
    }
    for_each_flag (f, cli, "as")
        if (!parse_id(f->value, ':', &o->key.uid) || !parse_id(strchr(f->value, ':') + 1, '\0', &o->key.gid))
            return cli_expected(cli, f, "UID:GID as numbers above 0");
    o->has_as = cli_flag(cli, "as");
    for_each_flag (f, cli, "map-users map-groups")
        status = status ?: take_ranges(cli, f, o->id_map);
    for_each_flag (f, cli, "subtree")
        status = status ?: cli_path(cli, f->value, &o->subtree);
    return status;
}

static int read_order(struct cli *cli, int argc, char **argv, struct order *o)
{
    const char *name = argc == 1 ? argv[0] : "";
    o->key.name = text_of(name);
    o->file = cli_value(cli, "file");
    o->expires_ms = cli_number(cli, "expires", o->expires_ms);
    if (!*name || name[strspn(name, NAME_LETTERS)] || o->key.name.n > AUTH_NAME_MAX || strcmp(name, "cluster") == 0)
        return cli_usage(cli, "expected the name of one key: up to %d letters, digits and . _ - @, and not 'cluster'",
                         AUTH_NAME_MAX);
    return CLI_OK;
}

/* ---- records ---- */

static struct text record_key(struct text name, char out[HOLDER_TEXT_SIZE])
{
    return text_of(auth_holder_text(auth_name_holder(name), out));
}

/* Fetches the record of a key by its name. *ret borrows from *body. */
static int find(struct cli *cli, struct auth_leader *l, struct text name, struct buf *body, struct rec_key *ret,
                uint64_t *ret_revision)
{
    char holder[HOLDER_TEXT_SIZE];
    struct rec_record record = {.revision = 0};
    int status = auth_leader_query(cli, l);
    if (status != CLI_OK)
        return status;
    int r = cli_record_get(l->cv, RECORD_KEY, record_key(name, holder), body, &record);
    r = r ? r : rec_key_decode(record.value.p, record.value.n, ret);
    if (r == 0 && !text_equal(ret->name, name))
        r = -ENOENT;
    *ret_revision = record.revision;
    return r < 0 ? cli_fail(cli, r, r == -ENOENT ? "cv auth list" : auth_hint(r), "find the key '" TEXT_FMT "'",
                            TEXT_ARG(name))
                 : CLI_OK;
}

/* Stores the key's record under a new id, and writes that id to `id`. */
static int issue_key(struct cli *cli, const struct auth_leader *l, struct rec_key *k, char id[AUTH_ID_SIZE + 1],
                     uint64_t if_revision)
{
    struct buf value cleanup(buf_fini) = {};
    char holder[HOLDER_TEXT_SIZE], note[1024];
    bool adds = if_revision == RECORD_ABSENT;
    if (l->status.issuer.n != AUTH_ISSUER_SIZE)
        return cli_fail(cli, -CV_NO_CLUSTER_KEY, "on a master's host: cv auth init", "make a key");
    auth_id_new(l->status.issuer, k->name, id);
    k->id = text_of(id);
    k->created_ns = l->status.wall_ns;
    snprintf(note, sizeof(note), "%s " TEXT_FMT " id=%s role=%s subtree=" TEXT_FMT, adds ? "add" : "rotate",
             TEXT_ARG(k->name), id, auth_role_name(k->role), TEXT_ARG(k->path));
    int r = rec_key_encode(k, &value);
    const struct msg_record_put put = {.kind = RECORD_KEY,
                                       .key = record_key(k->name, holder),
                                       .value = {(const char *)value.p, (uint32_t)value.n},
                                       .if_revision = if_revision,
                                       .note = text_of(note)};
    r = r ? r : cli_record_put(l->cv, put, NULL);
    if (r == -CV_CONFLICT && adds)
        return cli_fail(cli, -EEXIST, "another name; or cv auth show, cv auth rotate", "add the key '" TEXT_FMT "'",
                        TEXT_ARG(k->name));
    return r < 0 ? cli_fail(cli, r, auth_hint(r), "store the key '" TEXT_FMT "'", TEXT_ARG(k->name)) : CLI_OK;
}

/* ---- printing ---- */

#define KEY_COLUMNS                                                                                                    \
    {"name", OUT_TEXT}, {"role", OUT_TEXT}, {"subtree", OUT_TEXT}, {"squash", OUT_TEXT}, {"state", OUT_TEXT},          \
        {"expires", OUT_TIME}, {"id", OUT_TEXT, .wide = true}, {"created", OUT_TIME, .wide = true},                    \
        {"map_users", OUT_TEXT, .wide = true}, {"map_groups", OUT_TEXT, .wide = true},                                 \
        {"old_id", OUT_TEXT, .wide = true},                                                                            \
    {                                                                                                                  \
        "old_expires", OUT_TIME, .wide = true                                                                          \
    }

static void add_ranges(struct out *o, struct text map, enum id_kind kind)
{
    struct buf text cleanup(buf_fini) = {};
    if (id_map_format(map, kind, &text) < 0 || !text.n)
        out_text(o, NULL);
    else
        out_text_of(o, (struct text){(const char *)text.p, (uint32_t)text.n});
}

/* Writes the current path of the key's subtree to `out`. Returns why the key does not work, or NULL. */
static const char *locate_subtree(const struct auth_leader *l, const struct rec_key *k, char *out, size_t size)
{
    struct curvine_attr attr;
    snprintf(out, size, ":" TEXT_FMT, TEXT_ARG(k->path));
    if (!k->subtree || (curvine_stat(l->cv, out + 1, CURVINE_FOLLOW, &attr) == 0 && attr.inode == k->subtree))
        return NULL;
    return cli_path_of(l->cv, k->subtree, out, size) == -ENOENT ? "no directory" : NULL;
}

/* Returns whether the cluster key that issued this client key is gone. The test is to fetch the key's secret. The audit
 * log notes each fetch, so keys of the current cluster key are not tested. */
static bool lacks_issuer(const struct auth_leader *l, const struct rec_key *k)
{
    struct auth_key secret cleanup(auth_key_wipe);
    return auth_id_is_valid(k->id) && !text_equal(auth_id_issuer(k->id), l->status.issuer) &&
           client_key_fetch(l->cv, k->id, 0, &secret) == -CV_NO_CLUSTER_KEY;
}

static void add_key(struct out *o, const struct rec_key *k, const struct auth_leader *l)
{
    const uint64_t now_ns = l->status.wall_ns;
    bool expired = k->ends_ns && now_ns >= k->ends_ns, overlaps = now_ns < k->old_ends_ns;
    char squash[48], subtree[4200];
    snprintf(squash, sizeof(squash), "%s as %u:%u",
             k->squash == SQUASH_ROOT       ? "root"
             : k->squash == SQUASH_UNMAPPED ? "unmapped"
                                            : "all",
             k->uid, k->gid);
    const char *fault = locate_subtree(l, k, subtree, sizeof(subtree));
    fault = expired ? "expired" : fault ?: lacks_issuer(l, k) ? "no issuer" : NULL;
    out_text_of(o, k->name);
    out_text(o, auth_role_name(k->role));
    out_text(o, subtree);
    out_text(o, k->squash ? squash : NULL);
    out_text(o, fault ?: overlaps ? "rotating" : "valid");
    out_colour(o, fault ? OUT_BAD : OUT_PLAIN);
    out_number_if(o, k->ends_ns, k->ends_ns);
    out_text_of(o, k->id);
    out_number(o, k->created_ns);
    add_ranges(o, k->id_map, ID_USER);
    add_ranges(o, k->id_map, ID_GROUP);
    out_text_of(o, overlaps ? k->old_id : TEXT(""));
    out_number_if(o, overlaps, k->old_ends_ns);
}

/* Writes a client's key file. An existing file keeps its group, so whoever could read the old key can read the new
 * one. */
static int write_key(const char *path, const struct auth_key *secret)
{
    struct auth_file f cleanup(auth_file_wipe) = {.keys = {*secret}, .count = 1};
    struct stat st;
    bool there = stat(path, &st) == 0;
    int r = auth_file_write(path, &f, there && st.st_mode & S_IRGRP ? st.st_gid : (gid_t)-1, true);
    return r == 0 && there && geteuid() == 0 && lchown(path, st.st_uid, (gid_t)-1) < 0 ? -errno : r;
}

/* Checks that the output file is missing or holds a client's key, since nothing else may be replaced. */
static int check_file(struct cli *cli, const char *path)
{
    struct auth_file f cleanup(auth_file_wipe) = {.count = 0};
    struct stat st;
    if (!path || stat(path, &st) < 0 || (S_ISREG(st.st_mode) && !st.st_size) ||
        (S_ISREG(st.st_mode) && auth_file_read(path, &f) == 0 && !auth_id_is_cluster(text_of(f.keys[0].id))))
        return CLI_OK;
    return cli_fail(cli, -EEXIST, "name another file", "'%s' holds something else than a client's key", path);
}

static int hand_out(struct cli *cli, const struct auth_leader *l, const struct rec_key *k, const char *file)
{
    static const struct out_column columns[] = {KEY_COLUMNS, {"secret", OUT_TEXT}, {"key", OUT_TEXT}};
    struct auth_key secret cleanup(auth_key_wipe);
    char text[AUTH_KEY_TEXT];
    int r = client_key_fetch(l->cv, k->id, 0, &secret);
    if (r < 0)
        return cli_fail(cli, r, r == -CV_KEY_NEEDED ? "on a master's host, as root: cv auth show NAME" : NULL,
                        "get the secret of '" TEXT_FMT "'", TEXT_ARG(k->name));
    if (file && (r = write_key(file, &secret)) < 0)
        return cli_fail(cli, r, "the key exists; get it again: cv auth show NAME", "write '%s'", file);
    auth_key_format(&secret, text);
    if (cli->form == OUT_TABLE) {
        if (!file)
            print_text(stdout, "%s\n", text);
        return cli_printed(cli, 0);
    }
    struct out *o = out_record(columns, array_size(columns));
    add_key(o, k, l);
    out_text(o, file ? NULL : text + AUTH_ID_SIZE + 1);
    out_text(o, file ? NULL : text);
    return cli_print(cli, o);
}

/* ---- commands ---- */

static int find_subtree(struct cli *cli, struct curvine *cv, struct order *o)
{
    struct curvine_attr attr;
    uint64_t inode = CURVINE_ROOT;
    int r = o->subtree ? curvine_resolve(cv, o->subtree, CURVINE_FOLLOW, &inode, &attr) : 0;
    if (r == 0 && o->subtree && !S_ISDIR(attr.mode))
        r = -ENOTDIR;
    o->key.subtree = inode == CURVINE_ROOT ? 0 : inode;
    o->key.path = text_of(o->key.subtree ? o->subtree : "/");
    return r < 0 ? cli_fail_path(cli, r, "--subtree", o->subtree) : CLI_OK;
}

static int find_last_job(struct cli *cli, struct curvine *cv, uint64_t *ret)
{
    struct buf body cleanup(buf_fini) = {};
    for (struct msg_job_list_response page = {.more = 1}; page.more;) {
        int r = cli_query(cv, MSG_job_list, &(struct msg_job_list){.head = cli_head(), .after = *ret}, &body, &page);
        if (r < 0)
            return cli_fail(cli, r, NULL, "list the jobs");
        rec_for_each (job, j, &page.jobs)
            *ret = j.id;
    }
    return CLI_OK;
}

/* Derives the key's user mapping from --squash, --as and the id maps. */
static int settle_users(struct cli *cli, struct order *o)
{
    if (o->id_map->n && o->key.squash)
        return cli_usage(cli, "--squash does not go with a map: all ids that the map lacks are squashed");
    if (id_map_complete(o->id_map) < 0)
        return cli_fail(cli, -ENOMEM, NULL, "make the map");
    o->key.id_map = (struct text){(const char *)o->id_map->p, (uint32_t)o->id_map->n};
    if (!o->key.squash)
        o->key.squash = o->id_map->n ? SQUASH_UNMAPPED : o->has_as ? SQUASH_ALL : SQUASH_NONE;
    if (o->key.squash && o->key.role >= AUTH_ADMIN)
        return cli_usage(cli, "--squash, --as and maps are for the roles read-only and read-write");
    return CLI_OK;
}

int cmd_auth_add(struct cli *cli, int argc, char **argv)
{
    struct buf id_map cleanup(buf_fini) = {};
    struct order o = {.key = {.role = AUTH_READ_WRITE, .uid = NOBODY, .gid = NOBODY}, .id_map = &id_map};
    struct auth_leader l cleanup(auth_leader_fini) = {};
    char id[AUTH_ID_SIZE + 1];
    int status = read_rights(cli, &o) ?: read_order(cli, argc, argv, &o) ?: settle_users(cli, &o);
    if (status != CLI_OK)
        return status;
    if (o.subtree && o.key.role == AUTH_GATEWAY)
        return cli_usage(cli, "a gateway has the subtrees of the keys that it acts for, and none of its own");
    if ((status = check_file(cli, o.file)) != CLI_OK || (status = auth_leader_query(cli, &l)) != CLI_OK ||
        (status = find_subtree(cli, l.cv, &o)) != CLI_OK ||
        (status = find_last_job(cli, l.cv, &o.key.after_job)) != CLI_OK)
        return status;
    o.key.ends_ns = o.expires_ms ? l.status.wall_ns + o.expires_ms * NS_PER_MS : 0;
    if ((status = issue_key(cli, &l, &o.key, id, RECORD_ABSENT)) != CLI_OK)
        return status;
    if (l.status.access <= ACCESS_OPEN)
        cli_say(cli, "The cluster is open: who shows no key may do everything. To close it: cv auth close\n");
    return hand_out(cli, &l, &o.key, o.file);
}

int cmd_auth_show(struct cli *cli, int argc, char **argv)
{
    struct auth_leader l cleanup(auth_leader_fini) = {};
    struct buf body cleanup(buf_fini) = {};
    struct order o = {.file = NULL};
    uint64_t revision;
    int status = read_order(cli, argc, argv, &o) ?: check_file(cli, o.file);
    if (status != CLI_OK || (status = find(cli, &l, o.key.name, &body, &o.key, &revision)) != CLI_OK)
        return status;
    return hand_out(cli, &l, &o.key, o.file);
}

int cmd_auth_rotate(struct cli *cli, int argc, char **argv)
{
    struct auth_leader l cleanup(auth_leader_fini) = {};
    struct buf body cleanup(buf_fini) = {};
    struct order o = {.overlap_ms = cli_number(cli, "overlap", DAY_MS)};
    struct rec_key *k = &o.key;
    char id[AUTH_ID_SIZE + 1];
    uint64_t revision = 0;
    int status = read_order(cli, argc, argv, &o) ?: check_file(cli, o.file);
    if (status != CLI_OK || (status = find(cli, &l, k->name, &body, k, &revision)) != CLI_OK)
        return status;
    uint64_t now = l.status.wall_ns, life_ns = o.expires_ms ? o.expires_ms * NS_PER_MS
                                               : k->ends_ns ? k->ends_ns - k->created_ns
                                                            : 0;
    const struct text ends_now = now < k->old_ends_ns ? k->old_id : TEXT("");
    k->old_id = k->id;
    k->old_ends_ns = min(now + o.overlap_ms * NS_PER_MS, k->ends_ns ? k->ends_ns : UINT64_MAX);
    k->ends_ns = life_ns ? now + life_ns : 0;
    if ((status = issue_key(cli, &l, k, id, revision)) != CLI_OK)
        return status;
    if (ends_now.n)
        print_text(stderr, "The key before the last, " TEXT_FMT ", ends now.\n", TEXT_ARG(ends_now));
    return hand_out(cli, &l, k, o.file);
}

/* Formats the service field of a Hadoop token as IP:PORT, because Hadoop looks up a token by the IP address that it
 * connects to. A host name that does not resolve here is left as it is. */
static int service_of(const char *gateway, char out[AUTH_TOKEN_SERVICE_MAX + 1])
{
    char host[ADDRESS_HOST_MAX], port[ADDRESS_PORT_MAX];
    struct addrinfo *found;
    int r = address_split(gateway, 9900, host, port);
    if (r == 0 && getaddrinfo(host, NULL, &(struct addrinfo){.ai_family = AF_INET}, &found) == 0) {
        getnameinfo(found->ai_addr, found->ai_addrlen, host, sizeof(host), NULL, 0, NI_NUMERICHOST);
        freeaddrinfo(found);
    }
    return r < 0 || snprintf(out, AUTH_TOKEN_SERVICE_MAX + 1, "%s:%s", host, port) > (int)AUTH_TOKEN_SERVICE_MAX
               ? -EINVAL
               : 0;
}

static bool is_whole_hub(const struct rec_attachment *a)
{
    return a->uri.n == strlen("hf://") && strncasecmp(a->uri.p, "hf://", a->uri.n) == 0;
}

/* Chooses the attachment for which --hub makes a token, and writes its path. */
static int choose_hub(struct cli *cli, struct curvine *cv, char out[AUTH_TOKEN_PATH_MAX + 1])
{
    struct buf body cleanup(buf_fini) = {};
    struct msg_attachment_list_response list;
    const char *named = cli_value(cli, "attachment");
    struct text path = TEXT(HUB_PATH);
    uint32_t count = 0;
    if (named) {
        const int status = cli_path(cli, named, &named);
        if (status != CLI_OK)
            return status;
        path = text_of(named);
        while (path.n && path.p[path.n - 1] == '/')
            path.n--;
    }
    const int r = cli_attachment_list(cv, &body, &list);
    if (r < 0)
        return cli_fail(cli, r, NULL, "list the attachments");
    rec_for_each (attachment, a, &list.attachments)
        if (is_whole_hub(&a) && (!named || text_equal(a.path, path))) {
            path = a.path;
            count++;
        }
    if (named && !count)
        return cli_usage(cli, "--attachment :%s: hf:// is not attached there; cv mount lists the attachments", named);
    if (count > 1)
        return cli_usage(cli,
                         "hf:// has %u attachments, and a token works for one: add --attachment :" TEXT_FMT
                         ", or another of cv mount",
                         count, TEXT_ARG(path));
    if (path.n > AUTH_TOKEN_PATH_MAX)
        return cli_fail(cli, -ENAMETOOLONG, NULL, "make a token for :" TEXT_FMT, TEXT_ARG(path));
    if (!count)
        print_text(stderr, "hf:// is not attached yet; this token works once it is at :" HUB_PATH "\n");
    snprintf(out, AUTH_TOKEN_PATH_MAX + 1, TEXT_FMT, TEXT_ARG(path));
    return CLI_OK;
}

int cmd_auth_token(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {{"name", OUT_TEXT}, {"expires", OUT_TIME}, {"token", OUT_TEXT}};
    struct auth_leader l cleanup(auth_leader_fini) = {};
    struct auth_key secret cleanup(auth_key_wipe);
    struct buf body cleanup(buf_fini) = {};
    struct order o = {
        .expires_ms = 30 * DAY_MS, .gateway = cli_value(cli, "gateway") ?: "127.0.0.1", .tls = cli_flag(cli, "tls")};
    char service[AUTH_TOKEN_SERVICE_MAX + 1], token[AUTH_TOKEN_TEXT], hub[AUTH_TOKEN_PATH_MAX + 1];
    const bool for_hub = cli_flag(cli, "hub attachment");
    uint64_t revision;
    int status = read_order(cli, argc, argv, &o);
    if (status != CLI_OK)
        return status;
    if (service_of(o.gateway, service) < 0)
        return cli_usage(cli, "--gateway %s: expected HOST:PORT", o.gateway);
    if ((status = find(cli, &l, o.key.name, &body, &o.key, &revision)) != CLI_OK)
        return status;
    if (o.key.role >= AUTH_ADMIN)
        return cli_usage(cli, "tokens are for keys of the roles read-only and read-write");
    if (for_hub && (status = choose_hub(cli, l.cv, hub)) != CLI_OK)
        return status;
    int r = client_key_fetch(l.cv, o.key.id, 0, &secret);
    if (r < 0)
        return cli_fail(cli, r, auth_hint(r), "get the secret of '" TEXT_FMT "'", TEXT_ARG(o.key.name));
    const uint64_t ends_ns =
        min(l.status.wall_ns + o.expires_ms * NS_PER_MS, o.key.ends_ns ? o.key.ends_ns : UINT64_MAX);
    if (for_hub)
        auth_token_make_for_hub(&secret, ends_ns / NS_PER_S, hub, token);
    else
        auth_token_make(&secret, ends_ns / NS_PER_S, service, o.tls, token);
    if (cli->form == OUT_TABLE) {
        print_text(stdout, "%s\n", token);
        return cli_printed(cli, 0);
    }
    struct out *out = out_record(columns, array_size(columns));
    out_text_of(out, o.key.name);
    out_number(out, ends_ns);
    out_text(out, token);
    return cli_print(cli, out);
}

int cmd_auth_revoke(struct cli *cli, int argc, char **argv)
{
    struct auth_leader l cleanup(auth_leader_fini) = {};
    struct buf body cleanup(buf_fini) = {};
    struct order o = {.file = NULL};
    char holder[HOLDER_TEXT_SIZE], note[AUTH_NAME_MAX + 16];
    uint64_t revision = 0;
    int status = read_order(cli, argc, argv, &o);
    if (status != CLI_OK || (status = find(cli, &l, o.key.name, &body, &o.key, &revision)) != CLI_OK)
        return status;
    snprintf(note, sizeof(note), "revoke " TEXT_FMT, TEXT_ARG(o.key.name));
    int r = cli_record_delete(
        l.cv,
        (struct msg_record_delete){.kind = RECORD_KEY, .key = record_key(o.key.name, holder), .note = text_of(note)});
    return r < 0 ? cli_fail(cli, r, auth_hint(r), "%s", note) : CLI_OK;
}

static int by_name(const void *a, const void *b)
{
    return text_compare(((const struct rec_key *)a)->name, ((const struct rec_key *)b)->name);
}

int cmd_auth_list(struct cli *cli, int argc, char **argv)
{
    static const struct out_column columns[] = {KEY_COLUMNS};
    struct auth_leader l cleanup(auth_leader_fini) = {};
    struct buf body cleanup(buf_fini) = {};
    struct wire_list records = {};
    uint32_t count = 0;
    int status = auth_leader_query(cli, &l);
    if (status != CLI_OK)
        return status;
    int r = cli_record_list(l.cv, RECORD_KEY, &body, &records);
    struct rec_key *keys cleanup(freep) = r < 0 ? NULL : calloc(records.count + 1ul, sizeof(*keys));
    if (!keys)
        return cli_fail(cli, r < 0 ? r : -ENOMEM, auth_hint(r), "list the keys");
    rec_for_each (record, record, &records)
        count += rec_key_decode(record.value.p, record.value.n, &keys[count]) == 0;
    qsort(keys, count, sizeof(*keys), by_name);
    struct out *o = out_table(columns, array_size(columns));
    for (uint32_t i = 0; i < count; i++)
        add_key(o, &keys[i], &l);
    return cli_print(cli, o);
}
