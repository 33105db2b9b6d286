/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the XML responses of stores. */
#pragma once

#include "base/text.h"

struct xml_end {
    const char *path; /* the element's path below the outermost one: "Contents/Key" */
    char *value;      /* the element's text, which the callback may change */
    bool encoded;     /* the element has the attribute Encoded="true" */
};

/* Calls each() at the end of every element. Errors: -CV_BAD_MESSAGE the text is no whole document with this
 * outermost element; those of each. */
int xml_walk(struct text document, const char *root, int (*each)(void *arg, const struct xml_end *e), void *arg);

/* For small and flat documents. Copies the text between <name> and </name>, with its references resolved, or "" if the
 * element is missing. The text is truncated to `size`. */
void xml_element(struct text document, const char *name, char *out, size_t size);
/* Copies the code and the message of an error document. A missing one becomes "". */
void xml_error(struct text document, char *code, size_t code_size, char *message, size_t message_size);
/* Returns the next element between these tags, and advances *rest past it. Returns an empty text at the end. */
struct text xml_next(struct text *rest, const char *open, const char *close);
bool xml_has(struct text document, const char *text);
