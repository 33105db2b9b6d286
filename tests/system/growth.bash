# The test of growth, tests/stress/growth: `load growth` after `load lib`.

growth() { # [--quick | --simulation]
    local ports
    needs_root "the top directory of its clusters is root's"
    ports=$(for _ in $(seq 24); do free_port; done)
    PORTS=$ports CV_BIN=$CV_BIN CV_TOOLS=$CV_TOOLS CV_TMP=$CV_TMP \
        PYTHONPATH=$CV_ROOT/tests/stress:$CV_ROOT/tests/bench:$CV_ROOT/tests/external/gateway python3 -B -m growth "$@" 3>&-
}
