# The Python package. Its tools live in a venv below build/, in the versions of requirements-dev.txt.
PYTHON ?= python3
py     := $(CURDIR)/build/python
py_bin := $(py)/venv/bin

##@ Python
.PHONY: python-wheel python-install python-check python-test python-long python-tools python-free launchers portable sdk-versions lint-python
# This file changes only when the interpreter does. A venv that depends on it is then made anew.
$(py)/interpreter: FORCE
	@mkdir -p $(@D)
	@now=$$($(PYTHON) -c 'import sys; print(sys.base_prefix, sys.version)') && { cmp -s - $@ <<< "$$now" || echo "$$now" > $@; }

$(py)/venv/ready: sdk/python/requirements-dev.txt $(py)/interpreter
	$(Q)$(PYTHON) -c 'import ensurepip, os, sysconfig; os.stat(sysconfig.get_path("include") + "/Python.h")' 2> /dev/null || packaging/deps.sh all
	$(Q)$(PYTHON) -m venv --clear $(@D)
	$(Q)$(py_bin)/pip install -q --disable-pip-version-check --no-compile -r $<
	@touch $@

# The wheel brings its libraries, except OpenSSL: Python has that already, and the system keeps it up to date.
python-wheel: $(py)/venv/ready build/lib/libcurvine.a ## a wheel of the Python package without cv, into build/python/dist
	@rm -rf $(py)/plain $(py)/dist sdk/python/build
	+$(Q)CURVINE_LIB_DIR=build/lib $(py_bin)/pip wheel -q --disable-pip-version-check --no-build-isolation --no-deps -w $(py)/plain ./sdk/python
	$(Q)PATH=$(py_bin):$$PATH auditwheel repair --exclude 'libssl.so*' --exclude 'libcrypto.so*' -w $(py)/dist $(py)/plain/*.whl \
	    2> $(py)/auditwheel.log || { cat $(py)/auditwheel.log; exit 1; }

python-check: ## install what is needed, build the wheel, and test it against a local cluster (CV_BIN: its programs)
	@packaging/deps.sh build
	@$(MAKE) --no-print-directory $(if $(filter -j%,$(MAKEFLAGS)),,-j$$(nproc)) python-test

python-install: python-wheel
	$(Q)$(py_bin)/pip install -q --disable-pip-version-check --no-deps --force-reinstall $(py)/dist/*.whl

# The first build of the S3 server takes longer than a test may.
python-test: python-install $(if $(CV_BIN),,$(programs))
	@tests/s3/install > /dev/null
	$(Q)cd $(py) && CV_BIN=$(abspath $(or $(CV_BIN),$(O)/bin)) $(py_bin)/python -B -m pytest -q -p no:cacheprovider $(CURDIR)/sdk/python/tests

python-long: python-wheel $(if $(CV_BIN),,$(programs)) ## the package with PyTorch, transformers, LMCache, DuckDB and datasets, and its installation (2 GB)
	$(Q)cd $(py) && python=$$($(CURDIR)/sdk/python/tests/long/install $(py)/dist/*.whl) && \
	    CV_BIN=$(abspath $(or $(CV_BIN),$(O)/bin)) PYTHONDONTWRITEBYTECODE= \
	    $$python -m pytest -q -p no:cacheprovider -o faulthandler_timeout=900 $(CURDIR)/sdk/python/tests/long

python-tools: python-wheel $(if $(CV_BIN),,$(programs)) ## the package beside s3fs, and in the latest data and training tools (7 GB)
	$(Q)cd $(py) && CV_BIN=$(abspath $(or $(CV_BIN),$(O)/bin)) $(CURDIR)/sdk/python/tests/tools/run $(py)/dist/*.whl

$(py)/free/ready: sdk/python/python.mk
	$(Q)rm -rf $(@D) && micromamba create -q -y -p $(@D) --override-channels -c conda-forge 'python=3.14.7=*_cp314t' pip
	@touch $@

python-free: $(py)/free/ready build/lib/libcurvine.a $(if $(CV_BIN),,$(programs)) ## install and test the package on a free-threaded Python; needs micromamba
	@tests/s3/install > /dev/null
	@rm -rf sdk/python/build
	+$(Q)$(py)/free/bin/python -m pip install -q --disable-pip-version-check --root-user-action ignore ./sdk/python \
	    $$(grep -E '^(fsspec|pandas|pyarrow|pytest|requests|s3fs)=' sdk/python/requirements-dev.txt)
	$(Q)cd $(py) && CV_BIN=$(abspath $(or $(CV_BIN),$(O)/bin)) PYTHON_GIL=0 free/bin/python -B -m pytest -q -p no:cacheprovider $(CURDIR)/sdk/python/tests

launchers: python-wheel $(if $(CV_BIN),,$(programs)) ## cv run under Slurm and Open MPI; as root
	packaging/deps.sh launch
	@CV_PYTHON=$$(sdk/python/tests/long/install $(py)/dist/*.whl) $(run_alone) tests/external/sdk/launchers.bats

portable: $(py)/venv/ready java-jar ## an archive, a wheel and a jar for glibc 2.28, into build/portable/dist; needs micromamba
	+$(Q)packaging/portable

sdk-versions: portable $(if $(CV_BIN),,$(programs)) ## those three with glibc 2.28 and on a bare host, and the wheel with the oldest versions that it supports
	@$(run_alone) tests/external/sdk/versions.bats tests/external/sdk/portable.bats

lint-python: $(py)/venv/ready ## flake8 and mypy find nothing in the Python package
	$(Q)$(py_bin)/flake8 --extend-exclude=build --filename='*.py,*.pyi,*/scripts/cv' --per-file-ignores='*.pyi:E301,E302,E305,E704' sdk/python
	$(Q)cd sdk/python && $(py_bin)/mypy --strict --no-error-summary --cache-dir $(py)/mypy src/curvine examples/train.py
	$(Q)cd sdk/python && MYPYPATH=src:../../tests/external/gateway $(py_bin)/mypy --strict --no-error-summary --cache-dir $(py)/mypy ../../tests/stress/campaign
