/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the nearest word for a suggestion (nearest.h). */
#include "conf/nearest.h"

#include <ctype.h>
#include <string.h>

#include "base/cleanup.h"

static uint32_t distance(struct text a, struct text b)
{
    /* Each row of the edit distance table depends only on the two rows before it, so three rows are kept. */
    uint32_t rows[3][NEAREST_WORD_MAX + 1];
    for (uint32_t j = 0; j <= b.n; j++)
        rows[0][j] = j;
    for (uint32_t i = 1; i <= a.n; i++) {
        uint32_t *row = rows[i % 3], *up = rows[(i + 2) % 3], *up2 = rows[(i + 1) % 3];
        row[0] = i;
        for (uint32_t j = 1; j <= b.n; j++) {
            int ca = tolower((unsigned char)a.p[i - 1]), cb = tolower((unsigned char)b.p[j - 1]);
            uint32_t either = min(up[j], row[j - 1]) + 1, change = up[j - 1] + (ca != cb);
            row[j] = min(either, change);
            if (i > 1 && j > 1 && ca == tolower((unsigned char)b.p[j - 2]) && cb == tolower((unsigned char)a.p[i - 2]))
                row[j] = min(row[j], up2[j - 2] + 1);
        }
    }
    return rows[a.n % 3][b.n];
}

static bool continues_alike(struct text a, const char *a_start, struct text b, const char *b_start)
{
    const size_t m = strlen(a_start), n = strlen(b_start);
    return a.n >= m && b.n >= n && a.n - m == b.n - n && memcmp(a.p, a_start, m) == 0 && memcmp(b.p, b_start, n) == 0 &&
           memcmp(a.p + m, b.p + n, a.n - m) == 0;
}

/* Returns whether two words are opposites. Opposites are near by their letters, but a user who follows the
 * suggestion would do the reverse of what they wanted. */
static bool are_opposites(struct text a, struct text b)
{
    static const char *const starts[][2] = {
        {"", "no"},   {"", "no-"},  {"", "no_"},  {"", "un"},   {"", "up"},    {"ro", "rw"}, {"min", "max"},
        {"im", "ex"}, {"in", "ex"}, {"re", "ex"}, {"en", "de"}, {"en", "dis"}, {"at", "de"}, {"up", "down"},
    };
    for (size_t i = 0; i < array_size(starts); i++)
        if (continues_alike(a, starts[i][0], b, starts[i][1]) || continues_alike(a, starts[i][1], b, starts[i][0]))
            return true;
    return false;
}

void nearest_offer(struct nearest *n, const char *word)
{
    struct text w = text_of(word);
    if (n->wanted.n == 0 || n->wanted.n > NEAREST_WORD_MAX || w.n > NEAREST_WORD_MAX || are_opposites(n->wanted, w))
        return;
    /* A word is worth suggesting if it differs from the typed text by one typo, or by at most one typo in three
     * letters. So is a word that begins with the typed text. */
    uint32_t d = distance(n->wanted, w), limit = max(1u, min(n->wanted.n, w.n) / 3);
    if (d > limit && n->wanted.n >= 3 && w.n > n->wanted.n && memcmp(w.p, n->wanted.p, n->wanted.n) == 0)
        d = limit;
    /* On a tie, prefer a word that is one letter longer than the typed text. Users leave a letter out more often than
     * they mistype or add one. */
    const bool wins_tie = n->word && d == n->distance && w.n == n->wanted.n + 1 && strlen(n->word) <= n->wanted.n;
    if (d <= limit && (!n->word || d < n->distance || wins_tie)) {
        n->word = word;
        n->distance = d;
    }
}
