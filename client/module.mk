# client: libcurvine: sessions, namespace calls, retry
client_src  := $(wildcard client/*.c client/*/*.c)
client_pkgs := 
