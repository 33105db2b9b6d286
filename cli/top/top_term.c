/* SPDX-License-Identifier: Apache-2.0 */
/* Drives the terminal of cv top through curses, and restores it on exit (top_term.h). */
#include "cli/top/top_term.h"

#define NCURSES_WIDECHAR 1
#include <curses.h>
#include <errno.h>
#include <signal.h>
#include <termios.h>

#include "base/cleanup.h"
#include "base/clock.h"

#define ESCAPE_MS   50 /* the rest of a key's escape sequence follows its Escape within this time */
#define STACK_BYTES 65536
#define CONTROL_L   12

static SCREEN *screen;
static bool coloured;
static sigset_t mask_before;
static volatile sig_atomic_t quitting, active;
/* The state that a signal handler needs to restore the terminal, since it must not call curses. */
static struct termios modes_before;
static char undo[256];
static struct sigaction handlers_before[NSIG];

static void on_quit(int signal_number)
{
    quitting = 1;
}

static void on_fatal(int signal_number)
{
    if (active) {
        active = 0;
        ssize_t written = write(STDOUT_FILENO, undo, strlen(undo));
        (void)written;
        tcsetattr(STDIN_FILENO, TCSANOW, &modes_before);
    }
    sigaction(signal_number, &handlers_before[signal_number], NULL);
    raise(signal_number);
}

static const char *capability(const char *name)
{
    const char *s = tigetstr(name);
    return s && (intptr_t)s != -1 ? s : "";
}

static void prepare_undo(void)
{
    static const char *const names[] = {"sgr0", "cnorm", "rmkx", "rmcup"};
    for (size_t i = 0, n = 0; i < array_size(names) && n < sizeof(undo); i++) {
        const char *s = capability(names[i]), *delay = strstr(s, "$<");
        n += (size_t)snprintf(undo + n, sizeof(undo) - n, "%.*s", (int)(delay ? (size_t)(delay - s) : strlen(s)), s);
    }
}

static bool kills(int s)
{
    return s != SIGCHLD && s != SIGCONT && s != SIGTSTP && s != SIGTTIN && s != SIGTTOU && s != SIGURG && s != SIGWINCH;
}

static void catch_signals(void)
{
    static char stack[STACK_BYTES]; /* a separate stack lets the handler run after a stack overflow */
    sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof(stack)}, NULL);
    for (int s = 1; s < NSIG; s++) {
        bool polite = s == SIGINT || s == SIGTERM;
        const struct sigaction a = {.sa_handler = polite ? on_quit : on_fatal, .sa_flags = SA_ONSTACK};
        if (kills(s) && sigaction(s, NULL, &handlers_before[s]) == 0 && handlers_before[s].sa_handler != SIG_IGN)
            sigaction(s, &a, NULL);
    }
    /* These signals are blocked outside term_wait(), so none slips in just before the wait. */
    sigset_t held;
    sigemptyset(&held);
    sigaddset(&held, SIGINT);
    sigaddset(&held, SIGTERM);
    sigaddset(&held, SIGWINCH);
    pthread_sigmask(SIG_BLOCK, &held, &mask_before);
}

int term_start(bool colour)
{
    if (!isatty(STDOUT_FILENO) || tcgetattr(STDIN_FILENO, &modes_before) < 0)
        return -ENOTTY;
    unsetenv("LINES"); /* curses would keep using LINES and COLUMNS after a resize */
    unsetenv("COLUMNS");
    setenv("TERMINFO_DIRS", ":/etc/terminfo:/lib/terminfo", 0); /* the curses of the portable archive lacks Debian's */
    if (!(screen = newterm(NULL, stdout, stdin)))
        return -ENOTTY;
    if (!*capability("cup")) {
        endwin();
        return -ENOTTY;
    }
    prepare_undo();
    active = 1;
    catch_signals();
    atexit(term_stop);
    cbreak();
    noecho();
    nonl();
    keypad(stdscr, true);
    nodelay(stdscr, true);
    leaveok(stdscr, true);
    typeahead(-1);
    set_escdelay(ESCAPE_MS);
    curs_set(0);
    coloured = colour && has_colors() && start_color() == OK;
    short background = coloured && use_default_colors() == OK ? -1 : COLOR_BLACK;
    for (short i = STYLE_RED; coloured && i <= STYLE_CYAN; i++)
        init_pair(i, i, background);
    return 0;
}

void term_stop(void)
{
    if (!active)
        return;
    endwin();
    active = 0;
    pthread_sigmask(SIG_SETMASK, &mask_before, NULL);
}

void term_size(int *ret_width, int *ret_height)
{
    *ret_width = COLS;
    *ret_height = LINES;
}

static attr_t attributes_of(unsigned style)
{
    return (style & STYLE_BOLD ? A_BOLD : 0) | (style & STYLE_DIM ? A_DIM : 0) |
           (style & STYLE_REVERSE ? A_REVERSE : 0);
}

void term_show(const struct canvas *c)
{
    cchar_t *line cleanup(freep) = calloc((size_t)c->width + 1, sizeof(*line));
    const struct spot *s = c->spots;
    for (int y = 0; line && y < c->height; y++) {
        int n = 0;
        for (int x = 0; x < c->width; x++, s++)
            if (s->character)
                setcchar(&line[n++], (wchar_t[]){s->character, 0}, attributes_of(s->style),
                         (short)(coloured ? s->style & STYLE_COLOUR_MASK : 0), NULL);
        mvadd_wchnstr(y, 0, line, n);
    }
    refresh();
}

bool term_wait(struct pollfd *fds, unsigned n, int64_t timeout_ms)
{
    const struct timespec wait = ns_to_timespec((uint64_t)timeout_ms * NS_PER_MS);
    fds[0] = (struct pollfd){STDIN_FILENO, POLLIN};
    (void)ppoll(fds, n, timeout_ms < 0 ? NULL : &wait, &mask_before);
    return !quitting && !(fds[0].revents & (POLLHUP | POLLERR | POLLNVAL));
}

int term_key(void)
{
    static const int keys[][2] = {
        {KEY_UP, TERM_UP},         {KEY_DOWN, TERM_DOWN},       {KEY_LEFT, TERM_LEFT}, {KEY_RIGHT, TERM_RIGHT},
        {KEY_PPAGE, TERM_PAGE_UP}, {KEY_NPAGE, TERM_PAGE_DOWN}, {KEY_HOME, TERM_HOME}, {KEY_END, TERM_END},
        {KEY_BTAB, TERM_LEFT},     {KEY_ENTER, TERM_ENTER},     {'\r', TERM_ENTER},    {'\n', TERM_ENTER},
        {'\t', TERM_RIGHT},        {KEY_BACKSPACE, TERM_ERASE}, {'\b', TERM_ERASE},    {'\177', TERM_ERASE},
    };
    for (int key; (key = getch()) != ERR;) {
        for (size_t i = 0; i < array_size(keys); i++)
            if (key == keys[i][0])
                return keys[i][1];
        if (key >= KEY_F(1) && key <= KEY_F(12))
            return TERM_F(key - KEY_F0);
        if (key == CONTROL_L || key == KEY_RESIZE)
            clearok(curscr, true);
        else if (key < TERM_UP)
            return key;
    }
    return TERM_NONE;
}
