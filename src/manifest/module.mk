# manifest: the files of a snapshot or backup, and their checksums
manifest_src := $(wildcard src/manifest/*.c)
