##@ Checking
# CONTRIBUTING.md says what to run after which kind of change.
long_parts := bats-long accept accept-failover accept-faults accept-mounts accept-history accept-bucket model ranks growth triples suites upgrade released-tests power lab lab-packages lab-one-host lab-ipv6 lab-services lab-ansible lab-second-day lab-rpm kernels processors kubernetes kubernetes-nodes hdfs s3-servers clouds clouds-model gateway tables engines python-long python-tools python-free launchers sdk-versions java tpch rust datafusion fuzz sim soak soak-bytes campaign-long campaign-threads thresholds unit-threads san-long lint-cppcheck clang-all
# With CV_PURE_APART, check-merge and san leave to "make pure" what it runs.
sim_check := $(if $(CV_PURE_APART),,sim-check)
.PHONY: check check-merge programs-build check-build check-long long-status servers unit-first bats-first
check: ## does it work here? Builds, and tests each program and the basic modules
	@packaging/deps.sh check
	@tests/support/run-steps check programs-build layers circles unit-first sim-cases bats-first

check-merge: deps servers ## what a change must pass: layers, all unit tests, the simulator, most bats files
	@tests/support/run-steps check-merge check-build layers circles unit $(sim_check) bats-quick

# The tests of "make check". They need no servers of others, and only the packages of "packaging/deps.sh check".
first_units := auth base conf io place raft wire
first_bats  := access/keys backup/restore cli/content cli/first-mount cli/help compat/formats gateway/requests \
    health/health jobs/jobs library/install masters/failover masters/journal mount/locks mount/posix mount/restart \
    workers/replicas workers/worker writeback/seals
unit-first:
	@$(MAKE) --no-print-directory unit T="$(patsubst test_%.c,%,$(notdir $(wildcard $(first_units:%=tests/unit/%/test_*.c))))"
bats-first: all tools
	@$(run_bats) --again --quick $(first_bats:%=tests/system/%.bats)

.PHONY: affected
affected: ## the quick tests that a change can affect (LIST=1: only list them; SINCE=main; T="FILE...": for these files)
	@tests/support/affected $(if $(LIST),--list) $(SINCE:%=--since %) $(T)

programs-build: all tools
check-build: programs-build bench-build unit-build sim-build

check-long: deps servers ## all other tests, for hours and as root. It resumes on the same commit (T="bats-long accept": these parts)
	$(if $(filter-out $(long_parts),$(T)),$(error no part $(filter-out $(long_parts),$(T)); there are $(long_parts)))
	@tests/support/long-parts $(if $(T),run $(T),resume $(long_parts))

test_cache := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/curvine-tests
long-status: ## which parts of check-long have passed on this commit, and where the others last did
	@tests/support/long-parts status $(long_parts)

# Servers of others that tests run. They are compiled or fetched once, which no file's time limit should pay.
servers:
	@tests/s3/install > /dev/null || echo "the tests that need an S3 server are skipped"
	@tests/support/tools/install-prometheus > /dev/null || echo "the tests that need Prometheus are skipped"
	@tests/support/tools/install-jq || echo "the tests use the slower jq of this system"

##@ Tests
# Debian's RocksDB is not built for the thread sanitizer: tests with it say so, in a comment that may span lines.
not_for_tsan := -zP 'not\W+for\W+the\W+thread\W+sanitizer' tests/unit/*/test_*.c
unit_sources := $(if $(filter thread,$(SAN)),$(shell grep -L $(not_for_tsan)),\
    $(wildcard tests/unit/*/test_*.c))
# The thread sanitizer finds nothing in a program that cannot start a thread. The ordinary build, where there is one, tells which those are.
threadless := $(if $(filter thread,$(SAN)),$(shell for c in $(unit_sources); do t=build/test/$$(basename $$c .c); \
    [ $$t -nt $$c ] && ! grep -qa pthread_create $$t && echo $$c; done))
# Long random histories. Under sanitizers, only "make san-long" runs them. The simulation of imports runs on one thread.
slow_units := $(if $(SAN),$(if $(LONG),,writeback_clash block_crash ledger $(if $(filter thread,$(SAN)),import_sim)))
unit_sources := $(filter-out $(foreach name,$(slow_units),%/test_$(name).c),$(unit_sources))
unit_tests := $(if $(T),$(T:%=$(O)/test/test_%),$(patsubst %.c,$(O)/test/%,$(notdir $(filter-out $(threadless),$(unit_sources)))))
pure_tests := $(filter $(patsubst %.c,$(O)/test/%,$(notdir $(wildcard tests/unit/meta/test_*.c tests/unit/raft/test_*.c))),\
    $(filter-out %_threads,$(if $(filter thread,$(SAN)),,$(unit_tests))))
.PHONY: unit unit-build pure unit-pure san san-build san-long
unit-build: $(unit_tests)
unit: unit-build ## unit tests (SAN=address,undefined or SAN=thread: under sanitizers; T="wire rpc": these files)
	@tests/support/run-unit $(filter-out $(if $(CV_PURE_APART),$(pure_tests)),$(unit_tests))

# The tests of the pure cores read no clock and start no daemon. So CI runs them on idle cores, where they may stand still for minutes.
pure:
	@$(MAKE) --no-print-directory -j1 unit-pure sim-check
	@UNIT_BRIEF=1 $(MAKE) --no-print-directory -j1 SAN=address,undefined unit-pure sim-check
unit-pure: $(pure_tests)
	@CV_PATIENCE=60 tests/support/run-unit $^

# gold links the many test programs faster. The product keeps the system's linker.
# mold 1.10 is faster still, but it can hang, or write a program that does not start.
fast_linker := $(if $(needs_pkgs),$(shell $(CC) -fuse-ld=gold -Wl,--version &> /dev/null && echo -fuse-ld=gold))
$(O)/test/% $(O)/tools/% $(O)/bench/%: private ldflags += $(fast_linker)

$(O)/test/test_%: $$(call objs,$$(or $$(wildcard tests/unit/*/test_$$*.c),tests/unit/test_$$*.c)) $(O)/obj/tests/unit/unit.o $(libs)
	@mkdir -p $(@D)
	$(call say,LD,$@)
	$(Q)$(CC) $(ldflags) $(LDFLAGS) $(filter %.o,$^) -Wl,--start-group $(libs) -Wl,--end-group \
	    $(all_libs) $(call pkg_libs,check) -Wl,--wrap=_mark_point -o $@

# The simulation of imports replaces the clock, the loops, libcurl and the applier. The last five are for its mutants.
import_wraps := clock_gettime random_u64 loop_post loop_timer_start loop_timer_stop loop_start loop_stop loop_join io_work \
    ufs_transfer_start ufs_transfer_cancel ufs_transfer_drop master_applier_add_home master_applier_push \
    master_ufs_is_down master_ufs_count_stale web_back_off fresh_judge import_seen_has
$(O)/test/test_import_sim: private ldflags += $(addprefix -Xlinker --wrap=,$(import_wraps))

# The patches put the mutants into copies of the sources. Unit tests include such a copy as "mutated/PATH".
patches := $(wildcard tests/support/mutants/*.patch)
mutated := $(addprefix $(O)/mutated/,$(sort $(raft_src) $(shell sed -n 's|^+++ b/||p' $(patches))))
$(mutated): $(O)/mutated/%: $$(wildcard $$*) $(patches) tests/support/mutants/mutate
	@mkdir -p $(@D)
	$(Q)tests/support/mutants/mutate copy $* $@
$(call objs,$(wildcard tests/unit/*/test_*.c)): | $(mutated)
$(O)/obj/tests/unit/%.o $(O)/lint/tests/unit/%.tidy: private flags += -iquote $(O)
.PHONY: mutants
mutants: ## renew the patches of tests/support/mutants that do not fit, in $EDITOR (T=raft/raft_log.c: edit the mutants of this source)
	@tests/support/mutants/mutate renew $(T)

include tests/sim/sim.mk

san-build: load-build
	@$(MAKE) --no-print-directory SAN=address,undefined unit-build sim-build
	@$(MAKE) --no-print-directory SAN=thread unit-build $(if $(LONG),sim-build)
san: san-build ## unit tests and simulator under the address and undefined sanitizers, then unit tests under the thread sanitizer
	@$(if $(LONG),,UNIT_BRIEF=1) $(MAKE) --no-print-directory -j1 SAN=address,undefined unit $(sim_check)
	@$(if $(LONG),,UNIT_BRIEF=1) $(MAKE) --no-print-directory -j1 SAN=thread unit $(if $(LONG),sim-check)
# The ordinary tests tell which ones the thread sanitizer can leave out.
san-long: unit-build ## the same with the slowest unit tests, all seeds and mutants, and the simulator under the thread sanitizer
	@$(MAKE) --no-print-directory LONG=1 san

# RocksDB's idle threads never end: tests fork beside them, and need not wait for them at the exit. A child must keep their stacks
# mapped (enlarge_stacks in tests/unit/unit.c).
.PHONY: unit-threads
unit-threads: ## the unit tests that use RocksDB or libfabric, under the thread sanitizer
	@TSAN_OPTIONS=suppressions=$(abspath tests/stress/rocksdb.suppress):die_after_fork=0:atexit_sleep_ms=0 \
	    GLIBC_TUNABLES=glibc.pthread.stack_cache_size=0x40000000 $(MAKE) --no-print-directory SAN=thread unit \
	    T="$(or $(T),$(patsubst test_%.c,%,$(notdir $(shell grep -l $(not_for_tsan)))))"

run_bats = CV_BIN=$(abspath $(O))/bin tests/support/run-bats
.PHONY: bats bats-quick bats-long
bats: all tools bench-build servers ## the programs from outside, a few files at a time (T=cli/config: one file; T="cli/config mount/*": several)
	@$(run_bats) $(T:%=tests/system/%.bats)
bats-quick bats-long: all tools bench-build servers
	@$(run_bats) --again --$(@:bats-%=%) $(T:%=tests/system/%.bats)

# Beside seven other files and a build, the longest ones take four times as long as alone.
bats-long: export FILE_SECONDS ?= 1800

# Like the servers, they are compiled once, and outside the time limit of a file.
.PHONY: released-programs
bats-long: released-programs
bats bats-long: $(O)/test/test_block_traces # for workers/sizes.bats
released-programs:
	@tests/compat/build-release > /dev/null
	@tests/compat/build-release 1f151523 > /dev/null
	@tests/compat/build-release 44b6f37a > /dev/null
	@tests/compat/build-release f159ccbd > /dev/null

# The programs as sanitizers see them (the libraries are those of "make san"), and the loads by the ordinary build.
run_load = CV_BIN=$(abspath build/san-address/bin) CV_TOOLS=$(abspath $(O)/tools) FILTER="$(T)"
.PHONY: load soak-bytes load-build
load-build: tools
	@$(MAKE) --no-print-directory SAN=address,undefined all
	@$(MAKE) --no-print-directory SAN=thread build/san-thread/bin/cv-fuse
load: load-build ## whole programs under sanitizers, with tiny bounds, and loads that compare every byte (SEED=n; T="tar and git": one; LOADS=failures: another file)
	@$(run_load) SEED=$(or $(SEED),1) tests/support/run-bats --again tests/stress/$(or $(LOADS),bytes).bats
soak-bytes: load-build ## the same and more failures for 20 minutes, with other bounds each time (SECONDS=1200 SEED=n)
	@$(run_load) tests/stress/soak $(or $(SECONDS),1200) $(SEED)

.PHONY: model ranks
model: all tools ## random operations through two mounts and cv fs, held against a local directory, with kills in between (SEED=n)
	@$(run_bats) --again tests/stress/model.bats
ranks: all tools servers ## everyday idioms as 8 ranks on several mounts, against the errors of a local disk (ROUNDS=n ONLY=rm_rf)
	@FILE_SECONDS=3600 $(run_bats) tests/stress/ranks.bats

.PHONY: growth
growth: all tools python-wheel ## no cost grows faster than its job, in sites tenfold apart (DIMENSIONS="ranks workers" ONLY=mount V=1)
	@TORCH_PYTHON=$$(sdk/python/tests/long/install build/python/dist/*.whl) FILE_SECONDS=7200 $(run_bats) tests/stress/growth.bats

.PHONY: pairs triples suites
pairs: all tools servers ## all pairs of calls on a file, from each state and in each mode (ONLY=new/close: these cases)
	@JOBS=$(or $(JOBS),3) FILE_SECONDS=1800 $(run_bats) tests/stress/pairs-*.bats
triples: all tools servers ## all triples on one mount, and samples with other clients and with kills (SEED=n)
	@JOBS=2 FILE_SECONDS=14400 $(run_bats) tests/stress/triples-*.bats
suites: all tools servers rust-deps ## pjdfstest, CPython's file tests and datasets on a mount in each mode, and direct readers of its bucket; as root
	packaging/deps.sh suites
	@tests/external/suites/install > /dev/null
	@$(run_alone) tests/external/suites/*.bats

.PHONY: campaign campaign-long campaign-threads
sanitized := $(addprefix build/san-thread/bin/cv-,fuse gateway worker)
campaign-threads:
	@$(MAKE) --no-print-directory SAN=thread $(sanitized)
	@SANITIZED="$(abspath $(sanitized))" PAUSE=20 $(MAKE) --no-print-directory campaign SECONDS=$(or $(SECONDS),300)
campaign-long:
	@$(MAKE) --no-print-directory campaign SECONDS=$(or $(SECONDS),1200)
campaign: all tools servers python-install ## writers and readers of the same files on several hosts, under faults; as root (SEED=1 SECONDS=60 FAULTS="kill-worker")
	@CAMPAIGN_SECONDS=$(or $(SECONDS),60) FILE_SECONDS=$$(($(or $(SECONDS),60) + 600)) $(run_bats) tests/stress/campaign.bats

.PHONY: thresholds
thresholds: all tools servers ## writers in a full cache while every threshold is small, then every branch of write-back (SEED=1 ROUNDS=4)
	@NORMAL= TURNS=2 ROUNDS=$(or $(ROUNDS),4) FILE_SECONDS=7200 $(run_bats) tests/system/writeback/thresholds.bats
	@SEED=3 ROUNDS=2 SCENES=1 FILE_SECONDS=3600 $(run_bats) tests/system/writeback/thresholds.bats

# These take the whole machine, and some take long.
run_alone = JOBS=1 FILE_SECONDS=7200 $(run_bats) --again
accept-failover_files := failover members peers snapshot
accept-faults_files   := partitions disks
accept-mounts_files   := hosts writeback
accept-history_files  := history
accept-bucket_files   := bucket
load_files            := bytes failures model ranks growth campaign steady pairs-% triples-%
accept_files          := $(filter-out $(load_files) $(foreach part,$(filter accept-%,$(long_parts)),$($(part)_files)),\
    $(basename $(notdir $(wildcard tests/stress/*.bats))))
.PHONY: accept accept-failover accept-faults accept-mounts accept-history accept-bucket soak hdfs power
accept: ## acceptance tests: kill loops with an oracle, applications (T=kill: any one file of tests/stress; KILLS=30)
accept-failover: ## the same for failovers, members and snapshots (FAILOVERS=100)
accept-faults: ## the same for network partitions and failing disks (CUTS=10)
accept-mounts: ## the same for many mounts and for write-back
accept-history: ## the same for a long history of write-back under failures (OPERATIONS=100000 SEED=1)
accept-bucket: ## the same for reading a bucket (OBJECTS=10000 LARGEST=1073741824)
accept accept-failover accept-faults accept-mounts accept-history accept-bucket: all tools
	@KILLS=$(or $(KILLS),30) $(run_alone) $(patsubst %,tests/stress/%.bats,$(or $(T),$($@_files)))

accept: python-install

.PHONY: upgrade
upgrade: all tools servers ## a rolling upgrade from 0.7 under load, and the way back; as root (SEED=n)
	@$(run_alone) tests/compat/rolling.bats

.PHONY: released-tests
released-tests: all tools servers python-install java-deps rust-deps ## the tests of 0.7 (T=cli)
	@CV_BIN=$(O)/bin tests/compat/released-tests $(T)

soak: all tools servers ## a snapshot of 5 GB under load; an hour in which no daemon may grow (STEADY_SECONDS=n)
	@SNAPSHOT_MB=$(or $(SNAPSHOT_MB),5000) $(run_alone) tests/stress/snapshot.bats tests/stress/steady.bats

hdfs: all tools ## HDFS against Hadoop's own NameNodes, DataNode and HttpFS; needs java and mvn
	packaging/deps.sh java
	@$(run_alone) tests/clouds/hdfs/*.bats

.PHONY: s3-servers
s3-servers: all tools ## the checks of a store, large files and freezes on MinIO, SeaweedFS, Garage and Ceph; as root, needs micromamba
	@PATH=$$(tests/s3/real/install):$$PATH unshare --net sh -c 'ip link set lo up && exec env "$$@"' - $(run_alone) tests/s3/real/servers.bats

.PHONY: clouds clouds-model namesakes-jobs
cloud_files := $(or $(T),stores appends rules credentials identities cluster renewals publish connectors namesakes)
clouds: all tools servers python-wheel $(if $(filter namesakes,$(cloud_files)),namesakes-jobs) ## Azure, Google and Alibaba against Azurite, fake-gcs-server and the makers' SDKs; needs npm and go (T=rules: one file)
	@tests/clouds/install > /dev/null
	@$(run_alone) $(cloud_files:%=tests/clouds/%.bats)
namesakes-jobs: java-jar rust-deps $$(rust_needs)
	$(Q)$(cargo_env) cargo build -q --manifest-path tests/clouds/namesakes/Cargo.toml
clouds-model: all tools servers ## the model check on those stores
	@tests/clouds/install > /dev/null
	@$(run_alone) tests/clouds/model.bats

# A guest takes one core and 2 GiB. Each has a file of its own, so that they run beside each other.
run_guests = JOBS=$(or $(JOBS),2) FILE_SECONDS=7200 $(run_bats)
.PHONY: kernels processors
kernels: all tools servers python-install $(O)/test/test_rdma ## Linux 5.10, 6.1 and 6.12 and Soft-RoCE under emulation, and FIPS mode (FILTER=5.10: one)
	packaging/deps.sh kernels
	@$(run_guests) $(addprefix tests/external/kernels/,linux-*.bats rdma.bats fips.bats)
processors: ## arm64, and ppc64el with pages of 64 KiB, under emulation (FILTER=arm64: one)
	packaging/deps.sh kernels
	@$(run_guests) $(addprefix tests/external/kernels/,arm64.bats ppc64el.bats)

.PHONY: gateway tables
gateway: all tools $(if $(filter clients,$(or $(T),clients)),java-jar) ## cv-gateway with the suites and clients of others; as root (T=suite: one file)
	packaging/deps.sh gateway
	@$(run_alone) $(patsubst %,tests/external/gateway/%.bats,$(or $(T),clients shared suite))
tables: all tools java-jar python-wheel lance-commits ## Delta, Iceberg and Lance with a second committer and kills; as root
	@$(run_alone) tests/external/gateway/tables.bats

.PHONY: engines
engines: all servers python-wheel $(if $(filter trino,$(or $(T),trino)),java-jar) ## Trino, ClickHouse, programs for models, LMCache and HDF5; as root (T=hub: one file)
	@CV_PYTHON=$$(sdk/python/tests/long/install build/python/dist/*.whl) tests/external/engines/run \
	    env $(run_alone) $(patsubst %,tests/external/engines/%.bats,$(or $(T),*))

.PHONY: lance-commits
lance-commits: rust-deps $$(rust_needs)
	packaging/deps.sh tables
	$(Q)$(cargo_env) cargo build -q --manifest-path tests/external/gateway/lance-commits/Cargo.toml

# The same daemons without fsync must fail there, or the tests show nothing. Only the sources that name the macro are compiled again.
all_src    := $(foreach m,$(modules),$($(m)_src))
nosync_src := $(if $(filter power power-build,$(MAKECMDGOALS)),$(shell grep -l CV_TEST_NO_FSYNC $(all_src)))
.PHONY: power-build
power-build: all tools $(addprefix $(O)/nosync/bin/cv-,journal master worker)
power: power-build ## cut the power under the daemons, on loop-mounted file systems; as root (T=journal: one file)
	@CV_BIN_NOSYNC=$(abspath $(O))/nosync/bin $(run_alone) $(or $(T:%=tests/stress/power/%.bats),tests/stress/power/*.bats)

# (the ordinary object stands for the headers)
$(O)/nosync/obj/%.o: %.c $(O)/obj/%.o
	@mkdir -p $(@D)
	$(call say,CC,"$< without fsync")
	$(Q)$(call compile,$(CC) $(flags) $(all_cflags) $(CFLAGS) $(anywhere) -DCV_TEST_NO_FSYNC -fPIC -c $< -o $@)

$(O)/nosync/all.a: $(nosync_src:%.c=$(O)/nosync/obj/%.o) $(call objs,$(filter-out $(nosync_src),$(all_src)))
	@rm -f $@
	$(Q)$(AR) rcsT $@ $^

$(O)/nosync/bin/cv-%: $(O)/obj/bin/cv_%.o $(O)/nosync/all.a
	@mkdir -p $(@D)
	$(call say,LD,$@)
	$(Q)$(CC) $(ldflags) $(LDFLAGS) $^ $(all_libs) -o $@

# Packages are built in trees of their releases; the first time makes those (minutes, and needs the mirror of apt).
.PHONY: lab lab-packages lab-one-host lab-ipv6 lab-services lab-ansible lab-second-day lab-rpm lab-smoke lab-deps
lab-deps: ## install what the lab needs (debootstrap, systemd-nspawn, rpm)
	packaging/deps.sh lab-all
lab: lab-deps ## boot real hosts, install the packages just built, and show what administrators see; as root (T=one-host: one file of tests/external/lab)
	packaging/deps.sh build
	$(MAKE) build/tools/cv-bytes
	tests/external/lab/run $(T)
lab-packages: lab-deps ## the same for the content of the deb packages, their apt repository, and whether they are reproducible
	tests/external/lab/run packages repository
lab-one-host: lab-deps ## the same for a cluster on one host
	tests/external/lab/run one-host
lab-ipv6: lab-deps ## the same for three hosts that have only IPv6
	LAB_IPV6=1 tests/external/lab/run three-hosts
lab-services: lab-deps ## the same for the units, on Debian 12 and 13
	tests/external/lab/run services
lab-ansible: lab-deps ## the same for the playbooks
	packaging/deps.sh build
	$(MAKE) build/tools/cv-rights
	tests/external/lab/run ansible who-may ansible-release ansible-migration ansible-voter ansible-rdma
lab-second-day: lab-deps ## the same for maintenance, new disks and a restore, under load
	tests/external/lab/run second-day
lab-rpm: lab-deps ## the same for the rpm packages
	@$(run_alone) tests/external/lab/rpm.bats
lab-smoke: ## the same with one host; says why where it cannot
	tests/external/lab/run smoke
.PHONY: fresh
fresh: ## type the README on a fresh machine that has git, make and a clone; as root (RELEASE=trixie, T="commands clang user")
	packaging/deps.sh lab
	tests/external/lab/fresh $(or $(RELEASE),bookworm) $(T)

product_dirs := src client raft journal meta master worker fuse gateway cli bin
.PHONY: layers circles fuzz
layers: ## compare the includes with tests/lint/layers.txt, and refuse output that does not escape or quote
	@tests/lint/check-layers
	@tests/lint/check-text
	@tests/lint/check-flags
	@tests/lint/check-words
	@tests/lint/check-versions
	@sed -n 's/^NAME(NO_MODE_FS, "\*\(.*\)\*",.*/contains("\1")/p' src/attachment/special_names.def | \
	    grep -qFf - sdk/java/src/main/java/io/curvine/Urls.java || { echo "Urls.java differs from special_names.def"; false; }
	@! grep -rnE --include='*.[ch]' --exclude=thread.c --exclude=old_glibc.h 'pthread_create\(|_(timed|clock)(wait|lock)\(' $(product_dirs) || \
	    { echo "start threads and wait for a time with src/base/thread.h"; false; }

circles: $(libs) ## compare the calls between object files with tests/lint/circles.txt
	@tests/lint/check-circles $(O)
	@! nm -g --defined-only $(libs) | awk '$$2 ~ /[TDBR]/ && seen[$$3]++ { print "two modules define", $$3 }' | grep .

# Fuzzing builds everything once more, by clang with coverage and sanitizers, in build/fuzz.
FUZZ_SECONDS ?= 10
fuzz_names := $(patsubst tests/fuzz/fuzz_%.c,%,$(wildcard tests/fuzz/fuzz_*.c))
fuzz: ## feed noise to the parsers, each for FUZZ_SECONDS=10 (T=config: one)
	@$(MAKE) --no-print-directory CC=clang SAN=address,undefined,fuzzer-no-link O=build/fuzz \
	    $(patsubst %,build/fuzz/fuzz_%,$(or $(T),$(fuzz_names)))
	@FUZZ_SECONDS=$(FUZZ_SECONDS) tests/support/run-fuzz build/fuzz $(or $(T),$(fuzz_names))

fuzz_libs := $(filter-out $(patsubst %,$(O)/lib/libcv_%.a,cli cvfs worker master job),$(libs))
$(O)/fuzz_config: $(call objs,$(filter %_options.c worker/conf/%,$(master_src) $(worker_src) $(cvfs_src)))
$(O)/fuzz_%: $(O)/obj/tests/fuzz/fuzz_%.o $(fuzz_libs)
	$(call say,LD,$@)
	$(Q)$(CC) -fsanitize=fuzzer $(ldflags) $(LDFLAGS) $(filter %.o,$^) -Wl,--start-group $(fuzz_libs) -Wl,--end-group $(all_libs) -o $@

##@ Style
# Headers are checked through the sources that include them. A source is looked at again when its object is built again.
# T="src/conf": these folders only.
lint_dirs    := $(or $(T),$(product_dirs) tests)
lint_sources := $(if $(filter lint lint-%,$(MAKECMDGOALS)),$(shell find $(lint_dirs) -name '*.c' -not -path 'tests/fuzz/*'))
format_files  = $(shell find $(lint_dirs) $(if $(T),,sdk/python/src sdk/java/src) -name '*.[ch]')
.PHONY: lint lint-core lint-sdks lint-docs lint-tidy lint-format lint-cppcheck lint-scripts lint-ansible clang-all format
core_linters := lint-docs lint-scripts lint-ansible lint-format
sdks_linters := lint-python lint-java lint-rust
lint: $(core_linters) lint-tidy lint-cppcheck $(sdks_linters) ## the linters and type checkers find nothing (T=src/conf: the C of one folder)
lint-core lint-sdks:
	@$(MAKE) --no-print-directory --keep-going $($(@:lint-%=%)_linters)
lint-tidy: $(patsubst %.c,$(O)/lint/%.tidy,$(lint_sources))
lint-format:
	@clang-format --dry-run -Werror $(format_files)
lint-cppcheck:
	@mkdir -p $(test_cache)/cppcheck
	@flock $(test_cache)/cppcheck cppcheck --quiet --std=c11 --enable=warning,performance,portability --inline-suppr --error-exitcode=1 -j 2 \
	    --cppcheck-build-dir=$(test_cache)/cppcheck --suppressions-list=tests/lint/cppcheck.suppress --library=posix --library=tests/lint/cppcheck.cfg \
	    -DCV_VERSION='""' -I. -Isrc $(lint_sources)

# lint-tidy reports the same warnings, but generates no code.
clang-all: ## clang builds the programs without a warning
	@$(MAKE) --no-print-directory CC=clang CFLAGS=-O0 WERROR=1 all

# Scripts have no ending: the first line says what they are. .shellcheckrc and .flake8 say what is asked of them.
scripts = $(shell git grep -lIE '^\#!.*($(1))' -- . ':!*.md' ':!Makefile')
lint-scripts:
	@shellcheck --external-sources --severity=warning $(call scripts,bash|bats|/bin/sh) $(shell git ls-files '*.bash')
	@flake8 $(call scripts,python3) tests/system/*.py tests/system/posix/*.py tests/external/gateway/*.py tests/external/engines/*.py tests/external/suites/*.py tests/bench/runner tests/s3/*.py tests/external/sdk/*.py tests/clouds/mocks tests/stress/campaign tests/stress/growth tests/stress/thresholds tests/support/tools/model
	@mypy --strict --scripts-are-modules --no-error-summary --cache-dir $(O)/lint/mypy tests/support/run-bats tests/lint/check-assertions tests/lint/check-versions \
	    tests/support/affected tests/support/compare-price tests/support/mutants/mutate tests/lint/check-text tests/lint/check-flags tests/lint/check-words packaging/site/gather tests/s3/*.py tests/s3/fault-proxy tests/s3/mock-s3 \
	    tests/bench/runner $(filter tests/bench/%,$(call scripts,python3)) \
	    tests/lint/check-links tests/lint/check-commands tests/lint/check-size tests/external/gateway/gateway_client.py tests/external/gateway/cases tests/external/gateway/attached tests/external/gateway/differential tests/external/gateway/other-writer
	@MYPYPATH=tests/bench:tests/external/gateway mypy --strict --no-error-summary --cache-dir $(O)/lint/mypy --exclude sampler.py tests/stress/growth tests/stress/thresholds
	@tests/lint/check-assertions

lint-docs: $(O)/bin/cv $(O)/bin/cv-journal $(O)/bin/cv-master
	@tests/lint/check-links
	@tests/lint/check-size
	@tests/bench/update-page --check
	@tests/lint/check-commands $(O)/bin

lint-ansible:
	@tests/lint/check-ansible $(O)/lint

$(O)/lint/%.tidy: $(O)/obj/%.o .clang-tidy
	@mkdir -p $(@D)
	$(call say,TIDY,$*.c)
	$(Q)tests/lint/tidy $(<:.o=.d) $*.c $(filter-out -MMD -MP,$(flags)) -Werror $(all_cflags) && touch $@

format: ## format all sources with clang-format
	$(Q)clang-format -i $(format_files)
