# meta: the namespace as a pure state machine
meta_src := $(wildcard meta/*.c meta/op/*.c meta/writeback/*.c)
