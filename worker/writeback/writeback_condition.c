/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which conditional writes the store itself must enforce, rather than a check by the worker just before. Hadoop
 * creates and renames every file exclusively, also where no two writers compete for a name. Such steps need no help
 * from the store. Any other exclusive write may be the commit of a transaction.
 *
 * Outside AWS, Azure and Google, a server-side copy may ignore the condition. There a rename sends a file below 4 MiB
 * again, and copies a larger one as a multipart upload. Each worker first tests with a hidden key whether the bucket
 * enforces conditions on such uploads. In an attached directory without RENAME_NOREPLACE, such as on NFS, the worker
 * uses link and unlink.
 */
#include "worker/writeback/writeback_condition.h"

#include "ufs/ufs_write.h"
#include "attachment/attachment_writeback.h"
#include "attachment/special_name.h"
#include "wire/objects.h"
#include "wire/writeback_flags.h"

/* Is the key the commit marker of a table format? Such a marker lies in a subdirectory of the prefix whose files it
 * declares complete. */
static bool is_table_commit(struct text key)
{
    struct text scope;
    return attachment_key_is_marker(&ATTACHMENT_WRITEBACK_DEFAULTS, key, &scope) &&
           memchr(key.p + scope.n, '/', key.n - scope.n);
}

static bool has_no_rival(struct text key)
{
    return !is_table_commit(key) &&
           (special_name_is(SPECIAL_JOB_SCRATCH, key) || special_name_is(SPECIAL_JOB_UNIQUE, key));
}

static bool is_job_output(const struct rec_writeback_task *w)
{
    return has_no_rival(w->key) ||
           (w->previous.key.n && !is_table_commit(w->key) && special_name_is(SPECIAL_JOB_SCRATCH, w->previous.key));
}

bool writeback_condition_guards_copy(const struct rec_writeback_task *w, unsigned abilities)
{
    if (w->flags & WRITEBACK_CARRIED)
        return !(abilities & UFS_MAY_CHECK_FIRST) && !has_no_rival(w->key);
    return w->condition > KEY_ANY;
}

bool writeback_condition_is_atomic(const struct rec_writeback_task *w, unsigned abilities)
{
    if (w->step == WRITEBACK_DELETE)
        return w->condition == KEY_SAME;
    return w->condition == KEY_NOT_FOUND ? !(abilities & UFS_MAY_CHECK_FIRST) && !is_job_output(w)
                                         : w->condition > KEY_ANY;
}

const char *writeback_condition_refusal(const struct rec_writeback_task *w, unsigned abilities)
{
    const unsigned needed = w->step == WRITEBACK_DELETE ? UFS_GUARDS_DELETE
                            : w->expect.key.n           ? UFS_GUARDS_MATCH
                                                        : UFS_GUARDS_ABSENT;
    if (abilities & needed || w->flags & WRITEBACK_CHECK || !writeback_condition_is_atomic(w, abilities))
        return NULL;
    return w->condition == KEY_NOT_FOUND ? "the store cannot make a key exclusively: if no other program commits "
                                           "there, give cv mount update --param exclusive=look"
                                         : "the store does not enforce this condition of a write";
}
