#!/bin/sh
# Install what packaging/files.list names. Usage: install.sh BUILD_DIR, with PREFIX, LIBDIR, SYSCONFDIR, DESTDIR set.
# "install.sh --list PACKAGE" prints the destinations of one package instead.
set -eu
here=$(dirname "$0")
place() {
    echo "$1" | sed -e "s|@bin@|$PREFIX/bin|" -e "s|@sbin@|$PREFIX/sbin|" -e "s|@lib@|$PREFIX/$LIBDIR|" -e "s|@include@|$PREFIX/include|" \
        -e "s|@share@|$PREFIX/share|" -e "s|@etc@|$SYSCONFDIR|" -e "s|@usrlib@|$PREFIX/lib|"
}
rows() {
    grep -vE '^(#|$)' "$here/files.list" | (
        cd "$here/.."
        while read -r package mode from to; do
            case $to in
            */) for file in $from; do echo "$package $mode $file $to${file##*/}"; done ;;
            *) echo "$package $mode $from $to" ;;
            esac
        done
    )
}

if [ "$1" = --list ]; then
    rows | while read -r package mode from to; do
        [ "$package" != "$2" ] || place "$to"
    done
    exit 0
fi
build=$1
manual=$(rows | awk '$4 ~ "^@share@/doc/" { print $3 }')
rows | while read -r package mode from to; do
    where=$to
    to=$DESTDIR$(place "$to")
    if [ "$mode" = link ]; then
        mkdir -p "$(dirname "$to")"
        ln -sf "$from" "$to"
        continue
    fi
    case $from in
    ./*) ;;
    *) from=$build/$from ;;
    esac
    case $where in
    @etc@/*) # it is the administrator's once it is there
        if [ -e "$to" ] && ! cmp -s "$from" "$to"; then
            echo "$to is kept; the new one: $to.new"
            to=$to.new
        fi
        install -D -m "$mode" "$from" "$to" ;;
    @share@/doc/*.md)
        mkdir -p "$(dirname "$to")"
        # shellcheck disable=SC2086
        "$here/flatten-links" "$from" $manual > "$to"
        chmod "$mode" "$to" ;;
    */systemd/*)
        mkdir -p "$(dirname "$to")"
        sed -e "s|/usr/bin/cv|$PREFIX/bin/cv|g" -e "s|/etc/curvine|$SYSCONFDIR/curvine|g" "$from" > "$to"
        chmod "$mode" "$to" ;;
    *) install -D -m "$mode" "$from" "$to" ;;
    esac
done
# Programs look for their configuration below the prefix, then in /etc.
if [ "$SYSCONFDIR" != /etc ] && [ "$SYSCONFDIR" != "$PREFIX/etc" ]; then
    mkdir -p "$DESTDIR$PREFIX/etc"
    ln -sfn "$SYSCONFDIR/curvine" "$DESTDIR$PREFIX/etc/curvine"
fi
