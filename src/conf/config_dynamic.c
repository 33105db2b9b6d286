/* SPDX-License-Identifier: Apache-2.0 */
/* Changes dynamic options while a program runs. A change is validated on a copy of the configuration, and then applied
 * field by field. */
#include <assert.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/error.h"
#include "conf/config_internal.h"

#define ORIGIN "cv config set"

static void copy_number(const struct option_def *o, void *to_values, const void *from_values)
{
    void *to = (char *)to_values + o->offset;
    const void *from = (const char *)from_values + o->offset;
    assert(o->type != OPTION_TEXT && o->type != OPTION_LIST);
    if (o->type == OPTION_BOOL)
        atomic_store((_Atomic bool *)to, *(const bool *)from);
    else if (o->type == OPTION_U32 || o->type == OPTION_ENUM)
        atomic_store((_Atomic uint32_t *)to, *(const uint32_t *)from);
    else
        atomic_store((_Atomic uint64_t *)to, *(const uint64_t *)from);
}

static int copy_value(const struct option_def *o, void *to_values, const void *from_values)
{
    const void *from = (const char *)from_values + o->offset;
    const struct option_list *list = from;
    if (o->type == OPTION_TEXT)
        return option_set(o, to_values, *(char *const *)from);
    if (o->type == OPTION_LIST)
        return option_set_list(o, to_values, list->items, list->n);
    copy_number(o, to_values, from_values);
    return 0;
}

int config_copy(const struct config *c, struct config **ret)
{
    struct config *copy cleanup(config_free_p) = NULL;
    int r = config_new(c->sections, &copy);
    for (uint32_t i = 0; i < c->n; i++)
        for (uint32_t j = 0; r == 0 && j < c->sections[i]->n; j++) {
            struct option_ref ref = {c->sections[i], &c->sections[i]->options[j]};
            if (!option_equal(ref.option, copy->filled[i].values, c->filled[i].values))
                r = copy_value(ref.option, copy->filled[i].values, c->filled[i].values);
            if (r == 0 && c->filled[i].origins[j])
                r = config_set_origin(copy, ref, c->filled[i].origins[j]);
        }
    if (r == 0)
        *ret = take(copy);
    return r;
}

int config_find_dynamic(const struct option_section *const *sections, struct text key, struct option_ref *ret,
                        char *why)
{
    const char *dot = key.n ? memchr(key.p, '.', key.n) : NULL;
    if (!dot) {
        snprintf(why, OPTION_MESSAGE_MAX, "expected SECTION.KEY, such as log.level");
        return -ENOENT;
    }
    uint32_t n = (uint32_t)(dot - key.p);
    int r = config_find(sections, (struct text){key.p, n}, (struct text){dot + 1, key.n - n - 1}, ret, why);
    if (r < 0 || ret->option->dynamic)
        return r;
    snprintf(why, OPTION_MESSAGE_MAX, "it takes a restart: change it in curvine.yaml");
    return -ENOENT;
}

/* Copies the first problem to `why`, without the origin that it begins with. */
static void copy_first_problem(struct config *c, char *why)
{
    const char *problem = config_errors(c);
    if (strncmp(problem, ORIGIN ": ", strlen(ORIGIN ": ")) == 0)
        problem += strlen(ORIGIN ": ");
    snprintf(why, OPTION_MESSAGE_MAX, "%.*s", (int)strcspn(problem, "\n"), problem);
}

int config_with(const struct config *c, struct text key, struct text value, struct config **ret, char *why)
{
    struct config *copy cleanup(config_free_p) = NULL;
    char *written cleanup(freep) = strndup(value.n ? value.p : "", value.n);
    struct option_ref ref;
    snprintf(why, OPTION_MESSAGE_MAX, "out of memory");
    int r = written ? config_find_dynamic(c->sections, key, &ref, why) : -ENOMEM;
    if (r == 0)
        r = config_copy(c, &copy);
    if (r == 0)
        r = config_assign(copy, ref, ORIGIN, written, NULL, 0);
    if (r == 0)
        r = config_check(copy);
    if (r == -CV_CONFIG_BAD)
        copy_first_problem(copy, why);
    if (r == 0)
        *ret = take(copy);
    return r;
}

void config_adopt(struct config *c, const struct config *from)
{
    assert(c->sections == from->sections);
    for (uint32_t i = 0; i < c->n; i++)
        for (uint32_t j = 0; j < c->sections[i]->n; j++)
            if (c->sections[i]->options[j].dynamic)
                copy_number(&c->sections[i]->options[j], c->filled[i].values, from->filled[i].values);
}
