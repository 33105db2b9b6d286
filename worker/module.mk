# worker: the daemon around the block store
worker_src := $(wildcard worker/*.c worker/writeback/*.c worker/copy/*.c worker/job/*.c worker/volume/*.c worker/fill/*.c)
