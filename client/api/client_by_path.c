/* SPDX-License-Identifier: Apache-2.0 */
/* Implements each operation by path as a sequence of requests by inode (steps). */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/error.h"
#include "base/hash.h"
#include "client/api/client_api.h"
#include "client/api/client_small.h"
#include "client/api/client_steps.h"
#include "client/api/client_ticket.h"
#include "client/api/client_ticket_fill.h"
#include "client/client_open_file.h"
#include "client/content/client_content.h"
#include "wire/meta_flags.h"
#include "wire/objects.h"

#define LOOKUPS_MAX 5 /* attempts at a name whose object keeps changing */
#define PATH_FLAGS                                                                                                     \
    (CURVINE_FOLLOW | CURVINE_NO_SYMLINKS | CURVINE_PARENTS | CURVINE_UNNAMED | CURVINE_NO_TRASH |                     \
     CURVINE_KEEP_RIGHTS | CURVINE_PREFIXES | CURVINE_LINK_COPY)

_Static_assert(CURVINE_BUCKET_FIRST == ATTR_STORE_FIRST && CURVINE_UNLISTED == ATTR_INCOMPLETE,
               "programs see the flags as the master sends them");

/* ---- an inode is removed between two steps ---- */

static void restart(struct path_call *p);

/* Restarts the operation if one of its inodes was removed (-ESTALE), since the path may lead to a new inode by now.
 * Returns whether it did, which it does not twice in a row for the same inodes. So each further attempt follows another
 * removal, and the attempts need no limit. */
static bool restarts(struct path_call *p, int result)
{
    const uint64_t inodes = hash_u64(p->step.inode) ^ p->step.inode2;
    if (result != -ESTALE || inodes == p->stale_inodes)
        return false;
    p->stale_inodes = inodes;
    p->bypasses_cache = true;
    restart(p);
    return true;
}

static void fail(struct path_call *p, int result)
{
    if (!restarts(p, result))
        path_end(p, result);
}

/* ---- operations that are one request, once their inodes are found ---- */

static void on_done(struct path_call *p, int result)
{
    if (result == -EPERM && p->step.op == CURVINE_LINK)
        path_link_copy(p);
    else if (!restarts(p, result))
        path_end_as_step(p, result);
}

static void submit_step(struct path_call *p, struct curvine_text name, struct curvine_text value)
{
    struct curvine_request step = {};
    memcpy(&step, p->request, offsetof(struct curvine_request, handle));
    step.inode = p->attr.inode;
    step.inode2 = p->inode2;
    step.name = name;
    step.value = value;
    step.if_inode = p->request->if_inode;
    step.if_version = p->request->if_version;
    path_step(p, &step, on_done);
}

static void stat_found(struct path_call *p, int result)
{
    if (result < 0)
        return fail(p, result);
    p->request->attr = p->attr;
    path_end(p, result);
}

static void inode_found(struct path_call *p, int result)
{
    result < 0 ? fail(p, result) : submit_step(p, p->name, p->value);
}

static void parent_found(struct path_call *p, int result)
{
    result < 0 ? fail(p, result) : submit_step(p, p->last, p->request->op == CURVINE_RENAME ? p->last2 : p->value);
}

static void start_stat(struct path_call *p)
{
    path_find(p, p->path, p->request->path_flags, stat_found);
}

static void start_on_inode(struct path_call *p)
{
    path_find(p, p->path, p->request->path_flags, inode_found);
}

static void start_making(struct path_call *p)
{
    path_find_parent(p, p->path, p->request->path_flags, &p->last, parent_found);
}

static void make_last(struct path_call *p)
{
    parent_found(p, 0);
}

static void on_top_looked_up(struct path_call *p, int result)
{
    result == -ENOENT ? path_check_top(p, p->last, make_last) : path_end(p, result ?: -EEXIST);
}

static void mkdir_parent_found(struct path_call *p, int result)
{
    if (result < 0 || !path_guards_top(p))
        return parent_found(p, result);
    path_step(p, &(struct curvine_request){.op = CURVINE_LOOKUP, .inode = CURVINE_ROOT, .name = p->last},
              on_top_looked_up);
}

static void start_mkdir(struct path_call *p)
{
    path_find_parent(p, p->path, p->request->path_flags, &p->last, mkdir_parent_found);
}

static void start_removing(struct path_call *p)
{
    path_find_parent(p, p->path, 0, &p->last, parent_found);
}

static void second_found(struct path_call *p, int result)
{
    if (result < 0)
        return fail(p, result);
    p->inode2 = p->attr.inode;
    p->request->op == CURVINE_RENAME ? start_removing(p) : start_making(p);
}

static void start_with_two(struct path_call *p)
{
    if (!p->path2)
        path_end(p, -EINVAL);
    else if (p->request->op == CURVINE_RENAME)
        path_find_parent(p, p->path2, p->request->path_flags, &p->last2, second_found);
    else
        path_find(p, p->path2, p->request->path_flags, second_found);
}

static void start_link_copy(struct path_call *p)
{
    p->attr.inode = p->request->inode;
    p->inode2 = p->request->inode2;
    p->last = p->name;
    path_link_copy(p);
}

/* ---- OPEN, CREATE, GET ---- */

static void open_existing(struct path_call *p);

/* After ESTALE, looks the path up again: the name may lead to another inode or object than a moment ago. */
static void end_or_repeat_lookup(struct path_call *p, int result)
{
    if (result >= 0 || cv_error_errno(result) != ESTALE || ++p->lookups == LOOKUPS_MAX)
        return path_end(p, result);
    p->bypasses_cache = true;
    p->insists = false;
    open_existing(p);
}

static void on_closed(struct path_call *p, int result)
{
    end_or_repeat_lookup(p, p->result);
}

static void close_with(struct path_call *p, int result)
{
    const struct curvine_request close = {
        .op = CURVINE_RELEASE, .inode = p->request->attr.inode, .handle = p->step.handle, .file = take(p->file)};
    p->result = result;
    p->insists = true;
    path_step_anywhere(p, &close, on_closed);
}

static void hand_over(struct path_call *p)
{
    p->request->file = p->file;
    path_end(p, 0);
}

/* Ends an open after its trial read of one byte. The open fails only if the object was replaced in the store. Other
 * errors are left for the first real read. */
static void on_first_byte(struct path_call *p, int result)
{
    result == -CV_STALE_IDENTITY ? close_with(p, result) : hand_over(p);
}

/* Returns the ticket in the request's value or name, or NULL. Other processes may write to it, so work on a copy. */
static void *ticket_in(const struct curvine_request *q, struct curvine_text field)
{
    return q->flags & CURVINE_WITH_TICKET && field.n == sizeof(struct curvine_ticket) ? (void *)(uintptr_t)field.p
                                                                                      : NULL;
}

static void put_ticket(void *to, struct curvine_ticket ticket)
{
    memcpy(to, &ticket, sizeof(ticket));
}

static uint64_t salt_of(const struct path_call *p)
{
    return client_ticket_salt(&p->caller, p->path);
}

static void read_for_get(struct path_call *p, path_then *then)
{
    const struct curvine_request *q = p->request;
    path_step_anywhere(
        p,
        &(struct curvine_request){
            .op = CURVINE_READ, .file = p->file, .offset = q->offset, .length = q->length, .buffer = q->buffer},
        then);
}

static void on_got(struct path_call *p, int result)
{
    if (result > 0)
        client_small_keep(p->file, p->request, (uint32_t)result);
    close_with(p, result);
}

static void get_opened(struct path_call *p)
{
    void *ticket = ticket_in(p->request, p->request->value);
    if (ticket)
        put_ticket(ticket, client_ticket_of(p->file, salt_of(p), p->request->attr.ctime_ns, p->state.directory_state));
    p->file->closes_later = true;
    const int kept = client_small_read(p->file, p->request);
    kept < 0 ? read_for_get(p, on_got) : close_with(p, kept);
}

static void on_opened(struct path_call *p, int result)
{
    struct curvine_request *q = p->request, read = {.op = CURVINE_READ, .file = p->step.file};
    /* No new lookup after CV_FILE_CHANGED: the open has already waited for a busy writer. */
    if (result == -ESTALE || result == -CV_FILE_CHANGED)
        return fail(p, result);
    if (result < 0)
        return end_or_repeat_lookup(p, result);
    p->file = p->step.file;
    q->attr = p->step.attr;
    q->parent = p->step.parent;
    q->created = p->step.created;
    q->handle = p->step.handle;
    if (!p->file)
        return close_with(p, S_ISDIR(q->attr.mode) ? -EISDIR : -ENOTSUP);
    if (q->op == CURVINE_GET)
        return get_opened(p);
    if ((q->flags & O_ACCMODE) != O_RDONLY || !client_file_needs_store(p->file))
        return hand_over(p);
    read.flags = CLIENT_READ_FIRST;
    read.length = 1;
    read.buffer = &p->first_byte;
    path_step_anywhere(p, &read, on_first_byte);
}

static void file_found(struct path_call *p, int result)
{
    uint32_t flags = p->request->op == CURVINE_GET ? O_RDONLY | CURVINE_ONE_STATE
                                                   : p->request->flags & ~(uint32_t)(O_CREAT | O_EXCL);
    if (result < 0 || S_ISLNK(p->attr.mode))
        return fail(p, result < 0 ? result : -ELOOP);
    path_step_anywhere(p, &(struct curvine_request){.op = CURVINE_OPEN, .inode = p->attr.inode, .flags = flags},
                       on_opened);
}

static void find_file(struct path_call *p, path_then *found)
{
    if (p->request->op == CURVINE_GET ||
        (p->request->op == CURVINE_OPEN && !(p->request->flags & (O_ACCMODE | O_CREAT | O_TRUNC | O_DIRECTORY))))
        p->head_flags |= OP_WANTS_FILE;
    path_find(p, p->path, p->request->flags & O_NOFOLLOW ? 0 : CURVINE_FOLLOW, found);
}

static void open_existing(struct path_call *p)
{
    p->state.directory_state = 0;
    find_file(p, file_found);
}

static void on_created(struct path_call *p, int result)
{
    if (result == -ELOOP && !(p->request->flags & (O_EXCL | O_NOFOLLOW)))
        return open_existing(p);
    result < 0 ? fail(p, result) : on_opened(p, 0);
}

static void create_found(struct path_call *p, int result)
{
    const struct curvine_request *q = p->request;
    bool unnamed = q->path_flags & CURVINE_UNNAMED;
    const struct curvine_request create = {
        .op = CURVINE_CREATE,
        .inode = p->attr.inode,
        .name = unnamed ? (struct curvine_text){"", 0} : p->last,
        .mode = q->mode & 07777,
        .umask = q->umask,
        .if_inode = q->if_inode,
        .flags = unnamed ? (q->flags & ~(uint32_t)O_EXCL) | OPEN_UNNAMED : q->flags, /* O_EXCL would forbid a name */
    };
    result < 0 ? fail(p, result) : path_step(p, &create, on_created);
}

static void start_open(struct path_call *p)
{
    const bool creates = p->request->op == CURVINE_CREATE || p->request->flags & O_CREAT;
    if (creates && p->request->path_flags & CURVINE_UNNAMED)
        path_find_place(p, create_found);
    else if (creates)
        path_find_parent(p, p->path, p->request->path_flags, &p->last, create_found);
    else
        open_existing(p);
}

/* Ends a read by ticket. Any failure but a timeout becomes -ESTALE, and so does a read of another version than the
 * ticket's. The file is then looked up by name, which decides what the failure means. */
static void on_read_by_ticket(struct path_call *p, int result)
{
    const bool counts = result >= 0 ? client_ticket_holds(p->file, p->request->attr.version) : result == -CV_DEADLINE;
    close_with(p, counts ? result : -ESTALE);
}

static bool read_by_ticket(struct path_call *p, const struct curvine_ticket *ticket)
{
    p->file = client_ticket_open(p->cv, &p->caller, ticket, salt_of(p), &p->request->attr);
    if (!p->file)
        return false;
    read_for_get(p, on_read_by_ticket);
    return true;
}

/* Continues a GET after the lookup that also fetched the version of the file's directory (struct catalog_state), from
 * which tickets are renewed. That version is used only if one request resolved the whole path; a path with a symlink or
 * ".." takes several. */
static void found_with_state(struct path_call *p, int result)
{
    const struct curvine_request *q = p->request;
    struct curvine_ticket ticket;
    if (result < 0)
        return path_end(p, result);
    const bool is_whole = S_ISREG(p->attr.mode) && !p->walk.symlinks && !strstr(p->path, "/../");
    p->state = catalog_state_decode(p->step.data.p, is_whole ? p->step.data.n : 0);
    if (p->state.attachment_state)
        put_ticket(ticket_in(q, q->name), client_ticket_of_directory(p->cv, ticket_in(q, q->name), &p->state,
                                                                     call_of(&p->step)->sent_ns, salt_of(p)));
    memcpy(&ticket, q->value.p, sizeof(ticket));
    if (!client_ticket_renew(p->cv, &ticket, salt_of(p), &p->attr, p->state.directory_state))
        return file_found(p, 0);
    put_ticket(ticket_in(q, q->value), ticket);
    if (!read_by_ticket(p, &ticket))
        file_found(p, 0);
}

static void found_for_ticket(struct path_call *p, int result)
{
    /* Do not tie the ticket to the directory's state if the file has a symlink in its path, other hard links, or
     * another parent. */
    if (p->walk.symlinks || p->attr.nlink != 1 || p->parent != p->state.directory)
        p->state.directory_state = 0;
    file_found(p, result);
}

static bool calls_for_fill(struct path_call *p, enum ticket_verdict verdict, const struct curvine_ticket *ticket)
{
    return verdict != TICKET_VALID || !client_ticket_is_valid(p->cv, ticket, NULL, salt_of(p)) ||
           client_ticket_renews_early(p->cv, &p->state);
}

static void get_by_ticket(struct loop_job *job)
{
    struct path_call *p = container_of(job, struct path_call, end_job);
    const struct curvine_request *q = p->request;
    void *directory = ticket_in(q, q->name);
    struct curvine_ticket ticket;
    memcpy(&ticket, q->value.p, sizeof(ticket));
    p->may_end = true;
    const enum ticket_verdict verdict =
        directory ? client_ticket_judge(p->cv, &ticket, directory, salt_of(p), &p->state) : TICKET_VALID;
    if (q->flags & CURVINE_TICKET_ONLY && calls_for_fill(p, verdict, &ticket))
        return path_end(p, -EAGAIN);
    if (verdict == TICKET_VALID && read_by_ticket(p, &ticket))
        return;
    if (verdict == TICKET_FILL)
        return find_file(p, found_for_ticket);
    p->head_flags |= directory ? OP_FOR_TICKET : 0;
    find_file(p, directory ? found_with_state : file_found);
}

/* Serves a GET by ticket on the calling thread. The usual case needs no event loop: the tickets of the file and of its
 * directory are valid, and not due for renewal. */
static bool get_by_ticket_here(struct path_call *p)
{
    const struct curvine_request *q = p->request;
    struct curvine_ticket ticket;
    memcpy(&ticket, q->value.p, sizeof(ticket));
    p->file =
        client_ticket_open_light(p->cv, &p->caller, &ticket, ticket_in(q, q->name), salt_of(p), &p->request->attr);
    if (!p->file)
        return false;
    read_for_get(p, on_read_by_ticket);
    return true;
}

static void start_get(struct path_call *p)
{
    const struct curvine_request *q = p->request;
    if (q->flags & CURVINE_FILL_TICKETS) {
        p->end_job.run = client_ticket_fill;
        return loop_post(p->cv->loop, &p->end_job);
    }
    if (q->length > CLIENT_READ_MAX)
        return path_end(p, -EINVAL);
    if (!ticket_in(q, q->value))
        return open_existing(p);
    if (get_by_ticket_here(p))
        return;
    p->end_job.run = get_by_ticket;
    loop_post(p->cv->loop, &p->end_job);
}

/* ---- the table ---- */

static void (*const starts[CURVINE_OP_COUNT])(struct path_call *p) = {
    [CURVINE_LOOKUP] = start_stat,           [CURVINE_GETATTR] = start_stat,
    [CURVINE_SETATTR] = start_on_inode,      [CURVINE_ACCESS] = start_on_inode,
    [CURVINE_MKDIR] = start_mkdir,           [CURVINE_MKNOD] = start_making,
    [CURVINE_SYMLINK] = start_making,        [CURVINE_LINK] = start_with_two,
    [CURVINE_UNLINK] = start_removing,       [CURVINE_RMDIR] = start_removing,
    [CURVINE_RENAME] = start_with_two,       [CURVINE_READLINK] = start_on_inode,
    [CURVINE_READDIR] = start_on_inode,      [CURVINE_SETXATTR] = start_on_inode,
    [CURVINE_GETXATTR] = start_on_inode,     [CURVINE_LISTXATTR] = start_on_inode,
    [CURVINE_REMOVEXATTR] = start_on_inode,  [CURVINE_STATFS] = start_on_inode,
    [CURVINE_CREATE] = start_open,           [CURVINE_OPEN] = start_open,
    [CURVINE_FSYNC] = start_on_inode,        [CURVINE_GET] = start_get,
    [CURVINE_PUBLISH] = path_publish,        [CURVINE_UNLINK_SAME] = start_removing,
    [CURVINE_REMOVE_BELOW] = start_on_inode, [CURVINE_REMOVE_CHECK] = start_removing,
};

/* Starts the operation again from its path. A GET has already tried its ticket. */
static void restart(struct path_call *p)
{
    p->request->op == CURVINE_GET ? open_existing(p) : starts[p->request->op](p);
}

int path_submit(struct curvine *cv, struct curvine_request *q, bool may_end)
{
    struct path_call *p = path_call_new(cv, q, may_end);
    if (!p)
        return -ENOMEM;
    if (q->op == CURVINE_OPEN || q->op == CURVINE_CREATE)
        q->file = NULL;
    if (q->path_flags & CURVINE_NO_TRASH)
        p->head_flags |= OP_NO_TRASH;
    bool known = (unsigned)q->op < CURVINE_OP_COUNT && starts[q->op] && !(q->path_flags & ~(uint64_t)PATH_FLAGS);
    if (known && !q->path && q->op == CURVINE_LINK)
        start_link_copy(p);
    else if (!known || !q->path || (q->file && q->op != CURVINE_PUBLISH))
        path_end(p, -EINVAL);
    else if (cv->options.features & CURVINE_MOUNT_PATHS && !(q->op == CURVINE_GET && q->flags & CURVINE_FILL_TICKETS))
        path_leave_mounts(p, starts[q->op]);
    else
        starts[q->op](p);
    return 0;
}
