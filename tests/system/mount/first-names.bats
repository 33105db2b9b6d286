#!/usr/bin/env bats
# A program gets the first names of a large directory before the leader has listed all of it.
# run-bats: 8 s
load ../lib
load ../gateway
load ../inventory

@test "the first thousand names of a directory take two pages, whatever its size" {
    for names in 3000 30000; do seq -f "$names/%05g" 0 $((names - 1)); done >keys
    inventory
    attach --param prefetch=no
    mount_data
    for names in 3000 30000; do
        stat "m/$names"
        echo "$names/02000" >hold
        count_anew
        timeout 30 python3 -c 'import itertools, os, sys
names = [e.name for e in itertools.islice(os.scandir(sys.argv[1]), 1000)]
assert names == ["%05d" % n for n in range(1000)]' "m/$names"
        [ "$(requests LIST)" = 2 ]
        rm hold
        ls -U "m/$names" | diff - <(seq -f %05g 0 $((names - 1)))
        [ "$(requests LIST)" = $((names / 1000)) ]
    done
}

# Reads 1,000 names, lets the listing continue, and prints all names. Positions from telldir must stay valid.
read_across_hold() {
    timeout 60 python3 -c 'import ctypes, os
c = ctypes.CDLL(None)
c.opendir.restype = c.readdir64.restype = ctypes.c_void_p
c.telldir.restype = ctypes.c_long
d = ctypes.c_void_p(c.opendir(b"m/d"))
def read(count):
    for _ in range(count):
        place, entry = c.telldir(d), c.readdir64(d)
        if not entry:
            return
        yield place, ctypes.string_at(entry + 19).decode()
found = list(read(1000))
assert len(found) == 1000 and "from d/02000" not in open("inventory.log").read()
os.remove("hold")
found += read(10 ** 6)
for at in 500, 1002, 1, 1001, 1003, 2500:
    c.seekdir(d, ctypes.c_long(found[at][0]))
    assert list(read(10 ** 6)) == found[at:], at
print(*(name for _, name in found[2:]), sep="\n")'
}

@test "a late key whose name sorts among the first ones is listed once" {
    { seq -f d/%05g 0 3999; echo d/z; echo d/z/f; } >keys
    inventory
    attach
    mount_data
    echo d/02000 >hold
    read_across_hold >names
    sort names | diff - <({ seq -f %05g 0 3999; echo z; echo %~=z; } | sort)
}

@test "a store without an order shows each name once" {
    seq -f d/%05g 0 3999 >keys
    inventory shuffled
    attach
    mount_data
    ls -U m/d | sort | diff - <(seq -f %05g 0 3999)
}
