// SPDX-License-Identifier: Apache-2.0
//! Listings in the order of their keys, as S3 has it.
//!
//! A directory lists `a`, `a-b`, `a0`. If `a` is a directory, its keys begin with `a/` and belong between the other two. So a
//! directory is held back until a name sorts after its name and a slash.
use std::io;

use async_trait::async_trait;
use curvine::{Metadata, ReadDir};
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore};
use object_store::path::Path;
use object_store::{Error, ListResult, ObjectMeta, Result};

use crate::{CurvineStore, generic, is_missing, object_meta, translate};

/// The name that a file has for a moment while it replaces another.
const TEMPORARY: &str = ".curvine-publish-";
const NAME_BYTES_MAX: usize = 255;
const PAGE_KEYS: usize = 1000;

/// The key of a directory ends in a slash.
struct Item {
    key: String,
    metadata: Metadata,
}

struct Level {
    directory: Item,
    listing: ReadDir,
    /// Read, but not yet in turn.
    next: Option<Item>,
    /// Directories; the last one sorts first.
    held: Vec<Item>,
}

struct Walk {
    store: CurvineStore,
    /// All keys begin with it. It may end within a name.
    prefix: String,
    /// All keys sort after it.
    after: String,
    recursive: bool,
    started: bool,
    levels: Vec<Level>,
}

pub(crate) fn as_prefix(directory: Option<&Path>) -> String {
    directory.filter(|path| !path.as_ref().is_empty()).map_or(String::new(), |path| format!("{path}/"))
}

fn is_dead_end(error: &io::Error) -> bool {
    const ELOOP: i32 = 40;
    is_missing(error) || curvine::Error::of(error).is_some_and(|error| error.errno() == ELOOP)
}

/// Follows a symlink.
async fn find(store: &CurvineStore, key: &str) -> Result<Option<Metadata>> {
    match store.client.metadata(store.path_of(key)).await {
        Ok(found) => Ok(Some(found)),
        Err(error) if is_dead_end(&error) => Ok(None),
        Err(error) => Err(translate(key, error)),
    }
}

impl Level {
    /// It begins near `after`, so that a page costs the same wherever it lies.
    async fn open(store: &CurvineStore, directory: Item, after: &str) -> Result<Self> {
        let rest = after.strip_prefix(&directory.key).unwrap_or("");
        let end = rest.floor_char_boundary(rest.find(['/', '\0']).unwrap_or(rest.len()).min(NAME_BYTES_MAX));
        let (name, mut held) = (&rest[..end], Vec::new());
        // The directories up to that name whose keys may sort after it.
        for length in (1..=name.len()).filter(|&at| name.as_bytes().get(at).is_none_or(|&byte| byte < b'/')) {
            if !matches!(&name[..length], "." | "..") {
                let key = format!("{}{}/", directory.key, &name[..length]);
                held.extend(find(store, &key).await?.filter(Metadata::is_dir).map(|metadata| Item { key, metadata }));
            }
        }
        Ok(Self { listing: store.client.read_dir_after(store.path_of(&directory.key), name), directory, next: None, held })
    }

    /// The next file or directory in the order of names. A directory that is removed meanwhile has no more.
    async fn read(&mut self, store: &CurvineStore) -> Result<Option<Item>> {
        loop {
            let entry = match self.listing.next_entry().await {
                Ok(Some(entry)) => entry,
                Err(error) if !is_missing(&error) => return Err(translate(&self.directory.key, error)),
                _ => return Ok(None),
            };
            let not_text =
                || generic(format!("the name {:?} in {} is not UTF-8", entry.name, store.path_of(&self.directory.key)));
            let name = entry.name.to_str().ok_or_else(not_text)?;
            let key = format!("{}{name}", self.directory.key);
            match if entry.metadata.is_symlink() { find(store, &key).await? } else { Some(entry.metadata) } {
                Some(metadata) if metadata.is_dir() => return Ok(Some(Item { key: key + "/", metadata })),
                Some(metadata) if metadata.is_file() && !name.starts_with(TEMPORARY) => return Ok(Some(Item { key, metadata })),
                _ => {}
            }
        }
    }

    /// The next in the order of keys.
    async fn next(&mut self, store: &CurvineStore) -> Result<Option<Item>> {
        loop {
            if self.next.is_none() {
                self.next = self.read(store).await?;
            }
            match self.next.take() {
                Some(item) if self.held.last().is_some_and(|held| held.key.as_str() < item.key.trim_end_matches('/')) => {
                    self.next = Some(item);
                    return Ok(self.held.pop());
                }
                Some(item) if item.metadata.is_dir() => self.held.push(item),
                Some(item) => return Ok(Some(item)),
                None => return Ok(self.held.pop()),
            }
        }
    }
}

impl Walk {
    fn new(store: &CurvineStore, prefix: String, after: &str, recursive: bool) -> Self {
        Self { store: store.clone(), prefix, after: after.to_string(), recursive, started: false, levels: Vec::new() }
    }

    async fn start(&mut self) -> Result<()> {
        let (key, partial) = self.prefix.split_at(self.prefix.rfind('/').map_or(0, |slash| slash + 1));
        if let Some(metadata) = find(&self.store, key).await?.filter(Metadata::is_dir) {
            let before_prefix = &self.prefix[..self.prefix.len() - partial.chars().last().map_or(0, char::len_utf8)];
            let directory = Item { key: key.to_string(), metadata };
            self.levels.push(Level::open(&self.store, directory, before_prefix.max(&self.after)).await?);
        }
        self.started = true;
        Ok(())
    }

    async fn next(&mut self) -> Result<Option<Item>> {
        if !self.started {
            self.start().await?;
        }
        while let Some(level) = self.levels.last_mut() {
            let Some(item) = level.next(&self.store).await? else {
                self.levels.pop();
                continue;
            };
            if !item.key.starts_with(&self.prefix) {
                if item.key > self.prefix {
                    self.levels.clear();
                }
                continue;
            }
            let is_around = item.metadata.is_dir() && self.after.starts_with(&item.key);
            if item.metadata.is_dir() && self.recursive {
                let is_loop = self.levels.iter().any(|above| above.directory.metadata.inode() == item.metadata.inode());
                if !is_loop && (is_around || item.key > self.after) {
                    self.levels.push(Level::open(&self.store, item, &self.after).await?);
                }
            } else if item.key > self.after || is_around && item.key != self.after {
                return Ok(Some(item));
            }
        }
        Ok(None)
    }

    /// Up to `max` keys, and the last of them if more follow.
    async fn page(mut self, max: usize) -> Result<PaginatedListResult> {
        let mut result = ListResult { common_prefixes: Vec::new(), objects: Vec::new(), extensions: Default::default() };
        let mut last = self.after.clone();
        while let Some(item) = self.next().await? {
            if result.common_prefixes.len() + result.objects.len() == max {
                return Ok(PaginatedListResult { result, page_token: Some(last) });
            }
            match Path::parse(&item.key)? {
                path if item.metadata.is_dir() => result.common_prefixes.push(path),
                path => result.objects.push(object_meta(path, &item.metadata)),
            }
            last = item.key;
        }
        Ok(PaginatedListResult { result, page_token: None })
    }
}

pub(crate) fn objects(store: &CurvineStore, directory: Option<&Path>, after: &str) -> BoxStream<'static, Result<ObjectMeta>> {
    stream::try_unfold(Walk::new(store, as_prefix(directory), after, true), |mut walk| async move {
        let Some(item) = walk.next().await? else { return Ok(None) };
        Ok(Some((object_meta(Path::parse(&item.key)?, &item.metadata), walk)))
    })
    .boxed()
}

pub(crate) async fn one_level(store: &CurvineStore, directory: Option<&Path>) -> Result<ListResult> {
    Ok(Walk::new(store, as_prefix(directory), "", false).page(usize::MAX).await?.result)
}

#[async_trait]
impl PaginatedListStore for CurvineStore {
    async fn list_paginated(&self, prefix: Option<&str>, options: PaginatedListOptions) -> Result<PaginatedListResult> {
        if options.delimiter.as_ref().is_some_and(|delimiter| delimiter != "/") {
            return Err(Error::NotSupported { source: "the only delimiter is the slash".into() });
        }
        let prefix = prefix.unwrap_or("");
        Path::parse(format!("a/{prefix}z"))?; // no ".." and no empty name among its directories
        let after = options.page_token.max(options.offset).unwrap_or_default();
        Walk::new(self, prefix.to_string(), &after, options.delimiter.is_none()).page(options.max_keys.unwrap_or(PAGE_KEYS)).await
    }
}
