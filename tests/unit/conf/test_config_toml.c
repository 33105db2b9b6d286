/* SPDX-License-Identifier: Apache-2.0 */
/* The masters' addresses in the TOML file of the Rust Curvine. */
#include "tests/unit/unit.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/random.h"
#include "bin/sections.h"
#include "conf/config.h"
#include "tests/unit/amount.h"

#define MASTER                                                                                                         \
    "format_master = false # [client] \u2014\n"                                                                        \
    "[master]\nrpc_port = 7000\nhostname = 'one'\nlog = { level = \"info\", hostname = \"a # b \\\" ]\" }\n"           \
    "[worker]\ndata_dir = [\n  \"[DISK]data\", # a comment\n]\nnote = \"\"\"\n[master]\nhostname = \"no\"\"\"\"\n"     \
    "[[worker.spdk_disk.targets]]\nratio = 0.5\n"
#define JOURNAL                                                                                                        \
    "[journal]\njournal_addrs = [\n{id = 1, hostname = \"j1\", port = 8996},\n"                                        \
    "{id = 2, hostname = \"::1\", port = 8996}\n]\n"

/* The addresses, or the message. */
static const char *masters_of(const char *text)
{
    static char out[512];
    struct config *c cleanup(config_free_p) = NULL;
    ck_assert_int_eq(config_new(curvine_sections, &c), 0);
    if (config_load_text(c, "c.toml", text, strlen(text)) < 0)
        snprintf(out, sizeof(out), "%s", config_errors(c));
    else
        ck_assert_int_eq(config_text(c, "cluster", "masters", out, sizeof(out)), 0);
    return out;
}

TEST(the_client_counts_before_the_journal_and_the_master)
{
    ck_assert_ptr_nonnull(strstr(masters_of("[client]\nmaster_adrs = []\n"), "c.toml: no master is named"));
    ck_assert_str_eq(masters_of("[master]\nrpc_port = 7000\n"), "[localhost:7000]");
    ck_assert_str_eq(masters_of(MASTER), "[one:7000]");
    ck_assert_str_eq(masters_of(MASTER JOURNAL "[client]\nmaster_addrs = []\n"), "[j1:7000, \"[::1]:7000\"]");
    ck_assert_str_eq(masters_of(JOURNAL "[client]\nmaster_addrs = [{hostname = \"a\", port = 1}]"), "[a:1]");
    ck_assert_str_eq(masters_of(MASTER "[[client.master_addrs]]\nport = 1\nhostname = \"a\"\n"
                                       "[[client.\"master_addrs\"]]\nhostname = \"b\"\nport = 2\n"),
                     "[a:1, b:2]");
}

TEST(a_broken_file_is_refused_and_not_quoted)
{
    static char deep[10000] = "a = ";
    memset(deep + 4, '[', sizeof(deep) - 5);
    const char *const texts[] = {"url = \"hidden",
                                 "url = \"hidden\\",
                                 "a = [[1]",
                                 "a hidden",
                                 "a =",
                                 "[client",
                                 "client.master_addrs = [\"hidden:1\"]",
                                 "client.master_addrs = [{hostname = \"a\"}]",
                                 "master.rpc_port = 99999",
                                 deep};
    for (size_t i = 0; i < array_size(texts); i++) {
        const char *message = masters_of(texts[i]);
        ck_assert_msg(strstr(message, "c.toml:") && !strstr(message, "hidden"), "%zu: %s", i, message);
    }
    ck_assert_ptr_nonnull(strstr(masters_of("a = 1\n\nb = ?\n"), "c.toml:3:"));
}

/* ---- random files; SEED=n gives others ---- */

#define ONE_OF(random, ...)                                                                                            \
    (const char *[]){__VA_ARGS__}[prng_below(random, sizeof((const char *[]){__VA_ARGS__}) / sizeof(char *))]
#define ADD(...) ck_assert_int_ge(buf_printf(__VA_ARGS__), 0)

static uint64_t seed(void)
{
    return getenv("SEED") ? strtoull(getenv("SEED"), NULL, 10) : 1;
}

static const char *blank(struct prng *random)
{
    return ONE_OF(random, "", " ", "\t", "\n", "\r\n", " # hostname = \"hidden\" ] }\n");
}

static void add_value(struct prng *random, struct buf *file, unsigned depth)
{
    const uint32_t kind = prng_below(random, depth < 4 ? 4 : 2);
    if (kind < 2) {
        ADD(file, "%s",
            ONE_OF(random, "true", "-1_000", "+1.5e-3", "0xff", "2027-01-31T14:30:00Z", "2027-01-31 14:30:00", "\"\"",
                   "''", "'hidden\\'", "\"hidden \\\" # ] \\\\\"", "'''\n[client]\nhidden'''''",
                   "\"\"\"hidden \"\" \\\n[master]\"\"\""));
        return;
    }
    ADD(file, "%s", kind == 2 ? "[" : "{");
    for (uint32_t i = 0, n = prng_below(random, 4); i < n; i++) {
        ADD(file, "%s%s", i ? "," : "", kind == 2 ? blank(random) : " ");
        if (kind == 3)
            ADD(file, "%s = ", i == 0 ? "hostname" : i == 1 ? "port" : "master_addrs");
        add_value(random, file, depth + 1);
    }
    ADD(file, "%s", kind == 2 ? "]" : "}");
}

static void add_other_pairs(struct prng *random, struct buf *file)
{
    for (uint32_t n = prng_below(random, 4); n > 0; n--) {
        ADD(file, "%s", blank(random));
        ADD(file, "%s%u = ", ONE_OF(random, "key", "log.level", "\"a b\".c"), n);
        add_value(random, file, 0);
        ADD(file, "\n");
    }
}

/* Writes a valid file, and what masters_of() must find in it. Both end with a zero byte. */
static void make_file(struct prng *random, struct buf *file, struct buf *masters)
{
    const bool is_inline = prng_below(random, 2);
    add_other_pairs(random, file);
    ADD(file, "[client]\n");
    add_other_pairs(random, file);
    ADD(file, "%s", is_inline ? "master_addrs = [" : "");
    for (uint32_t i = 0, n = 1 + prng_below(random, 5); i < n; i++) {
        const uint32_t port = 1 + prng_below(random, 65535);
        const bool is_ipv6 = prng_below(random, 3) == 0;
        const char *quote = ONE_OF(random, "\"", "'"), *host = is_ipv6 ? "fd00::" : "m";
        if (is_inline)
            ADD(file, "%s%s{port = %u, hostname = %s%s%u%s}", i ? "," : "", blank(random), port, quote, host, i, quote);
        else
            ADD(file, "[[client.master_addrs]]\nhostname = %s%s%u%s\n%sport = %u\n", quote, host, i, quote,
                blank(random), port);
        ADD(masters, is_ipv6 ? "%s\"[%s%u]:%u\"" : "%s%s%u:%u", i ? ", " : "[", host, i, port);
    }
    ADD(file, "%s\n[worker]\n", is_inline ? ONE_OF(random, "]", ",\n]") : "");
    add_other_pairs(random, file);
    ck_assert_int_eq(buf_append(file, "", 1) ?: buf_append(masters, "]", 2), 0);
}

TEST(other_values_never_change_the_addresses)
{
    struct prng random = {seed()};
    for (uint64_t i = 0; i < amount(2000); i++) {
        struct buf file cleanup(buf_fini) = {}, masters cleanup(buf_fini) = {};
        make_file(&random, &file, &masters);
        const char *found = masters_of((char *)file.p);
        ck_assert_msg(strcmp(found, (char *)masters.p) == 0, "SEED=%" PRIu64 ": %s in\n%s", seed(), found, file.p);
    }
}

TEST(a_damaged_file_gives_addresses_or_a_message_without_its_secrets)
{
    static const char marks[] = "\"'\\[]{}=,.#\n x"; /* the final zero truncates the file */
    struct prng random = {seed()};
    for (uint64_t i = 0; i < amount(4000); i++) {
        struct buf file cleanup(buf_fini) = {}, masters cleanup(buf_fini) = {};
        make_file(&random, &file, &masters);
        for (uint32_t n = 1 + prng_below(&random, 3); n > 0; n--) {
            const uint32_t at = prng_below(&random, (uint32_t)file.n - 1);
            file.p[at] = (uint8_t)marks[prng_below(&random, sizeof(marks))];
        }
        const char *found = masters_of((char *)file.p);
        ck_assert_msg((found[0] == '[' || strstr(found, "c.toml:")) && !strstr(found, "hidden"),
                      "SEED=%" PRIu64 ": %s in\n%s", seed(), found, file.p);
    }
}
