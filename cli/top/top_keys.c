/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the keys that the user presses in cv top. A key goes to an open prompt first, then to the open page, then to
 * the global bindings. */
#include <errno.h>
#include <fcntl.h>
#include <time.h>

#include "base/error.h"
#include "cli/top/top_ui.h"
#include "cli/top/top_term.h"

#define MINUTE_MS 60000ull
#define FAR       (1 << 24) /* scrolling by this many lines reaches either end */
#define CONTROL_U 21

/* ---- pages and actions ------------------------------------------------------------------------------------------ */

static void open_page(struct top_ui *ui, enum top_page page)
{
    ui->page_before = ui->page;
    ui->page = page;
    ui->scroll = 0;
}

static void go_back(struct top_ui *ui)
{
    top_child_fini(&ui->action);
    ui->page = ui->page == PAGE_DETAIL ? PAGE_TABLE : ui->page_before;
    ui->scroll = 0;
    top_refresh(ui);
}

static void open_prompt(struct top_ui *ui, enum top_prompt prompt, const char *text)
{
    ui->prompt = prompt;
    snprintf(ui->typed, sizeof(ui->typed), "%s", text);
}

static void run_action(struct top_ui *ui)
{
    int r = top_child_start(&ui->action, true);
    if (r < 0) {
        go_back(ui);
        top_notice(ui, "cannot run cv: %s", cv_error_text(r));
    }
}

/* Selects an action for a row. Its command is built now, so the confirmed command runs even if the rows move before
 * the confirmation. */
static void choose_action(struct top_ui *ui, const struct top_action *a, struct row row)
{
    if (!a)
        return top_notice(ui, "this row has no such action");
    if (!ui->live)
        return top_notice(ui, "a replay runs no commands");
    if (a->changes && !ui->writable)
        return top_notice(ui, "this action changes the cluster: start cv top with --rw");
    (void)top_command(ui->cli, a->command, row, &ui->action.words);
    open_page(ui, PAGE_OUTPUT);
    if (a->changes)
        open_prompt(ui, PROMPT_CONFIRM, "");
    else
        run_action(ui);
}

static void show_why(struct top_ui *ui, struct row row)
{
    const struct top_action *a = top_view_action(ui->table->view, row, 0);
    if (a && strncmp(a->command, "why ", 4) == 0)
        choose_action(ui, a, row);
    else
        top_notice(ui, "cv why needs a path: choose a mount, a bucket or a hot path");
}

/* ---- prompts ---------------------------------------------------------------------------------------------------- */

static void search(struct top_ui *ui, uint32_t from)
{
    struct top_table *t = ui->table;
    for (uint32_t i = 0; i < t->count; i++)
        if (top_row_matches(t->lines[(from + i) % t->count].row, ui->search))
            return top_table_select(t, (from + i) % t->count);
    top_notice(ui, "no match");
}

static void edit(char text[TOP_TYPED_BYTES], int key)
{
    size_t n = strlen(text);
    if (key == TERM_ESCAPE || key == CONTROL_U)
        n = 0;
    else if (key >= ' ' && key < TERM_UP && n + 1 < TOP_TYPED_BYTES)
        text[n++] = (char)key;
    else if (key == TERM_ERASE)
        while (n && (text[--n] & 0xc0) == 0x80) /* delete all bytes of the last UTF-8 character */
            continue;
    text[n] = '\0';
}

static void prompt_key(struct top_ui *ui, int key)
{
    bool ends = key == TERM_ENTER || key == TERM_ESCAPE;
    edit(ui->typed, key);
    if (ui->prompt == PROMPT_FILTER) {
        memcpy(ui->table->filter, ui->typed, sizeof(ui->typed));
        top_refresh(ui);
    } else if (ui->prompt == PROMPT_SEARCH) {
        memcpy(ui->search, ui->typed, sizeof(ui->typed));
        search(ui, ui->table->cursor + (key == TERM_F(3) || key == TERM_DOWN));
    } else if (ends && strcmp(ui->typed, "yes") == 0) {
        run_action(ui);
    } else if (ends) {
        go_back(ui);
        top_notice(ui, "nothing was changed");
    }
    if (ends)
        ui->prompt = PROMPT_NONE;
}

/* ---- time ------------------------------------------------------------------------------------------------------- */

static void step_to(struct top_ui *ui, int64_t index)
{
    ui->frozen = true;
    if (index < 0 || index >= ui->history.count)
        top_notice(ui, "this is the %s frame; Space continues", index < 0 ? "oldest" : "newest");
    else
        (void)top_show(ui, (uint32_t)index);
}

static void toggle_freeze(struct top_ui *ui, uint32_t shown)
{
    ui->frozen = !ui->frozen;
    if (!ui->frozen && ui->live)
        (void)top_show(ui, ui->history.count - 1);
    else if (!ui->frozen && shown + 1 == ui->history.count)
        (void)top_show(ui, 0);
}

static void change_interval(struct top_ui *ui, bool longer)
{
    static const uint32_t steps[] = {20, 50, 100, TOP_INTERVAL_MIN_MS, 500, 1000, 2000, 5000, TOP_INTERVAL_MAX_MS};
    size_t i = longer ? 0 : array_size(steps) - 1;
    while (longer && i + 1 < array_size(steps) && steps[i] <= ui->interval_ms)
        i++;
    while (!longer && i > 0 && steps[i] >= ui->interval_ms)
        i--;
    ui->interval_ms = ui->live ? max(steps[i], (uint32_t)TOP_INTERVAL_MIN_MS) : steps[i];
    if (ui->live)
        top_feed_set_interval(ui->live->feed, ui->interval_ms);
    else
        top_notice(ui, "speed x%g", 1000.0 / ui->interval_ms);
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

static void toggle_recording(struct top_ui *ui)
{
    const struct words name = file_name(".cvtop");
    if (!ui->live)
        return top_notice(ui, "this is a recording already");
    if (ui->record_fd >= 0) {
        close(take_fd(ui->record_fd));
        return top_notice(ui, "the recording has ended: cv top --replay FILE plays it");
    }
    int r = top_history_record(&ui->history, name.s);
    if (r < 0)
        return top_notice(ui, "cannot write %s: %s", name.s, cv_error_text(r));
    ui->record_fd = r;
    top_notice(ui, "recording to %s; r ends it", name.s);
}

static int write_json(struct top_ui *ui, const char *path)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    FILE *file = fdopen(fd, "w");
    int r = file ? top_json_print(top_json(ui, true), OUT_AS_JSON, file) : -ENOMEM;
    if ((file ? fclose(file) : close(fd)) != 0)
        r = -errno;
    if (r < 0)
        unlink(path);
    return r;
}

static void dump(struct top_ui *ui)
{
    const struct words name = file_name(".json");
    int r = write_json(ui, name.s);
    if (r < 0)
        top_notice(ui, "cannot write %s: %s", name.s, cv_error_text(r));
    else
        top_notice(ui, "wrote %s", name.s);
}

/* ---- keys: each function returns whether it handled the key ----------------------------------------------------- */

static bool move_key(struct top_ui *ui, int key)
{
    int by;
    switch (key) {
    case 'k':
    case TERM_UP: by = -1; break;
    case 'j':
    case TERM_DOWN: by = 1; break;
    case TERM_PAGE_UP: by = -ui->page_lines; break;
    case TERM_PAGE_DOWN: by = ui->page_lines; break;
    case 'g':
    case TERM_HOME: by = -FAR; break;
    case 'G':
    case TERM_END: by = FAR; break;
    default: return false;
    }
    if (ui->page == PAGE_TABLE)
        top_table_select(ui->table, (int64_t)ui->table->cursor + by);
    else
        ui->scroll = max(min(ui->scroll + by, FAR), 0);
    return true;
}

static void move_sort(struct top_table *t, int by)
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

static bool table_key(struct top_ui *ui, int key)
{
    struct top_table *t = ui->table;
    switch (key) {
    case '1' ... '0' + VIEWS: ui->table = &ui->tables[key - '1']; break;
    case 'e': ui->table = &ui->tables[VIEW_EVENTS]; break;
    case TERM_RIGHT: ui->table = &ui->tables[(t - ui->tables + 1) % VIEWS]; break;
    case TERM_LEFT: ui->table = &ui->tables[(t - ui->tables + VIEWS - 1) % VIEWS]; break;
    case '<': move_sort(t, -1); break;
    case TERM_F(6):
    case '>': move_sort(t, 1); break;
    case 'I':
    case 'i': t->reversed = !t->reversed; break;
    case TERM_F(3):
    case '/': open_prompt(ui, PROMPT_SEARCH, ""); break;
    case 'n': search(ui, t->cursor + 1); break;
    case TERM_F(4):
    case '\\': open_prompt(ui, PROMPT_FILTER, t->filter); break;
    case TERM_ESCAPE:
        t->filter[0] = '\0';
        t->selected = 0;
        break;
    case TERM_ENTER: top_open_detail(ui); break;
    case 'w':
        if (t->count)
            show_why(ui, t->lines[t->cursor].row);
        break;
    case 'q': ui->quit = true; break;
    default: return false;
    }
    top_refresh(ui);
    return true;
}

static bool page_key(struct top_ui *ui, int key)
{
    struct row row;
    bool has_row = ui->page == PAGE_DETAIL && top_detail_row(ui, &row);
    if (key == TERM_ESCAPE || key == 'q' || (!ui->action.pid && (key == TERM_LEFT || key == TERM_ENTER)))
        go_back(ui);
    else if (has_row && key >= '1' && key <= '9')
        choose_action(ui, top_view_action(ui->table->view, row, key - '1'), row);
    else if (has_row && key == 'w')
        show_why(ui, row);
    else
        return false;
    return true;
}

static void common_key(struct top_ui *ui, int key)
{
    const struct top_history *h = &ui->history;
    uint32_t shown = top_history_find(h, ui->frame_ms);
    switch (key) {
    case ' ': return toggle_freeze(ui, shown);
    case '[': return step_to(ui, (int64_t)shown - 1);
    case ']': return step_to(ui, shown + 1);
    case '{': return step_to(ui, top_history_find(h, ui->frame_ms - min(ui->frame_ms, (uint64_t)MINUTE_MS)));
    case '}': return step_to(ui, max(top_history_find(h, ui->frame_ms + MINUTE_MS), shown + 1));
    case '+': return change_interval(ui, ui->live != NULL);
    case '-': return change_interval(ui, ui->live == NULL);
    case 'r': return toggle_recording(ui);
    case 'd': return dump(ui);
    case TERM_F(10): ui->quit = true; break;
    case TERM_F(1):
    case 'h':
    case '?':
        if (ui->page == PAGE_TABLE || ui->page == PAGE_DETAIL)
            open_page(ui, PAGE_HELP);
        break;
    default: break;
    }
}

void top_key(struct top_ui *ui, int key)
{
    ui->notice[0] = '\0';
    if (ui->prompt)
        prompt_key(ui, key);
    else if (!move_key(ui, key) && !(ui->page == PAGE_TABLE ? table_key(ui, key) : page_key(ui, key)))
        common_key(ui, key);
}
