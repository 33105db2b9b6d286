/* SPDX-License-Identifier: Apache-2.0 */
/* cv completion generates scripts for shells from the table of commands. */
#include <errno.h>
#include <string.h>

#include "cli/cli.h"

/* Appends each long option, with prefix in place of its dashes. */
static int long_options(const struct flag_row *table, const char *prefix, struct buf *out)
{
    for_each_row (row, table)
        if (row->name && row->help && buf_printf(out, " %s%s", prefix, row->name) < 0)
            return -ENOMEM;
    return 0;
}

/* Appends the global flags that take the next word, each with a separator after it. */
static int flags_with_values(const char *separator, struct buf *out)
{
    int r = 0;
    for_each_row (row, cli_global_flags) {
        if (r == 0 && row->value && *row->letters)
            r = buf_printf(out, "-%c%s", *row->letters, separator);
        if (r == 0 && row->value)
            r = buf_printf(out, "--%s%s", row->name, separator);
    }
    return r;
}

static size_t first_word(const struct cli_command *c)
{
    return strcspn(c->name, " ");
}

static bool same_family(const struct cli_command *a, const struct cli_command *b)
{
    return first_word(a) == first_word(b) && memcmp(a->name, b->name, first_word(a)) == 0;
}

/* Returns the command whose name is just this one's first word, or NULL. */
static const struct cli_command *first_word_alone(const struct cli_command *family)
{
    for_each_command(c) if (same_family(c, family) && !c->name[first_word(c)]) return c;
    return NULL;
}

static bool seen_before(const struct cli_command *c)
{
    for (const struct cli_command *before = cli_commands; before < c; before++)
        if (same_family(before, c))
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
        if (same_family(c, family) && c->name[n] && buf_printf(out, " %s", c->name + n + 1) < 0)
            return -ENOMEM;
    }
    return 0;
}

/* ---- bash and zsh: the completions depend on the first two words that are not options ---- */

/* Writes the branches of a shell `case` for the commands that share a first word. Each two-word command gets one. The
 * last branch is for the first word alone, which may be a command too. */
static int case_family(const struct cli_command *family, struct buf *out)
{
    const struct cli_command *alone = first_word_alone(family);
    int r = 0;
    for_each_command(c)
    {
        if (!same_family(c, family) || c == alone)
            continue;
        r = r < 0 ? r : buf_printf(out, "    '%s') offers+='", c->name);
        r = r < 0 ? r : long_options(c->flags, "--", out);
        r = r < 0 ? r : buf_printf(out, "' ;;\n");
    }
    r = r < 0 ? r : buf_printf(out, "    '%.*s '*) offers+='", (int)first_word(family), family->name);
    r = r < 0 || !alone ? r : long_options(alone->flags, "--", out);
    r = r < 0 ? r : buf_printf(out, "'; [ -n \"$second\" ] || offers+='");
    r = r < 0 ? r : second_words(family, out);
    return r < 0 ? r : buf_printf(out, "' ;;\n");
}

/* Writes the shell code that bash and zsh share. That code computes the completions, `offers`, from `before`, the words
 * between cv and the cursor's word. bash passes '=' and ':' as separate words. */
static int find_offers(struct buf *out)
{
    int r = buf_printf(out, "    local word value= first= second= offers='");
    r = r < 0 ? r : long_options(cli_global_flags, "--", out);
    r = r < 0 ? r : buf_printf(out, "'\n    for word in \"${before[@]}\"; do\n        case $word in\n        ");
    r = r < 0 ? r : flags_with_values(" | ", out);
    static const char rest[] =
        "[=:]) value=1 ;;\n"
        "        -*) ;;\n"
        "        *)\n"
        "            [ -n \"$value$second\" ] || { second=${first:+$word}; first=${first:-$word}; }\n"
        "            value= ;;\n"
        "        esac\n"
        "    done\n"
        "    case \"$value$first $second\" in\n"
        "    ' ') offers+='";
    r = r < 0 ? r : buf_printf(out, "%s", rest);
    r = r < 0 ? r : first_words(out);
    r = r < 0 ? r : buf_printf(out, "' ;;\n");
    for_each_command(c)
    {
        r = r < 0 || seen_before(c) ? r : case_family(c, out);
    }
    return r < 0 ? r : buf_printf(out, "    esac\n");
}

static int script(const char *head, const char *tail, struct buf *out)
{
    int r = buf_printf(out, "%s", head);
    r = r < 0 ? r : find_offers(out);
    return r < 0 ? r : buf_printf(out, "%s", tail);
}

static int bash(struct buf *out)
{
    static const char head[] = "# Completion of cv, made by: cv completion bash\n"
                               "_cv() {\n"
                               "    local cur=${COMP_WORDS[COMP_CWORD]} before=(\"${COMP_WORDS[@]:1:COMP_CWORD-1}\")\n"
                               "    declare -F _get_comp_words_by_ref >/dev/null && _get_comp_words_by_ref -n : cur\n";
    static const char tail[] =
        "    case $cur in\n"
        "    :/*)\n"
        "        local dir=${cur%/*}/ name\n"
        "        COMPREPLY=()\n"
        "        while IFS= read -r name; do\n"
        "            printf -v name %q \"$name\"\n"
        "            [[ $dir$name == \"$cur\"* ]] && COMPREPLY+=(\"$dir$name\")\n"
        "        done < <(timeout 2 cv fs ls -1 \"${dir//\\\\/}\" 2>/dev/null)\n"
        "        declare -F __ltrim_colon_completions >/dev/null && __ltrim_colon_completions \"$cur\"\n"
        "        compopt -o nospace ;;\n"
        "    -*) mapfile -t COMPREPLY < <(compgen -W \"$(printf '%s\\n' $offers | grep -- ^-)\" -- \"$cur\") ;;\n"
        "    *)\n"
        "        mapfile -t COMPREPLY < <(compgen -W \"$(printf '%s\\n' $offers | grep -v -- ^-)\" -- \"$cur\")\n"
        "        [ ${#COMPREPLY[@]} -gt 0 ] || compopt -o default ;;\n"
        "    esac\n"
        "}\n"
        "complete -F _cv cv\n";
    return script(head, tail, out);
}

/* Writes the script for zsh. The file works as _cv in $fpath, where zsh runs it at the first Tab, and through
 * `source`. */
static int zsh(struct buf *out)
{
    static const char head[] = "#compdef cv\n"
                               "# Completion of cv, made by: cv completion zsh\n"
                               "_cv() {\n"
                               "    local -a before=(${words[2,CURRENT-1]})\n";
    static const char tail[] = "    case $PREFIX in\n"
                               "    :/*)\n"
                               "        local dir=${(Q)PREFIX%/*}/\n"
                               "        compset -P '*/'\n"
                               "        compadd -S '' -- ${(f)\"$(timeout 2 cv fs ls -1 $dir 2>/dev/null)\"} ;;\n"
                               "    -*) compadd -- ${(M)${=offers}:#-*} ;;\n"
                               "    *) compadd -- ${${=offers}:#-*} || _files ;;\n"
                               "    esac\n"
                               "}\n"
                               "if [ \"$funcstack[1]\" = _cv ]; then _cv \"$@\"; else compdef _cv cv; fi\n";
    return script(head, tail, out);
}

/* ---- fish: one rule for each completion, which also depends on the first two words ---- */

static int fish_word(const struct cli_command *c, struct buf *out)
{
    const int n = (int)first_word(c);
    const bool alone = first_word_alone(c);
    if (!c->name[n])
        return buf_printf(out, "complete -c cv -n \"__cv_after ' '\" -f -a %s -d \"%s\"\n", c->name, c->summary);
    int r =
        alone || seen_before(c) ? 0 : buf_printf(out, "complete -c cv -n \"__cv_after ' '\" -f -a %.*s\n", n, c->name);
    return r < 0 ? r
                 : buf_printf(out, "complete -c cv -n \"__cv_after '%.*s '\"%s -a %s -d \"%s\"\n", n, c->name,
                              alone ? "" : " -f", c->name + n + 1, c->summary);
}

static int fish_options(const struct cli_command *c, struct buf *out)
{
    const bool alone = !c->name[first_word(c)];
    int r = buf_printf(out, "complete -c cv -n \"__cv_after '%s%s'", c->name, alone ? " *" : "");
    for_each_command(other)
    {
        if (r == 0 && alone && other != c && same_family(other, c))
            r = buf_printf(out, " '%s'", other->name);
    }
    r = r < 0 ? r : buf_printf(out, "\" -l help");
    r = r < 0 ? r : long_options(c->flags, "-l ", out);
    return r < 0 ? r : buf_printf(out, "\n");
}

static int fish(struct buf *out)
{
    static const char head[] =
        "# Completion of cv, made by: cv completion fish\n"
        "function __cv_after --description 'the first two words match a pattern, and are none of the other arguments'\n"
        "    set -l value\n"
        "    set -l typed\n"
        "    for word in (commandline -opc)[2..-1]\n"
        "        if contains -- $word ";
    static const char rest[] =
        "\n"
        "            set value 1\n"
        "        else if not string match -q -- '-*' $word\n"
        "            set -q value[1]; or set -a typed $word\n"
        "            set value\n"
        "        end\n"
        "    end\n"
        "    set typed \"$value$typed[1] $typed[2]\"\n"
        "    string match -q -- $argv[1] $typed; and not contains -- $typed $argv[2..-1]\n"
        "end\n"
        "function __cv_paths\n"
        "    set -l dir (commandline -ct | string unescape | string replace -r '[^/]*$' '')\n"
        "    set -l dirs (timeout 2 cv fs find $dir --depth 1 --type d 2>/dev/null); or return\n"
        "    printf '%s\\n' $dirs[2..-1]/\n"
        "    timeout 2 cv fs find $dir --depth 1 --type fl 2>/dev/null\n"
        "end\n"
        "complete -c cv -n 'string match -q -- \":/*\" (commandline -ct)' -f -a '(__cv_paths)'\n";
    int r = buf_printf(out, "%s", head);
    r = r < 0 ? r : flags_with_values(" ", out);
    r = r < 0 ? r : buf_printf(out, "%scomplete -c cv", rest);
    r = r < 0 ? r : long_options(cli_global_flags, "-l ", out);
    r = r < 0 ? r : buf_printf(out, "\n");
    for_each_command(c)
    {
        r = r < 0 ? r : fish_word(c, out);
        r = r < 0 ? r : fish_options(c, out);
    }
    return r;
}

int cmd_completion(struct cli *cli, int argc, char **argv)
{
    static const struct {
        const char *name;
        int (*write)(struct buf *out);
    } shells[] = {{"bash", bash}, {"zsh", zsh}, {"fish", fish}};
    if (!argv[0] || argv[1])
        return cli_usage(cli, "name one shell: bash, zsh or fish");
    for (size_t i = 0; i < array_size(shells); i++) {
        if (strcmp(argv[0], shells[i].name) != 0)
            continue;
        struct buf b cleanup(buf_fini) = {};
        int r = shells[i].write(&b);
        return r < 0 ? cli_fail(cli, r, NULL, "completion") : cli_write(cli, &b);
    }
    return cli_usage(cli, "no completions for '%s': bash, zsh or fish", argv[0]);
}
