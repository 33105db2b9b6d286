/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps delegated inodes in memory, logs their changes, and gives trees back. */
#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hash.h"
#include "client/delegation/delegation_internal.h"

/* ---- memory ---- */

struct delegation_node *delegation_node_find(const struct delegations *o, uint64_t inode)
{
    struct link *l = link_table_find(&o->nodes, inode);
    return l ? container_of(l, struct delegation_node, link) : NULL;
}

struct delegation_node *delegation_node_new(struct delegations *o, struct delegation_tree *t,
                                            const struct rec_attr *attr)
{
    struct delegation_node *n = malloc(sizeof(*n));
    if (!n)
        return NULL;
    *n = (struct delegation_node){.tree = t, .attr = *attr, .block_shift = o->terms.block_shift};
    link_table_add(&o->nodes, &n->link, attr->inode);
    list_push_back(&t->nodes, &n->of_tree);
    o->bytes += sizeof(*n);
    return n;
}

bool delegation_node_set_data(struct delegations *o, struct delegation_node *n, struct text data)
{
    char *copy = data.n ? malloc(data.n) : NULL;
    if (data.n && !copy)
        return false;
    if (copy)
        memcpy(copy, data.p, data.n);
    free(n->data);
    o->bytes = o->bytes - n->data_bytes + data.n;
    n->data = copy;
    n->data_bytes = data.n;
    return true;
}

struct delegation_name *delegation_name_new(struct delegations *o, struct text name)
{
    struct delegation_name *e = malloc(sizeof(*e) + name.n);
    if (!e)
        return NULL;
    *e = (struct delegation_name){.priority = (uint32_t)hash_u64(++o->names_made), .n = (uint8_t)name.n};
    memcpy(e->text, name.p, name.n);
    o->bytes += sizeof(*e) + name.n;
    return e;
}

void delegation_name_free(struct delegations *o, struct delegation_name *e)
{
    o->bytes -= sizeof(*e) + e->n;
    free(e);
}

/* Frees a node. The root of a tree is also dropped from the name cache, which may still show that directory as
 * empty. */
void delegation_node_free(struct delegations *o, struct delegation_node *n)
{
    struct client_view *view = n == n->tree->root ? o->view : NULL;
    if (view)
        client_view_forget(view, n->attr.inode, TEXT(""));
    for (struct delegation_name *e; (e = n->names);) {
        if (view)
            client_view_forget(view, n->attr.inode, delegation_name_text(e));
        delegation_names_remove(&n->names, e);
        delegation_name_free(o, e);
    }
    link_table_remove(&o->nodes, &n->link);
    list_remove(&n->of_tree);
    o->bytes -= sizeof(*n) + n->data_bytes + n->block_count * sizeof(*n->blocks);
    free(n->data);
    free(n->blocks);
    free(n);
}

void delegation_node_free_unused(struct delegations *o, struct delegation_node *n)
{
    if (!n->attr.nlink && !n->open)
        delegation_node_free(o, n);
}

static uint32_t free_entry(struct delegations *o)
{
    do
        o->next_entry = o->next_entry % (CHANGE_LOG_ROOTS - 1) + 1;
    while (o->log->roots[o->next_entry]);
    return o->next_entry;
}

bool delegation_tree_new(struct delegations *o, const struct msg_changes_response *a, struct delegation_budget *budget,
                         uint64_t now_ns)
{
    struct delegation_tree *t =
        o->tree_count < CHANGE_LOG_ROOTS - 1 && (budget || !a->quota) ? malloc(sizeof(*t)) : NULL;
    if (!t)
        return false;
    *t = (struct delegation_tree){.used_ns = now_ns,
                                  .attachment = a->attachment,
                                  .has_store = a->has_store,
                                  .key_space = a->key_space,
                                  .replicas = a->replicas};
    list_init(&t->nodes);
    t->root = delegation_node_new(o, t, &a->claimed);
    if (!t->root) {
        free(t);
        return false;
    }
    list_push_back(&o->trees, &t->by_use);
    o->tree_count++;
    t->budget = budget;
    if (budget)
        budget->trees++;
    t->entry = free_entry(o);
    o->log->roots[t->entry] = a->claimed.inode;
    return true;
}

void delegation_tree_free(struct delegations *o, struct delegation_tree *t)
{
    list_for_each_safe (e, &t->nodes)
        delegation_node_free(o, list_entry(e, struct delegation_node, of_tree));
    list_remove(&t->by_use);
    o->tree_count--;
    if (t->budget)
        t->budget->trees--;
    o->log->roots[t->entry] = 0;
    free(t);
}

/* ---- rights ---- */

bool delegation_may_access(const struct delegation_run *u, const struct delegation_node *n, uint32_t mask)
{
    uint32_t mode = n->attr.mode;
    if (u->head->uid == 0)
        return !(mask & X_OK) || S_ISDIR(mode) || mode & 0111;
    uint32_t sure = u->head->uid == n->attr.uid ? mode >> 6 : mode >> 3 & mode & (R_OK | X_OK);
    return !(mask & ~sure);
}

/* ---- logging. delegation_new() has reserved the buffers ---- */

static void log_change(struct delegations *o, struct rec_change *c)
{
    c->number = ++o->logged;
    o->record.n = 0;
    int r = rec_change_append(&o->record, c);
    assert(r == 0);
    change_log_add(o->log, &o->record);
}

void delegation_log_note(const struct delegation_run *u, uint64_t inode)
{
    if (!u->q->note)
        return;
    u->q->note->inode = inode;
    atomic_store_explicit(&u->q->note->number, u->o->logged + 1, memory_order_release);
}

void delegation_log_request(struct delegation_run *u, struct rec_change chosen)
{
    delegation_log_note(u, chosen.inode ? chosen.inode : u->node->attr.inode);
    chosen.type = u->q->type;
    chosen.body = u->q->body;
    chosen.time_ns = u->time_ns;
    log_change(u->o, &chosen);
}

void delegation_log_message(struct delegations *o, uint16_t type, const void *message, uint64_t time_ns)
{
    o->body.n = 0;
    int r = wire_encode(message_desc(type), message, &o->body);
    assert(r == 0);
    log_change(o, &(struct rec_change){
                      .type = type, .body = {(const char *)o->body.p, (uint32_t)o->body.n}, .time_ns = time_ns});
}

static bool log_has_space(const struct delegations *o)
{
    return change_log_used(o->log) + DELEGATION_BODY_MAX <= o->log->capacity;
}

bool delegation_log_handles(struct delegations *o, struct delegation_node *n)
{
    uint32_t count = 0;
    if (n->reported == n->open)
        return true;
    if (!log_has_space(o))
        return false;
    o->list.n = 0;
    for (unsigned k = 0; k < DELEGATION_HANDLES; k++) {
        const struct rec_held_handle h = {delegation_handle(n->attr.inode, k), n->attr.inode,
                                          n->writing >> k & 1 ? O_RDWR : O_RDONLY};
        if ((n->open & ~n->reported) >> k & 1)
            count += rec_held_handle_append(&o->list, &h) == 0;
    }
    struct msg_reassert m = {.handles = wire_list_of(&o->list, count)};
    if (!o->terms.any_user)
        m.head = o->self;
    m.head.flags = OP_FINALIZES;
    delegation_log_message(o, MSG_reassert, &m, 0);
    n->reported = n->open;
    return true;
}

/* Gives a tree back to the leader. It does so even for a directory that we do not know, since the response that
 * delegated it may have been lost. */
bool delegation_return(struct delegations *o, uint64_t root)
{
    const struct delegation_node *n = delegation_node_find(o, root);
    if (n)
        list_for_each (e, &n->tree->nodes)
            if (!delegation_log_handles(o, list_entry(e, struct delegation_node, of_tree)))
                return false;
    if (!log_has_space(o))
        return false;
    delegation_log_message(o, MSG_give_back, &(struct msg_give_back){.inode = root}, 0);
    o->last_give_back = o->logged;
    if (n)
        delegation_tree_free(o, n->tree);
    return true;
}
