# The Hadoop file system. Maven builds the jar, and calls "make java-native" for the library in it.
mvn         := mvn -B -q -Dstyle.color=never -f sdk/java/pom.xml
java_jar    := sdk/java/target/curvine-hadoop-$(VERSION).jar
java_native := build/java/native/META-INF/native/curvine-$(VERSION)-linux-$(firstword $(subst -, ,$(shell $(CC) -dumpmachine 2> /dev/null)))
jdk          = $(or $(JAVA_HOME),$(patsubst %/bin/javac,%,$(realpath $(shell command -v javac))))
jni_cflags   = -Iclient -isystem $(jdk)/include -isystem $(jdk)/include/linux -Wno-missing-prototypes
# Maven ends before the optimising compiler of its JVM pays off.
export MAVEN_OPTS ?= -XX:TieredStopAtLevel=1

##@ Java
.PHONY: java-deps java-native java-jar java-check java-test lint-java java tpch
java-deps:
	@command -v mvn > /dev/null && command -v javac > /dev/null || packaging/deps.sh java

$(O)/obj/sdk/java/%.o $(O)/lint/sdk/java/%.tidy: private flags += $(jni_cflags)

java-native: $(java_native)/index
	@:
$(java_native)/index: build/obj/sdk/java/src/main/c/native.o build/lib/libcurvine.a client/curvine.pc.in sdk/java/link-native
	$(call say,LD,$(@D)/libcurvine-jni.so)
	@rm -rf build/java/native sdk/java/target/classes/META-INF/native
	$(Q)sdk/java/link-native $(@D) "$$(sed -n 's/^Libs.private: //p' client/curvine.pc.in)" $(CC) $(LDFLAGS) $(filter %.o %.a,$^)

# The jar of another version would hide this one on a class path with target/*.
java-jar: java-deps ## the Hadoop file system, as sdk/java/target/curvine-hadoop-VERSION.jar
	@$(MAKE) --no-print-directory java-native
	@rm -f $(filter-out $(java_jar),$(wildcard sdk/java/target/curvine-hadoop-*.jar))
	$(Q)MAKEFLAGS= $(mvn) -DskipTests package

java-check: java-deps ## install what is needed, and run Hadoop's contract tests and ours against a local cluster (CV_BIN: its programs)
	@packaging/deps.sh build
	@$(MAKE) --no-print-directory $(if $(filter -j%,$(MAKEFLAGS)),,-j$$(nproc)) java-test

java-test: java-native $(if $(CV_BIN),,$(programs))
	$(Q)MAKEFLAGS= tests/external/sdk/with-cluster 3 $(filter-out -q,$(mvn)) -ntp $(if $(T),-Dtest='$(T)') test

lint-java: java-deps ## javac -Xlint, Checkstyle and clang-tidy find nothing in the Hadoop file system
	@$(MAKE) --no-print-directory java-native build/lint/sdk/java/src/main/c/native.tidy
	@rm -rf sdk/java/target/maven-status
	$(Q)MAKEFLAGS= $(mvn) -Dmaven.compiler.failOnWarning test-compile checkstyle:check
	$(Q)flake8 tests/external/sdk/*.py

java: all tools java-jar python-install ## the jar outside the checkout, and Spark; fetches pyspark
	@$(run_alone) tests/external/sdk/java.bats tests/external/sdk/rdma.bats

tpch: all tools java-jar ## TPC-H on Spark by s3a://: directly, cold, warm, and while the cluster is killed
	@$(run_alone) tests/external/sdk/unchanged.bats
