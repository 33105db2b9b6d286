# auth: keys, rights, TLS contexts
auth_src  := $(wildcard src/auth/*.c)
auth_pkgs := libssl libcrypto
