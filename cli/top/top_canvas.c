/* SPDX-License-Identifier: Apache-2.0 */
/* The grid of styled characters on which cv top draws (top_canvas.h). */
#include "cli/top/top_canvas.h"

#include <errno.h>
#include <stdarg.h>

#include "base/cleanup.h"

#define ESCAPE_WIDTH 4
#define PIECE_BYTES  1024

int canvas_reset(struct canvas *c, int width, int height)
{
    size_t n = (size_t)width * (size_t)height;
    struct spot *spots = realloc(c->spots, (n + 1) * sizeof(*spots));
    if (!spots)
        return -ENOMEM;
    *c = (struct canvas){width, height, c->ascii, spots};
    for (size_t i = 0; i < n; i++)
        spots[i] = (struct spot){' ', STYLE_PLAIN};
    return 0;
}

void canvas_fini(struct canvas *c)
{
    free(take(c->spots));
}

static void print_style(unsigned style, FILE *to)
{
    fprintf(to, "\033[0%s%s%s", style & STYLE_BOLD ? ";1" : "", style & STYLE_DIM ? ";2" : "",
            style & STYLE_REVERSE ? ";7" : "");
    if (style & STYLE_COLOUR_MASK)
        fprintf(to, ";3%u", style & STYLE_COLOUR_MASK);
    fputc('m', to);
}

void canvas_print(const struct canvas *c, int lines, bool colour, FILE *to)
{
    for (int y = 0; y < min(lines, c->height); y++) {
        const struct spot *s = c->spots + (size_t)y * (size_t)c->width, *end = s + c->width;
        unsigned style = STYLE_PLAIN;
        while (end > s && end[-1].character == ' ')
            end--;
        for (; s < end; s++) {
            if (colour && s->style != style)
                print_style(style = s->style, to);
            if (s->character > '~')
                fprintf(to, "%lc", (wint_t)s->character);
            else if (s->character)
                putc_unlocked((int)s->character, to);
        }
        fputs(style ? "\033[0m\n" : "\n", to);
    }
}

/* ---- text ------------------------------------------------------------------------------------------------------- */

struct glyph {
    wchar_t character; /* 0: a single byte that must be escaped */
    int width;
    uint32_t bytes;
};

static inline struct glyph glyph_at(const struct canvas *c, struct text text, uint32_t at)
{
    unsigned char first = (unsigned char)text.p[at];
    if (first >= ' ' && first <= '~')
        return (struct glyph){first, 1, 1};
    mbstate_t state = {};
    wchar_t wide = 0;
    size_t n = c->ascii ? 0 : mbrtowc(&wide, text.p + at, text.n - at, &state);
    if (n < 2 || n > text.n - at || wcwidth(wide) <= 0)
        return (struct glyph){0, ESCAPE_WIDTH, 1};
    return (struct glyph){wide, wcwidth(wide), (uint32_t)n};
}

int canvas_measure(const struct canvas *c, struct text text)
{
    int width = 0;
    for (uint32_t at = 0; at < text.n;) {
        struct glyph g = glyph_at(c, text, at);
        width += g.width;
        at += g.bytes;
    }
    return width;
}

static int columns_left(const struct pen *p)
{
    return min(p->end, p->canvas->width) - p->x;
}

static struct spot *spot_of(const struct pen *p)
{
    const struct canvas *c = p->canvas;
    bool inside = p->y >= 0 && p->y < c->height && p->x >= 0 && columns_left(p) > 0;
    return inside ? &c->spots[(size_t)p->y * (size_t)c->width + (size_t)p->x] : NULL;
}

static void put(struct pen *p, unsigned style, wchar_t character)
{
    struct spot *s = spot_of(p);
    if (s)
        *s = (struct spot){character, style};
    p->x++;
}

uint32_t pen_text(struct pen *p, unsigned style, struct text text)
{
    uint32_t at = 0;
    for (struct glyph g; at < text.n && (g = glyph_at(p->canvas, text, at)).width <= columns_left(p); at += g.bytes) {
        static const wchar_t digits[] = L"0123456789abcdef";
        unsigned char byte = (unsigned char)text.p[at];
        const wchar_t escape[ESCAPE_WIDTH] = {'\\', 'x', digits[byte >> 4], digits[byte & 15]};
        for (int i = 0; i < min(g.width, ESCAPE_WIDTH); i++)
            put(p, style, !g.character ? escape[i] : i ? 0 : g.character);
    }
    return at;
}

void pen_printf(struct pen *p, unsigned style, const char *format, ...)
{
    char piece[PIECE_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(piece, sizeof(piece), format, args);
    va_end(args);
    pen_text(p, style, text_of(piece));
}

bool pen_try(struct pen *p, unsigned style, const char *format, ...)
{
    char piece[PIECE_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(piece, sizeof(piece), format, args);
    va_end(args);
    return canvas_measure(p->canvas, text_of(piece)) <= columns_left(p) && pen_text(p, style, text_of(piece));
}

void pen_sign(struct pen *p, unsigned style, wchar_t sign, char in_ascii, int count)
{
    for (int i = 0; i < count; i++)
        put(p, style, p->canvas->ascii ? (wchar_t)(unsigned char)in_ascii : sign);
}

void pen_fit(struct pen *p, unsigned style, struct text text, int width, bool keep_end)
{
    int columns = min(width, columns_left(p)), excess = canvas_measure(p->canvas, text) - columns;
    struct pen inner = {p->canvas, p->y, p->x, p->x + columns};
    p->x += width;
    if (excess > 0 && keep_end) {
        pen_sign(&inner, style, L'\u2026', '~', 1);
        while (excess >= 0 && text.n) {
            struct glyph g = glyph_at(p->canvas, text, 0);
            text = (struct text){text.p + g.bytes, text.n - g.bytes};
            excess -= g.width;
        }
    }
    inner.end -= excess > 0;
    pen_text(&inner, style, text);
    inner.end += excess > 0;
    pen_sign(&inner, style, L'\u2026', '~', excess > 0);
}

void pen_restyle(struct pen p, unsigned style)
{
    for (struct spot *s; (s = spot_of(&p)); p.x++)
        s->style = style;
}

uint64_t pen_graph(struct pen *p, unsigned style, const uint64_t *values, int n, int width)
{
    static const char in_ascii[] = "_.-:=+*#";
    const int steps = sizeof(in_ascii) - 2;
    uint64_t highest = 0;
    for (int i = max(n - width, 0); i < n; i++)
        highest = max(highest, values[i]);
    for (int i = n - width; i < n; i++) {
        int step = i >= 0 && values[i] ? max(((int)((double)values[i] / (double)highest * 2 * steps) + 1) / 2, 1) : 0;
        pen_sign(p, step ? style : STYLE_DIM, L'\u2581' + step, in_ascii[step], 1);
    }
    return highest;
}
