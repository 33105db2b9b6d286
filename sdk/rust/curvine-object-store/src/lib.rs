// SPDX-License-Identifier: Apache-2.0
//! An [`ObjectStore`] on the Curvine file cache, for DataFusion, Parquet and whatever else takes one.
//!
//! ```no_run
//! use curvine_object_store::{CurvineStore, curvine::Client};
//! use object_store::ObjectStoreExt;
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let store = CurvineStore::new(Client::connect().await?, "/data")?;
//! let bytes = store.get(&"train/part-0.parquet".into()).await?.bytes().await?;
//! # Ok(())
//! # }
//! ```
//!
//! An object is a file. Each write appears whole or not at all, and is synced.
#![forbid(unsafe_code)]

mod attributes;
mod cached;
mod get;
mod list;
mod service;
mod settings;
mod upload;

use std::ops::Range;
use std::{fmt, io};

use async_trait::async_trait;
use bytes::Bytes;
pub use curvine;
use curvine::{Client, Condition, File, Metadata};
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt};
pub use object_store;
use object_store::path::Path;
use object_store::{
    CopyMode, CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMode,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, RenameOptions, RenameTargetMode, Result,
};

pub use crate::cached::CachedStore;
use crate::upload::Upload;

const STORE: &str = "Curvine";
/// Of the ranges of one call, or of the objects that it deletes.
const IN_FLIGHT: usize = 32;

/// The files below a directory of the cluster. Clones share the session.
#[derive(Clone, Debug)]
pub struct CurvineStore {
    client: Client,
    /// With a slash at its end.
    root: String,
    /// So many bytes at the start of each key stand for the root.
    prefix_length: usize,
}

impl CurvineStore {
    /// The store of all below `root`, which need not exist yet. Symlinks may lead out of it.
    /// `/a`, `:/a` and `cv:///a` are the same root, unless `/a` lies below a Curvine mount of this host.
    pub fn new(client: Client, root: &str) -> Result<Self> {
        let plain = [":/", "cv:///", "curvine:///"].iter().find_map(|prefix| root.strip_prefix(prefix));
        let start = if root.starts_with('/') && root != "/" { "/" } else { ":/" };
        let root = Path::parse(plain.unwrap_or(root))?;
        Ok(Self { client, root: format!("{start}{}", list::as_prefix(Some(&root))), prefix_length: 0 })
    }

    /// For counters, and for calls that a store lacks.
    pub fn client(&self) -> &Client {
        &self.client
    }

    fn path_of(&self, key: impl AsRef<str>) -> String {
        format!("{}{}", self.root, key.as_ref().get(self.prefix_length..).unwrap_or(""))
    }

    async fn open(&self, location: &Path) -> Result<File> {
        self.client.open(self.path_of(location)).await.map_err(|error| on_reading(location, error))
    }

    async fn stat(&self, location: &Path) -> Result<Metadata> {
        match self.client.metadata(self.path_of(location)).await {
            Ok(found) if found.is_file() => Ok(found),
            Ok(_) => Err(Error::NotFound { path: location.to_string(), source: "it is no regular file".into() }),
            Err(error) => Err(on_reading(location, error)),
        }
    }

    async fn remove(&self, location: Path) -> Result<Path> {
        match self.client.remove_file(self.path_of(&location)).await {
            Err(error) if !is_missing(&error) => Err(translate(&location, error)),
            _ => Ok(location),
        }
    }

    async fn copy(&self, from: &Path, to: &Path, condition: Condition) -> Result<()> {
        let source = self.open(from).await?;
        let mut upload = Upload::start(self, to, &attributes::read(&source, from).await?).await?;
        let mut chunks = get::chunks(source, from.clone(), None);
        while let Some(chunk) = chunks.try_next().await? {
            upload.put_part(chunk.into()).await?;
        }
        upload.publish(condition).await.map(drop)
    }

    async fn rename(&self, from: &str, to: &str, replace: bool) -> io::Result<()> {
        if replace { self.client.rename(from, to).await } else { self.client.rename_no_replace(from, to).await }
    }
}

/// To a store, directories are no objects.
fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory | io::ErrorKind::IsADirectory)
}

fn on_reading(location: &Path, error: io::Error) -> Error {
    if is_missing(&error) {
        Error::NotFound { path: location.to_string(), source: error.into() }
    } else {
        translate(location, error)
    }
}

fn translate(location: impl fmt::Display, error: io::Error) -> Error {
    let (path, kind) = (location.to_string(), error.kind());
    let is_conflict = curvine::Error::of(&error).is_some_and(curvine::Error::is_conflict);
    let source = error.into();
    match kind {
        _ if is_conflict => Error::Precondition { path, source },
        io::ErrorKind::NotFound => Error::NotFound { path, source },
        io::ErrorKind::AlreadyExists => Error::AlreadyExists { path, source },
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => Error::PermissionDenied { path, source },
        io::ErrorKind::Unsupported => Error::NotSupported { source },
        _ => Error::Generic { store: STORE, source },
    }
}

fn generic(message: String) -> Error {
    Error::Generic { store: STORE, source: message.into() }
}

fn e_tag(file: &Metadata) -> String {
    format!("{:x}-{:x}", file.inode(), file.version())
}

fn condition_of(e_tag: &str) -> Option<Condition> {
    let (inode, version) = e_tag.split_once('-')?;
    Some(Condition::IfSame { inode: u64::from_str_radix(inode, 16).ok()?, version: u64::from_str_radix(version, 16).ok()? })
}

fn object_meta(location: Path, file: &Metadata) -> ObjectMeta {
    ObjectMeta { location, last_modified: file.modified().into(), size: file.len(), e_tag: Some(e_tag(file)), version: None }
}

impl fmt::Display for CurvineStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{STORE}({})", self.root)
    }
}

#[async_trait]
impl ObjectStore for CurvineStore {
    async fn put_opts(&self, location: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        let condition = match options.mode {
            PutMode::Overwrite => Condition::Always,
            PutMode::Create => Condition::IfAbsent,
            PutMode::Update(version) => {
                let e_tag = version.e_tag.ok_or_else(|| generic(format!("an update of {location} needs its ETag")))?;
                let foreign =
                    || Error::Precondition { path: location.to_string(), source: format!("no file has the ETag {e_tag}").into() };
                condition_of(&e_tag).ok_or_else(foreign)?
            }
        };
        let mut upload = Upload::start(self, location, &options.attributes).await?;
        upload.put_part(payload).await?;
        upload.publish(condition).await
    }

    async fn put_multipart_opts(&self, location: &Path, options: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        Ok(Box::new(Upload::start(self, location, &options.attributes).await?))
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        get::get(self, location, options).await
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        get::get_ranges(self, location, ranges).await
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let store = self.clone();
        let remove = move |location: Result<Path>| {
            let store = store.clone();
            async move { store.remove(location?).await }
        };
        locations.map(remove).buffered(IN_FLIGHT).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        list::objects(self, prefix, "")
    }

    fn list_with_offset(&self, prefix: Option<&Path>, offset: &Path) -> BoxStream<'static, Result<ObjectMeta>> {
        list::objects(self, prefix, offset.as_ref())
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        list::one_level(self, prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.copy(from, to, if options.mode == CopyMode::Overwrite { Condition::Always } else { Condition::IfAbsent }).await
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        let replace = options.target_mode == RenameTargetMode::Overwrite;
        let (old, new) = (self.path_of(from), self.path_of(to));
        self.stat(from).await?;
        let mut result = self.rename(&old, &new, replace).await;
        if result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
            let parent = &new[..=new.rfind('/').unwrap_or(0)];
            self.client.create_dir_all(parent).await.map_err(|error| translate(to, error))?;
            result = self.rename(&old, &new, replace).await;
        }
        match result {
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                self.copy(from, to, if replace { Condition::Always } else { Condition::IfAbsent }).await?;
                self.remove(from.clone()).await.map(drop)
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(translate(from, error)),
            result => result.map_err(|error| translate(to, error)),
        }
    }
}
