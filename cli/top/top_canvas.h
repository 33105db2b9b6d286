/* SPDX-License-Identifier: Apache-2.0 */
/* The off-screen grid of styled characters on which cv top draws. The grid is then sent to a terminal or printed as
 * lines. Drawing is clipped to the grid. Bytes that a terminal could take for commands appear as \xNN. */
#pragma once

#include <stdio.h>
#include <wchar.h>

#include "base/text.h"

enum style {
    STYLE_PLAIN, /* the default colour; a style has one of the colours that begin here */
    STYLE_RED,
    STYLE_GREEN,
    STYLE_YELLOW,
    STYLE_BLUE,
    STYLE_MAGENTA,
    STYLE_CYAN,
    STYLE_COLOUR_MASK = 7,
    STYLE_BOLD = 8, /* a style may add any of these attributes */
    STYLE_DIM = 16,
    STYLE_REVERSE = 32,
};

struct canvas {
    int width, height;
    bool ascii;
    struct spot {
        wchar_t character; /* 0: the right half of a wide character */
        unsigned style;
    } * spots;
};

/* Resizes and clears the canvas. Errors: -ENOMEM. */
int canvas_reset(struct canvas *c, int width, int height);
void canvas_fini(struct canvas *c);

/* Prints the first lines, without trailing blanks. */
void canvas_print(const struct canvas *c, int lines, bool colour, FILE *to);

int canvas_measure(const struct canvas *c, struct text text);

/* A cursor on the canvas, which writes from x to the right, up to end. */
struct pen {
    struct canvas *canvas;
    int y, x, end;
};

static inline struct pen pen_at(struct canvas *c, int y, int x)
{
    return (struct pen){c, y, x, c->width};
}

/* Draws a text. Returns the number of bytes that fitted. */
uint32_t pen_text(struct pen *p, unsigned style, struct text text);
void pen_printf(struct pen *p, unsigned style, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Writes the text only if all of it fits. */
bool pen_try(struct pen *p, unsigned style, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Fills exactly width columns. A longer text is truncated with a mark at its end, or with keep_end at its beginning. */
void pen_fit(struct pen *p, unsigned style, struct text text, int width, bool keep_end);
void pen_sign(struct pen *p, unsigned style, wchar_t sign, char in_ascii, int count);
void pen_restyle(struct pen p, unsigned style);

/* Draws the last `width` of n values as bars, scaled to the highest of them. Returns that highest value. */
uint64_t pen_graph(struct pen *p, unsigned style, const uint64_t *values, int n, int width);
