#!/bin/sh
# Install what packaging/deps.list names, with apt or dnf. Usage: deps.sh build|check|all|java|gateway|tables|suites|bench|lab|lab-all|kubernetes|kernels|launch|release
# "build" leaves out what only tests and checks need; "lab" is what booting hosts takes besides, "lab-all" all of "make lab". Does nothing (and needs no root) when all is there.
set -eu
list=$(dirname "$0")/deps.list
case "${1:-all}" in
build) kinds='lib|tool' ;;
check) kinds='lib|tool|test' ;;
all) kinds='lib|tool|test|more|sign' ;;
java) kinds='java' ;;
gateway) kinds='java|gateway' ;;
tables) kinds='tables' ;;
suites) kinds='java|suites' ;;
bench) kinds='java|bench' ;;
lab) kinds='lab' ;;
lab-all) kinds='lab|pack|sign' ;;
kubernetes) kinds='lab|kube|image' ;;
release) kinds='lib|tool|lab|sign|image|wheel' ;;
kernels) kinds='guest' ;;
launch) kinds='launch' ;;
*) echo "usage: $0 build|check|all|java|gateway|tables|suites|bench|lab|lab-all|kubernetes|kernels|launch|release" >&2; exit 2 ;;
esac

if command -v apt-get >/dev/null 2>&1; then column=2
elif command -v dnf >/dev/null 2>&1; then column=3
else
    echo "deps.sh: neither apt-get nor dnf found: install the packages named in $list by hand" >&2
    exit 1
fi
want=$(awk -v k="^($kinds)\$" -v c=$column '$1 ~ k && $c != "" && $c != "-" { print $c }' "$list" | sort -u)

missing=
for p in $want; do
    if [ $column = 2 ]; then
        dpkg-query -W -f='${Status}' "$p" 2>/dev/null | grep -q 'ok installed' || missing="$missing $p"
    else
        rpm -q --whatprovides "$p" >/dev/null 2>&1 || missing="$missing $p"
    fi
done
if [ -z "$missing" ]; then
    exit 0
fi

as_root=
if [ "$(id -u)" != 0 ]; then
    command -v sudo >/dev/null 2>&1 || { echo "deps.sh: run as root, or install:$missing" >&2; exit 1; }
    as_root=sudo
fi
echo "installing:$missing"
if [ $column = 2 ]; then
    # shellcheck disable=SC2086
    # A fresh machine often installs its own updates meanwhile. Only "install" can wait for their lock.
    for _ in $(seq 60); do
        said=$(LC_ALL=C $as_root apt-get update -qq 2>&1) && break
        echo "$said" >&2
        case $said in *"Could not get lock"*) sleep 5 ;; *) exit 1 ;; esac
    done
    $as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq -o Dpkg::Use-Pty=0 -o DPkg::Lock::Timeout=600 --no-install-recommends $missing > /dev/null
else
    # shellcheck disable=SC2086
    $as_root dnf install -y -q $missing || {
        echo "deps.sh: RHEL and its like have some of these in CRB and EPEL. If these are not enabled:" >&2
        echo "  dnf install epel-release dnf-plugins-core && dnf config-manager --set-enabled crb    (Rocky, Alma, CentOS Stream)" >&2
        echo "  on RHEL: subscription-manager repos --enable codeready-builder-for-rhel-10-\$(arch)-rpms, and the rpm of EPEL" >&2
        exit 1
    }
fi
