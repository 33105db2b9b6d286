/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/unit.h"

#include <limits.h>
#include <openssl/evp.h>
#include <sys/stat.h>

#include "auth/auth_refusal.h"
#include "auth/auth_rights.h"
#include "auth/auth_ring.h"
#include "base/bound.h"
#include "base/log.h"

static struct text in(const struct buf *b)
{
    return (struct text){(const char *)b->p, (uint32_t)b->n};
}

static const char *path_of(const char *name)
{
    static char dir[PATH_MAX - 64], paths[4][PATH_MAX];
    static unsigned next;
    if (!dir[0])
        snprintf(dir, sizeof(dir), "%s", unit_tempdir());
    char *path = paths[next++ % array_size(paths)];
    snprintf(path, PATH_MAX, "%s/%s", dir, name);
    return path;
}

static struct auth_key issued(const struct auth_key *cluster, const char *name)
{
    char id[AUTH_ID_SIZE + 1];
    struct auth_key k;
    auth_id_new(auth_id_issuer(text_of(cluster->id)), text_of(name), id);
    auth_key_derive(cluster, text_of(id), &k);
    return k;
}

static void put_key(const char *name, struct auth_key k, enum access_mode mode)
{
    ck_ok(auth_file_write(path_of(name), &(struct auth_file){{k}, 1, mode}, (gid_t)-1, true));
}

/* Of masters and workers, but for the handshake, what the leader sends, and what only stands in a log of changes. */
static bool is_request(uint16_t type)
{
    bool of_journals = type >> 8 == 0x03 || type >> 8 == 0x05;
    return message_desc(type) && !of_journals && type != MSG_hello && type != MSG_notices && type != MSG_notices_seen &&
           type != MSG_give_back && type != MSG_rdma_offer && type != MSG_rdma_verdict &&
           (type < MSG_auth_challenge || type > MSG_auth_verdict);
}

TEST(every_request_has_a_row_in_the_table_of_rights)
{
    struct buf missing cleanup(buf_fini) = {};
    for (uint16_t type = 0; type < 0x8000; type++)
        if (is_request(type) && !auth_has_row(type))
            ck_ok(buf_printf(&missing, " %s", message_desc(type)->name));
    ck_assert_msg(!missing.n, "src/auth/auth_rights.def lacks:" TEXT_FMT, TEXT_ARG(in(&missing)));
}

static int permits(enum auth_role role, uint64_t subtree, uint16_t type)
{
    return auth_permits(&(struct auth_principal){.proof = AUTH_BY_CLIENT_KEY, .role = role, .subtree = subtree}, type);
}

TEST(roles_and_subtrees_decide_who_may_send_what)
{
    ck_ok(permits(AUTH_READ_ONLY, 7, MSG_lookup));
    ck_error(permits(AUTH_READ_ONLY, 0, MSG_mkdir), -CV_KEY_READ_ONLY);
    ck_error(permits(AUTH_READ_ONLY, 0, MSG_block_write), -CV_KEY_READ_ONLY);
    ck_error(permits(AUTH_READ_WRITE, 0, MSG_attachment_add), -CV_KEY_TOO_WEAK);
    ck_error(permits(AUTH_READ_WRITE, 7, MSG_top), -CV_OUTSIDE_SUBTREE);
    ck_ok(permits(AUTH_ADMIN, 7, MSG_attachment_add));
    ck_error(permits(AUTH_ADMIN, 7, MSG_record_put), -CV_OUTSIDE_SUBTREE);
    ck_error(permits(AUTH_ADMIN, 0, MSG_worker_attachments), -CV_KEY_TOO_WEAK);
    ck_ok(permits(AUTH_GATEWAY, 0, MSG_key_secret));
    ck_error(permits(AUTH_GATEWAY, 0, MSG_lookup), -CV_KEY_TOO_WEAK);
    ck_error(permits(AUTH_READ_WRITE, 0, 0x7fff), -CV_UNKNOWN_MESSAGE);
    ck_assert(!auth_has_row(MSG_give_back));
    ck_error(permits(AUTH_READ_WRITE, 0, MSG_give_back), -CV_KEY_TOO_WEAK);
    ck_ok(permits(AUTH_ADMIN, 0, MSG_give_back));
    for (uint16_t type = 0; type < 0x8000; type++)
        ck_assert_int_lt(permits(AUTH_NOBODY, 0, type), 0);
}

TEST(a_key_ends_when_it_is_replaced_or_expires)
{
    const struct rec_key k = {
        .id = TEXT("new"), .role = AUTH_READ_ONLY, .ends_ns = 100, .old_id = TEXT("old"), .old_ends_ns = 50};
    ck_ok(auth_principal_settle(&(struct auth_principal){.key = "new"}, &k, 99));
    ck_error(auth_principal_settle(&(struct auth_principal){.key = "new"}, &k, 100), -CV_KEY_EXPIRED);
    ck_ok(auth_principal_settle(&(struct auth_principal){.key = "old"}, &k, 49));
    ck_error(auth_principal_settle(&(struct auth_principal){.key = "old"}, &k, 50), -CV_KEY_EXPIRED);
    ck_error(auth_principal_settle(&(struct auth_principal){.key = "older"}, &k, 1), -CV_KEY_REVOKED);
}

/* Keys that were handed out must go on working. The values are from Python's hmac. */
TEST(secrets_and_holders_are_derived_as_they_always_were)
{
    struct auth_key cluster, k;
    char text[AUTH_KEY_TEXT];
    ck_ok(auth_key_parse(TEXT("CV3F09A1000000000000000000000000:"
                              "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"),
                         &cluster));
    auth_key_derive(&cluster, TEXT("CV3F09A1804A18C8ACC77E2C9B10F3D8"), &k);
    ck_assert_str_eq(auth_key_format(&k, text) + AUTH_ID_SIZE + 1,
                     "1523bf4fa9f4a45afcaeb7df9935a0a4f5c855a04e03265b140e52b42fcfe124");
    ck_assert_uint_eq(auth_id_holder(text_of(k.id)), auth_name_holder(TEXT("hosts")));
    ck_assert_uint_eq(auth_id_holder(text_of(cluster.id)), HOLDER_CLUSTER);
}

TEST(only_the_same_key_and_name_decrypt_an_unchanged_text)
{
    struct buf sealed cleanup(buf_fini) = {}, again cleanup(buf_fini) = {}, clear cleanup(buf_fini) = {};
    struct auth_key k, other;
    auth_key_new_cluster(&k);
    auth_key_new_cluster(&other);
    for (struct text secret = {"a bucket's secret, of any length", 1}; secret.p[secret.n]; secret.n++) {
        sealed.n = again.n = clear.n = 0;
        ck_ok(auth_key_encrypt(&k, TEXT("secret_key"), secret, &sealed));
        ck_ok(auth_key_encrypt(&k, TEXT("secret_key"), secret, &again));
        ck_assert(text_equal(in(&sealed), in(&again)));
        ck_ok(auth_key_decrypt(&k, TEXT("secret_key"), in(&sealed), &clear));
        ck_assert(text_equal(in(&clear), secret));
    }
    ck_assert_ptr_null(memmem(sealed.p, sealed.n, "bucket", 6));
    ck_error(auth_key_decrypt(&other, TEXT("secret_key"), in(&sealed), &clear), -CV_KEY_WRONG);
    ck_error(auth_key_decrypt(&k, TEXT("region"), in(&sealed), &clear), -CV_KEY_WRONG);
    sealed.p[40] = sealed.p[40] == 'A' ? 'B' : 'A';
    for (; sealed.n; sealed.n--)
        ck_error(auth_key_decrypt(&k, TEXT("secret_key"), in(&sealed), &clear), -CV_KEY_WRONG);
}

TEST(encryption_gives_the_bytes_of_openssls_aes_siv)
{
    EVP_CIPHER *cipher = EVP_CIPHER_fetch(NULL, "AES-256-SIV", "-fips");
    uint8_t key[2 * AUTH_PROOF_SIZE], clear[600], raw[16 + sizeof(clear)], base64[2 * sizeof(raw)];
    for (int n = 1, done; n <= (int)sizeof(clear); n++) {
        struct buf sealed cleanup(buf_fini) = {};
        const struct text name = {"a name that takes more than two blocks", 1 + (uint32_t)n % 37};
        struct auth_key k = {.id = "CV123456", .secret = {(uint8_t)n}};
        clear[n - 1] = (uint8_t)(n * 151);
        auth_key_prove(&k, "seal", TEXT("authenticate"), key);
        auth_key_prove(&k, "seal", TEXT("encrypt"), key + AUTH_PROOF_SIZE);
        EVP_CIPHER_CTX *c = EVP_CIPHER_CTX_new();
        ck_assert(EVP_EncryptInit_ex(c, cipher, NULL, key, NULL) &&
                  EVP_EncryptUpdate(c, NULL, &done, (const uint8_t *)name.p, (int)name.n) &&
                  EVP_EncryptUpdate(c, raw + 16, &done, clear, n) &&
                  EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_AEAD_GET_TAG, 16, raw));
        EVP_CIPHER_CTX_free(c);
        EVP_EncodeBlock(base64, raw, 16 + n);
        ck_ok(auth_key_encrypt(&k, name, (struct text){(const char *)clear, (uint32_t)n}, &sealed));
        ck_assert_str_eq((char *)sealed.p + strlen("sealed:123456:"), (char *)base64);
    }
    EVP_CIPHER_free(cipher);
}

/* From tests/compat/stored/level7-keys.tar.xz. */
TEST(what_a_release_has_encrypted_is_decrypted)
{
    const struct text line = TEXT("CV2558B7000000000000000000000000:"
                                  "e7fb568f5e750070bb92f4c52bedb1c497eb8085f2a055a056b5fdd8093664f9");
    const struct text sealed = TEXT("sealed:2558B7:DPLD+7m5BSEALy5HmdCONJSNinJirpSvPynUmNLNng==");
    struct buf clear cleanup(buf_fini) = {};
    struct auth_key k;
    ck_ok(auth_key_parse(line, &k));
    ck_ok(auth_key_decrypt(&k, TEXT("secret_key"), sealed, &clear));
    ck_assert_mem_eq(clear.p, "secret-", strlen("secret-"));
}

TEST(a_key_file_has_keys_comments_and_a_mode_and_nothing_else)
{
    struct auth_file f;
    struct auth_key k;
    char key[AUTH_KEY_TEXT], text[1000];
    auth_key_new_cluster(&k);
    snprintf(text, sizeof(text), "# words\r\n\n  %s \r\ntls", auth_key_format(&k, key));
    ck_ok(auth_file_parse(text_of(text), &f));
    ck_assert(f.count == 1 && f.mode == ACCESS_TLS && memcmp(f.keys, &k, sizeof(k)) == 0);
    snprintf(text, sizeof(text), "%s\nclosd\n", key);
    ck_error(auth_file_parse(text_of(text), &f), -CV_KEY_BAD);
    snprintf(text, sizeof(text), "%s\n%s\n%s\n%s\n%s\n", key, key, key, key, key);
    ck_error(auth_file_parse(text_of(text), &f), -CV_KEY_BAD);
    for (uint32_t n = 0; n < AUTH_KEY_TEXT - 1; n++)
        ck_error(auth_file_parse((struct text){key, n}, &f), -CV_KEY_BAD);
}

TEST(a_client_takes_the_key_that_is_named_else_the_one_of_the_servers_cluster)
{
    struct auth_key a, b, k;
    struct auth_ring *r;
    auth_key_new_cluster(&a);
    auth_key_new_cluster(&b);
    const struct auth_key of_b = issued(&b, "hosts");
    put_key(AUTH_CLUSTER_FILE, a, ACCESS_UNSET);
    put_key(AUTH_CLIENT_FILE, of_b, ACCESS_UNSET);
    ck_ok(auth_ring_new(&(struct auth_ring_options){.config_path = path_of("curvine.yaml")}, &r));
    ck_assert(auth_ring_choose(r, auth_id_issuer(text_of(b.id)), &k) && strcmp(k.id, of_b.id) == 0);
    ck_assert(auth_ring_choose(r, auth_id_issuer(text_of(a.id)), &k) && strcmp(k.id, a.id) == 0);
    ck_assert(!auth_ring_choose(r, TEXT("OTHERS"), &k));
    ck_assert_int_eq(auth_ring_mode(r), ACCESS_CLOSED);
    auth_ring_free(r);
    ck_ok(auth_ring_new(&(struct auth_ring_options){.config_path = path_of("curvine.yaml"), .key = AUTH_NO_KEY}, &r));
    ck_assert(!auth_ring_has_key(r) && auth_ring_mode(r) == ACCESS_OPEN);
    auth_ring_free(r);

    setenv("CURVINE_KEY_FILE", path_of(AUTH_CLIENT_FILE), 1);
    ck_ok(auth_ring_new(&(struct auth_ring_options){.config_path = path_of("curvine.yaml")}, &r));
    ck_assert(auth_ring_choose(r, auth_id_issuer(text_of(a.id)), &k) && strcmp(k.id, of_b.id) == 0);
    ck_assert_int_eq(auth_ring_mode(r), ACCESS_CLOSED);
    auth_ring_free(r);
    ck_error(auth_ring_new(&(struct auth_ring_options){.key_file = path_of("none")}, &r), -CV_KEY_BAD);
    ck_error(auth_ring_new(&(struct auth_ring_options){.key = "CV:1"}, &r), -CV_KEY_BAD);
}

static struct auth_ring *start_daemon(void)
{
    struct auth_ring *r;
    ck_ok(auth_ring_new(&(struct auth_ring_options){.config_path = path_of("curvine.yaml"), .data_dir = path_of("")},
                        &r));
    return r;
}

TEST(a_daemon_stays_closed_without_its_key_file_and_without_a_leader)
{
    struct auth_key k;
    struct auth_ring *r = start_daemon();
    uint64_t before = auth_ring_refresh(r, 0);
    auth_key_new_cluster(&k);
    put_key(AUTH_CLUSTER_FILE, k, ACCESS_UNSET);
    ck_assert_uint_eq(auth_ring_refresh(r, 0), before + 1);
    ck_assert_int_eq(auth_ring_mode(r), ACCESS_OPEN);
    auth_ring_obey(r, ACCESS_TLS);
    auth_ring_obey(r, ACCESS_UNSET);
    auth_ring_receive_mode(r, ACCESS_OPEN);
    ck_ok(unlink(path_of(AUTH_CLUSTER_FILE)));
    ck_assert_uint_eq(auth_ring_refresh(r, 0), before + 1);
    ck_assert(auth_ring_has_key(r));
    auth_ring_free(r);

    r = start_daemon();
    ck_assert_int_eq(auth_ring_mode(r), ACCESS_TLS);
    auth_ring_obey(r, ACCESS_OPEN);
    auth_ring_free(r);
    put_key(AUTH_CLUSTER_FILE, k, ACCESS_CLOSED); /* what the leader has said counts */
    r = start_daemon();
    ck_assert_int_eq(auth_ring_mode(r), ACCESS_OPEN);
    auth_ring_free(r);
    ck_ok(truncate(path_of(AUTH_ACCESS_FILE), 2));
    r = start_daemon();
    ck_assert_int_eq(auth_ring_mode(r), ACCESS_CLOSED);
    auth_ring_free(r);
}

TEST(refusals_are_kept_once_and_counted_beyond_their_bound)
{
    struct buf list cleanup(buf_fini) = {};
    log_set_level(LOG_LEVEL_ERROR);
    bounds_lower("auth_refusals=16");
    for (uint32_t pid = 0; pid < 40; pid++)
        auth_refusal_note(&(struct rec_refusal){.op = TEXT("connect"), .error = CV_KEY_WRONG, .pid = pid / 2});
    ck_assert_uint_eq(auth_refusals_take(&list), 16);
    auth_refusal_note(&(struct rec_refusal){.op = TEXT("connect"), .host = TEXT("a\nb"), .error = CV_KEY_NEEDED});
    uint32_t count = auth_refusals_take(&list);
    struct wire_list all = wire_list_of(&list, count);
    struct rec_refusal r;
    ck_assert(wire_list_next(rec_refusal_desc(), &all, &r));
    ck_assert(r.skipped == 4 && text_equal(r.host, TEXT("a?b")));
}
