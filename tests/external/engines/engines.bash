# An engine beside its direct run: `load engines` after lib, s3 and gateway.
#
#   begin BUCKET...               an S3 server, and a cluster with a gateway
#   directly CMD...               run CMD with the bucket's endpoint and key in AWS_*, in place of the gateway's
#   section GUIDE HEADING         print that section of "tests/support/manual-part GUIDE"
#   type_in GUIDE HEADING [SED]   type its commands, for the bucket "lake"
#   chill OPTION...               attach "lake" anew, so that the cluster knows neither its names nor its data
#   counted RUN CMD...            run CMD with its output to RUN.out, and count the bucket's requests
#   compare WHAT                  the runs "direct", "cold" and "warm" agree, and only the cold one fetched; prints their requests
#   priced ROW [DIRECT]           docs/internals/prices.md has the cold and warm counts, and this one; GOLDEN=write writes them
# shellcheck disable=SC2154

setup_file() {
    [ -n "${CV_ENGINES:-}" ] || { echo "run this by: make engines" >&2; return 1; }
    s3_install
}

begin() {
    declare -gA requests fetches kinds
    unset PYTHONDONTWRITEBYTECODE # the engines are large
    s3_in_region=us-east-1 s3_start "$@" # ClickHouse signs for that region first
    up
    export CURVINE_CONFIG=$CLUSTER/curvine.yaml
}

engine_python() {
    "$CV_ENGINES/python/bin/python" "$@" 3>&-
}

directly() {
    AWS_ENDPOINT_URL=$s3_endpoint AWS_REGION=$s3_region AWS_ACCESS_KEY_ID=$s3_access AWS_SECRET_ACCESS_KEY=$s3_secret "$@"
}

section() {
    "$CV_ROOT/tests/support/manual-part" "$1" | awk -v heading="$2" '/^##+ / { here = substr($0, length($1) + 2) == heading } here' | sed "s|/mnt/|$PWD/mnt/|g"
}

type_in() {
    section "$1" "$2" | sed -n 's/^    //p' | sed "s/BUCKET/lake/g; s|http://GATEWAY|$AWS_ENDPOINT_URL|; ${3:-}" >typed.sh
    [ -s typed.sh ]
    directly bash -euo pipefail typed.sh 3>&-
}

# With --rw, only new attributes of a directory that the bucket has may still be unsaved.
chill() {
    local path change
    c sync status --files :/lake >unsaved
    while read -r path change _; do
        [ "$change" = write ]
        [ -d "$s3_data/${path#:/}" ]
    done < <(tail -n +2 unsaved)
    c umount --yes --wait :/lake
    c mount s3://lake :/lake "${s3_params[@]}" "$@"
}

counted() {
    local before fetched
    before=$(grep -c s3_ s3.access) fetched=$(s3_fetched | wc -l)
    "${@:2}" >"$1.out"
    requests[$1]=$(($(grep -c s3_ s3.access) - before))
    kinds[$1]=$(grep -o 's3_[A-Z]\w*' s3.access | tail -n "${requests[$1]}" | cut -c4- | sort | uniq -c | xargs)
    fetches[$1]=$(($(s3_fetched | wc -l) - fetched))
}

compare() {
    printf '# %-32s requests to the bucket: direct %3d, cold %3d, warm %3d; cold: %s\n' "$1" \
        "${requests[direct]}" "${requests[cold]}" "${requests[warm]}" "${kinds[cold]}" >&3
    [ -s direct.out ]
    diff direct.out cold.out
    diff direct.out warm.out
    [ "${fetches[cold]}" -gt 0 ]
    [ "${fetches[warm]}" = 0 ]
}

priced() {
    "$CV_ROOT/tests/support/compare-price" query "$1" "${requests[cold]}" "${requests[warm]}" "${@:2}"
}
