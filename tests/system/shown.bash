# Compares output with what the manual shows: `load shown`.
#
#   shown PART FILE      fail unless FILE has each line of output that the part shows. Numbers, hosts and blanks may differ, and ... stands for any text

without_figures() {
    sed -E "s|$PWD/mnt/|/mnt/|g; s/BUCKET/bucket/g; s/OLD/old/g; s/NEW/new/g; s/\\b($(uname -n)|node[0-9])\\b/127.0.0.1/g
            s/\\b[0-9a-f]{8,}\\b/0/g; s/[0-9][0-9.,]*( ?([KMGT]iB|B|[KMGTk]|[nuµm]?s|min|h|d)\\b)?/0/g; s/0 files/0 file/g
            s/ $(id -un) +$(id -gn) / root root /; s/ +/ /g; s/^ //; s/ $//; /^$/d"
}

shown() {
    local line lines
    lines=$("${BASH_SOURCE[0]%/*}/../support/manual-part" --output "$1") || { echo "the manual has no part $1"; return 1; }
    without_figures <"$2" >"$2.plain"
    while read -r line; do
        grep -qx -- "$line" "$2.plain" || { echo "the manual shows a line that no command has printed: $line"; return 1; }
    done < <(without_figures <<<"$lines" | sed 's/[][\\.*^$]/\\&/g; s/\(\\\.\)\{3\}/.*/g')
}
