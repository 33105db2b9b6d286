/* SPDX-License-Identifier: Apache-2.0 */
/* cv completion: scripts for shells, from the command table. */
#include <errno.h>
#include <string.h>

#include "cli/cli.h"

static const char global_words[] =
    "--config --set --cluster --dir --output --json --no-color --timeout --verbose --help";

/* The options in a list such as "--newer TIME, --older TIME", each with prefix for its dashes. It ends with its line, or at two blanks. */
static int listed_options(const char *list, const char *prefix, struct buf *out)
{
    for (const char *p = list; *p && *p != '\n' && strncmp(p, "  ", 2) != 0; p++) {
        bool begins = strncmp(p, "--", 2) == 0 && (p == list || p[-1] == ' ');
        if (begins && buf_printf(out, " %s%.*s", prefix, (int)strcspn(p + 2, " ,\n"), p + 2) < 0)
            return -ENOMEM;
    }
    return 0;
}

/* The options that lines of help describe: they begin a line, after "  -x, " or as many blanks. Sentences may name those of other commands. */
static int long_options(const char *help, const char *prefix, struct buf *out)
{
    enum { COLUMN = 6 };
    int r = 0;
    for (const char *line = help, *end; r == 0 && (end = strchr(line, '\n')); line = end + 1)
        if (end - line > COLUMN && strncmp(line + COLUMN, "--", 2) == 0 &&
            (strspn(line, " ") == COLUMN || strncmp(line, "  -", 3) == 0))
            r = listed_options(line + COLUMN, prefix, out);
    return r;
}

static size_t first_word(const struct cli_command *c)
{
    return strcspn(c->name, " ");
}

static bool seen_before(const struct cli_command *c)
{
    for (const struct cli_command *before = cli_commands; before < c; before++)
        if (first_word(before) == first_word(c) && memcmp(before->name, c->name, first_word(c)) == 0)
            return true;
    return false;
}

static int first_words(struct buf *out)
{
    for_each_command(c) if (!seen_before(c) &&
                            buf_printf(out, " %.*s", (int)first_word(c), c->name) < 0) return -ENOMEM;
    return 0;
}

static int second_words(const struct cli_command *family, struct buf *out)
{
    size_t n = first_word(family);
    for_each_command(c)
    {
        bool ours = first_word(c) == n && memcmp(c->name, family->name, n) == 0 && c->name[n];
        if (ours && buf_printf(out, " %s", c->name + n + 1) < 0)
            return -ENOMEM;
    }
    return 0;
}

/* The branches of a family: each of its commands of two words, then its first word alone, which may be a command too. */
static int bash_family(const struct cli_command *family, struct buf *out)
{
    size_t n = first_word(family);
    const char *options = "";
    int r = 0;
    for_each_command(c)
    {
        if (first_word(c) != n || memcmp(c->name, family->name, n) != 0)
            continue;
        if (!c->name[n]) {
            options = c->options;
            continue;
        }
        r = r < 0 ? r : buf_printf(out, "    '%s') words+='", c->name);
        r = r < 0 ? r : long_options(c->options, "--", out);
        r = r < 0 ? r : buf_printf(out, "' ;;\n");
    }
    r = r < 0 ? r : buf_printf(out, "    '%.*s '*) words+='", (int)n, family->name);
    r = r < 0 ? r : long_options(options, "--", out);
    r = r < 0 ? r : buf_printf(out, "'; [ -n \"${typed[1]}\" ] || words+='");
    r = r < 0 ? r : second_words(family, out);
    return r < 0 ? r : buf_printf(out, "' ;;\n");
}

/* bash: the first two words that are no options decide; then options of the command, local files, or names after ":/" asked of
 * the cluster. zsh takes the same script through bashcompinit. bash makes words of their own of '=' and ':'. */
static int bash(struct buf *out)
{
    int r =
        buf_printf(out,
                   "# Completion of cv, made by: cv completion bash\n"
                   "_cv() {\n"
                   "    local cur=${COMP_WORDS[COMP_CWORD]} i value= words='%s'\n"
                   "    local -a typed=()\n"
                   "    if declare -F _get_comp_words_by_ref >/dev/null; then\n"
                   "        local words_ cword_\n"
                   "        _get_comp_words_by_ref -n : cur\n"
                   "    fi\n"
                   "    for ((i = 1; i < COMP_CWORD; i++)); do\n"
                   "        case ${COMP_WORDS[i]} in\n"
                   "        -c | -o | --config | --set | --cluster | --dir | --output | --timeout | [=:]) value=1 ;;\n"
                   "        -*) ;;\n"
                   "        *) [ -n \"$value\" ] || typed+=(\"${COMP_WORDS[i]}\"); value= ;;\n"
                   "        esac\n"
                   "    done\n"
                   "    case \"$value${typed[0]} ${typed[1]}\" in\n"
                   "    ' ') words+='",
                   global_words);
    r = r < 0 ? r : first_words(out);
    r = r < 0 ? r : buf_printf(out, "' ;;\n");
    for_each_command(c)
    {
        r = r < 0 || seen_before(c) ? r : bash_family(c, out);
    }
    return r < 0 ? r
                 : buf_printf(
                       out,
                       "    esac\n"
                       "    case $cur in\n"
                       "    :/*)\n"
                       "        local dir=${cur%%/*}/ name IFS=$'\\n'\n"
                       "        COMPREPLY=()\n"
                       "        while read -r name; do\n"
                       "            [[ $dir$name == \"$cur\"* ]] && COMPREPLY+=(\"$dir$name\")\n"
                       "        done < <(timeout 2 cv fs ls \"$dir\" --json 2>/dev/null |\n"
                       "            sed -n 's/.*\"name\": *\"\\([^\"]*\\)\".*/\\1/p')\n"
                       "        declare -F __ltrim_colon_completions >/dev/null && __ltrim_colon_completions \"$cur\"\n"
                       "        compopt -o nospace ;;\n"
                       "    -*) mapfile -t COMPREPLY < <(compgen -W \"$(printf '%%s\\n' $words | grep -- ^-)\" -- "
                       "\"$cur\") ;;\n"
                       "    *)\n"
                       "        mapfile -t COMPREPLY < <(compgen -W \"$(printf '%%s\\n' $words | grep -v -- ^-)\" -- "
                       "\"$cur\")\n"
                       "        [ ${#COMPREPLY[@]} -gt 0 ] || compopt -o default ;;\n"
                       "    esac\n"
                       "}\n"
                       "complete -F _cv cv\n");
}

static int zsh(struct buf *out)
{
    int r = buf_printf(out, "#compdef cv\nautoload -Uz +X bashcompinit && bashcompinit\n");
    return r < 0 ? r : bash(out);
}

static int fish_command(const struct cli_command *c, struct buf *out)
{
    int n = (int)first_word(c), r = 0;
    const char *last = c->name[n] ? c->name + n + 1 : c->name;
    if (c->name[n] && !seen_before(c))
        r = buf_printf(out, "complete -c cv -n __fish_use_subcommand -f -a %.*s\n", n, c->name);
    if (r == 0 && c->name[n])
        r = buf_printf(out, "complete -c cv -n '__fish_seen_subcommand_from %.*s' -a %s -d \"%s\"\n", n, c->name, last,
                       c->summary);
    else if (r == 0)
        r = buf_printf(out, "complete -c cv -n __fish_use_subcommand -f -a %s -d \"%s\"\n", c->name, c->summary);
    r = r < 0 ? r
              : buf_printf(out,
                           "complete -c cv -n '__fish_seen_subcommand_from %.*s; and __fish_seen_subcommand_from %s'",
                           n, c->name, last);
    r = r < 0 ? r : long_options(c->options, "-l ", out);
    r = r < 0 ? r : listed_options(global_words, "-l ", out);
    return r < 0 ? r : buf_printf(out, "\n");
}

static int fish(struct buf *out)
{
    int r = buf_printf(out, "# Completion of cv, made by: cv completion fish\n");
    for_each_command(c)
    {
        r = r < 0 ? r : fish_command(c, out);
    }
    return r;
}

int cmd_completion(struct cli *cli, int argc, char **argv)
{
    if (cli_option(cli, argc, argv, "", NULL) != -1)
        return cli_option_status();
    static const struct {
        const char *name;
        int (*write)(struct buf *out);
    } shells[] = {{"bash", bash}, {"zsh", zsh}, {"fish", fish}};
    if (!argv[optind] || argv[optind + 1])
        return cli_usage(cli, "name one shell: bash, zsh or fish");
    for (size_t i = 0; i < array_size(shells); i++) {
        if (strcmp(argv[optind], shells[i].name) != 0)
            continue;
        struct buf b cleanup(buf_fini) = {0};
        int r = shells[i].write(&b);
        return r < 0 ? cli_fail(cli, r, NULL, "completion") : cli_write(cli, &b);
    }
    return cli_usage(cli, "no completions for '%s': bash, zsh or fish", argv[optind]);
}
