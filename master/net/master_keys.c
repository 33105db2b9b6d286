/* SPDX-License-Identifier: Apache-2.0 */
/* The master's handling of access keys: admits clients, hands out secrets, and encrypts the secrets of stores. */
#include "master/net/master_keys.h"

#include "base/clock.h"
#include "master/attachments/master_attachments.h"
#include "meta/meta_record.h"

#define CAPABILITY_MS 10000 /* a worker may go on serving a revoked key for this long */

/* ---- keys ---- */

/* Determines the key and the rights of an authenticated peer (the principal). If it names no key, it gets the newest
 * key of its holder. id_map may be NULL. */
static int resolve_principal(struct master_core *core, struct auth_principal *p, struct buf *id_map)
{
    char holder[HOLDER_TEXT_SIZE];
    struct rec_record record;
    struct rec_key key;
    int r = -CV_KEY_REVOKED;
    master_core_read_lock(core);
    if (meta_record_newest(core->meta, RECORD_KEY, text_of(auth_holder_text(p->holder, holder)), &record) &&
        rec_key_decode(record.value.p, record.value.n, &key) == 0) {
        if (!p->key[0])
            snprintf(p->key, sizeof(p->key), TEXT_FMT, TEXT_ARG(key.id));
        r = auth_principal_settle(p, &key, master_clock_wall_ns(&core->clock));
        if (r == 0 && id_map && key.id_map.n)
            r = buf_append(id_map, key.id_map.p, key.id_map.n);
    }
    master_core_unlock(core);
    return r == -CV_KEY_REVOKED && !master_core_leads(core) ? -CV_NOT_LEADER : r;
}

static uint32_t level_of(struct master_core *core)
{
    master_core_read_lock(core);
    uint32_t level = meta_level(core->meta);
    master_core_unlock(core);
    return level;
}

/* This is the rule for the sockets of workers too, because they query the leader for each plain user. */
static bool admits_outsiders(struct master_core *core)
{
    return auth_ring_mode(auth_process_ring()) == ACCESS_OPEN || level_of(core) < ACCESS_LEVEL_OUTSIDERS;
}

int master_keys_admit(struct auth_principal *p, void *net)
{
    struct master_core *core = ((struct master_net *)net)->core;
    if (p->outsider)
        return admits_outsiders(core) ? 0 : -CV_KEY_NEEDED;
    return resolve_principal(core, p, NULL);
}

int master_keys_id_map(struct master_core *core, const struct auth_principal *p, struct buf *id_map)
{
    struct auth_principal again = *p;
    return p->squash == SQUASH_UNMAPPED ? resolve_principal(core, &again, id_map) : 0;
}

static int principal_of(struct master_core *core, struct text id, uint64_t holder, struct auth_principal *ret)
{
    if (id.n && (!auth_id_is_valid(id) || auth_id_is_cluster(id)))
        return -CV_KEY_REVOKED;
    *ret = (struct auth_principal){.proof = AUTH_BY_CLIENT_KEY, .holder = id.n ? auth_id_holder(id) : holder};
    if (id.n)
        memcpy(ret->key, id.p, id.n);
    return resolve_principal(core, ret, NULL);
}

static void store_mode(struct master_net *n, enum access_mode mode)
{
    const char value = (char)mode;
    const struct msg_record_put put = {
        .kind = RECORD_ACCESS, .key = TEXT(ACCESS_KEY), .value = {&value, 1}, .if_revision = RECORD_ABSENT};
    (void)master_records_put(&n->records, &put, NULL, NULL); /* after a failure, the next check-in stores the mode */
}

enum access_mode master_keys_mode(struct master_net *n)
{
    struct master_core *core = n->core;
    master_core_read_lock(core);
    enum access_mode mode = master_core_access(core);
    bool decides = !mode && master_core_leads(core);
    master_core_unlock(core);
    if (decides)
        mode = auth_ring_mode(auth_process_ring());
    if (decides && mode > ACCESS_OPEN)
        store_mode(n, mode);
    return mode;
}

/* ---- capabilities ---- */

static int client_of(struct master_core *core, const struct msg_capability *m, struct auth_principal *ret)
{
    if (m->key.n)
        return principal_of(core, m->key, 0, ret);
    *ret = (struct auth_principal){.proof = AUTH_BY_KERNEL, .role = AUTH_READ_WRITE, .holder = HOLDER_USER(m->uid)};
    return m->outsider && !admits_outsiders(core) ? -CV_NOT_ADMITTED : 0;
}

int master_keys_begin_capability(struct master_net *n, struct meta_request *q, struct buf *id_map)
{
    const struct msg_capability *m = &q->message.capability;
    struct auth_principal client;
    int r = client_of(n->core, m, &client);
    if (r < 0 || (r = master_keys_id_map(n->core, &client, id_map)) < 0)
        return r;
    q->rights = master_peers_rights(n->o->peers, &client);
    q->rights.id_map = (struct text){(const char *)id_map->p, (uint32_t)id_map->n};
    q->caller = (struct meta_caller){
        .uid = m->uid, .gid = m->gid, .groups = (const uint8_t *)m->groups.p, .group_count = m->groups.n / 4};
    return 0;
}

int master_keys_end_capability(struct master_net *n, struct meta_request *q, struct buf *texts)
{
    struct msg_capability_response *a = &q->response.capability;
    struct auth_principal client;
    int r = client_of(n->core, &q->message.capability, &client);
    if (r < 0 || (r = buf_printf(texts, "%s", client.name)) < 0)
        return r;
    a->role = (uint8_t)client.role;
    a->subtree = client.subtree;
    a->name = (struct text){(const char *)texts->p, (uint32_t)texts->n};
    a->every_file = client.proof == AUTH_BY_CLIENT_KEY && !client.subtree && !client.squash;
    a->valid_ms = CAPABILITY_MS;
    return 0;
}

/* ---- secrets of keys ---- */

static int find_wanted(struct master_net *n, const struct rpc_request *rpc, struct auth_key *ret)
{
    const struct auth_principal *requester = rpc_peer_principal(rpc->peer);
    struct auth_principal wanted;
    struct msg_key_secret m;
    int r = msg_key_secret_decode(rpc->body, rpc->header.body_len, &m);
    if (r == 0 && requester->proof == AUTH_BY_NOTHING)
        r = -CV_KEY_NEEDED;
    if (r < 0 || (r = principal_of(n->core, m.id, m.holder, &wanted)) < 0)
        return r;
    if (requester->role == AUTH_GATEWAY && wanted.role != AUTH_READ_ONLY && wanted.role != AUTH_READ_WRITE)
        return -CV_KEY_TOO_WEAK;
    bool found = auth_ring_find(auth_process_ring(), text_of(wanted.key), ret);
    return found && !auth_id_is_cluster(text_of(wanted.key)) ? 0 : -CV_NO_CLUSTER_KEY;
}

static int append_subtree_path(struct master_core *core, struct text id, struct buf *texts)
{
    struct rec_key key;
    int r = 0;
    master_core_read_lock(core);
    for (struct rec_record k = {}; meta_record_next(core->meta, RECORD_KEY, k.key, &k);)
        if (rec_key_decode(k.value.p, k.value.n, &key) == 0 && key.subtree &&
            auth_id_holder(key.id) == auth_id_holder(id)) {
            r = buf_append(texts, key.path.p, key.path.n);
            break;
        }
    master_core_unlock(core);
    return r;
}

int master_keys_secret(struct master_net *n, const struct rpc_request *rpc, struct msg_key_secret_response *ret,
                       struct buf *texts)
{
    const struct text requester = text_of(rpc_peer_principal(rpc->peer)->key);
    struct auth_key wanted cleanup(auth_key_wipe), of_requester cleanup(auth_key_wipe);
    const struct text secret = {(const char *)wanted.secret, sizeof(wanted.secret)};
    int r = find_wanted(n, rpc, &wanted);
    if (r == 0) /* reserve first, so that no copy of the secret is left behind */
        r = buf_reserve(texts, 2 * META_PATH_MAX);
    if (r < 0 || (r = buf_append(texts, wanted.id, AUTH_ID_SIZE)) < 0)
        return r;
    if (!requester.n)
        r = buf_append(texts, secret.p, secret.n);
    else if (auth_ring_find(auth_process_ring(), requester, &of_requester))
        r = auth_key_encrypt(&of_requester, text_of(wanted.id), secret, texts);
    else
        r = -CV_NO_CLUSTER_KEY;
    const uint32_t n_secret = (uint32_t)texts->n;
    r = r ? r : append_subtree_path(n->core, text_of(wanted.id), texts);
    const char *p = (const char *)texts->p;
    *ret = (struct msg_key_secret_response){{p, AUTH_ID_SIZE},
                                            {p + AUTH_ID_SIZE, n_secret - AUTH_ID_SIZE},
                                            requester,
                                            {p + n_secret, (uint32_t)texts->n - n_secret}};
    return r;
}

int master_keys_status(struct master_net *n, struct msg_auth_status_response *ret, struct buf *texts)
{
    char buffer[AUTH_FILE_KEYS * AUTH_ISSUER_SIZE];
    (void)auth_ring_refresh(auth_process_ring(), 0);
    uint32_t issuer_n = min(auth_ring_issuers(auth_process_ring(), buffer).n, (uint32_t)AUTH_ISSUER_SIZE);
    *ret = (struct msg_auth_status_response){.access = (uint8_t)auth_ring_mode(auth_process_ring()),
                                             .wall_ns = master_clock_wall_ns(&n->core->clock),
                                             .feature_level = level_of(n->core)};
    uint32_t count = master_peers_strangers(n->o->peers, texts, &ret->more), bytes = (uint32_t)texts->n;
    int r = issuer_n ? buf_append(texts, buffer, issuer_n) : 0;
    ret->strangers = (struct wire_list){texts->p, bytes, count};
    if (issuer_n)
        ret->issuer = (struct text){(const char *)texts->p + bytes, issuer_n};
    return r;
}

/* ---- secrets of stores ---- */

struct encryption {
    struct text issuer;
    struct buf *list;
    uint32_t count;
};

static bool is_unencrypted(const struct encryption *s, const struct rec_attachment_param *p)
{
    return p->name.n && p->value.n && master_attachments_is_secret(p->name) &&
           !text_equal(auth_encrypted_issuer(p->value), s->issuer);
}

static int add_param(struct encryption *s, struct rec_attachment_param p)
{
    struct buf clear cleanup(auth_buf_wipe) = {}, encrypted cleanup(buf_fini) = {};
    int r = 0;
    /* Decrypt a secret that an earlier cluster key has encrypted, to encrypt it again with the current one. */
    if (is_unencrypted(s, &p) && auth_encrypted_issuer(p.value).n) {
        r = auth_ring_decrypt(auth_process_ring(), p.name, p.value, &clear);
        p.value = (struct text){(const char *)clear.p, (uint32_t)clear.n};
    }
    if (r == 0 && is_unencrypted(s, &p)) {
        r = auth_ring_encrypt(auth_process_ring(), p.name, p.value, &encrypted);
        p.value = (struct text){(const char *)encrypted.p, (uint32_t)encrypted.n};
    }
    s->count++;
    return r ? r : rec_attachment_param_append(s->list, &p);
}

static bool has_param(const struct wire_list *params, struct text name)
{
    rec_for_each (attachment_param, p, params)
        if (text_equal(p.name, name))
            return true;
    return false;
}

static int add_stored(struct encryption *s, struct master_core *core, uint32_t attachment,
                      const struct wire_list *given)
{
    struct meta_attachment_row row;
    struct rec_attachment_param p;
    int r = 0;
    master_core_read_lock(core);
    if (meta_attachment_find(core->meta, attachment, &row))
        for (struct text left = row.params; r == 0 && meta_param_next(&left, &p.name, &p.value);)
            if (is_unencrypted(s, &p) && !has_param(given, p.name))
                r = add_param(s, p);
    master_core_unlock(core);
    return r;
}

int master_keys_encrypt(struct master_core *core, uint32_t attachment, struct wire_list *params, struct buf *texts)
{
    char buffer[AUTH_FILE_KEYS * AUTH_ISSUER_SIZE];
    struct encryption s = {.issuer = auth_ring_issuers(auth_process_ring(), buffer), .list = texts};
    int r = 0;
    if (auth_ring_mode(auth_process_ring()) == ACCESS_OPEN)
        return 0; /* an open cluster does not encrypt, because some daemon may lack the cluster key */
    if (!s.issuer.n)
        return -CV_NO_CLUSTER_KEY;
    s.issuer.n = AUTH_ISSUER_SIZE;
    rec_for_each (attachment_param, p, params)
        r = r ? r : add_param(&s, p);
    if (r == 0 && attachment)
        r = add_stored(&s, core, attachment, params);
    if (r == 0)
        *params = wire_list_of(texts, s.count);
    return r;
}
