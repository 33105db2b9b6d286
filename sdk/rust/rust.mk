# The Rust crates. They link the libcurvine.a of this checkout, and build into build/rust.
cargo_env  := PATH=$$PATH:$$HOME/.cargo/bin MAKEFLAGS= CARGO_TARGET_DIR=$(CURDIR)/build/rust CURVINE_LIB_DIR=$(CURDIR)/build/lib
rust_needs := build/lib/libcurvine.a build/lib/curvine.pc build/include/curvine_error.h
crates     := --manifest-path sdk/rust/Cargo.toml

##@ Rust
.PHONY: rust-deps rust-crates rust-check rust-build rust-test lint-rust rust datafusion
rust-deps:
	@$(cargo_env) cargo --version 2> /dev/null | awk -F '[ .]' '$$2 * 1000 + $$3 >= 1100 { ok = 1 } END { exit !ok }' || \
	    { echo "this needs Rust 1.100 or later, which most distributions lack: install it with rustup" >&2; exit 1; }
	@export $(cargo_env); { cargo clippy --version && cargo fmt --version; } &> /dev/null || rustup component add clippy rustfmt

rust-crates: rust-deps ## the three crates as packages, into build/rust/package
	$(Q)$(cargo_env) cargo package -q $(crates) --workspace --no-verify --allow-dirty

rust-check: rust-deps ## install what is needed, and run object_store's tests and ours against a local cluster (CV_BIN: its programs)
	@packaging/deps.sh build
	@$(MAKE) --no-print-directory $(if $(filter -j%,$(MAKEFLAGS)),,-j$$(nproc)) rust-test

rust-build: rust-deps $(rust_needs)
	$(Q)$(cargo_env) cargo test -q $(crates) --no-run

rust-test: rust-build $(if $(CV_BIN),,$(programs))
	$(Q)$(cargo_env) tests/external/sdk/with-cluster 3 cargo test -q $(crates) --no-fail-fast $(T)

# Clippy sees the DataFusion example when "make datafusion" builds it.
lint-rust: rust-deps $(rust_needs) ## rustfmt, clippy and rustdoc find nothing in the crates
	$(Q)$(cargo_env) cargo fmt --check --all --manifest-path sdk/rust/datafusion-example/Cargo.toml
	$(Q)$(cargo_env) cargo clippy -q $(crates) --all-targets -- -D warnings
	$(Q)$(cargo_env) RUSTDOCFLAGS='-D warnings' cargo doc -q $(crates) --no-deps

rust: all rust-crates ## the crates outside the checkout, and before an S3 server
	@$(cargo_env) $(run_alone) tests/external/sdk/rust.bats

datafusion: all rust-deps ## the store in DataFusion
	@$(cargo_env) $(run_alone) tests/external/sdk/datafusion.bats
