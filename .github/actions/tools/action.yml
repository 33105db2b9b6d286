name: Tools
description: Installs the compilers that Debian 12 lacks.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v7
      with:
        go-version: "1.27"
        cache-dependency-path: kubernetes/go.sum
    - uses: actions/setup-java@v6
      with:
        distribution: temurin
        java-version: "25"
    - uses: dtolnay/rust-toolchain@master
      with:
        toolchain: "1.100"
        components: clippy, rustfmt
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - name: Install GCC 16, for Debian's headers and libraries
      shell: bash
      run: |
        prefix=/usr/local/gcc
        micromamba create -q -y -p $prefix --override-channels -c conda-forge gcc_impl_linux-64=16 gxx_impl_linux-64=16
        # Programs get no rpath, and none of conda-forge's libraries except the compiler's own.
        rm -r $prefix/lib/libz* $prefix/include/z* $prefix/x86_64-conda-linux-gnu/sysroot
        specs=$(echo $prefix/lib/gcc/x86_64-conda-linux-gnu/16.*/specs)
        printf '*multilib:\n.:../lib:x86_64-linux-gnu ;\n\n' | cat "${specs%/*}/builtin.specs" - > "$specs"
        for name in cc gcc c++ g++; do
          printf '#!/bin/sh\nexec %s --sysroot=/ "$@"\n' $prefix/bin/x86_64-conda-linux-gnu-$name > /usr/local/bin/$name
          chmod +x /usr/local/bin/$name
        done
        echo $prefix/lib > /etc/ld.so.conf.d/00-gcc.conf
        ldconfig
    - name: Install Maven 3.10, by Debian's older one
      shell: bash
      run: |
        apt-get update -qq
        apt-get install -y -qq --no-install-recommends maven
        mvn -B -q dependency:copy -Dartifact=org.apache.maven:apache-maven:3.10.3:tar.gz:bin -DoutputDirectory="$RUNNER_TEMP"
        tar -xzf "$RUNNER_TEMP/apache-maven-3.10.3-bin.tar.gz" -C /usr/local
        ln -s /usr/local/apache-maven-3.10.3/bin/mvn /usr/local/bin/mvn
    - shell: bash
      run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
