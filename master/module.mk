# master: the daemon around the namespace
master_src  := $(wildcard master/*.c master/*/*.c master/*/*.cc)
master_pkgs := rocksdb jansson sqlite3
