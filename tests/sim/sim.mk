##@ Simulating
# The simulator: build/test/sim runs the very object files of the core; build/test/sim-mutants is the same built once
# more with deliberate bugs that can be switched on (raft_mutants.def, sim_mutants.def).
sim_src   := $(wildcard tests/sim/*.c)
sim_libs  := $(foreach l,raft journal meta lock rocks manifest attachment wire conf base,$(O)/lib/libcv_$(l).a)
SIM       := $(O)/test/sim
SIM_MUTANTS := $(O)/test/sim-mutants
# The seeds of sim-check. "make sim" and "make san-long" run more.
# Each seed runs on one thread: the thread sanitizer only shows that seeds share no state.
SIM_SEEDS ?= $(if $(filter thread,$(SAN)),20,$(if $(SAN),$(if $(LONG),2000,200),1000))

$(SIM): $(call objs,$(sim_src)) $(sim_libs)
	@mkdir -p $(@D)
	$(call say,LD,$@)
	$(Q)$(CC) $(ldflags) $(LDFLAGS) $^ $(all_libs) -o $@

define compile_with_mutants
@mkdir -p $(@D)
$(call say,CC,$@)
$(Q)$(call compile,$(CC) $(flags) -DRAFT_MUTANTS -include tests/sim/raft_mutant.h $(all_cflags) $(CFLAGS) $(anywhere) -c $< -o $@)
endef
$(O)/mutants/tests/%.o: tests/%.c ; $(compile_with_mutants)
$(O)/mutants/raft/%.o: $(O)/mutated/raft/%.c ; $(compile_with_mutants)

$(SIM_MUTANTS): $(patsubst %.c,$(O)/mutants/%.o,$(sim_src) $(raft_src)) $(filter-out %/libcv_raft.a,$(sim_libs))
	@mkdir -p $(@D)
	$(call say,LD,$@)
	$(Q)$(CC) $(ldflags) $(LDFLAGS) $^ $(all_libs) -o $@

# The message decoder and a core behind it, fed with noise: the target of "make fuzz", without the fuzzer.
NOISE      := $(O)/test/noise_raft_message
NOISE_RUNS ?= $(if $(SAN),20000,200000)
$(NOISE): $(call objs,tests/fuzz/fuzz_raft_message.c tests/fuzz/noise.c) $(sim_libs)
	@mkdir -p $(@D)
	$(call say,LD,$@)
	$(Q)$(CC) $(ldflags) $(LDFLAGS) $^ $(all_libs) -o $@

.PHONY: sim sim-build sim-check sim-cases sim-coverage sim-mutants
sim: $(SIM) $(if $(SEED),,$(SIM_MUTANTS)) ## simulate the cluster: 10,000 seeds and all mutants (SEED=42: replay one; SIM_ARGS="-v crash=0")
ifneq ($(SEED),)
	@$(SIM) seed $(SEED) $(SIM_ARGS)
else
	@$(SIM) cases
	@$(SIM) file tests/sim/seeds.txt
	@$(SIM) seeds 1 $(or $(SEEDS),10000) $(SIM_ARGS)
	@tests/sim/gate-test $(SIM_MUTANTS) tests/sim/mutants.txt
	@$(SIM_MUTANTS) gate tests/sim/mutants.txt
endif

# Part of "make check-merge", also under sanitizers: scripted cases, seeds that failed once, some seeds, mutants by cases,
# noise for the message decoder.
sim-build: $(SIM) $(NOISE) $(if $(SAN),,$(SIM_MUTANTS))
sim-check: sim-build
	@$(NOISE) tests/fuzz/corpus/raft_message $(NOISE_RUNS)
	@$(SIM) cases
	@$(SIM) file tests/sim/seeds.txt
	@$(SIM) seeds 1 $(SIM_SEEDS) -j 2
	@$(if $(SAN),,$(SIM_MUTANTS) gate tests/sim/mutants.txt --cases)
	@$(if $(SAN),,tests/sim/gate-test $(SIM_MUTANTS) tests/sim/mutants.txt)

sim-cases: $(SIM)
	@$(SIM) cases

# Measure the gate's rates anew, after faults or parameters changed.
sim-mutants: $(SIM_MUTANTS)
	@$(SIM_MUTANTS) measure tests/sim/mutants.txt

COVERAGE_SEEDS ?= 2000
sim-coverage: ## branches of the core that scripted cases and seeds reach, at least 95 %
	@$(MAKE) --no-print-directory O=build/coverage CFLAGS="-O0 -g --coverage" LDFLAGS=--coverage build/coverage/test/sim
	@find build/coverage -name '*.gcda' -delete
	@build/coverage/test/sim cases
	@build/coverage/test/sim seeds 1 $(COVERAGE_SEEDS)
	@tests/sim/coverage build/coverage/obj tests/sim/uncovered.txt

-include $(shell find $(O)/mutants -name '*.d' 2>/dev/null)
