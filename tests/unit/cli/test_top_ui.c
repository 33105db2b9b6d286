/* SPDX-License-Identifier: Apache-2.0 */
/* cv top without a terminal: numbers, history, commands, and any key at any size. tests/system/cli/top-screens.bats has
 * the screens. */
#include "tests/unit/unit.h"

#include <locale.h>

#include "base/bound.h"
#include "base/random.h"
#include "cli/top/top_ui.h"
#include "cli/top/top_term.h"

static struct rows rows;
static struct top_ui ui = {.history.fd = -1, .record_fd = -1, .interval_ms = 1000};

static bool shown_as(enum unit unit, uint64_t value, const char *text)
{
    return strcmp(top_format(unit, value).s, text) == 0;
}

TEST(numbers_keep_the_width_of_their_column)
{
    static const enum unit units[] = {UNIT_COUNT, UNIT_BYTES, UNIT_PER_S, UNIT_MONEY, UNIT_NS};
    bool fit = true;
    for (uint64_t value = 0; value < 3600 * NS_PER_S; value += value / 2000 + 1)
        for (size_t i = 0; i < array_size(units); i++)
            fit &= (int)strlen(top_format(units[i], value).s) <= unit_width(units[i]);
    ck_assert(fit);
    ck_assert(shown_as(UNIT_BYTES, 1536, "1.50K") && shown_as(UNIT_NS, 999600, "1.00ms"));
    ck_assert(shown_as(UNIT_PER_S, 200, "0.2") && shown_as(UNIT_SHARE, 999, "99.9"));
}

static void add_seconds(uint64_t n)
{
    int r = 0;
    for (uint64_t second = 0; second <= n; second++)
        r |= top_history_add(&ui.history, second * 1000, (struct text){(const char *)&second, sizeof(second)});
    ck_ok(r);
}

TEST(history_reaches_ten_minutes_back)
{
    add_seconds(1000);
    ck_assert_uint_eq(ui.history.count, 601);
    ck_ok(top_history_load(&ui.history, top_history_find(&ui.history, 400999), &ui.frame));
    ck_assert_mem_eq(ui.frame.p, &(uint64_t){400}, sizeof(uint64_t));
}

TEST(a_full_history_keeps_its_ten_minutes_in_longer_steps)
{
    ck_ok(bounds_lower("dash_history_bytes=1300"));
    add_seconds(2000);
    const struct top_entry *e = ui.history.entries;
    ck_assert(ui.history.bytes <= 1300 && e[0].at_ms <= 1400000 && e[ui.history.count - 1].at_ms == 2000000);
    for (uint32_t i = 1; i < ui.history.count; i++)
        ck_assert_uint_le(e[i].at_ms - e[i - 1].at_ms, 25000);
}

TEST(a_name_stays_one_argument)
{
    struct buf words cleanup(buf_fini) = {}, line cleanup(buf_fini) = {};
    rows_add(&rows, ROW_HOT);
    rows_text(&rows, F_path, TEXT("/a b'$(c){id}\0--force"));
    ck_ok(top_command(&(struct cli){.dir = "/x"}, "free :{path}", row_first(rows_bytes(&rows), ROW_HOT), &words));
    ck_assert(text_equal(top_command_line(&words, &line), TEXT("cv --dir /x free ':/a b'\\''$(c){id}'")));
}

/* Rows of any kind with any cells, also texts for numbers. */
static void add_odd_frame(struct prng *p, uint64_t at_ms)
{
    static const char *const words[] = {"LOST", "active", "\033[2J\n\xff\xc2\x9b",
                                        "売上売上売上売上売上売上売上売上売上売上売上", "a b"};
    rows_clear(&rows);
    for (unsigned i = prng_below(p, 60); i > 0; i--) {
        rows_add(&rows, prng_below(p, ROW_VIEWER + 2));
        for (enum field f = prng_below(p, 3); f < FIELDS_MAX; f += prng_below(p, 5))
            if (unit_is_text(field_descs[f].unit) == (prng_below(p, 10) > 0))
                rows_text(&rows, f, text_of(words[prng_below(p, array_size(words))]));
            else
                rows_number(&rows, f, UINT64_MAX >> prng_below(p, 64));
    }
    ck_ok(top_history_add(&ui.history, at_ms, rows_bytes(&rows)));
}

/* Each line has printable characters only, and is exactly as wide as the screen. */
static bool is_clean(const struct canvas *c)
{
    for (int y = 0; y < c->height; y++) {
        int width = 0;
        for (int x = 0; x < c->width; x++) {
            wchar_t character = c->spots[y * c->width + x].character;
            if (wcwidth(character) < 0 || (c->ascii && character > '~'))
                return false;
            width += wcwidth(character);
        }
        if (width != c->width)
            return false;
    }
    return true;
}

TEST_TIMEOUT(any_key_at_any_size_gives_a_clean_screen, 60)
{
    static const char keys[] = "12345678<>i/\\n[]{}+- ?qw\033\033\033\xe5";
    struct canvas c cleanup(canvas_fini) = {};
    struct prng p = {1};
    ck_assert(setlocale(LC_CTYPE, "C.UTF-8"));
    for (int v = 0; v < VIEWS; v++)
        top_table_init(&ui.tables[v], &top_views[v]);
    ui.table = ui.tables;
    for (unsigned i = 0; i < 1000; i++) {
        if (i % 50 == 49) {
            add_odd_frame(&p, i * 100ull);
            json_decref(top_json(&ui, true));
        }
        top_key(&ui, i % 3 ? (unsigned char)keys[prng_below(&p, sizeof(keys) - 1)] : TERM_UP + (int)prng_below(&p, 10));
        c.ascii = i % 5 == 0;
        int r = canvas_reset(&c, (int)prng_below(&p, i % 10 ? 100 : 300), (int)prng_below(&p, 40));
        top_draw(&ui, &c);
        if (r < 0 || !is_clean(&c))
            ck_abort_msg("step %u at %dx%d", i, c.width, c.height);
    }
}
