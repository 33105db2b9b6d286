# journal: the daemon that gives the consensus core disk, network and time
journal_src  := $(wildcard journal/*.c journal/*/*.c)
journal_pkgs := rocksdb
