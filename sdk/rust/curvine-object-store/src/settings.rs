// SPDX-License-Identifier: Apache-2.0
//! A store from a URL and options in text, as engines pass them.
use std::time::Duration;

use curvine::Options;
use object_store::path::Path;
use object_store::{Error, Result};
use url::Url;

use crate::{CurvineStore, STORE, generic, translate};

fn parsed<T: std::str::FromStr>(key: &str, value: &str, what: &str) -> Result<T> {
    value.parse().map_err(|_| generic(format!("{key} is '{value}': it must be {what}")))
}

fn with(options: Options, key: &str, value: &str) -> Result<Options> {
    Ok(match key {
        "curvine.masters" => options.masters(value),
        "curvine.conf.path" => options.config(value),
        "curvine.key" => options.key(value),
        "curvine.key_file" => options.key_file(value),
        "curvine.timeout_ms" => options.timeout(Duration::from_millis(parsed(key, value, "a number")?)),
        "curvine.memory_bytes" => options.memory_bytes(parsed(key, value, "a number")?),
        "curvine.cache_names" => options.cache_names(parsed(key, value, "true or false")?),
        _ if key.starts_with("curvine.") => return Err(Error::UnknownConfigurationKey { store: STORE, key: key.to_string() }),
        _ => options,
    })
}

/// In the Rust project named Curvine, `cv://default/` is the root. A TOML file shows that a program comes from there.
fn default_is_root(config: Option<String>) -> bool {
    let variable = |name| std::env::var(name).ok().filter(|file| !file.is_empty());
    config
        .or_else(|| variable("CURVINE_CONFIG"))
        .or_else(|| variable("CURVINE_CONF_FILE"))
        .is_some_and(|file| file.ends_with(".toml"))
}

impl CurvineStore {
    /// Connects, and splits a URL as [`object_store::parse_url_opts`] does: `curvine://a/b` or `cv://a/b` gives the store of `/a`
    /// and the path `b`. A URL names no host. With a TOML file as the configuration, `cv://default/b` is `/b`.
    ///
    /// The options are those of [`Options`]: `curvine.masters`, `curvine.conf.path`, `curvine.key`, `curvine.key_file`,
    /// `curvine.timeout_ms`, `curvine.memory_bytes` and `curvine.cache_names`. It ignores keys that do not begin with `curvine.`.
    pub async fn from_url(
        url: &Url,
        options: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Result<(Self, Path)> {
        if !matches!(url.scheme(), "curvine" | "cv") || url.port().is_some() || !url.username().is_empty() {
            return Err(generic(format!(
                "{url} is not like cv://directory/path. Name the masters in the option curvine.masters"
            )));
        }
        let mut config = None;
        let options = options.into_iter().try_fold(Options::new(), |all, (key, value)| {
            if key.as_ref() == "curvine.conf.path" {
                config = Some(value.as_ref().to_string());
            }
            with(all, key.as_ref(), value.as_ref())
        })?;
        let directory = url.host_str().filter(|&host| host != "default" || !default_is_root(config));
        let (root, path) = (Path::from_url_path(directory.unwrap_or(""))?, Path::from_url_path(url.path())?);
        let client = options.connect().await.map_err(|error| translate(url, error))?;
        Ok((Self::new(client, root.as_ref())?, path))
    }
}
