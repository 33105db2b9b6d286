/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the keys that the user presses in cv top. A key goes to an open prompt first, then to the open page, then to
 * the global bindings. */
#include <errno.h>
#include <fcntl.h>
#include <time.h>

#include "base/error.h"
#include "cli/top/dash.h"
#include "cli/top/dash_term.h"

#define MINUTE_MS 60000ull
#define FAR       (1 << 24) /* scrolling by this many lines reaches either end */
#define CONTROL_U 21

/* ---- pages and actions ------------------------------------------------------------------------------------------ */

static void open_page(struct dash *d, enum dash_page page)
{
    d->page_before = d->page;
    d->page = page;
    d->scroll = 0;
}

static void go_back(struct dash *d)
{
    dash_child_fini(&d->action);
    d->page = d->page == PAGE_DETAIL ? PAGE_TABLE : d->page_before;
    d->scroll = 0;
    dash_refresh(d);
}

static void open_prompt(struct dash *d, enum dash_prompt prompt, const char *text)
{
    d->prompt = prompt;
    snprintf(d->typed, sizeof(d->typed), "%s", text);
}

static void run_action(struct dash *d)
{
    int r = dash_child_start(&d->action, true);
    if (r < 0) {
        go_back(d);
        dash_notice(d, "cannot run cv: %s", cv_error_text(r));
    }
}

/* Selects an action for a row. Its command is built now, so the confirmed command runs even if the rows move before
 * the confirmation. */
static void choose_action(struct dash *d, const struct dash_action *a, struct row row)
{
    if (!a)
        return dash_notice(d, "this row has no such action");
    if (!d->live)
        return dash_notice(d, "a replay runs no commands");
    if (a->changes && !d->writable)
        return dash_notice(d, "this action changes the cluster: start cv top with --rw");
    (void)dash_command(d->cli, a->command, row, &d->action.words);
    open_page(d, PAGE_OUTPUT);
    if (a->changes)
        open_prompt(d, PROMPT_CONFIRM, "");
    else
        run_action(d);
}

static void show_why(struct dash *d, struct row row)
{
    const struct dash_action *a = dash_view_action(d->table->view, row, 0);
    if (a && strncmp(a->command, "why ", 4) == 0)
        choose_action(d, a, row);
    else
        dash_notice(d, "cv why needs a path: choose a mount, a bucket or a hot path");
}

/* ---- prompts ---------------------------------------------------------------------------------------------------- */

static void search(struct dash *d, uint32_t from)
{
    struct dash_table *t = d->table;
    for (uint32_t i = 0; i < t->count; i++)
        if (dash_row_matches(t->lines[(from + i) % t->count].row, d->search))
            return dash_table_select(t, (from + i) % t->count);
    dash_notice(d, "no match");
}

static void edit(char text[DASH_TYPED_BYTES], int key)
{
    size_t n = strlen(text);
    if (key == TERM_ESCAPE || key == CONTROL_U)
        n = 0;
    else if (key >= ' ' && key < TERM_UP && n + 1 < DASH_TYPED_BYTES)
        text[n++] = (char)key;
    else if (key == TERM_ERASE)
        while (n && (text[--n] & 0xc0) == 0x80) /* delete all bytes of the last UTF-8 character */
            continue;
    text[n] = '\0';
}

static void prompt_key(struct dash *d, int key)
{
    bool ends = key == TERM_ENTER || key == TERM_ESCAPE;
    edit(d->typed, key);
    if (d->prompt == PROMPT_FILTER) {
        memcpy(d->table->filter, d->typed, sizeof(d->typed));
        dash_refresh(d);
    } else if (d->prompt == PROMPT_SEARCH) {
        memcpy(d->search, d->typed, sizeof(d->typed));
        search(d, d->table->cursor + (key == TERM_F(3) || key == TERM_DOWN));
    } else if (ends && strcmp(d->typed, "yes") == 0) {
        run_action(d);
    } else if (ends) {
        go_back(d);
        dash_notice(d, "nothing was changed");
    }
    if (ends)
        d->prompt = PROMPT_NONE;
}

/* ---- time ------------------------------------------------------------------------------------------------------- */

static void step_to(struct dash *d, int64_t index)
{
    d->frozen = true;
    if (index < 0 || index >= d->history.count)
        dash_notice(d, "this is the %s frame; Space continues", index < 0 ? "oldest" : "newest");
    else
        (void)dash_show(d, (uint32_t)index);
}

static void toggle_freeze(struct dash *d, uint32_t shown)
{
    d->frozen = !d->frozen;
    if (!d->frozen && d->live)
        (void)dash_show(d, d->history.count - 1);
    else if (!d->frozen && shown + 1 == d->history.count)
        (void)dash_show(d, 0);
}

static void change_interval(struct dash *d, bool longer)
{
    static const uint32_t steps[] = {20, 50, 100, DASH_INTERVAL_MIN_MS, 500, 1000, 2000, 5000, DASH_INTERVAL_MAX_MS};
    size_t i = longer ? 0 : array_size(steps) - 1;
    while (longer && i + 1 < array_size(steps) && steps[i] <= d->interval_ms)
        i++;
    while (!longer && i > 0 && steps[i] >= d->interval_ms)
        i--;
    d->interval_ms = d->live ? max(steps[i], (uint32_t)DASH_INTERVAL_MIN_MS) : steps[i];
    if (d->live)
        dash_feed_set_interval(d->live->feed, d->interval_ms);
    else
        dash_notice(d, "speed x%g", 1000.0 / d->interval_ms);
}

/* ---- files ------------------------------------------------------------------------------------------------------ */

static struct words file_name(const char *ending)
{
    struct words name;
    time_t now = time(NULL);
    struct tm tm;
    size_t n = strftime(name.s, sizeof(name.s), "cv-top-%Y%m%d-%H%M%S", localtime_r(&now, &tm));
    snprintf(name.s + n, sizeof(name.s) - n, "%s", ending);
    return name;
}

static void toggle_recording(struct dash *d)
{
    const struct words name = file_name(".cvtop");
    if (!d->live)
        return dash_notice(d, "this is a recording already");
    if (d->record_fd >= 0) {
        close(take_fd(d->record_fd));
        return dash_notice(d, "the recording has ended: cv top --replay FILE plays it");
    }
    int r = dash_history_record(&d->history, name.s);
    if (r < 0)
        return dash_notice(d, "cannot write %s: %s", name.s, cv_error_text(r));
    d->record_fd = r;
    dash_notice(d, "recording to %s; r ends it", name.s);
}

static int write_json(struct dash *d, const char *path)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    FILE *file = fdopen(fd, "w");
    int r = file ? dash_json_print(dash_json(d, true), OUT_AS_JSON, file) : -ENOMEM;
    if ((file ? fclose(file) : close(fd)) != 0)
        r = -errno;
    if (r < 0)
        unlink(path);
    return r;
}

static void dump(struct dash *d)
{
    const struct words name = file_name(".json");
    int r = write_json(d, name.s);
    if (r < 0)
        dash_notice(d, "cannot write %s: %s", name.s, cv_error_text(r));
    else
        dash_notice(d, "wrote %s", name.s);
}

/* ---- keys: each function returns whether it handled the key ------------------------------------------------------ */

static bool move_key(struct dash *d, int key)
{
    int by;
    switch (key) {
    case 'k':
    case TERM_UP: by = -1; break;
    case 'j':
    case TERM_DOWN: by = 1; break;
    case TERM_PAGE_UP: by = -d->page_lines; break;
    case TERM_PAGE_DOWN: by = d->page_lines; break;
    case 'g':
    case TERM_HOME: by = -FAR; break;
    case 'G':
    case TERM_END: by = FAR; break;
    default: return false;
    }
    if (d->page == PAGE_TABLE)
        dash_table_select(d->table, (int64_t)d->table->cursor + by);
    else
        d->scroll = max(min(d->scroll + by, FAR), 0);
    return true;
}

static void move_sort(struct dash_table *t, int by)
{
    int count = 1, at = 0;
    for (; t->columns[count].field; count++)
        if (t->columns[count].field == t->sort)
            at = count;
    t->sort = t->columns[(at + by + count) % count].field;
    t->sorted_by_user = true;
    t->reversed = false;
    memset(t->widest, 0, sizeof(t->widest));
}

static bool table_key(struct dash *d, int key)
{
    struct dash_table *t = d->table;
    switch (key) {
    case '1' ... '0' + VIEWS: d->table = &d->tables[key - '1']; break;
    case 'e': d->table = &d->tables[VIEW_EVENTS]; break;
    case TERM_RIGHT: d->table = &d->tables[(t - d->tables + 1) % VIEWS]; break;
    case TERM_LEFT: d->table = &d->tables[(t - d->tables + VIEWS - 1) % VIEWS]; break;
    case '<': move_sort(t, -1); break;
    case TERM_F(6):
    case '>': move_sort(t, 1); break;
    case 'I':
    case 'i': t->reversed = !t->reversed; break;
    case TERM_F(3):
    case '/': open_prompt(d, PROMPT_SEARCH, ""); break;
    case 'n': search(d, t->cursor + 1); break;
    case TERM_F(4):
    case '\\': open_prompt(d, PROMPT_FILTER, t->filter); break;
    case TERM_ESCAPE:
        t->filter[0] = '\0';
        t->selected = 0;
        break;
    case TERM_ENTER: dash_open_detail(d); break;
    case 'w':
        if (t->count)
            show_why(d, t->lines[t->cursor].row);
        break;
    case 'q': d->quit = true; break;
    default: return false;
    }
    dash_refresh(d);
    return true;
}

static bool page_key(struct dash *d, int key)
{
    struct row row;
    bool has_row = d->page == PAGE_DETAIL && dash_detail_row(d, &row);
    if (key == TERM_ESCAPE || key == 'q' || (!d->action.pid && (key == TERM_LEFT || key == TERM_ENTER)))
        go_back(d);
    else if (has_row && key >= '1' && key <= '9')
        choose_action(d, dash_view_action(d->table->view, row, key - '1'), row);
    else if (has_row && key == 'w')
        show_why(d, row);
    else
        return false;
    return true;
}

static void common_key(struct dash *d, int key)
{
    const struct dash_history *h = &d->history;
    uint32_t shown = dash_history_find(h, d->frame_ms);
    switch (key) {
    case ' ': return toggle_freeze(d, shown);
    case '[': return step_to(d, (int64_t)shown - 1);
    case ']': return step_to(d, shown + 1);
    case '{': return step_to(d, dash_history_find(h, d->frame_ms - min(d->frame_ms, (uint64_t)MINUTE_MS)));
    case '}': return step_to(d, max(dash_history_find(h, d->frame_ms + MINUTE_MS), shown + 1));
    case '+': return change_interval(d, d->live != NULL);
    case '-': return change_interval(d, d->live == NULL);
    case 'r': return toggle_recording(d);
    case 'd': return dump(d);
    case TERM_F(10): d->quit = true; break;
    case TERM_F(1):
    case 'h':
    case '?':
        if (d->page == PAGE_TABLE || d->page == PAGE_DETAIL)
            open_page(d, PAGE_HELP);
        break;
    default: break;
    }
}

void dash_key(struct dash *d, int key)
{
    d->notice[0] = '\0';
    if (d->prompt)
        prompt_key(d, key);
    else if (!move_key(d, key) && !(d->page == PAGE_TABLE ? table_key(d, key) : page_key(d, key)))
        common_key(d, key);
}
