# What the tests of deb and rpm packages share.

# The hash and the name of each package: sums DIR deb|rpm
sums() { (cd "$1" && sha256sum -- *."$2"); }
# The files that files.list gives a package: listed PACKAGE LIBDIR
listed() { PREFIX=/usr LIBDIR=$2 SYSCONFDIR=/etc "$LAB_SOURCE/packaging/install.sh" --list "$1" | sort; }
