#!/usr/bin/env bats
# Host a has a file open, and host b shortens it (fuse/coherence/cvfs_eof.h). SEED and ROUNDS choose other loads.
# run-bats: 160 s, once, unshare
load ../lib
load ../own-cluster
load ../restart

# Mounts $A and $B. With "old", a takes its kernel for one before Linux 5.16. $through runs a.
two_hosts() { # this|old [OPTIONS of a]
    local kernel=()
    [ "$1" = this ] || kernel=(setarch --uname-2.6)
    A=$CLUSTER/a B=$CLUSTER/b
    up
    mkdir "$A"
    hosts+=(a)
    start a "${through[@]}" "${kernel[@]}" cv-fuse -c "$CLUSTER/curvine.yaml" "${@:2}" :/ "$A"
    host b
    until_ok 20 grep -q ': ready$' a.log
}

# In the background, because no signal ends a program that hangs in a mount.
race() { # LOAD ROUNDS
    start load "$CV_ROOT/tests/support/tools/many-hosts" "$1" "${ROUNDS:-$2}" "$B" "$A"
    until_ok $((60 + 20 * ${ROUNDS:-0})) gone "${started[load]}"
    stop load
    [ "$stopped" = 0 ] || { grep '^SEED' load.log | tail -n 1; false; }
}

probes() {
    local pid words
    for pid in $(pgrep -x cv-probe); do
        if mapfile -d '' words 2>/dev/null <"/proc/$pid/cmdline" && [ "${words[1]:-}" = "$A" ]; then echo "$pid"; fi
    done
}

no_probe() { [ -z "$(probes)" ]; }

# On a, descriptor 7 is the file f, and 8 is its directory.
hold_file() {
    seq 100000 | head -c 200000 >content
    cp content "$B/f"
    exec 7<"$A/f" 8<"$A"
    cmp content - <&7
}

shorten() { truncate -s "$1" content "$B/f"; }

# Reads descriptor 7 into the file "found", up to its end or an error. Within the old size, the kernel does not ask for attributes first.
read_held() { # OLD_SIZE
    python3 -c 'import os, sys
with open("found", "wb") as found:
    while data := os.pread(7, int(sys.argv[1]) - found.tell(), found.tell()):
        found.write(data)' "$1"
}

reads_right() { # OLD_SIZE
    read_held "$1"
    cmp content found
}

is_stale_until_reopened() { # OLD_SIZE
    run -1 read_held "$1"
    has "Stale file handle"
    cmp -n "$(stat -c %s found)" content found
    exec 7<&-
    exec 7</proc/self/fd/8/f
    reads_right "$1"
}

# The size of descriptor 7, without a request.
kernel_has() { stat -L --cached=always -c %s /proc/self/fd/7 | diff - <(echo "$1"); }

# Sets $through, so that files steer a. "overtake": another change overtakes the next attributes of a file. "hold": see begin_slow_call.
# "stall": probes wait until a restart waits for them. Each probe adds a byte to "probed". "linger": the next probe then waits 0.2 s more.
# "fail": the next question to a probe stalls in the daemon, and all further questions of that daemon fail.
# "delay": see begin_late_call. "aside-OPCODE": see put_aside.
make_odd() {
    cat >odd.c <<'END'
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>
static struct {
    struct fuse_out_header head;
    char body[512];
} late;
static int is_overtaker;
static void *respond_late(void *fd)
{
    for (int i = 0; access(HERE "/late", F_OK) == 0 && (i < 40 || access(HERE "/brief", F_OK) != 0); i++)
        usleep(10000);
    write((long)fd, &late, late.head.len);
    return NULL;
}
ssize_t writev(int fd, const struct iovec *v, int count)
{
    const struct fuse_attr_out *a = count == 2 && v[1].iov_len == sizeof(*a) ? v[1].iov_base : NULL;
    struct {
        struct fuse_out_header head;
        struct fuse_notify_inval_inode_out what;
    } change = {{sizeof(change), FUSE_NOTIFY_INVAL_INODE}, {a ? a->attr.ino : 0, -1}};
    if (a && S_ISREG(a->attr.mode) && unlink(HERE "/overtake") == 0)
        write(fd, &change, sizeof(change));
    if (count == 1 && v->iov_len == sizeof(change.head) &&
        ((struct fuse_out_header *)v->iov_base)->error == -EOPNOTSUPP && rename(HERE "/hold", HERE "/held") == 0)
        for (const pid_t supervisor = getppid(); access(HERE "/held", F_OK) == 0 && getppid() == supervisor;)
            usleep(10000);
    const size_t bytes = count == 2 ? v[1].iov_len : 0;
    const int wrote = bytes == sizeof(struct fuse_write_out) && *(int *)v[1].iov_base == 4096;
    pthread_t thread;
    const int succeeded = count == 1 && v->iov_len == sizeof(late.head) && !((struct fuse_out_header *)v->iov_base)->error;
    const struct fuse_entry_out *entry = bytes == sizeof(*entry) ? v[1].iov_base : NULL;
    const int links = entry && S_ISREG(entry->attr.mode) && entry->attr.nlink == 2;
    const int sets_size = links || (a && a->attr.mode == (S_IFREG | 0604));
    const int overtakes = wrote || bytes == 512 || (succeeded && access(HERE "/unlinks", F_OK) == 0);
    if ((overtakes || bytes == 50 || (a && a->attr.size == 100) || sets_size) && rename(HERE "/delay", HERE "/late") == 0) {
        is_overtaker = overtakes ? 1 : 2 * sets_size;
        memcpy(&late.head, v[0].iov_base, sizeof(late.head));
        memcpy(late.body, v[count - 1].iov_base, bytes);
        pthread_create(&thread, NULL, respond_late, (void *)(long)fd);
        return late.head.len;
    }
    if (bytes == 100 && is_overtaker && unlink(HERE "/late") == 0)
        for (int i = 0; access(HERE "/returned", F_OK) != 0 && (is_overtaker == 1 || i < 30); i++) /* chmod waits for the page */
            usleep(10000);
    return syscall(SYS_writev, fd, v, count);
}
static _Atomic enum { NONE, WAITS, IS_SERVED } aside;
ssize_t read(int fd, void *into, size_t size)
{
    static char request[256];
    static _Atomic int channel;
    const struct fuse_in_header *in = into;
    char name[sizeof(HERE) + 20];
    if (fd == channel && aside == IS_SERVED)
        aside = NONE;
    while (fd == channel && aside == WAITS && poll(&(struct pollfd){fd, POLLIN}, 1, 10) <= 0)
        if (access(HERE "/aside", F_OK) != 0) {
            aside = IS_SERVED;
            memcpy(into, request, sizeof(request));
            return in->len;
        }
    const ssize_t n = syscall(SYS_read, fd, into, size);
    if (n <= (ssize_t)sizeof(*in) || in->len != n || !sprintf(name, HERE "/aside-%u", in->opcode) || rename(name, HERE "/aside") < 0)
        return n;
    memcpy(request, into, sizeof(request));
    channel = fd;
    aside = WAITS;
    return read(fd, into, size);
}
int removexattr(const char *path, const char *name)
{
    const int fd = open(HERE "/probed", O_WRONLY | O_APPEND);
    write(fd, "", 1);
    close(fd);
    struct pollfd daemon_ends = {STDIN_FILENO};
    while (access(HERE "/stall", F_OK) == 0 && poll(&daemon_ends, 1, 10) <= 0)
        ;
    if (unlink(HERE "/linger") == 0)
        for (int i = 0; i < 4; i++) /* the probe's timer can end one wait */
            poll(&daemon_ends, 1, 50);
    return syscall(SYS_removexattr, path, name);
}
ssize_t send(int fd, const void *p, size_t n, int flags)
{
    static _Atomic int fails;
    char thread[16];
    const int asks = prctl(PR_GET_NAME, thread) == 0 && strcmp(thread, "probe") == 0;
    if (asks && rename(HERE "/fail", HERE "/stall") == 0)
        for (fails = 1; access(HERE "/stall", F_OK) == 0;)
            usleep(10000);
    return syscall(SYS_sendto, asks && fails ? -1 : fd, p, n, flags, NULL, 0);
}
/* The thread "link" carries out a restart. It first waits in cvfs_sizes_pause(). */
int pthread_cond_clockwait(pthread_cond_t *cond, pthread_mutex_t *lock, clockid_t clock, const struct timespec *until)
{
    typeof(pthread_cond_clockwait) *real = dlsym(RTLD_NEXT, "pthread_cond_clockwait");
    char thread[16];
    if (prctl(PR_GET_NAME, thread) == 0 && strcmp(thread, "link") == 0)
        unlink(HERE "/stall");
    return real(cond, lock, clock, until);
}
END
    touch probed
    gcc -DHERE="\"$PWD\"" -shared -fPIC -o odd.so odd.c -ldl
    through+=(env "LD_PRELOAD=$PWD/odd.so" "ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0")
}

two_odd_hosts() {
    make_odd
    two_hosts "$1" -s fuse.threads=4 "${@:2}" # a slow call takes one
}

# As two_odd_hosts, but the daemon "first" of a is process 1 of a container. Its supervisor runs outside, and does not see the mount.
two_hosts_and_container() { # [COMMAND that runs the supervisor]
    needs_root "for namespaces"
    A=$CLUSTER/a B=$CLUSTER/b
    make_odd
    up
    mkdir "$A"
    hosts+=(a)
    start a unshare --mount "$@" cv-fuse supervise "$CLUSTER/socket"
    until_ok 20 test -S "$CLUSTER/socket"
    serve_in_container first
    host b
}

serve_in_container() { # NAME
    start "$1" "${through[@]}" unshare --pid --fork --kill-child cv-fuse -c "$CLUSTER/curvine.yaml" -s fuse.threads=4 serve "$CLUSTER/socket" :/ "$A"
    until_ok 20 grep -q ': ready$' "$1.log"
}

probe_is_in_container() { [ "$(readlink "/proc/$(probes)/ns/pid")" != "$(readlink /proc/self/ns/pid)" ]; }

at_most_probed() { [ "$(stat -c %s probed)" -le "$1" ] || { stat -c "%s probes" probed; false; }; }

# The call keeps PATH locked on a, until end_slow_call.
begin_slow_call() { # setxattr|removexattr PATH
    touch hold
    start slow python3 -c 'import os, sys
getattr(os, sys.argv[1])(sys.argv[2], "system.unknown", *[b""] * (sys.argv[1] == "setxattr"))' "$@"
    until_ok 20 test -e held
}

end_slow_call() {
    rm held
    stop slow 0
}

# The caller of a truncation to 100, or of a read that finds 50 bytes, acts on its response only at end_late_call.
# So does that of a write of 4096 bytes, of a read of 512, of a chmod to 604, of a link, or of an unlink if the file "unlinks" exists.
# These also end just before the response to a READ of 100 bytes, and so overtake it.
begin_late_call() { # PYTHON
    touch delay
    start late python3 -c "import os; $1; open('returned', 'w')"
    until_ok 20 test -e late
}

# The same call, but its caller stalls for 0.4 s at most: within the fault model.
begin_brief_call() { # PYTHON
    touch brief
    begin_late_call "$1"
}

end_late_call() {
    rm -f late
    until_ok 20 test -e returned
}

# Later requests overtake the next READ, until the file "aside" is removed. It needs fuse.threads=1.
put_aside() { touch aside-15; }

# One read of descriptor 7, since Python would retry. The file ends 100 bytes after the offset.
gets_no_zeros() { # OFFSET [ERROR that it may get] [BYTES]
    python3 -c 'import ctypes, errno, os, sys
os.posix_fadvise(7, 0, 0, os.POSIX_FADV_DONTNEED)
found = ctypes.create_string_buffer(int(sys.argv[3]))
got = ctypes.CDLL(None, use_errno=True).pread(7, found, len(found), ctypes.c_long(int(sys.argv[1])))
assert 0 not in found.raw[:max(got, 0)], "WRONG: zeros beyond the end"
assert got == 100 or errno.errorcode.get(ctypes.get_errno()) == sys.argv[2], (got, ctypes.get_errno())' "$1" "${2:-EINTR}" "${3:-200}"
}

needs_new_kernel() { printf '5.16\n%s\n' "$(uname -r)" | sort -CV || skip "this kernel is an old one"; }

cover() {
    mount -t tmpfs cover "$A"
    hosts+=(a) # the teardown unmounts twice
    echo "another file" >"$A/f"
}

@test "reads and mappings end exactly at the new size, while the other host keeps changing the file" {
    two_hosts this
    race shrink 8
}

@test "on an old kernel, reads and mappings end exactly at the new size" {
    two_hosts old
    race shrink 8
}

@test "on a read-only mount on an old kernel, reads and mappings end exactly at the new size" {
    two_hosts old -s fuse.read_only=true
    run -1 touch "$A/f"
    has "Read-only file system"
    race shrink 8
}

@test "two hosts that truncate, append and read at once come to an end, and agree" {
    two_hosts this
    race cut 20
}

@test "on an old kernel, two hosts that truncate, append and read at once come to an end, and agree" {
    two_hosts old
    race cut 20
}

@test "a log with uncommitted appends goes on at its start when another host empties it" {
    two_hosts this
    python3 - "$A" "$B" <<'END'
import itertools, os, sys
ways = [lambda path: os.truncate(path, 0), lambda path: open(path, "w").close()]
for number, (synced, unsynced, empty) in enumerate(itertools.product([0, 100, 100000], [100, 100000], ways)):
    with open(f"{sys.argv[1]}/{number}", "ab", buffering=0) as log:
        log.write(b"s" * synced)
        os.fsync(log)
        log.write(b"u" * unsynced)
        empty(f"{sys.argv[2]}/{number}")
        log.write(b"new")
    found = open(f"{sys.argv[2]}/{number}", "rb").read()
    assert found == b"new", (synced, unsynced, len(found), found.count(0))
END
}

@test "a mount that is covered, and then lazily unmounted, reads a shortened file to its new end" {
    needs_new_kernel
    needs_root "to cover a mount"
    two_hosts this
    hold_file
    cover
    shorten 140003
    reads_right 200000
    umount "$A"
    fusermount3 -uz "$A"
    shorten 70003
    reads_right 140003
}

@test "on a covered mount, a read beside this host's truncation gets no zeros" {
    needs_new_kernel
    needs_root "to cover a mount"
    two_hosts this
    exec 7<>"$A/f"
    cover
    python3 - <<'END'
import os
if not (changer := os.fork()):
    for size in [0] * 50 + [100] * 3:
        os.pwrite(7, b"x" * 9000, 0)
        os.ftruncate(7, size)
    os._exit(0)
zeros = 0
while not (ended := os.waitpid(changer, os.WNOHANG))[0]:
    os.posix_fadvise(7, 0, 0, os.POSIX_FADV_DONTNEED)
    zeros += 0 in os.pread(7, 4096, 0)
assert not zeros, f"WRONG: {zeros} reads got zeros"
assert ended[1] == 0
END
}

reads_beside_a_writer() { # COMMAND that runs while the file is open
    needs_new_kernel
    needs_root "to cover a mount"
    two_hosts this
    hold_file
    exec 9>>"$A/f"
    "$@"
    cover
    shorten 140003
    reads_right 200000
}

@test "a covered mount finds the new end while the file is open for writing" { reads_beside_a_writer true; }
@test "a covered mount finds the new end if its daemon has inherited the open file" { reads_beside_a_writer restart a; }

# The call would end just before the response to the READ. That has two pages, so its caller need not wake up to lower the size.
waits_if_overtaken() { # PYTHON
    needs_new_kernel
    needs_root "to cover a mount"
    two_odd_hosts this
    hold_file
    echo new >"$B/new"
    exec 6<"$A/f" 9<>"$B/f"
    cover
    begin_brief_call "$1"
    python3 -c 'import os; os.ftruncate(9, 131072 + 100)'
    gets_no_zeros 131072 none 8192
    end_late_call
}

@test "a covered mount waits for a write that could overtake the read of the new end" {
    waits_if_overtaken "os.pwrite(os.open('f', os.O_RDWR, dir_fd=8), open('content', 'rb').read(4096), 0)"
}

@test "a covered mount waits for an unlink that could overtake the read of the new end" {
    waits_if_overtaken "open('unlinks', 'w'); os.unlink('f', dir_fd=8)"
}

@test "a covered mount waits for a rename over the file that could overtake the read of the new end" {
    waits_if_overtaken "open('unlinks', 'w'); os.rename('new', 'f', src_dir_fd=8, dst_dir_fd=8)"
}

@test "a covered mount waits for an asynchronous direct read that could overtake the read of the new end" {
    gcc -shared -fPIC -o aio.so -x c - <<'END'
#include <linux/aio_abi.h>
#include <sys/syscall.h>
#include <unistd.h>
void read_512(int fd)
{
    static _Alignas(4096) char found[512];
    aio_context_t context = 0;
    struct iocb read = {.aio_fildes = fd, .aio_buf = (long)found, .aio_nbytes = sizeof(found)};
    syscall(SYS_io_setup, 1, &context);
    syscall(SYS_io_submit, context, 1, &(struct iocb *){&read});
    syscall(SYS_io_getevents, context, 1, 1, &(struct io_event){0}, NULL);
}
END
    waits_if_overtaken "import ctypes, fcntl; fcntl.fcntl(6, fcntl.F_SETFL, os.O_DIRECT); ctypes.CDLL('./aio.so').read_512(6)"
}

# The reader lowers the size only when it wakes up, 0.4 s after its response.
waits_for_reader() { # PYTHON that would overtake it
    needs_new_kernel
    needs_root "to cover a mount"
    two_odd_hosts this
    hold_file
    exec 5<>"$A/f" 9<>"$B/f"
    cover
    shorten $((131072 + 50))
    python3 - "$1" <<'END'
import concurrent.futures, os, sys, time
open("brief", "w").close()
open("delay", "w").close()
reading = concurrent.futures.ThreadPoolExecutor().submit(os.pread, 7, 200, 131072)
while not os.path.exists("late") and not reading.done():
    time.sleep(0.001)
exec(sys.argv[1])
assert reading.result() == open("content", "rb").read()[131072:], "WRONG: zeros beyond the end"
END
}

@test "a covered mount lets a slow reader lower the size before another host's chmod" { waits_for_reader "os.chmod(9, 0o600)"; }
@test "a covered mount lets a slow reader lower the size before this host's write" { waits_for_reader "os.pwrite(5, b'1', 0)"; }

@test "a write that overtakes the read of the new end uncovers no zeros, while the probe is late" {
    two_odd_hosts this
    hold_file
    exec 9<>"$A/f"
    touch stall
    shorten $((131072 + 100))
    begin_late_call "os.pwrite(9, open('content', 'rb').read(4096), 0)"
    gets_no_zeros 131072
    end_late_call
    rm stall
    reads_right 200000
}

@test "a read of the new end gets no error while a slow call keeps the file locked" {
    local size
    long_leases
    two_odd_hosts this
    hold_file
    begin_slow_call removexattr "$A/f"
    for size in 131072 8192; do
        shorten $((size + 100))
        gets_no_zeros $size none
    done
    end_slow_call
    reads_right 200000
}

# Host b rewrites a file in the directory of descriptor 8.
polls_without_error() { # REWRITES
    python3 - "$B/status" "${ROUNDS:-$1}" <<'END'
import ctypes, os, random, sys
dice = random.Random(int(os.environ.get("SEED", 1)))
open(sys.argv[1], "w").close()
if not (writer := os.fork()):
    for _ in range(int(sys.argv[2])):
        with open(sys.argv[1], "w") as f:
            f.write("x" * dice.choice([50, 300, 3000, 5000]))
    os._exit(0)
libc, found = ctypes.CDLL(None, use_errno=True), ctypes.create_string_buffer(32768)
while not (ended := os.waitpid(writer, os.WNOHANG))[0]:
    fd, size = os.open("status", os.O_RDONLY, dir_fd=8), dice.choice([1000, len(found)])
    while (got := libc.read(fd, found, size)) > 0:  # Python would retry
        assert 0 not in found.raw[:got], "WRONG: zeros beyond the end"
    assert got == 0, os.strerror(ctypes.get_errno())
    os.close(fd)
assert ended[1] == 0
END
}

@test "a program that polls a file gets no error while another host rewrites it" {
    two_hosts this
    exec 8<"$A"
    polls_without_error 200
}

@test "on a lazily unmounted mount, a program that polls a file gets no error while another host rewrites it" {
    printf '6.6\n%s\n' "$(uname -r)" | sort -CV || skip "this kernel cannot map a file that bypasses its page cache"
    two_hosts this
    exec 8<"$A"
    fusermount3 -uz "$A"
    polls_without_error 100
}

@test "an open waits for the end of a late probe, so that its read gets no error" {
    two_odd_hosts this
    hold_file
    touch stall
    shorten 100
    exec 9<"$A/f" # returns when all earlier probes have timed out
    touch linger
    rm stall
    cmp content "$A/f"
}

waits_for_truncation() { # COMMAND that runs while the file is open
    two_odd_hosts this
    hold_file
    "$@"
    begin_brief_call "os.truncate('/proc/self/fd/7', 100)"
    gets_no_zeros 0 none
    end_late_call
    truncate -s 100 content
    reads_right 200000
}

@test "a read waits for the caller of a truncation" { waits_for_truncation true; }

@test "on a covered mount, a read waits for the caller of a truncation" {
    needs_root "to cover a mount"
    waits_for_truncation cover
}

# The kernel names no thread outside the PID namespace of the mount.
@test "on a covered mount, a read waits for the caller of a truncation that the mount does not see" {
    needs_root "to cover a mount"
    through=(unshare --pid --fork --kill-child)
    waits_for_truncation cover
}

@test "an earlier read-ahead of that caller does not prove that its truncation has returned" {
    two_odd_hosts this -s fuse.threads=1
    hold_file
    put_aside
    begin_late_call "os.posix_fadvise(7, 0, 0, os.POSIX_FADV_DONTNEED); os.posix_fadvise(7, 0, 1, os.POSIX_FADV_WILLNEED)
os.truncate('/proc/self/fd/7', 100)"
    rm aside
    gets_no_zeros 0
    end_late_call
}

@test "a program that opens the file during this host's truncation gets no zeros" {
    two_odd_hosts this
    seq 1000 >"$A/f"
    begin_late_call "os.truncate('$A/f', 100)"
    for _ in 1 2; do
        exec 7<"$A/f"
        gets_no_zeros 0
        exec 7<&-
    done
    end_late_call
    seq 1000 | head -c 100 | cmp - "$A/f"
}

hold_inode() { # FLAG of the descriptor
    seq 100000 | head -c $((131072 + 200)) >content
    cp content "$B/f"
    start holder python3 -c "import os, signal; os.dup2(os.open('$A/f', os.$1), 9); open('holds', 'w'); signal.pause()"
    until_ok 20 test -e holds
}

# A write will overtake the read.
open_held_inode() {
    exec 7<>"/proc/${started[holder]}/fd/9"
    stop holder
    begin_brief_call "os.pwrite(7, open('content', 'rb').read(4096), 0)"
}

# Another change overtakes the attributes of the open.
opens_after_truncation() { # FLAG of the descriptor that a holds, SECONDS until the open, [COMMAND that reads]
    two_odd_hosts this
    hold_inode "$1"
    shorten $((131072 + 100))
    sleep "$2" # a notice is recent for a second
    touch overtake
    open_held_inode
    [ ! -e overtake ]
    "${3:-gets_no_zeros}" 131072
    end_late_call
    reads_right $((131072 + 200))
}

@test "a program that opens the file as another host truncates it gets no zeros" { opens_after_truncation O_PATH 0; }
@test "a program that opens the file after a truncation gets no zeros, if only a writer had it open" { opens_after_truncation O_WRONLY 1.1; }
@test "a program that stalls between the attributes and the open gets no zeros" { opens_after_truncation O_PATH 1.1; }

opens_beside_late_call() { # PYTHON
    two_odd_hosts this
    hold_inode O_PATH
    mkdir "$A/d"
    begin_brief_call "$1"
    shorten $((131072 + 100))
    exec 7<"/proc/${started[holder]}/fd/9"
    gets_no_zeros 131072 none
    end_late_call
    reads_right $((131072 + 200))
}

@test "an open gets no zeros while a late chmod can bring the old size back" {
    opens_beside_late_call "os.chmod('$CLUSTER/a/f', 0o604)"
}

@test "an open gets no zeros while a late link can bring the old size back" { opens_beside_late_call "os.link('$CLUSTER/a/f', '$CLUSTER/a/d/g')"; }

reads_beside_locked_root() { # ARGUMENTS of gets_no_zeros
    begin_slow_call setxattr "$A"
    gets_no_zeros "$@" 3>&- &
    local reader=$!
    sleep 3 # the probes of the read-ahead and of its repetition would time out
    end_slow_call
    wait "$reader"
}

@test "a program whose probe waits for the mount's top directory gets no zeros" { opens_after_truncation O_PATH 0 reads_beside_locked_root; }

@test "a probe that waits for the top directory causes no error if the file has only grown" {
    two_odd_hosts this
    head -c 10 /dev/urandom >"$B/f"
    stat "$A/f"
    seq 100 | head -c 100 >>"$B/f"
    exec 7<"$A/f"
    reads_beside_locked_root 10 none
}

# The rename waits for the stopped master. The read needs no master, since the first page has told where the file is.
@test "a wait for a rename into the top directory causes no error if the file has only grown" {
    long_leases
    two_hosts this
    mkdir -p "$B/below/moved"
    head -c 16M /dev/urandom >"$B/f"
    stat "$A/f" "$A/below/moved"
    run ! stat "$A/moved"
    seq 100 | head -c 100 >>"$B/f"
    exec 7<"$A/f"
    head -c 1 <&7 >first
    frozen=$(pid_of master)
    kill -STOP "$frozen"
    start slow python3 -c "import os; os.rename('$A/below/moved', '$A/moved')"
    until_ok 20 grep -q "fuse\|request_wait" "/proc/${started[slow]}/wchan"
    gets_no_zeros $((16 << 20)) none 3>&- &
    local reader=$!
    sleep 6 # all probes of the read would time out
    kill -CONT "$frozen"
    wait "$reader"
    until_ok 20 test -d "$A/moved"
}

# The leader has no space for a lease, so a does not hear of the truncation.
truncate_unheard() {
    long_leases
    CV_TEST_BOUNDS=meta_lease_bytes=1024 two_odd_hosts this -s fuse.attr_timeout_ms=60s
    c fs mkdir :/{1..40}
    stat "$A"/{1..40} >/dev/null
    hold_inode O_PATH
    shorten $((131072 + 100))
    [ "$(stat -L -c %s "/proc/${started[holder]}/fd/9")" = $((131072 + 200)) ]
}

@test "a program that opens a file with outdated attributes gets no zeros, and no error" {
    truncate_unheard
    open_held_inode
    gets_no_zeros 131072 none
    end_late_call
}

@test "on a covered mount, a program that opens a file with outdated attributes gets no zeros, and no error" {
    needs_root "to cover a mount"
    truncate_unheard
    cover
    open_held_inode
    gets_no_zeros 131072 none
    end_late_call
}

ignores_new_size() { # COMMAND that runs before the open
    needs_root "to cover a mount"
    two_odd_hosts this
    hold_inode O_PATH
    cover
    shorten $((131072 + 100))
    "$@"
    touch overtake
    open_held_inode
    [ ! -e overtake ]
    gets_no_zeros 131072 none
    end_late_call
}

@test "a covered mount gives no zeros if its kernel has ignored the new size" { ignores_new_size true; }

overwritten_then_restarted() {
    two_odd_hosts this
    exec 8<"$A"
    head -c $((131072 + 100)) /dev/zero >"$B/f"
    seq 100000 | head -c $((131072 + 100)) | tee content 1<>"$B/f"
    crash a
}

@test "the first open after a restart gives no error beside a slow call" {
    overwritten_then_restarted
    stat "$A/f"
    begin_slow_call setxattr "$A/f"
    exec 7<"$A/f"
    gets_no_zeros 131072 none
    end_slow_call
}

@test "a covered mount maps a file that it opens after a restart" {
    needs_root "to cover a mount"
    maps() { python3 -c 'import mmap, os
assert mmap.mmap(os.open("f", os.O_RDONLY, dir_fd=8), 0, prot=mmap.PROT_READ)[:] == open("content", "rb").read()'; }
    overwritten_then_restarted
    cover
    maps
}

@test "files that only grew need no probe, although the mount has forgotten their sizes" {
    up
    c fs mkdir :/d # not an own directory of a. After a notice of it, each open of the next second would probe
    CV_TEST_BOUNDS=cvfs_size_sets=1 two_odd_hosts this
    for name in {1..300}; do
        echo first >"$A/d/$name"
        echo second >>"$A/d/$name"
    done
    chmod 600 "$A"/d/*
    cat "$A"/d/* >found
    [ "$(sort found | uniq -c | xargs)" = "300 first 300 second" ]
    no_probe
}

shorten_then_crash() {
    shorten $((131072 + 100))
    crash a
}

# A child of this shell would wait for a daemon when it closes its descriptors.
shorten_without_daemon() {
    local daemon
    daemon=$(serving a)
    frozen=${started[a]}
    python3 -c 'import os, signal, sys
os.closerange(3, 10)
supervisor, daemon = map(int, sys.argv[1:3])
os.kill(supervisor, signal.SIGSTOP)
os.kill(daemon, signal.SIGKILL)
try:
    os.truncate(sys.argv[3], 131072 + 100)
finally:
    os.kill(supervisor, signal.SIGCONT)' "$frozen" "$daemon" "$B/f"
    until_ok 20 is_replaced a "$daemon"
}

reads_after_restart() { # COMMAND that shortens the file and restarts the daemon
    needs_root "to cover a mount"
    two_odd_hosts this
    hold_file
    exec 9<>"$A/f"
    cover
    "$1"
    until_ok 20 stat -f /proc/self/fd/8/
    begin_brief_call "os.pwrite(9, open('content', 'rb').read(4096), 0)"
    gets_no_zeros 131072 none 8192
    end_late_call
}

@test "a covered mount finds the new end after a restart" { reads_after_restart shorten_then_crash; }
@test "a covered mount notices a truncation between two daemons" { reads_after_restart shorten_without_daemon; }

@test "a covered mount gives no error for a file that this host writes across restarts" {
    needs_root "to cover a mount"
    two_hosts this
    hold_file
    exec 9>>"$A/f"
    cover
    for _ in 1 2; do
        seq 1000 | tee -a content >&9
        crash a
        reads_right 300000
        seq 1000 | tee -a content >&9
        reads_right 300000
    done
}

two_hosts_and_descriptor() {
    needs_root "to mount FUSE"
    A=$CLUSTER/a B=$CLUSTER/b
    up
    mkdir "$A"
    hosts+=(a)
    start a "$CV_ROOT/tests/support/tools/as-container" fuse "$A" cv-fuse -c "$CLUSTER/curvine.yaml" :/ /dev/fd/3 -f
    host b
    until_ok 20 grep -q ': ready$' a.log
}

@test "on a mount that was given as a descriptor, reads and mappings end exactly at the new size" {
    needs_new_kernel
    two_hosts_and_descriptor
    UNPROBED=1 race shrink 2
}

# The stopped daemon finds both READs at once, that behind the end first.
reads_ahead_behind_end() { # PAGES of that read-ahead
    needs_new_kernel
    two_hosts_and_descriptor
    seq 100000 | head -c 200000 | tee content >"$B/f"
    exec 7<>"$A/f"
    shorten 5000
    frozen=$(daemon_of "${started[a]}")
    python3 -c 'import mmap, os, signal, sys
daemon, pages = map(int, sys.argv[1:])
os.kill(daemon, signal.SIGSTOP)
os.posix_fadvise(7, 2 * mmap.PAGESIZE, pages * mmap.PAGESIZE, os.POSIX_FADV_WILLNEED)
os.posix_fadvise(7, 0, 2 * mmap.PAGESIZE, os.POSIX_FADV_WILLNEED)
os.kill(daemon, signal.SIGCONT)' "$frozen" "$1"
    reads_right 8192
}

@test "on a mount that was given as a descriptor, a read-ahead behind the end gives no zeros" { reads_ahead_behind_end 8; }
@test "on a mount that was given as a descriptor, nor does one of a single page" { reads_ahead_behind_end 1; }

@test "on a mount that was given as a descriptor, a read behind the end finds nothing, and the next one no zeros" {
    needs_new_kernel
    two_hosts_and_descriptor
    seq 100000 | head -c 200000 | tee content >"$B/f"
    exec 7<>"$A/f"
    shorten 5000
    python3 -c 'import ctypes
pread, found = ctypes.CDLL(None).pread, ctypes.create_string_buffer(100000)  # Python would retry
assert pread(7, found, 100, ctypes.c_long(150000)) == 0
assert pread(7, found, 100000, ctypes.c_long(0)) == 5000'
}

@test "on a mount that was given as a descriptor, two hosts that truncate, append and read at once agree" {
    needs_new_kernel
    two_hosts_and_descriptor
    race cut 5
}

@test "a covered mount gives no error for a file that another host has shortened before the open" {
    needs_root "to cover a mount"
    two_hosts this
    exec 8<"$A"
    cover
    python3 - "$B/f" <<'END'
import ctypes, mmap, os, sys
out, into = os.pipe()
for flags in (os.O_RDONLY, os.O_RDWR):
    for size in range(20000, 0, -1500):
        with open(sys.argv[1], "wb") as f:
            f.write(b"x" * size)
        fd = os.open("f", flags, dir_fd=8)
        got = ctypes.CDLL(None).read(fd, ctypes.create_string_buffer(size), size)  # Python would retry
        assert got == size, (flags, size, got)
        with mmap.mmap(fd, size, prot=mmap.PROT_READ) as mapped:
            assert mapped[:] == b"x" * size
        assert os.sendfile(into, fd, 0, 30000) == size and os.read(out, 30000) == b"x" * size
        os.close(fd)
        if size % 1000:
            os.system("chmod 644 /proc/self/fd/8/f")
        else:
            os.utime("f", dir_fd=8)
END
}

@test "files that this host writes, overwrites and reads need no probe" {
    two_odd_hosts this
    for size in 5000 100 9000; do
        for name in {1..20}; do head -c "$size" /dev/urandom >"$A/$name"; done
        cat "$A"/{1..20} >/dev/null
    done
    no_probe
}

@test "on an old kernel, a covered mount gives ESTALE and no zeros, until the file is opened again" {
    needs_root "to cover a mount"
    two_hosts old
    hold_file
    cover
    shorten 140003
    is_stale_until_reopened 200000
    umount "$A"
    shorten 70003
    reads_right 140003
}

@test "on an old kernel, a lazily unmounted mount gives ESTALE and no zeros, and ends with its last descriptor" {
    two_hosts old
    hold_file
    fusermount3 -uz "$A"
    shorten 140003
    is_stale_until_reopened 200000
    exec 7<&- 8<&-
    until_ok 10 gone "${started[a]}"
    until_ok 10 no_probe
}

@test "a killed probe or daemon does not harm later truncations, and no probe outlives the mount" {
    local probe
    two_hosts old
    hold_file
    shorten 140003
    reads_right 200000

    [ -n "$(probes)" ]
    for probe in $(probes); do kill -9 "$probe"; done
    until_ok 10 no_probe
    shorten 70003
    reads_right 140003

    probe=$(probes | head -n 1)
    [ -n "$probe" ]
    crash a
    until_ok 10 test ! -e "/proc/$probe/exe"
    mkdir "$A/served-again"
    shorten 6003
    reads_right 70003
    exec 7<&- 8<&-
    race shrink 1

    [ -n "$(probes)" ]
    cv umount "$A"
    until_ok 10 no_probe
}

@test "a probe that may not write tries again if the kernel has ignored the new size" {
    two_odd_hosts this -s fuse.read_only=true
    hold_file
    touch overtake
    shorten 199000
    [ ! -e overtake ]
    kernel_has 199000
}

@test "a probe that has lost the leader does not keep the mount busy" {
    local port probe asked
    port=$(free_port)
    getattrs() { metric_at "$port" 'curvine_fuse_op_seconds_count{op="getattr"}'; }
    has_asked() { [ "$(getattrs)" -gt "$asked" ]; }
    waits_for_leader() { ! timeout -s KILL 1 stat "$A"; }
    two_hosts this -s fuse.deadline_ms=10m -s fuse.http_port="$port"
    hold_file
    shorten 140003
    frozen=$(probes)
    kill -STOP "$frozen"
    shorten 70003
    exec 7<&- 8<&-
    kill_daemon master
    until_ok 20 waits_for_leader

    asked=$(getattrs)
    kill -CONT "$frozen"
    until_ok 20 has_asked
    until_ok 20 fusermount3 -u "$A"
}

@test "truncations of one file that pile up behind a slow call share a probe" {
    kernel_follows() { truncate -s -1 "$B/f" && kernel_has "$(stat -c %s "$B/f")"; }
    long_leases
    two_odd_hosts this
    hold_file
    begin_slow_call setxattr "$A"
    python3 -c 'import os, sys
for size in range(199999, 199949, -1):
    os.truncate(sys.argv[1], size)' "$B/f"
    end_slow_call
    until_ok 20 kernel_follows
    at_most_probed 10
}

@test "a restart does not wait for the probes that have piled up" {
    local name fd
    long_leases
    two_odd_hosts this
    for name in {1..90}; do
        echo content >"$B/$name"
        exec {fd}<"$A/$name"
    done
    grep -qx link "/proc/$(serving a)"/task/*/comm
    touch stall
    begin_slow_call setxattr "$A"
    truncate -s 1 "$B"/{1..90}
    end_slow_call
    restart a
    rm -f stall # it remains if the daemon had given up all probes before the restart
    at_most_probed 16 # CVFS_PROBES threads, with as many processes each
    [ "$(cat <&"$fd")" = c ]
}

# The kernel does not retry the read of a partly written page.
@test "a read that loses its probe during a restart is left to the next daemon" {
    two_odd_hosts this
    echo old >"$A/f"
    truncate -s 0 "$B/f" # so no daemon knows the kernel's size without a probe
    exec 7<>"$A/f"
    restart a
    start reader python3 -c 'import concurrent.futures, ctypes, os
concurrent.futures.ThreadPoolExecutor().submit(os.pwrite, 7, b"x" * 100, 1).result()  # so the read cannot lower the size
open("fail", "w").close()
got = ctypes.CDLL(None).read(7, ctypes.create_string_buffer(200), 200)  # Python would retry
assert got == 101, got'
    until_ok 20 test -e stall
    restart a
    until_ok 20 gone "${started[reader]}"
    stop reader
    [ "$stopped" = 0 ]
    grep -q 'continuing as daemon 3 .* [1-9][0-9]* unanswered' a.log
}

@test "a file that a slow call keeps locked does not take the probes of other files" {
    local size
    long_leases
    two_odd_hosts this
    hold_file
    cp content "$B/locked"
    exec 9<"$A/locked"
    begin_slow_call removexattr "$A/locked"
    for size in 5 4 3 2 1; do truncate -s "$size" "$B/locked"; done
    shorten 70003
    kernel_has 70003
    end_slow_call
}

@test "a supervisor that is process 1 of a container reaps the probes of earlier daemons" {
    local supervisor probe
    needs_root "for a pid namespace"
    through=(unshare --pid --fork --kill-child)
    two_hosts this
    hold_file
    shorten 140003
    probe=$(probes)
    [ -n "$probe" ]
    supervisor=$(pgrep -P "${started[a]}")
    kill -9 "$(daemon_of "$supervisor")"
    until_ok 10 gone "$probe"
    reads_right 200000
}

@test "a probe that waits for a lock does not keep the container of a killed daemon from ending" {
    local probe
    waiting_probe() { probes | xargs -r ps -o pid,wchan:40 | awk '/rwsem|removexattr/ { print $1 }' | grep .; }
    long_leases
    two_hosts_and_container
    hold_file
    begin_slow_call removexattr "$A/f"
    shorten 140003
    until_ok 20 waiting_probe
    probe=$(waiting_probe)
    pkill -KILL -P "${started[first]}"
    until_ok 20 gone "${started[first]}"

    serve_in_container second 7<&- 8<&-
    end_slow_call
    reads_right 200000
    until_ok 20 gone "$probe"
}

@test "the daemon starts its probe if the supervisor starts none, as one of version 0.5" {
    echo 'int posix_spawn(void) { return 38; }' | gcc -shared -fPIC -o no-spawn.so -x c -
    two_hosts_and_container env "LD_PRELOAD=$PWD/no-spawn.so" "ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0"
    hold_file
    shorten 140003
    until_ok 20 kernel_has 140003
    probe_is_in_container
}

@test "the daemon starts its probe if that of the supervisor may not enter the mount" {
    two_hosts_and_container setpriv --bounding-set=-dac_override,-dac_read_search
    hold_file
    chmod 0 "$A"
    shorten 140003
    until_ok 20 kernel_has 140003
    until_ok 20 probe_is_in_container
}
