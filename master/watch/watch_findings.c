/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the problems and counts that one periodic health check has found. */
#include "master/watch/watch_internal.h"

#include <stdarg.h>
#include <stdio.h>

void findings_add(struct findings *f, const struct rec_node_info *node)
{
    f->count += rec_node_info_append(&f->nodes, node) == 0;
}

void findings_problem(struct findings *f, const char *code, struct text subject, const char *action, ...)
{
    char detail[700];
    va_list args;
    va_start(args, action);
    vsnprintf(detail, sizeof(detail), action, args);
    va_end(args);
    findings_add(f,
                 &(struct rec_node_info){
                     .role = TEXT("problem"), .state = text_of(code), .address = subject, .detail = text_of(detail)});
}
