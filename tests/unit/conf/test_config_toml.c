/* SPDX-License-Identifier: Apache-2.0 */
/* The masters' addresses in the TOML file of the Rust Curvine. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "bin/sections.h"
#include "conf/config.h"

#define MASTER                                                                                                         \
    "format_master = false # [client]\n"                                                                               \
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
    ck_assert_str_eq(masters_of(""), "[localhost:8995]");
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
