# job: what drives a job, in a worker or in cv
job_src := $(wildcard src/job/*.c)
job_pkgs := libcrypto
