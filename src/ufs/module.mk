# ufs: under file systems: one ops table, a folder for each store
ufs_src  := $(filter-out %/ufs_curl_lazy.c,$(wildcard src/ufs/*.c src/ufs/*/*.c))
ufs_pkgs := libcurl expat libcrypto jansson
