# The jar, Spark and Maven: `load spark` after lib and s3.
# shellcheck disable=SC2034

VERSION=$(sed -n 's/^VERSION := //p' "$CV_ROOT/Makefile")
JAR=$CV_ROOT/sdk/java/target/curvine-hadoop-$VERSION.jar
SPARK=$CV_ROOT/build/java/pyspark-4.3.0
HADOOP=3.5.0
OLD_HADOOP=3.3.4 # of Spark 3.5

setup_file() {
    s3_install
    [ -e "$SPARK/ready" ] || {
        python3 -m venv --clear "$SPARK"
        "$SPARK/bin/pip" install -q --disable-pip-version-check --no-compile "pyspark==${SPARK##*-}"
        touch "$SPARK/ready"
    }
}

# Java 8 is the oldest that the jar promises. The old Hadoop cannot run on Java 24 or later, since it calls Subject.getSubject.
old_java() {
    local jdk=$CV_ROOT/build/java/jdk-8
    [ -x "$jdk/bin/java" ] || micromamba create -q -y -p "$jdk" --override-channels -c conda-forge openjdk=8 >&2
    "$jdk/bin/java" "$@"
}

# With a repository of its own: the user's gets no jar from a test.
maven() {
    MAKEFLAGS='' mvn -B -q -Dmaven.repo.local="$CV_ROOT/build/java/repository" "$@"
}

class_path_of() { # GROUP:ARTIFACT:VERSION...
    {
        echo '<project><modelVersion>4.0.0</modelVersion><groupId>a</groupId><artifactId>b</artifactId><version>1</version><dependencies>'
        printf '%s\n' "$@" | sed -E 's|(.*):(.*):(.*)|<dependency><groupId>\1</groupId><artifactId>\2</artifactId><version>\3</version></dependency>|'
        echo '</dependencies></project>'
    } >pom.xml
    maven dependency:build-classpath -Dmdep.outputFile=class-path >&2
    cat class-path
}
