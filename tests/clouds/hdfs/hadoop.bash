# Runs Hadoop's servers for a whole file of tests.

beside=() # a command that runs them in another network

# With hadoop_version, it runs another Hadoop than that of pom.xml.
hadoop() { # NAME ARGUMENT...
    local jars=$CV_ROOT/build/hdfs/jars${hadoop_version:-}
    [ "$jars" -nt "$BATS_TEST_DIRNAME/pom.xml" ] ||
        mvn -q -B -f "$BATS_TEST_DIRNAME/pom.xml" ${hadoop_version:+"-Dhadoop=$hadoop_version"} dependency:build-classpath -Dmdep.outputFile="$jars"
    "${beside[@]}" java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC --add-opens java.base/java.lang=ALL-UNNAMED -cp "conf:$(cat "$jars")" "${@:2}" >"$1.log" 2>&1 3>&- &
    echo $! >>"$BATS_FILE_TMPDIR/pids"
}

is_active() { tail "$BATS_FILE_TMPDIR/cluster.log" && [ "$(grep ^active "$BATS_FILE_TMPDIR/cluster.log" | tail -n 1)" = "active $1" ]; }

activate() {
    echo "$1" >"$BATS_FILE_TMPDIR/active"
    until_ok 120 is_active "$1" # the first call waits for Hadoop to start
}

site() { # NAME=VALUE...
    echo '<configuration>'
    printf '%s\n' "$@" | sed -E 's|([^=]*)=(.*)|<property><name>\1</name><value>\2</value></property>|'
    echo '</configuration>'
}

# Sets the ports ONE, TWO and HTTPFS, and the superuser ME.
plain_cluster() {
    cd "$BATS_FILE_TMPDIR" || return
    local rpc
    ONE=$(free_port) TWO=$(free_port) HTTPFS=$(free_port) rpc=$(free_port) ME=$(id -un)
    export ONE TWO HTTPFS ME
    mkdir conf
    echo 0 >active
    site fs.defaultFS="hdfs://127.0.0.1:$rpc" "hadoop.proxyuser.$ME.hosts=*" "hadoop.proxyuser.$ME.groups=*" >conf/core-site.xml
    site dfs.replication=1 >conf/hdfs-site.xml
    site httpfs.http.hostname=127.0.0.1 httpfs.http.port="$HTTPFS" >conf/httpfs-site.xml
    echo "$RANDOM$RANDOM" >conf/httpfs-signature.secret
    certificate
    openssl pkcs12 -export -in ca.pem -inkey key.pem -passout pass:testing -out keys.p12
    site ssl.server.keystore.{location="$PWD/keys.p12",type=pkcs12,password=testing,keypassword=testing} >conf/ssl-server.xml
    hadoop cluster "$BATS_TEST_DIRNAME/Cluster.java" . "$ONE" "$TWO" "$rpc" "$(free_port)"
}

LIFE=15 # seconds, of tickets and delegation tokens

# Sets ONE and TWO, the ports of the NameNodes. Writes krb5.conf and etl.keytab.
secure_cluster() {
    cd "$BATS_FILE_TMPDIR" || return
    ONE=$(free_port) TWO=$(free_port)
    export ONE TWO
    echo 0 >active
    hadoop cluster --add-exports java.security.jgss/sun.security.krb5=ALL-UNNAMED "$BATS_TEST_DIRNAME/SecureCluster.java" \
        ${LIFE}000 "$ONE" "$TWO" "$(free_port)" "$(free_port)"
    activate 0
    cat >krb5.conf <<END
[libdefaults]
default_realm = EXAMPLE.COM
ticket_lifetime = ${LIFE}s
udp_preference_limit = 1
dns_lookup_kdc = false
dns_canonicalize_hostname = false
qualify_shortname = ""
[realms]
EXAMPLE.COM = {
kdc = 127.0.0.1:$(sed -n 's/^kdc //p' cluster.log)
}
END
}

teardown_file() {
    xargs kill -9 <"$BATS_FILE_TMPDIR/pids"
    wait || true
}

teardown() {
    [ ! -d c ] || cv local down --force --dir c 3>&- || true
    end_started
}
