/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loads and validates the configuration of one process, by the option tables of conf/options.h. Values come from the
 * defaults, then curvine.yaml, then --set, and later ones win:
 *
 *     master:
 *       port: 8995
 *     worker:
 *       dirs: ["[SSD]/mnt/a", "[SSD]/mnt/b"]
 *
 * The whole file is validated against all tables, including the sections of other roles. One file serves a cluster, and
 * the first program that reads it finds any mistake. All errors are reported at once, one line each, as
 * "curvine.yaml:7: master.prot: unknown key, did you mean 'port'?". Changes are not thread-safe, but many threads may
 * read.
 */
#pragma once

#include "base/cleanup.h"
#include "conf/options.h"

/* A larger configuration file is refused. */
#define CONFIG_FILE_MAX (1u << 20)
/* At most so many problems are reported. The rest are only counted. */
#define CONFIG_ERRORS_MAX 50

struct config;

/* Creates a configuration with all options at their defaults. `sections` is NULL-terminated and borrowed. Errors:
 * -ENOMEM. */
int config_new(const struct option_section *const *sections, struct config **ret);
struct config *config_free(struct config *c);
DEFINE_CLEANUP(struct config *, config_free)

/* Loads a file over the current values. Errors: -CV_CONFIG_BAD, also when the file cannot be read; config_errors()
 * gives the reason. */
int config_load(struct config *c, const char *path);

/* The file beside curvine.yaml that holds the values which "cv cluster init" chose for this host. */
#define CONFIG_HOST_FILE "host.yaml"

/* Loads all files of this host: the host file, if there is one, and then the file at `path`, which overrides it. A NULL
 * path means that there is no curvine.yaml, and the host file is expected in its usual directory. The file that
 * CV_TEST_DEFAULTS names is loaded before both, so that tests can shorten timers. Errors: as config_load(). */
int config_load_all(struct config *c, const char *path);

/* Returns the path of the host file that config_load_all() reads for `path`. Errors: -ENAMETOOLONG. */
int config_host_path(const char *path, char *out, size_t size);

/* Like config_load(), from memory. `name` is used in messages. */
int config_load_text(struct config *c, const char *name, const char *p, size_t n);

/* Applies one "section.key=value" from the command line. Errors: -CV_CONFIG_BAD. */
int config_set(struct config *c, const char *assignment);

/* Validates options that depend on each other. Call this after everything is loaded. Errors: -CV_CONFIG_BAD. */
int config_check(struct config *c);

/* Reads the whole configuration, as cv and every daemon do: the files (config_load_all), then the n `sets`
 * ("section.key=value"), then config_check(). All problems are recorded. Errors: -CV_CONFIG_BAD, -ENOMEM. */
int config_read(struct config *c, const char *path, const char *const *sets, uint32_t n);

/* Returns the problems so far, one line each with a newline, or "" if there are none. Valid until the next call. */
const char *config_errors(struct config *c);

const struct option_section *const *config_sections(const struct config *c);

/* Returns the filled struct of a section. Valid as long as c. */
const void *config_values(const struct config *c, const struct option_section *s);

/* config_options(c, worker) is the struct worker_options of worker_section. */
#define config_options(c, role) ((const struct role##_options *)config_values((c), &role##_section))

/* Returns the origin of a value: "default", "curvine.yaml:12", "--set". Valid as long as c. */
const char *config_origin(const struct config *c, struct option_ref ref);
bool config_is_set(const struct config *c, const struct option_section *section, const char *key);

/* Finds "section.key". On failure, `why` (OPTION_MESSAGE_MAX bytes) gets a suggestion: "unknown key, did you mean
 * 'port'?". Errors: -ENOENT. */
#define OPTION_MESSAGE_MAX 256
int config_find(const struct option_section *const *sections, struct text section, struct text key,
                struct option_ref *ret, char *why);

/* Formats the value of an option of any section as it would be written in the file. Errors: -ENOENT no such option;
 * -ENAMETOOLONG. */
int config_text(const struct config *c, const char *section, const char *key, char *out, size_t size);

/* Calls fn for each option whose value differs. Both configurations must have the same sections. */
void config_diff(const struct config *a, const struct config *b, void (*fn)(void *arg, struct option_ref ref),
                 void *arg);

/* --- config_dynamic.c: options that change while a program runs */

/* Copies values and origins. Errors: -ENOMEM. */
int config_copy(const struct config *c, struct config **ret);

/* Changes one dynamic option ("section.name") in a copy of c, and validates the result. `why` has OPTION_MESSAGE_MAX
 * bytes. Errors: -ENOENT there is no such dynamic option; -CV_CONFIG_BAD; -ENOMEM. */
int config_with(const struct config *c, struct text key, struct text value, struct config **ret, char *why);

/* Finds "section.name" among the dynamic options. Errors: -ENOENT, with the reason in `why`. */
int config_find_dynamic(const struct option_section *const *sections, struct text key, struct option_ref *ret,
                        char *why);

/* Gives the dynamic options of c the values that they have in `from`. Other threads may read those fields during the
 * call. */
void config_adopt(struct config *c, const struct config *from);

/* Returns the path of the installed curvine.yaml: the one below this program's install prefix (make install PREFIX=...)
 * if it exists, or else /etc/curvine/curvine.yaml. The result is thread-local. */
const char *config_installed_path(void);

/* Returns the file that is read when none is named: $CURVINE_CONFIG, or else the installed one. */
const char *config_default_path(void);

/* Returns the absolute directory of a local cluster: `given` (may be NULL), or else $CURVINE_LOCAL, or else ~/.curvine.
 * Errors: -ENOENT there is no home directory; -ENAMETOOLONG. */
#define CONFIG_LOCAL_DIR_MAX 80 /* a short path, so that socket names fit in 107 bytes */
int config_local_dir(const char *given, char *out, size_t size);

/* Returns whether cv local up has set up this directory. */
bool config_local_is_set_up(const char *dir);

/* Finds the file by which cv and libcurvine locate their cluster when none is named: config_default_path(), or else
 * that of the local cluster. Returns `out`, or NULL if there is none. */
const char *config_client_path(char *out, size_t size);

/* Allows files to have sections and keys that the tables lack. This is for libcurvine, which has few tables and may be
 * older than the file. */
void config_allow_unknown(struct config *c);

/* A time such as "1M" in a file has no effect and gets a warning, so that an upgraded program still starts. After this
 * call, it is a problem like any other. */
void config_be_strict(struct config *c);
