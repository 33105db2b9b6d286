# rocks: what RocksDB's errors mean, what a power cut leaves in its files, and what the one of Red Hat 9 (6.26) lacks of the C interface we use
rocks_src  := $(wildcard src/rocks/*.c src/rocks/*.cc)
rocks_pkgs := rocksdb
