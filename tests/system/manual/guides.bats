#!/usr/bin/env bats
# The guides of docs/guides, typed as they stand against a real S3 server. Only /mnt lies elsewhere.
# run-bats: 40 s
load ../lib
load ../s3
load ../manual

@test "training data is fetched once, and read from the cache" {
    begin
    mkdir images
    for n in 0001 0002 0003; do head -c 100000 /dev/urandom >images/$n.jpg; done
    s3_tree bucket images images/
    run -0 typed training
    has 300000
    [ "$(s3_fetched | sort | uniq -c | awk '{ print $1 }' | xargs)" = "1 1 1" ]
}

@test "a frozen data set outlives an overwrite in a bucket with versions" {
    s3_versions=1 begin
    s3_curl 'bucket?versioning=' -X PUT --data-binary '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
    for name in 0001.jpg 'cats/a b+c.jpg' removed/0003.jpg; do echo "first $name" | s3_put bucket "images/$name" -; done
    s3_delete bucket images/removed/0003.jpg
    run -0 typed frozen
    lacks "no versions"
    echo second | s3_put bucket images/0001.jpg -
    s3_delete bucket 'images/cats/a b+c.jpg'
    [ "$(cv fs ls -1 :/sets/again | xargs)" = "0001.jpg cats" ]
    [ "$(cv fs cat :/sets/again/0001.jpg ':/sets/again/cats/a b+c.jpg' | xargs)" = "first 0001.jpg first cats/a b+c.jpg" ]
}

@test "a checkpoint is in the bucket at the end, though it was removed and restored" {
    begin
    run -0 typed checkpoints
    [ "$(s3_get bucket run7/latest)" = step-100 ]
    [ "$(s3_get bucket run7/step-100/model.pt | wc -c)" = $((20 << 20)) ]
}

@test "a model comes to three workers, and leaves the bucket once" {
    begin --workers 3
    head -c 1M /dev/urandom >weights
    s3_put bucket models/small/model.safetensors weights
    run -0 typed models '1,/s3:/{/s3:/!d}' # stores/hub-cluster.bats types the Hub's part
    has "$(sha256sum <weights | cut -d' ' -f1)"
    [ "$(s3_fetched | wc -l)" = 1 ]
}

@test "weights are published three times, the last two stay, and each worker has them" {
    begin --workers 3
    mkdir model
    head -c 3M /dev/urandom >model/model.safetensors
    run -0 typed weights
    has "$(sha256sum <model/model.safetensors | cut -d' ' -f1)  $PWD/mnt/rl/step-3/"
    [ "$(cd mnt/rl && echo step-*)" = "step-2 step-3" ]
    cv verify -r --quick --everywhere :/rl/step-3
}

@test "for analytics, only the end of a table's file is fetched" {
    begin
    head -c 8M /dev/urandom >part
    s3_put bucket warehouse/events/part-0.parquet part
    run -0 typed analytics
    [ "$(cv fs du --cached :/warehouse --json | jq '.[0].cached')" = $((1 << 20)) ]
    mountpoint mnt/spill
}

@test "a bucket moves with keys from files" {
    begin
    unset "${!AWS_@}"
    export AWS_SHARED_CREDENTIALS_FILE=/dev/null AWS_CONFIG_FILE=/dev/null AWS_EC2_METADATA_DISABLED=true
    s3_fill old images/ 20
    s3_fill new images/stray 1
    (umask 077 && printf '%s\n' "${s3_params[@]}" | grep '=' | tee old.conf >new.conf)
    run -0 typed moving
    diff -r "$s3_data/old/images" "$s3_data/new/images"
}

@test "the lint of the manual names each command, flag, option and parameter that does not exist" {
    cat >page.md <<'END'
`cv ls -R :/`, `cv jobs`, `master.flush_*` and `cluster.key` are fine. `cv jobs
halt` and `master.nothing` are not.

    id=$(cv --dir ~/three load --quickly :/data)
    cv cluster init --closed; cv mount file:///srv :/srv --param colour=red

```
node1# runuser -u curvine -- cv-journal mend && cv-master format --fast && cv sync flash
```
END
    run -1 "$CV_ROOT/tests/lint/check-commands" "$CV_BIN" page.md
    diff - <(echo "$output") <<'END'
page.md:1: there is no command cv jobs halt
page.md:2: there is no option master.nothing
page.md:4: cv load has no --quickly
page.md:5: cv cluster init has no --closed
page.md:5: there is no parameter colour
page.md:8: there is no command cv-journal mend
page.md:8: cv-master has no --fast
page.md:8: there is no command cv sync flash
END
}

@test "the lint of links names a missing page, a missing heading, a page that is not listed, and two of one name" {
    mkdir docs
    printf '%s\n' '# All pages' '[fine](#all-pages) [file](none.md) [heading](#none)' >docs/README.md
    gone=$(printf 'docs/%s.md' gone) # the lint reads this file, too
    echo "$gone" >docs/Apart.md
    mkdir docs/below
    touch docs/below/README.md
    mkdir packaging
    echo docs/README.md >packaging/files.list
    echo 'say("see left-out.md");' >message.c
    git init -q
    git add docs message.c
    run -1 "$CV_ROOT/tests/lint/check-links"
    diff - <(echo "$output") <<END
docs/README.md: none.md leads nowhere
docs/README.md: #none leads nowhere
docs/Apart.md: there is no $gone
a message names left-out.md, which packaging/files.list lacks
docs/README.md does not list docs/Apart.md
two pages are named README.md, but the packages put all pages into one folder
END
}

@test "the lint of size names a line that is too wide to copy, and a manual that is too long" {
    fits=$(printf '%0100d' 0)
    printf '%s\n' "prose $fits" "    $fits" "    ${fits}1" '```text' "${fits}1" '```' '```python' pass "${fits}12" '```' >page.md
    yes word | head -n 34989 >long.md
    run -1 "$CV_ROOT/tests/lint/check-size" page.md long.md
    diff - <(echo "$output") <<'END'
page.md:3: a line to copy has 101 columns, and may have 100
page.md:9: a line to copy has 102 columns, and may have 100
END
    echo word >>long.md
    run -1 "$CV_ROOT/tests/lint/check-size" page.md long.md
    has "the manual has 35001 words"
    "$CV_ROOT/tests/lint/check-size" long.md
}
