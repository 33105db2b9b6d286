/* SPDX-License-Identifier: Apache-2.0 */
/* cv fsck: checks the link counts, and other damage that only whole tables show. An inode is a suspect when the walk of
 * the tree met it more or less often than its link count says. That proves nothing, since names move during a walk. So
 * cv reads each suspect's `stamp`, a value that every link, unlink and rename changes. It then counts the suspects'
 * names in the table of names, and reads the stamps again. The count is exact where the stamp is unchanged. */
#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>

#include "cli/fsck/fsck.h"

struct suspect {
    struct rec_fsck_inode inode;
    uint32_t names;
    uint64_t parent; /* a directory with a name of the inode, preferably one that the inode's '..' disagrees with */
    char *name;
    size_t climb; /* the last search of find_loop() that has passed this inode; 0: none */
};

struct suspects {
    struct suspect *list; /* sorted by inode */
    size_t count;
};

static void suspects_fini(struct suspects *s)
{
    for (size_t i = 0; i < s->count; i++)
        free(s->list[i].name);
    free(s->list);
}

static int compare_suspect(const void *key, const void *member)
{
    uint64_t a = *(const uint64_t *)key, b = ((const struct suspect *)member)->inode.inode;
    return (a > b) - (a < b);
}

static struct suspect *find(const struct suspects *s, uint64_t inode)
{
    return bsearch(&inode, s->list, s->count, sizeof(*s->list), compare_suspect);
}

static uint32_t expected_names(const struct rec_fsck_inode *i)
{
    return i->inode == FSCK_ROOT || i->flags & FSCK_DELETED ? 0 : S_ISDIR(i->mode) ? 1 : max(i->nlink, 1u);
}

static int take_damage(struct fsck *k, const struct msg_fsck_scan_response *page, void *arg)
{
    rec_for_each (fsck_row, row, &page->rows)
        fsck_found_row(k, &row, NULL);
    return 0;
}

static int take_inodes(struct fsck *k, const struct msg_fsck_scan_response *page, void *arg)
{
    int r = take_damage(k, page, NULL);
    rec_for_each (fsck_row, row, &page->rows)
        if (r == 0 && row.inode.mode && id_counts_get(&k->pass.seen, row.inode.inode) != expected_names(&row.inode))
            r = buf_append(&k->pass.suspects, &row.inode.inode, sizeof(row.inode.inode));
    return r;
}

static int read_stamps(struct fsck *k, struct suspects *s)
{
    ids_sort(&k->pass.suspects);
    const uint64_t *ids = (const uint64_t *)k->pass.suspects.p;
    size_t n = k->pass.suspects.n / sizeof(*ids);
    s->list = calloc(n + 1, sizeof(*s->list));
    int r = s->list ? 0 : -ENOMEM;
    for (size_t i = 0; r == 0 && i < n; i++) {
        struct rec_fsck_row row;
        if ((i == 0 || ids[i] != ids[i - 1]) && (r = fsck_get(k, ids[i], &row)) == 0 && row.inode.mode)
            s->list[s->count++].inode = row.inode;
    }
    return r;
}

static int take_names(struct fsck *k, const struct msg_fsck_scan_response *page, void *suspects)
{
    uint64_t missing = 0;
    rec_for_each (fsck_row, row, &page->rows) {
        if (k->pass.whole && row.damage != DAMAGE_DIRECTORY_MISSING) {
            fsck_found_row(k, &row, NULL);
        } else if (k->pass.whole && row.parent != missing) {
            missing = row.parent;
            fsck_found_row(k, &(struct rec_fsck_row){.damage = row.damage, .inode.inode = missing}, NULL);
        }
        struct suspect *s = find(suspects, row.inode.inode);
        if (!s || (s->names++ && row.parent == s->inode.parent))
            continue;
        free(s->name);
        s->parent = row.parent;
        if (!(s->name = strndup(row.name.p, row.name.n)))
            return -ENOMEM;
    }
    return 0;
}

/* Returns 1 if the inode's names were counted exactly, and 0 if it has changed during the count. */
static int is_unchanged(struct fsck *k, const struct suspect *s)
{
    struct rec_fsck_row now;
    int r = fsck_get(k, s->inode.inode, &now);
    return r < 0 ? r : now.inode.stamp == s->inode.stamp;
}

static struct fsck_finding finding_of(const struct suspect *s, enum fsck_damage damage)
{
    return (struct fsck_finding){
        .row = {.damage = (uint8_t)damage, .parent = s->parent, .name = text_of(s->name), .inode = s->inode}};
}

static enum fsck_damage damage_of(const struct suspect *s)
{
    const struct rec_fsck_inode *i = &s->inode;
    if (!s->names)
        return expected_names(i) ? DAMAGE_INODE_NAMELESS : DAMAGE_NONE;
    if (i->flags & FSCK_DELETED || (!S_ISDIR(i->mode) && s->names != i->nlink))
        return DAMAGE_LINK_COUNT;
    if (!S_ISDIR(i->mode))
        return DAMAGE_NONE;
    return s->names > expected_names(i) ? DAMAGE_NAME_EXTRA
           : s->parent != i->parent     ? DAMAGE_PARENT_WRONG
                                        : DAMAGE_NONE;
}

static int check_suspect(struct fsck *k, const struct suspect *s)
{
    struct fsck_finding f = finding_of(s, damage_of(s));
    int r = f.row.damage ? is_unchanged(k, s) : 0;
    if (r <= 0)
        return r;
    if (f.row.damage == DAMAGE_LINK_COUNT) {
        f.row.inode.nlink = s->names + S_ISDIR(s->inode.mode);
        fsck_found(k, f, "%" PRIu32 " instead of %" PRIu32, s->inode.nlink, f.row.inode.nlink);
        return 0;
    }
    if (f.row.damage == DAMAGE_PARENT_WRONG)
        f.row.inode.parent = s->parent;
    fsck_found_row(k, &f.row, NULL);
    return 0;
}

/* Finds a cycle of directories that contain each other. Each of them has one name, but none can be reached from the
 * root. The repair deletes one of the names, and the next pass then finds a directory without a name. */
static int find_loop(struct fsck *k, const struct suspects *all, size_t from)
{
    struct suspect *s = &all->list[from];
    for (; s && !s->climb && S_ISDIR(s->inode.mode) && s->names == 1 && !damage_of(s); s = find(all, s->parent))
        s->climb = from + 1;
    if (!s || s->climb != from + 1)
        return 0;
    int r = is_unchanged(k, s);
    for (const struct suspect *above = find(all, s->parent); r > 0 && above != s; above = find(all, above->parent))
        r = is_unchanged(k, above);
    if (r > 0)
        fsck_found(k, finding_of(s, DAMAGE_NAME_EXTRA), "it lies below itself");
    return min(r, 0);
}

int fsck_links(struct fsck *k)
{
    struct suspects s cleanup(suspects_fini) = {};
    id_counts_close(&k->pass.seen);
    int r = k->pass.whole ? fsck_scan(k, FSCK_INODES, 0, take_inodes, NULL) : 0;
    if (r == 0)
        r = read_stamps(k, &s);
    if (r == 0 && (k->pass.whole || s.count))
        r = fsck_scan(k, FSCK_NAMES, 0, take_names, &s);
    for (size_t i = 0; r == 0 && i < s.count; i++) {
        r = check_suspect(k, &s.list[i]);
        r = r < 0 ? r : find_loop(k, &s, i);
    }
    for (enum fsck_range range = FSCK_EXTENTS; r == 0 && k->pass.whole && range < FSCK_RANGES; range++) {
        r = fsck_scan(k, range, 0, take_damage, NULL);
    }
    return r;
}
