/* SPDX-License-Identifier: Apache-2.0 */
/* Which directories a page of a flat listing answers for, and what buys a page. */
#include <stdio.h>

#include "base/bound.h"
#include "base/clock.h"
#include "master/import/master_import_flat.h"
#include "tests/unit/unit.h"

#define NOW (1000 * NS_PER_S)

static struct flat_page *buy(struct import_flat *f, const char *prefix)
{
    for (int i = 0; i < 2; i++)
        ck_assert_ptr_null(import_flat_visit(f, 1, TEXT("other/"), true, NOW));
    struct flat_page *p = import_flat_visit(f, 1, text_of(prefix), false, NOW);
    ck_assert_ptr_nonnull(p);
    p->requested_ns = NOW;
    return p;
}

/* Keys with a final '/' are empty. */
static struct flat_page *keep(struct import_flat *f, const char *prefix, const char *const *keys)
{
    struct flat_page *p = buy(f, prefix);
    for (; *keys; keys++) {
        const struct ufs_entry e = {.key = text_of(*keys), .identity.size = (*keys)[strlen(*keys) - 1] != '/'};
        ck_assert_int_eq(flat_page_add(p, &e), 0);
    }
    import_flat_keep(f, p);
    return p;
}

static int print_entry(struct ufs_op *op, const struct ufs_entry *e)
{
    size_t n = strlen(op->message);
    ck_assert_int_eq(e->type == UFS_DIRECTORY, e->key.p[e->key.n - 1] == '/');
    snprintf(op->message + n, sizeof(op->message) - n, TEXT_FMT " ", TEXT_ARG(e->key));
    return 0;
}

static const char *listing(const struct import_flat *f, const char *prefix)
{
    static struct ufs_op op;
    const struct flat_page *p = import_flat_find(f, 1, text_of(prefix), NOW, NOW);
    op.message[0] = '\0';
    return p && flat_page_list(p, text_of(prefix), &op, print_entry) == 0 ? op.message : "unknown";
}

TEST(a_page_serves_only_directories_that_it_has_completely)
{
    struct import_flat f;
    import_flat_init(&f);
    struct flat_page *p = keep(
        &f, "t/b/", (const char *[]){"t/b/", "t/b//x", "t/b/a", "t/b/a-b", "t/b/a/1", "t/b/a/2", "t/c/", "u/1", NULL});
    ck_assert_str_eq(listing(&f, "t/b/"), "t/b// t/b/a t/b/a-b t/b/a/ ");
    ck_assert_str_eq(listing(&f, "t/b/a/"), "t/b/a/1 t/b/a/2 ");
    ck_assert_str_eq(listing(&f, "t/c/"), "");
    static const char *const others[] = {"", "t/", "t/a/", "t/b./", "t/bb/", "u/", "v/"};
    for (size_t i = 0; i < array_size(others); i++)
        ck_assert_str_eq(listing(&f, others[i]), "unknown");
    p->last = true;
    ck_assert_str_eq(listing(&f, "u/"), "u/1 ");
    ck_assert_ptr_null(import_flat_find(&f, 2, TEXT("u/"), 0, NOW));
    ck_assert_ptr_null(import_flat_find(&f, 1, TEXT("u/"), NOW + 1, NOW + 1));
    ck_assert_ptr_null(import_flat_find(&f, 1, TEXT("u/"), 0, NOW + 61 * NS_PER_S));
    import_flat_expire(&f, NOW + 59 * NS_PER_S);
    ck_assert_uint_eq(f.page_count, 1);
    import_flat_expire(&f, NOW + 61 * NS_PER_S);
    ck_assert_uint_eq(f.page_count, 0);
    import_flat_fini(&f);
}

TEST(the_oldest_page_makes_space)
{
    struct import_flat f;
    bounds_lower("master_flat_pages=1");
    import_flat_init(&f);
    keep(&f, "a/", (const char *[]){"a/1", "b", NULL});
    keep(&f, "c/", (const char *[]){"c/1", "d", NULL});
    ck_assert_str_eq(listing(&f, "a/"), "unknown");
    ck_assert_str_eq(listing(&f, "c/"), "c/1 ");
    import_flat_fini(&f);
}

TEST(pages_that_serve_nobody_are_an_eighth_of_the_listings)
{
    struct import_flat f;
    char prefix[32];
    unsigned pages = 0;
    import_flat_init(&f);
    for (int i = 0; i <= 800; i++) {
        snprintf(prefix, sizeof(prefix), "top/%d/", i);
        struct flat_page *p = import_flat_visit(&f, 1, text_of(prefix), false, NOW);
        ck_assert(!p || p->tree_n == strlen("top/"));
        pages += p != NULL;
        flat_page_free(p);
    }
    ck_assert_uint_eq(pages, 100);
    import_flat_fini(&f);
}
