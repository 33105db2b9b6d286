# Curvine. "make help" lists the main targets. Objects go to build/, programs to build/bin.
# Variants build beside each other: make SAN=address,undefined | SAN=thread | CC=clang.

SHELL := /bin/bash
.DEFAULT_GOAL := all
MAKEFLAGS += --no-builtin-rules

VERSION := 0.8.0
SAN     ?=
WERROR  ?=
ifeq ($(origin CC),default)
CC := gcc
endif
# RocksDB has calls that its C interface lacks. Nothing else is C++.
CXX     := $(if $(findstring clang,$(CC)),clang++,g++)
# The compiler cache, if it is installed. CCACHE= builds without it.
CCACHE  ?= $(shell command -v ccache)
comma   := ,
O       := build$(if $(SAN),/san-$(firstword $(subst $(comma), ,$(SAN))))$(if $(filter-out cc gcc,$(CC)),/$(notdir $(CC)))
# V=1 shows the commands.
Q       := $(if $(V),,@)
say      = $(if $(V),,@printf '  %-4s %s\n' $(1) $(2))
PREFIX     ?= /usr/local
LIBDIR     ?= lib
# Nothing is installed outside of the prefix unless it is asked for; /usr has its configuration in /etc.
SYSCONFDIR ?= $(if $(filter /usr,$(PREFIX:/=)),/etc,$(PREFIX:/=)/etc)
DESTDIR    ?=

# CFLAGS and LDFLAGS stay the packager's; ours are in flags. Under sanitizers the compiler takes most of the time.
CFLAGS ?= $(if $(filter address% thread,$(SAN)),-O1 -g1,-O2 -g)
ifeq ($(origin CFLAGS),file)
# Optimising the commands for a sanitizer takes longer than it saves.
$(O)/obj/cli/%.o: CFLAGS += $(if $(filter address% thread,$(SAN)),-O0)
endif
# WERROR=1 fails on a warning. With -Werror, such a build could not share ccache's objects with an ordinary one.
# Sanitizers make gcc warn of things that are right, so their builds do not fail on warnings.
no_warning = said=$$($(1) 2>&1) && [[ $$said != *warning:* && $$said != *"[-W"* ]] || { echo "$$said" >&2; rm -f $@; false; }
compile    = $(if $(if $(SAN),,$(WERROR)),$(call no_warning,$(CCACHE) $(1)),$(CCACHE) $(1))
strict := $(if $(SAN),-fsanitize=$(SAN) -fno-sanitize-recover=all)
# C23 and C++23, in the spellings that GCC 11 and clang 14 also know.
flags  := -std=gnu2x -D_GNU_SOURCE -DCV_VERSION='"$(VERSION)"' -I. -Isrc -pthread -MMD -MP \
          -Wall -Wextra -Wshadow -Wpointer-arith -Wstrict-prototypes -Wmissing-prototypes -Wwrite-strings \
          -Wno-unused-parameter -Wno-missing-field-initializers -fno-strict-aliasing -fno-omit-frame-pointer \
          $(strict)
CXXFLAGS ?= $(CFLAGS)
cxxflags := -std=c++2b -I. -Isrc -pthread -MMD -MP -Wall -Wextra -Wno-unused-parameter -fno-omit-frame-pointer \
          $(strict)
# Objects do not name the checkout, so all checkouts share the cache. A packager's CFLAGS decide that for themselves.
anywhere := $(if $(and $(CCACHE),$(filter file,$(origin CFLAGS))),"-fdebug-prefix-map=$(CURDIR)=.")
# Packages find their debug symbols by the build id, which not every compiler asks for.
ldflags := -pthread $(if $(SAN),-fsanitize=$(SAN)) -Wl,--as-needed -Wl,--build-id

# Each module is one static archive; its folder's module.mk lists sources and pkg-config packages.
modules := base io wire attachment manifest lock place rocks conf report auth rpc settings client ufs job raft journal meta master block worker cvfs gateway cli
include $(wildcard $(addsuffix /module.mk,src/* client raft journal meta master worker worker/block fuse gateway cli))

# In link order: a module uses only those behind it.
link_order := cli gateway cvfs worker block master meta journal raft job client ufs place lock rocks settings rpc auth report conf manifest attachment wire io base
libs       := $(foreach m,$(link_order),$(if $($(m)_src),$(O)/lib/libcv_$(m).a))
# Red Hat's RocksDB has nothing for pkg-config. ROCKSDB=DIR: another one than the system's, in DIR/include and DIR/lib.
ROCKSDB    ?=
rocks      := $(if $(ROCKSDB)$(shell pkg-config --exists rocksdb || echo none),$(or $(ROCKSDB),/usr))
pkgs       := $(sort $(filter-out $(if $(rocks),rocksdb),$(foreach m,$(modules),$($(m)_pkgs))))

pkg_cflags = $(if $(1),$(shell pkg-config --cflags $(1) | sed 's/-I/-isystem /g'))
pkg_libs   = $(if $(1),$(shell pkg-config --libs $(1)))
# Asked for once, when something is built: "make help" and "make deps" work on a machine that has nothing yet.
needs_pkgs := $(if $(filter-out help help-all affected deps quickstart check check-merge check-long long-status servers format clean deb rpm release lab lab-deps lab-smoke fresh python-check lint-python java-check java-deps rust-check rust-deps go-deps cv-kube image kubernetes kubernetes-check lint-kubernetes,$(or $(MAKECMDGOALS),all)),yes)
# (the Check library: for unit tests only. libmicrohttpd has the flags of GnuTLS)
all_cflags := $(if $(needs_pkgs),$(if $(ROCKSDB),-isystem $(ROCKSDB)/include) $(call pkg_cflags,$(filter-out gnutls,$(pkgs)) $(shell pkg-config --exists check && echo check)))
all_libs   := $(if $(needs_pkgs),$(if $(ROCKSDB),-L$(ROCKSDB)/lib -Wl$(comma)-rpath$(comma)$(ROCKSDB)/lib) $(if $(rocks),-lrocksdb) $(call pkg_libs,$(pkgs)) -lstdc++)
# Before 7 its C interface lacks some of what is used: src/rocks.
rocks_version := $(if $(needs_pkgs),$(shell printf '\043include <rocksdb/version.h>\nversion ROCKSDB_MAJOR ROCKSDB_MINOR' | \
    $(CXX) $(all_cflags) -E -P -x c++ - 2> /dev/null | awk '$$1 == "version" { print $$2 * 100 + $$3 }'))
ifneq ($(needs_pkgs),)
$(if $(rocks_version),,$(error no RocksDB: make deps))
$(if $(shell pkg-config --exists 'liburing < 2.3' && echo old),$(error liburing $(shell pkg-config --modversion liburing) is too old: 2.3 is the oldest))
$(if $(shell [ $(rocks_version) -ge 626 ] || echo old),$(error RocksDB is too old: 6.26 is the oldest that has what is needed (packaging/deps.list)))
all_cflags += $(if $(shell [ $(rocks_version) -ge 700 ] || echo old),-DCV_ROCKS_OLD)
endif

objs = $(patsubst %.cc,$(O)/obj/%.o,$(patsubst %.c,$(O)/obj/%.o,$(1)))

define module_rules
$(if $($(1)_src),$(O)/lib/libcv_$(1).a: $(call objs,$($(1)_src)))
endef
$(foreach m,$(modules),$(eval $(call module_rules,$(m))))

programs := $(patsubst bin/%.c,$(O)/bin/%,$(wildcard bin/*.c))
programs := $(subst cv_,cv-,$(programs))

##@ Building
define help_text
Building
  deps        install what building and testing need
  all         the programs and libcurvine, into build/ (the default)
  quickstart  build, start a cluster and mount a sample
  install     install below PREFIX (/usr/local)
  portable    one archive and one wheel for any Linux, into build/portable/dist
  deb, rpm    packages, into build/deb or build/rpm
  release     all packages, in signed repositories (KEY=your key in gpg)
  site        the manual with a search, into build/site
  clean       remove build/

Testing (see tests/README.md)
  check       does it work here? A first test of each program
  affected    the tests that your change can affect (LIST=1: only list them)
  check-merge what every change must pass
  unit        unit tests (T=wire: one file; SAN=address,undefined)
  bats        the programs from outside (T=cli/config: one file)
  check-long  all other tests, for hours and as root (T=accept: one part)
  lint        linters and type checkers
  format      format the C sources
  bench       benchmarks (T=distant: one)

"make help-all" adds the SDKs, the image, and each long test.
endef

.PHONY: help help-all all deps quickstart
help: ## the main targets
	@:$(info $(help_text))
help-all: ## this list
	@awk 'BEGIN {FS = ":.*## "} /^##@/ {printf "\n%s\n", substr($$0, 5)} /^[a-z-]+:.*## / {printf "  %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

all: $(programs) libcurvine ## the programs, into build/bin, and libcurvine, into build/lib

deps: ## install everything that building and testing need (apt or dnf)
	packaging/deps.sh all

quickstart: ## from a fresh clone to a mounted sample, read cold and warm (QUICKSTART_DIR: where, ~/curvine-quickstart)
	@packaging/quickstart.sh

$(O)/obj/%.o: %.c
	@mkdir -p $(@D)
	$(call say,CC,$<)
	$(Q)$(call compile,$(CC) $(flags) $(all_cflags) $(CFLAGS) $(anywhere) -fPIC -c $< -o $@)

$(call objs,$(shell grep -rls --include='*.c' CV_VERSION cli client fuse gateway journal master meta raft src tests worker)): Makefile

$(O)/obj/%.o: %.cc
	@mkdir -p $(@D)
	$(call say,CXX,$<)
	$(Q)$(call compile,$(CXX) $(cxxflags) $(all_cflags) $(CXXFLAGS) $(anywhere) -fPIC -c $< -o $@)

$(O)/lib/%.a:
	@mkdir -p $(@D)
	@rm -f $@
	$(call say,AR,$@)
	$(Q)$(AR) rcs $@ $^

# bin/cv_master.c becomes build/bin/cv-master
.SECONDEXPANSION:
$(O)/bin/%: $(O)/obj/bin/$$(subst -,_,$$*).o $(libs)
	@mkdir -p $(@D)
	$(call say,LD,$@)
	$(Q)$(CC) $(ldflags) $(LDFLAGS) $(filter %.o,$^) -Wl,--start-group $(libs) -Wl,--end-group $(all_libs) -o $@
$(O)/bin/cv: $(call objs,src/ufs/ufs_curl_lazy.c)

# libcurvine: shared (only curvine_* is visible, versioned) and static, with what it stands on.
soname   := libcurvine.so.0
# (without the daemons' options; of conf, what reads the addresses of the masters)
lib_src  := $(filter-out %_options.c,$(foreach m,client place lock rpc auth report io attachment wire base,$($(m)_src)))
lib_src  += $(addprefix src/conf/,common_options.c config.c config_toml.c config_yaml.c json.c nearest.c options.c)
.PHONY: libcurvine
libcurvine: $(O)/lib/$(soname) $(O)/lib/libcurvine.a $(O)/lib/curvine.pc $(O)/include/curvine_error.h

$(O)/lib/$(soname): $(call objs,$(lib_src)) client/curvine.map
	@mkdir -p $(@D)
	$(call say,LD,$@)
	$(Q)$(CC) -shared -Wl,-soname,$(soname) -Wl,--version-script,client/curvine.map -Wl,-z,defs $(ldflags) $(LDFLAGS) \
	    $(filter %.o,$^) $(all_libs) -o $@
	@ln -sf $(soname) $(O)/lib/libcurvine.so

# One object, in which every other name is local. (Objects of -flto take their ordinary half: names cannot be hidden in the other.)
$(O)/lib/libcurvine.a: $(call objs,$(lib_src)) Makefile
	@mkdir -p $(@D)
	$(call say,AR,$@)
	$(Q)$(CC) -r -nostdlib -fno-lto $(filter %.o,$^) -o $(O)/lib/curvine.o
	$(Q)$$($(CC) -print-prog-name=objcopy) --wildcard --keep-global-symbol='curvine_*' -R '.gnu.lto_*' -R '.gnu.debuglto_*' -N __gnu_lto_v1 \
	    $(O)/lib/curvine.o
	@rm -f $@
	$(Q)$(AR) rcs $@ $(O)/lib/curvine.o
	@rm $(O)/lib/curvine.o

# The error codes for programs, from the table.
$(O)/include/curvine_error.h: client/curvine_error.h.in src/base/error.def
	@mkdir -p $(@D)
	@sed -n 's|^CV_ERR(\([^,]*\), \([^,]*\), \([^,]*\), "\(.*\)")$$|    CV_\1 = \2, /* \3: \4 */|p' src/base/error.def | \
	    sed -e '/@CODES@/ { r /dev/stdin' -e 'd }' $< > $@

# Each time: PREFIX may be another one. An unchanged file keeps its time, so that Cargo builds nothing again.
.PHONY: FORCE
$(O)/lib/curvine.pc: client/curvine.pc.in FORCE
	@mkdir -p $(@D)
	@sed -e 's|@PREFIX@|$(PREFIX)|; s|@VERSION@|$(VERSION)|; s|@LIBDIR@|$(LIBDIR)|' $< > $@.$$$$ && \
	    if cmp -s $@.$$$$ $@; then rm $@.$$$$; else mv $@.$$$$ $@; fi

# Programs that only tests use: tests/support/tools/cv_oracle.c becomes build/tools/cv-oracle, tests/bench/*.c build/bench/*.
tools := $(patsubst tests/support/tools/cv_%.c,$(O)/tools/cv-%,$(wildcard tests/support/tools/cv_*.c))
.PHONY: tools
tools: $(tools) $(O)/tools/cv-bytes
$(O)/tools/cv-failover $(O)/test/test_linear: $(O)/obj/tests/support/tools/linear.o
$(O)/tools/cv-floor: $(O)/obj/tests/support/tools/floor_bucket.o $(O)/obj/tests/support/tools/floor_mirror.o
# (several files: what is read and written by loads, every byte compared)
$(O)/tools/cv-bytes: $(call objs,$(wildcard tests/stress/*.c)) $(O)/lib/libcv_base.a
	@mkdir -p $(@D)
	$(call say,LD,$@)
	$(Q)$(CC) $(ldflags) $(LDFLAGS) $^ -o $@

$(O)/tools/cv-%: $(O)/obj/tests/support/tools/cv_%.o $(libs)
	@mkdir -p $(@D)
	$(call say,LD,$@)
	$(Q)$(CC) $(ldflags) $(LDFLAGS) $(filter %.o,$^) -Wl,--start-group $(libs) -Wl,--end-group $(all_libs) -o $@

benches := $(patsubst tests/bench/%.c,$(O)/bench/%,$(wildcard tests/bench/bench_*.c))
# Scripts that start whole clusters: one machine's names, three masters, a bucket beside another client.
figures := $(wildcard tests/bench/figures-*)
chosen_benches := $(if $(T),$(filter %/bench_$(T) %/figures-$(T),$(benches) $(figures)),$(benches) $(figures))
.PHONY: bench bench-build bench-page
bench: $(if $(chosen_benches),all tools $(benches)) ## measure the parts, then whole clusters (T=meta, T=bucket: one; REFUSE=io_uring_setup,cachestat: also without these calls), each by itself; says the method
	$(if $(chosen_benches),,$(error no benchmark $(T); there are $(sort $(benches:$(O)/bench/bench_%=%) $(figures:tests/bench/figures-%=%))))
	@set -e; for b in $(chosen_benches); do echo "== $$b"; \
	    $(if $(REFUSE),tests/bench/beside-refused $(REFUSE) $(or $(TURNS),1)) $$b; done
bench-page: $(if $(LIST),,all tools $(benches)) ## measure the manual's tables that are not of this version; as root (T="mount keys": these in any case; LIST=1)
	@$(if $(LIST),,packaging/deps.sh bench &&) tests/bench/update-page $(if $(LIST),--list,--run) $(T)
bench-build: $(benches) ## the benchmark programs, into build/bench
$(O)/bench/%: $(O)/obj/tests/bench/%.o $(libs)
	@mkdir -p $(@D)
	$(call say,LD,$@)
	$(Q)$(CC) $(ldflags) $(LDFLAGS) $< -Wl,--start-group $(libs) -Wl,--end-group $(all_libs) -o $@

# A source package has no tests.
-include tests/tests.mk
-include sdk/python/python.mk
-include sdk/java/java.mk
-include sdk/rust/rust.mk
-include kubernetes/kubernetes.mk

##@ Installing
# Made by the programs from their own tables. SHARE_FROM: taken from there, where the programs built cannot run.
pages := $(patsubst %,$(O)/share/man/%,cv.1 curvine.yaml.5 $(patsubst $(O)/bin/%,%.8,$(filter-out %/cv,$(programs))))
shells := $(patsubst %,$(O)/share/completion/cv.%,bash zsh fish)
.PHONY: install deb rpm release site
define made
@mkdir -p $(@D)
$(Q)$(if $(SHARE_FROM),cat $(SHARE_FROM)/$(patsubst $(O)/share/%,%,$@),$(1)) > $@.tmp && mv $@.tmp $@
endef
$(O)/share/curvine.yaml.sample: $(O)/bin/cv ; $(call made,$< config sample)
$(O)/share/man/cv.1: $(O)/bin/cv ; $(call made,$< help --man)
$(O)/share/man/curvine.yaml.5: $(O)/bin/cv ; $(call made,$< config sample --man)
$(O)/share/man/%.8: $(O)/bin/% ; $(call made,$< --man)
$(O)/share/completion/cv.%: $(O)/bin/cv ; $(call made,$< completion $*)

install: all $(O)/share/curvine.yaml.sample $(pages) $(shells) ## install below DESTDIR what packaging/files.list names (PREFIX, LIBDIR, SYSCONFDIR)
	@PREFIX=$(PREFIX) LIBDIR=$(LIBDIR) SYSCONFDIR=$(SYSCONFDIR) DESTDIR=$(DESTDIR) packaging/install.sh $(O)

deb: ## packages for this Debian or Ubuntu, into build/deb
	packaging/deb/build.sh
rpm: ## packages for RHEL and its like, into build/rpm
	packaging/rpm/build.sh

release: ## all packages, with checksums and signed repositories, into build/release; as root (KEY=your key in gpg)
	packaging/release/build

build/site-tools/ready: packaging/site/requirements.txt $(py)/interpreter
	$(Q)$(PYTHON) -m venv --clear $(@D)
	$(Q)$(@D)/bin/pip install -q --disable-pip-version-check --no-compile -r $<
	@touch $@
site: build/site-tools/ready $(O)/bin/cv ## the manual as web pages with a search, into build/site
	@rm -rf build/site-source
	$(Q)packaging/site/gather $(O)/bin/cv build/site-source
	$(Q)build/site-tools/bin/mkdocs build --config-file build/site-source/mkdocs.yml --site-dir ../site

##@ Cleaning
.PHONY: clean
clean: ## remove build/
	rm -rf build

-include $(shell find $(O)/obj -name '*.d' 2>/dev/null)
.SECONDARY:
