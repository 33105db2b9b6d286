/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The configuration of one process: the sections of its tables (conf/options.h), filled from defaults, then
 * curvine.yaml, then --set, later ones winning:
 *
 *     master:
 *       port: 8995
 *     worker:
 *       dirs: ["[SSD]/mnt/a", "[SSD]/mnt/b"]
 *
 * The whole file is held against all tables, also the sections of other roles: one file serves a cluster, and a
 * mistake in it is found by whoever reads it first. Everything wrong is reported at once, one line each, as
 * "curvine.yaml:7: master.prot: unknown key, did you mean 'port'?". Not thread-safe; read-only use from many threads is.
 */
#pragma once

#include "base/cleanup.h"
#include "conf/options.h"

/* A file larger than this is not a configuration. */
#define CONFIG_FILE_MAX (1u << 20)
/* Problems reported at most; the rest is counted. */
#define CONFIG_ERRORS_MAX 50

struct config;

/* All options at their defaults. sections: NULL-terminated, borrowed. Errors: -ENOMEM. */
int config_new(const struct option_section *const *sections, struct config **ret);
struct config *config_free(struct config *c);
DEFINE_CLEANUP(struct config *, config_free)

/* Read a file over what is there. Errors: -CV_CONFIG_BAD, also when the file cannot be read: config_errors() says why. */
int config_load(struct config *c, const char *path);

/* What "cv cluster init" chose for this host stands in a file of this name beside curvine.yaml. */
#define CONFIG_HOST_FILE "host.yaml"

/* Read everything that a program of this host goes by: the host file, if there is one, then the file at path, which has the
 * last word. path NULL: there is no curvine.yaml; the host file is looked for where it would be. Before both comes the file
 * that CV_TEST_DEFAULTS names: tests shorten timers with it. Errors: as config_load(). */
int config_load_all(struct config *c, const char *path);

/* Where the host file of the configuration at path (as above) is. Errors: -ENAMETOOLONG. */
int config_host_path(const char *path, char *out, size_t size);

/* The same from memory; name is what messages call it. */
int config_load_text(struct config *c, const char *name, const char *p, size_t n);

/* One "section.key=value" from the command line. Errors: -CV_CONFIG_BAD. */
int config_set(struct config *c, const char *assignment);

/* Hold options that depend on each other together; call when all is loaded. Errors: -CV_CONFIG_BAD. */
int config_check(struct config *c);

/* All that a program goes by, as cv and every daemon read it: the files (config_load_all), then sets ("section.key=value",
 * n of them), then config_check(). Everything wrong is noted. Errors: -CV_CONFIG_BAD, -ENOMEM. */
int config_read(struct config *c, const char *path, const char *const *sets, uint32_t n);

/* Everything that was refused so far, one line each with a newline, "" when nothing was. Valid until the next call. */
const char *config_errors(struct config *c);

const struct option_section *const *config_sections(const struct config *c);

/* The struct of a section, filled. Valid as long as c. */
const void *config_values(const struct config *c, const struct option_section *s);

/* config_options(c, worker) is the struct worker_options of worker_section. */
#define config_options(c, role) ((const struct role##_options *)config_values((c), &role##_section))

/* Where a value comes from: "default", "curvine.yaml:12", "--set". Valid as long as c. */
const char *config_origin(const struct config *c, struct option_ref ref);
bool config_is_set(const struct config *c, const struct option_section *section, const char *key);

/* Find "section.key". On failure suggests: why (OPTION_MESSAGE_MAX bytes) gets "unknown key, did you mean 'port'?".
 * Errors: -ENOENT. */
#define OPTION_MESSAGE_MAX 256
int config_find(const struct option_section *const *sections, struct text section, struct text key,
                struct option_ref *ret, char *why);

/* The value of an option of any section, as it would be written. Errors: -ENOENT no such option; -ENAMETOOLONG. */
int config_text(const struct config *c, const char *section, const char *key, char *out, size_t size);

/* Call fn for each option whose value differs. Both must be of the same sections. */
void config_diff(const struct config *a, const struct config *b, void (*fn)(void *arg, struct option_ref ref),
                 void *arg);

/* --- config_dynamic.c: options that change while a program runs */

/* Values and origins. Errors: -ENOMEM. */
int config_copy(const struct config *c, struct config **ret);

/* Change one live option ("section.name") in a copy of c, and check the result. why: OPTION_MESSAGE_MAX bytes.
 * Errors: -ENOENT there is no such live option; -CV_CONFIG_BAD; -ENOMEM. */
int config_with(const struct config *c, struct text key, struct text value, struct config **ret, char *why);

/* Find "section.name" among the live options. Errors: -ENOENT, with the reason in why. */
int config_find_dynamic(const struct option_section *const *sections, struct text key, struct option_ref *ret,
                        char *why);

/* Give the live options of c the values that they have in `from`. Other threads may read their fields meanwhile. */
void config_adopt(struct config *c, const struct config *from);

/* The file of the installed programs: below the prefix this program was installed in (make install PREFIX=...), if it is there, else
 * /etc/curvine/curvine.yaml. Thread-local storage. */
const char *config_installed_path(void);

/* The file that is read when none is named: $CURVINE_CONFIG, else the installed one. */
const char *config_default_path(void);

/* The directory of a local cluster: given (may be NULL), else $CURVINE_LOCAL, else ~/.curvine. Absolute.
 * Errors: -ENOENT no home; -ENAMETOOLONG. */
#define CONFIG_LOCAL_DIR_MAX 80 /* so that socket names fit in 107 bytes */
int config_local_dir(const char *given, char *out, size_t size);

/* Whether cv local up was there. */
bool config_local_is_set_up(const char *dir);

/* The file by which cv and libcurvine find their cluster when none is named: config_default_path(), else that of the local
 * cluster. Returns out, or NULL: there is none. */
const char *config_client_path(char *out, size_t size);

/* From now on files may have sections and keys that the tables lack. For libcurvine, which has few tables and may be older than
 * the file. */
void config_allow_unknown(struct config *c);
