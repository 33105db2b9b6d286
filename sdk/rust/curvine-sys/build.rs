// SPDX-License-Identifier: Apache-2.0
//! Finds libcurvine. The first of these counts:
//!
//! 1. `CURVINE_LIB_DIR`, a directory with libcurvine.a and curvine.pc, such as build/lib of a clone.
//! 2. The clone that this crate lies in, as with a `path` or `git` dependency. Its Makefile builds the library.
//! 3. The installed library, by pkg-config.
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-env-changed=CURVINE_LIB_DIR");
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    if env::var_os("DOCS_RS").is_some() {
        Ok(())
    } else if env::var("CARGO_CFG_TARGET_OS")? != "linux" {
        Err("libcurvine needs Linux".into())
    } else if let Some(directory) = env::var_os("CURVINE_LIB_DIR") {
        let directory = Path::new(&directory);
        println!("cargo::rerun-if-changed={}", directory.join("libcurvine.a").display());
        link_archive(directory)
    } else if root.join("client/curvine.h").exists() {
        link_archive(&build(&root)?)
    } else if let Err(error) = pkg_config::Config::new().atleast_version(env!("CARGO_PKG_VERSION")).probe("curvine") {
        eprintln!("{error}");
        Err("no libcurvine: install Curvine's packages, or set CURVINE_LIB_DIR to build/lib of a clone".into())
    } else {
        Ok(())
    }
}

fn build(root: &Path) -> Result<PathBuf, Box<dyn std::error::Error>> {
    let out = env::var("OUT_DIR")?;
    for input in ["client", "src", "Makefile"] {
        println!("cargo::rerun-if-changed={}", root.join(input).display());
    }
    let status = Command::new("make")
        .current_dir(root)
        .env("MAKEFLAGS", env::var_os("CARGO_MAKEFLAGS").unwrap_or_default())
        .args([format!("O={out}"), format!("{out}/lib/libcurvine.a"), format!("{out}/lib/curvine.pc")])
        .status();
    match status {
        Ok(status) if status.success() => Ok(Path::new(&out).join("lib")),
        _ => Err(format!("libcurvine did not build. To install what it needs: make -C {} deps", root.display()).into()),
    }
}

fn link_archive(directory: &Path) -> Result<(), Box<dyn std::error::Error>> {
    let path = directory.join("curvine.pc");
    let description = fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    println!("cargo::rustc-link-search=native={}", directory.display());
    println!("cargo::rustc-link-lib=static=curvine");
    for flag in description.lines().filter_map(|line| line.strip_prefix("Libs.private:")).flat_map(str::split_whitespace) {
        if let Some(name) = flag.strip_prefix("-l") {
            println!("cargo::rustc-link-lib={name}");
        }
    }
    Ok(())
}
