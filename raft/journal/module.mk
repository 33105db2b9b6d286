# journal: the daemon that gives the consensus core disk, network and time
journal_src  := $(wildcard raft/journal/*.c raft/journal/*/*.c)
journal_pkgs := rocksdb
