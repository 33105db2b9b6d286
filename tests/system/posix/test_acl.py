"""Access control lists, as acl(5) has them. Here an ACL is text: "u::6 u:61001:4 g::0 m::4 o::0"."""
import os
import shutil
import struct
import subprocess

from kit import ADA, BOB, EVE, STAFF, case, fails, make, mode_of, outcome, read, root_case, same, skip, user

ACCESS, DEFAULT = "system.posix_acl_access", "system.posix_acl_default"
TAGS = dict(u=1, g=4, m=16, o=32)  # with an id: twice that


def packed(text):
    entries = (e.split(":") for e in text.split())
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", TAGS[t] << bool(i), int(r), int(i or -1)) for t, i, r in entries)


def set_acl(path, text, kind=ACCESS):
    os.setxattr(path, kind, packed(text))


def has_acl(path, text, kind=ACCESS):
    same(outcome(os.getxattr, path, kind), packed(text) if text else "ENODATA")
    same(kind in os.listxattr(path), bool(text))


@case
def mode_and_acl_follow_each_other():
    make("f")
    has_acl("f", None)
    set_acl("f", "u::7 u:5:7 g::4 m::6 o::1")
    same(mode_of("f"), 0o761)
    os.chmod("f", 0o610)
    has_acl("f", "u::6 u:5:7 g::4 m::1 o::0")
    os.removexattr("f", ACCESS)
    has_acl("f", None)
    same(mode_of("f"), 0o610)
    set_acl("f", "u::6 g::4 o::2")
    has_acl("f", None)
    same(mode_of("f"), 0o642)


@case
def wrong_lists_are_refused():
    make("f")
    for text in ("u::7 g::7", "u::7 u:5:7 g::7 o::7", "g::7 u::7 o::7", "u::8 g::7 o::7", "u::7 u::7 g::7 o::7"):
        fails("EINVAL", set_acl, "f", text)
    fails("EACCES", set_acl, "f", "u::7 g::7 o::7", DEFAULT)
    long = "u::7 " + " ".join(f"u:{i}:4" for i in range(1, 252)) + " g::0 m::7 o::0"
    set_acl("f", long)
    has_acl("f", long)


@root_case
def users_go_before_groups_and_the_mask_limits_both():
    def rights(*who):
        with user(*who):
            return [n for n, f in dict(r=os.O_RDONLY, w=os.O_WRONLY, rw=os.O_RDWR).items() if outcome(os.open, "f", f) != "EACCES"]
    make("f")
    set_acl("f", f"u::6 u:{ADA}:6 u:{EVE}:0 g::0 g:{BOB}:2 g:{STAFF}:4 m::6 o::4")
    same([rights(ADA), rights(BOB, STAFF), rights(EVE, STAFF), rights(7), rights(8, 0)], [["r", "w", "rw"], ["r", "w"], [], ["r"], []])
    os.chmod("f", 0o640)
    same([rights(ADA), rights(BOB, STAFF), rights(7)], [["r"], ["r"], []])


@root_case
def an_acl_opens_a_directory_and_only_its_owner_sets_it():
    os.mkdir("d", 0o700)
    set_acl("d", f"u::7 u:{ADA}:7 g::0 m::7 o::0")
    with user(ADA):
        make("d/f")
        same(os.listdir("d"), ["f"])
        fails("EPERM", set_acl, "d", "u::7 g::7 o::7")
        fails("EPERM", os.removexattr, "d", ACCESS)
    with user(BOB):
        fails("EACCES", read, "d/f")
    os.chown("d/f", ADA, STAFF)
    os.chmod("d/f", 0o2755)
    with user(ADA):
        set_acl("d/f", "u::7 g::5 o::0")
    same(mode_of("d/f"), 0o750)


@case
def a_default_acl_is_inherited_and_replaces_the_umask():
    default = "u::7 u:5:7 g::5 m::7 o::4"
    os.umask(0o077)
    make("before")
    set_acl(".", default, DEFAULT)
    os.makedirs("d/sub")
    make("d/sub/f", mode=0o666)
    os.mkfifo("fifo", 0o666)
    os.symlink("x", "link")
    os.rename("before", "d/moved")
    has_acl("d/moved", None)
    has_acl("d/sub", default)
    has_acl("d/sub", default, DEFAULT)
    for path in ("d/sub/f", "fifo"):
        has_acl(path, "u::6 u:5:7 g::5 m::6 o::4")
        same(mode_of(path), 0o664)
    same(os.lstat("link").st_mode & 0o777, 0o777)
    set_acl(".", "u::7 g::6 o::0", DEFAULT)
    make("plain", mode=0o666)
    has_acl("plain", None)
    os.removexattr(".", DEFAULT)
    make("masked", mode=0o666)
    same((mode_of("plain"), mode_of("masked")), (0o660, 0o600))


@case
def a_tmpfile_inherits_too():
    os.umask(0o077)
    set_acl(".", "u::7 u:5:7 g::5 m::7 o::5", DEFAULT)
    fd = os.open(".", os.O_TMPFILE | os.O_RDWR, 0o666)
    has_acl(fd, "u::6 u:5:7 g::5 m::6 o::4")
    same(mode_of(fd), 0o664)


@case
def cp_rsync_and_tar_keep_them():
    if not shutil.which("rsync") or not shutil.which("setfacl"):
        skip()
    subprocess.run("""mkdir d tar; touch d/plain d/f; setfacl -m u:5:r d/f; setfacl -dm g:6:rx d
                      cp -a d cp; rsync -aA d/ rsync; tar --acls -C d -cf d.tar .; tar --acls -C tar -xf d.tar""", shell=True, check=True)
    for copy in ("cp", "rsync", "tar"):
        has_acl(f"{copy}/f", "u::6 u:5:4 g::6 m::6 o::6")
        has_acl(f"{copy}/plain", None)
        has_acl(copy, "u::7 g::7 g:6:5 m::7 o::7", DEFAULT)
