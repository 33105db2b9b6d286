# meta: the namespace as a pure state machine
meta_src := $(wildcard meta/*.c $(patsubst %,meta/%/*.c,format table batch lease access attachment \
    writeback step writeback/task writeback/rw writeback/ledger op run))
