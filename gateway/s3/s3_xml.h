/* SPDX-License-Identifier: Apache-2.0 */
/* The XML of S3: parses the body of a request into a small tree, and writes the elements of responses. */
#pragma once

#include "gateway/arena.h"
#include "gateway/s3/s3_fault.h"

#define XML_BYTES_MAX    (4u << 20)
#define XML_DEPTH_MAX    8u
#define XML_ELEMENTS_MAX 100000u

#define XML_DECLARATION "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"
#define XML_NAMESPACE   " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\""

struct xml {
    const char *name, *text; /* text: the content of an element without children */
    struct xml *first, *next;
};

/* Parses a document, whose root element must have the name `root`. A document type is refused. */
int xml_parse(struct text document, const char *root, struct arena *a, struct s3_fault *f, const struct xml **ret);
/* Returns an upper bound of the memory that xml_parse() takes from the arena. */
uint64_t xml_tree_bytes(struct text document);
/* Returns the first sibling of that name at or after e, or NULL. */
const struct xml *xml_from(const struct xml *e, const char *name);
/* Return the first child of that name, or its text; NULL if there is none. parent may be NULL. */
const struct xml *xml_child(const struct xml *parent, const char *name);
const char *xml_text(const struct xml *parent, const char *name);
#define xml_for_each(e, parent, name)                                                                                  \
    for (const struct xml *e = xml_child(parent, name); e; e = xml_from(e->next, name))

/* Appends <name>value</name>, or nothing if value is NULL. Bytes that are not UTF-8 become U+FFFD. */
void xml_put(struct buf *out, const char *name, const char *value);
void xml_put_number(struct buf *out, const char *name, uint64_t value);
void xml_put_time(struct buf *out, const char *name, uint64_t ns);
void xml_put_etag(struct buf *out, const char *etag); /* appends an <ETag> element with the value in quotes */
