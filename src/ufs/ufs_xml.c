/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the XML responses of stores: listings with expat, and small documents by searching (ufs_xml.h). */
#include "ufs/ufs_xml.h"

#include <expat.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/error.h"

#define VALUE_MAX 16384 /* the longest text or element path: Azure has 8 KiB of metadata, and keys of 1024 characters */

struct walk {
    XML_Parser parser;
    const char *root;
    int (*each)(void *arg, const struct xml_end *e);
    void *arg;
    char path[VALUE_MAX], value[VALUE_MAX];
    size_t path_n, value_n;
    bool inside, encoded;
    int error;
};

static void stop(struct walk *w, int error)
{
    w->error = error;
    XML_StopParser(w->parser, XML_FALSE);
}

static const char *local_name(const char *name)
{
    const char *colon = strrchr(name, ':');
    return colon ? colon + 1 : name;
}

static void XMLCALL on_start(void *user, const char *name, const char **attributes)
{
    struct walk *w = user;
    name = local_name(name);
    if (w->inside ? w->path_n + strlen(name) + 1 >= VALUE_MAX : strcmp(name, w->root) != 0)
        return stop(w, -CV_BAD_MESSAGE); /* an error or a proxy's page under status 200 is no empty listing */
    if (w->inside)
        w->path_n = (size_t)(stpcpy(stpcpy(w->path + w->path_n, "/"), name) - w->path);
    w->inside = true;
    w->value_n = 0;
    w->encoded = attributes[0] && strcmp(attributes[0], "Encoded") == 0 && strcmp(attributes[1], "true") == 0;
}

static void XMLCALL on_text(void *user, const char *s, int n)
{
    struct walk *w = user;
    if (w->value_n + (size_t)n >= VALUE_MAX)
        return stop(w, -CV_BAD_MESSAGE);
    memcpy(w->value + w->value_n, s, (size_t)n);
    w->value_n += (size_t)n;
}

static void XMLCALL on_end(void *user, const char *name)
{
    struct walk *w = user;
    if (w->error || !w->path_n)
        return;
    w->value[w->value_n] = w->path[w->path_n] = '\0';
    int r = w->each(w->arg, &(struct xml_end){w->path + 1, w->value, w->encoded});
    w->path_n -= strlen(local_name(name)) + 1;
    w->value_n = 0;
    if (r < 0)
        stop(w, r);
}

/* No store declares entities of its own: refuse them, so that none can expand. */
static void XMLCALL on_doctype(void *user, const char *name, const char *system, const char *public_id, int internal)
{
    stop(user, -CV_BAD_MESSAGE);
}

int xml_walk(struct text document, const char *root, int (*each)(void *arg, const struct xml_end *e), void *arg)
{
    struct walk w = {XML_ParserCreate(NULL), root, each, arg};
    if (!w.parser)
        return -ENOMEM;
    XML_SetUserData(w.parser, &w);
    XML_SetElementHandler(w.parser, on_start, on_end);
    XML_SetCharacterDataHandler(w.parser, on_text);
    XML_SetStartDoctypeDeclHandler(w.parser, on_doctype);
    const bool whole = XML_Parse(w.parser, document.p, (int)document.n, XML_TRUE) == XML_STATUS_OK;
    XML_ParserFree(w.parser);
    return w.error ? w.error : whole ? 0 : -CV_BAD_MESSAGE;
}

/* Returns the character that an XML reference encodes, and the reference's length, or 0 if there is none at p. It knows
 * only the references of error documents. */
static char reference(const char *p, size_t n, size_t *ret_length)
{
    static const struct {
        const char *name;
        char c;
    } known[] = {{"&quot;", '"'}, {"&#34;", '"'}, {"&apos;", '\''}, {"&#39;", '\''},
                 {"&lt;", '<'},   {"&gt;", '>'},  {"&amp;", '&'},   {"&#xA;", ' '}};
    for (size_t i = 0; i < array_size(known); i++)
        if (n >= strlen(known[i].name) && memcmp(p, known[i].name, strlen(known[i].name)) == 0) {
            *ret_length = strlen(known[i].name);
            return known[i].c;
        }
    return 0;
}

void xml_element(struct text document, const char *name, char *out, size_t size)
{
    char open[32], close[32];
    snprintf(open, sizeof(open), "<%s>", name);
    snprintf(close, sizeof(close), "</%s>", name);
    out[0] = '\0';
    if (!document.n)
        return;
    const char *from = memmem(document.p, document.n, open, strlen(open));
    if (!from)
        return;
    from += strlen(open);
    const char *to = memmem(from, (size_t)(document.p + document.n - from), close, strlen(close));
    if (!to)
        return;
    size_t used = 0, length;
    for (char c; from < to && used + 1 < size; from += length) {
        c = reference(from, (size_t)(to - from), &length);
        if (!c)
            c = *from, length = 1;
        out[used++] = c;
    }
    out[used] = '\0';
}

void xml_error(struct text document, char *code, size_t code_size, char *message, size_t message_size)
{
    xml_element(document, "Code", code, code_size);
    xml_element(document, "Message", message, message_size);
}

struct text xml_next(struct text *rest, const char *open, const char *close)
{
    const char *from = rest->n ? memmem(rest->p, rest->n, open, strlen(open)) : NULL, *end = rest->p + rest->n;
    const char *to = from ? memmem(from, (size_t)(end - from), close, strlen(close)) : NULL;
    if (!to)
        return (struct text){};
    *rest = (struct text){to, (uint32_t)(end - to)};
    return (struct text){from, (uint32_t)(to - from)};
}

bool xml_has(struct text document, const char *text)
{
    return document.n && memmem(document.p, document.n, text, strlen(text));
}
