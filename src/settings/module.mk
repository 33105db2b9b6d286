# settings: how a running daemon or mount gets the cluster's settings
settings_src  := $(wildcard src/settings/*.c)
settings_pkgs :=
