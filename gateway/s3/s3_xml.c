/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the XML of S3 requests with expat, and writes that of responses (s3_xml.h). */
#include "gateway/s3/s3_xml.h"

#include <expat.h>
#include <stddef.h>

#include "base/clock.h"
#include "base/utf8.h"

/* ---- reading ---- */

struct reading {
    XML_Parser parser;
    struct arena *arena;
    struct xml *open[XML_DEPTH_MAX], *last[XML_DEPTH_MAX + 1]; /* by depth: the open element, and the newest element */
    uint32_t depth, elements;
    struct buf text;
    const char *fault;
};

static void stop_parser(struct reading *r, const char *fault)
{
    r->fault = fault;
    XML_StopParser(r->parser, XML_FALSE);
}

static void on_start(void *arg, const char *name, const char **attributes)
{
    struct reading *r = arg;
    if (r->depth == XML_DEPTH_MAX || ++r->elements > XML_ELEMENTS_MAX)
        return stop_parser(r, "it is deeper than 8 or has more than 100000 elements");
    const char *colon = strchr(name, ':');
    struct xml *e = arena_take(r->arena, sizeof(*e));
    *e = (struct xml){.name = arena_copy(r->arena, text_of(colon ? colon + 1 : name)), .text = ""};
    if (r->last[r->depth])
        r->last[r->depth]->next = e;
    else if (r->depth)
        r->open[r->depth - 1]->first = e;
    r->open[r->depth] = r->last[r->depth] = e;
    r->last[++r->depth] = NULL;
    r->text.n = 0;
}

static void on_end(void *arg, const char *name)
{
    struct reading *r = arg;
    if (r->fault)
        return;
    struct xml *e = r->open[--r->depth];
    if (!e->first)
        e->text = arena_copy(r->arena, text_in(&r->text));
}

static void on_text(void *arg, const char *p, int n)
{
    struct reading *r = arg;
    must(buf_append(&r->text, p, (size_t)n));
}

static void on_doctype(void *arg, const char *name, const char *system, const char *public, int has_subset)
{
    stop_parser(arg, "it has a document type");
}

int xml_parse(struct text document, const char *root, struct arena *a, struct s3_fault *f, const struct xml **ret)
{
    struct reading r = {.parser = must_have(XML_ParserCreate(NULL)), .arena = a};
    XML_SetUserData(r.parser, &r);
    XML_SetElementHandler(r.parser, on_start, on_end);
    XML_SetCharacterDataHandler(r.parser, on_text);
    XML_SetStartDoctypeDeclHandler(r.parser, on_doctype);
    if (XML_Parse(r.parser, document.p, (int)document.n, XML_TRUE) != XML_STATUS_OK && !r.fault)
        r.fault = XML_ErrorString(XML_GetErrorCode(r.parser));
    XML_ParserFree(r.parser);
    buf_fini(&r.text);
    if (r.fault || !r.open[0] || strcmp(r.open[0]->name, root) != 0)
        return s3_refuse(f, MalformedXML, "the body is no <%s>: %s", root, r.fault ? r.fault : "it has another root");
    *ret = r.open[0];
    return 0;
}

/* Returns an upper bound of a document's tree. An element takes its node, plus the arena's alignment for its two
 * strings. */
uint64_t xml_tree_bytes(struct text document)
{
    uint64_t elements = 0;
    for (uint32_t i = 0; i + 1 < document.n; i++)
        elements += document.p[i] == '<' && document.p[i + 1] != '/';
    return document.n + min(elements, (uint64_t)XML_ELEMENTS_MAX) * (sizeof(struct xml) + 2 * sizeof(max_align_t));
}

const struct xml *xml_from(const struct xml *e, const char *name)
{
    while (e && strcmp(e->name, name) != 0)
        e = e->next;
    return e;
}

const struct xml *xml_child(const struct xml *parent, const char *name)
{
    return parent ? xml_from(parent->first, name) : NULL;
}

const char *xml_text(const struct xml *parent, const char *name)
{
    const struct xml *e = xml_child(parent, name);
    return e ? e->text : NULL;
}

/* ---- writing ---- */

static bool is_plain(unsigned char c)
{
    return c >= ' ' && c < 0x7f && c != '&' && c != '<' && c != '>';
}

static void put_escaped(struct buf *out, const char *s)
{
    for (const unsigned char *p = (const unsigned char *)s; *p;) {
        size_t n = 0;
        while (is_plain(p[n]))
            n++;
        if (n || (*p >= 0x80 && (n = utf8_length(p))))
            must(buf_append(out, p, n));
        else if (*p == '&' || *p == '<' || *p == '>')
            put(out, "&%s;", *p == '&' ? "amp" : *p == '<' ? "lt" : "gt");
        else
            put(out, "&#x%X;", *p < 0x80 ? *p : 0xfffd);
        p += n ? n : 1;
    }
}

static void put_tag(struct buf *out, struct text opening, const char *name)
{
    const size_t n = strlen(name);
    must(buf_reserve(out, opening.n + n + 1));
    *(char *)mempcpy(mempcpy(out->p + out->n, opening.p, opening.n), name, n) = '>';
    out->n += opening.n + n + 1;
}

void xml_put(struct buf *out, const char *name, const char *value)
{
    if (!value)
        return;
    put_tag(out, TEXT("<"), name);
    put_escaped(out, value);
    put_tag(out, TEXT("</"), name);
}

/* Writes a number of at least `least` digits that ends before `end`. Returns its beginning. */
static char *digits(char *end, uint64_t value, int least)
{
    for (; value || least > 0; value /= 10, least--)
        *--end = (char)('0' + value % 10);
    return end;
}

void xml_put_number(struct buf *out, const char *name, uint64_t value)
{
    char text[24] = "";
    xml_put(out, name, digits(text + sizeof(text) - 1, value, 1));
}

/* Appends a time in whole seconds, as Last-Modified has them. */
void xml_put_time(struct buf *out, const char *name, uint64_t ns)
{
    const time_t seconds = ns_to_timespec(ns).tv_sec;
    char text[] = "yyyy-mm-ddThh:mm:ss.000Z";
    struct tm tm;
    gmtime_r(&seconds, &tm);
    const int parts[] = {tm.tm_year + 1900, tm.tm_mon + 1, tm.tm_mday, tm.tm_hour, tm.tm_min, tm.tm_sec};
    for (size_t i = 0; i < array_size(parts); i++)
        digits(text + 4 + 3 * i, (uint64_t)parts[i], 2);
    xml_put(out, name, text);
}

void xml_put_etag(struct buf *out, const char *etag)
{
    put_text(out, TEXT("<ETag>&quot;"));
    put_escaped(out, etag);
    put_text(out, TEXT("&quot;</ETag>"));
}
