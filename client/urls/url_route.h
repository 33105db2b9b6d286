/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the attachment that covers a URL, as the connectors of other programs spell it. */
#pragma once

#include "client/curvine_urls.h"
#include "wire/message.h"

/* As curvine_urls_route_at(). An attachment in mode fs comes first, then the one with the longest URI. */
int url_route(const struct wire_list *attachments, const char *endpoint, const char *url, struct curvine_place *ret);

/* As curvine_urls_below_at(), without the final zero. */
int url_below(const struct wire_list *attachments, const char *endpoint, const char *url, struct buf *names);

/* Returns 1 if the URL is at or below one of the list, else 0. Errors: -EINVAL the list is not as for
 * curvine_urls_open(). */
int url_is_listed(const char *list, const char *url);
