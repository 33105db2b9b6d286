# A job that keeps one checkpoint, and a watcher of its bucket, which lies in $s3_data/run. Both end at SIGTERM.
# The test defines stored_step, which prints the object "latest".

shard() { seq -f "$1 %g" 100000; }

rotate() { # DIRECTORY
    local step over=
    trap - DEBUG ERR
    trap over=yes TERM
    for ((step = 1; ${#over} == 0; step++)); do
        mkdir "$1/$step" && shard "a$step" >"$1/$step/a" && shard "b$step" >"$1/$step/b" && echo $step >"$1/latest" &&
            rm -rf "${1:?}/$((step - 1))" || exit 1
        sleep 0.5 # the job's pace
    done
}

has_stored() { [ "$(stored_step)" -gt "$1" ]; }

# If latest is the same afterwards, nothing may be missing from the checkpoint that it names.
watch_bucket() {
    local step name over=
    trap - DEBUG ERR
    trap over=yes TERM
    while [ -z "$over" ]; do
        step=$(stored_step) || exit 1
        for name in a b; do
            cmp "$s3_data/run/$step/$name" <(shard "$name$step") || has_stored "$step" || { echo "WRONG: checkpoint $step is not whole"; exit 1; }
        done
        sleep 0.1
    done
}
