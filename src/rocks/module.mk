# rocks: what RocksDB's errors mean, what a power cut leaves in its files, and what the one of Red Hat 9 (6.26) lacks of the C interface we use
rocks_src  := $(wildcard src/rocks/*.c src/rocks/*.cc)
rocks_pkgs := rocksdb
# It derives from a class of RocksDB, whose release builds have no type information.
$(O)/obj/src/rocks/rocks_log.o: cxxflags += -fno-rtti
# Its inline functions replace those of the library, whose locks the thread sanitizer cannot see.
# Clang's check of function types needs a runtime that a C program does not link.
$(O)/obj/src/rocks/rocks_log.o: cxxflags += -fno-sanitize=thread $(if $(findstring clang,$(CC)),-fno-sanitize=function)
