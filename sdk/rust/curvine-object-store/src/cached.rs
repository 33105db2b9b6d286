// SPDX-License-Identifier: Apache-2.0
//! A bucket's usual store, with reads through the cache.
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bytes::Bytes;
use curvine::urls::{Counters, Object, Route, Urls};
use curvine::{Client, Options};
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    CopyMode, CopyOptions, Error, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult, RenameOptions, RenameTargetMode, Result,
};

use crate::get::{CHUNK_BYTES, within};
use crate::service::endpoint_of;
use crate::{CurvineStore, IN_FLIGHT, translate};

/// As many as one request to S3 deletes.
const DELETES: usize = 1000;

/// Takes the place of a bucket's usual store, which still lists, writes, and says which object a key names. The cache gives the bytes of
/// what is attached. While the cluster is down, the usual store does. Below an attachment in mode `fs`, only the cluster is used.
#[derive(Clone, Debug)]
pub struct CachedStore {
    usual: Arc<dyn ObjectStore>,
    /// Without a slash at its end.
    url: String,
    /// Of the usual store; empty if that is not known.
    endpoint: String,
    urls: Arc<Urls>,
    options: Options,
    client: Arc<OnceLock<Client>>,
}

/// Reads one object, from either side.
#[derive(Clone)]
struct Reader {
    usual: Arc<dyn ObjectStore>,
    object: Arc<Object>,
    meta: ObjectMeta,
}

impl Reader {
    async fn read(self, range: Range<u64>) -> Result<Bytes> {
        let location = &self.meta.location;
        let cached = self.object.read(range.start, (range.end - range.start) as usize).await;
        if let Some(bytes) = cached.map_err(|error| translate(location, error))? {
            return Ok(bytes.into());
        }
        let same = GetOptions { range: Some(range.into()), if_match: self.meta.e_tag.clone(), ..Default::default() };
        let got = self.usual.get_opts(location, same).await?;
        if self.meta.e_tag.is_none() && got.meta != self.meta {
            return Err(Error::Precondition { path: location.to_string(), source: "it changed while it was read".into() });
        }
        got.bytes().await
    }
}

impl CachedStore {
    /// `url` is that of the top of `usual`, such as `s3://bucket`. This succeeds while the cluster is down.
    pub async fn new(usual: impl ObjectStore, url: &str, options: Options) -> Result<Self> {
        let urls = Urls::connect(options.clone()).await.map_err(|error| translate(url, error))?;
        Ok(Self {
            endpoint: endpoint_of(&usual),
            usual: Arc::new(usual),
            url: url.strip_suffix('/').unwrap_or(url).into(),
            urls,
            options,
            client: Arc::default(),
        })
    }

    /// Names the service of the usual store, so that a bucket of the same name elsewhere is not taken for it.
    /// The stores of `object_store` for S3, Azure and Google need no such call.
    pub fn with_endpoint(self, endpoint: &str) -> Self {
        Self { endpoint: endpoint.into(), ..self }
    }

    /// What it has read from the cache, and how often it could not.
    pub fn counters(&self) -> Counters {
        self.urls.counters()
    }

    fn route(&self, key: &Path) -> Result<Route> {
        self.urls.route_at(&self.endpoint, &format!("{}/{key}", self.url)).map_err(|error| translate(key, error))
    }

    fn below(&self, key: &Path) -> Result<Vec<String>> {
        self.urls.below_at(&self.endpoint, &format!("{}/{key}", self.url)).map_err(|error| translate(key, error))
    }

    fn top_in_mode_fs(&self, key: &Path) -> Result<Option<String>> {
        Ok(if let Route::Path { top, .. } = self.route(key)? { Some(top) } else { None })
    }

    /// The store that has the truth about a key.
    async fn at(&self, key: &Path) -> Result<Arc<dyn ObjectStore>> {
        let Route::Path { top, rest } = self.route(key)? else { return Ok(self.usual.clone()) };
        let client = match self.client.get() {
            Some(client) => client.clone(),
            None => self.options.clone().connect().await.map_err(|error| translate(key, error))?,
        };
        // One of the two ends with the other: the attachment begins above or below the top of the usual store.
        let with_slash = |text: &str| if text.is_empty() { String::new() } else { format!("{text}/") };
        let (key, rest) = (with_slash(key.as_ref()), with_slash(&rest));
        Ok(Arc::new(CurvineStore {
            client: self.client.get_or_init(|| client).clone(),
            root: format!(":{top}/{}", &rest[..rest.len().saturating_sub(key.len())]),
            prefix_length: key.len().saturating_sub(rest.len()),
        }))
    }

    fn reader(&self, path: String, meta: ObjectMeta) -> Result<Reader> {
        // The ETag of a local file is each program's own invention.
        let tags = meta.e_tag.iter().chain(&meta.version).filter(|_| !self.url.starts_with("file:")).cloned().collect::<Vec<_>>();
        let mtime_ns = meta.last_modified.timestamp_nanos_opt().unwrap_or(0) as u64;
        let object =
            self.urls.open(path, &tags.join(" "), meta.size, mtime_ns).map_err(|error| translate(&meta.location, error))?;
        Ok(Reader { usual: self.usual.clone(), object, meta })
    }

    fn list_after(&self, prefix: Option<&Path>, offset: Option<Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let (this, prefix) = (self.clone(), prefix.cloned());
        let listing = async move {
            let top = prefix.clone().unwrap_or_default();
            let store = this.at(&top).await?;
            if !this.below(&top)?.is_empty() {
                let text =
                    format!("a directory below {}/{top} is attached in mode fs: name the directories one by one", this.url);
                return Err(Error::NotSupported { source: text.into() });
            }
            Ok(match offset {
                Some(offset) => store.list_with_offset(prefix.as_ref(), &offset),
                None => store.list(prefix.as_ref()),
            })
        };
        stream::once(listing).try_flatten().boxed()
    }

    fn delete_some(&self, keys: Vec<Result<Path>>) -> BoxStream<'static, Result<Path>> {
        if keys.iter().flatten().all(|key| matches!(self.top_in_mode_fs(key), Ok(None))) {
            return self.usual.delete_stream(stream::iter(keys).boxed());
        }
        let delete = |(key, this): (Result<Path>, Self)| async move {
            let key = key?;
            this.at(&key).await?.delete(&key).await.map(|()| key)
        };
        stream::iter(keys).zip(stream::repeat(self.clone())).map(delete).buffered(IN_FLIGHT).boxed()
    }

    /// Into or out of an attachment in mode `fs`.
    async fn carry(&self, from: &Path, to: &Path, replace: bool) -> Result<()> {
        let source = self.get(from).await?;
        let mode = if replace { PutMode::Overwrite } else { PutMode::Create };
        let options = PutOptions { mode, attributes: source.attributes.clone(), ..Default::default() };
        self.put_opts(to, source.bytes().await?.into(), options).await.map(drop)
    }
}

impl fmt::Display for CachedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cached({})", self.usual)
    }
}

// A method that the trait gains must be routed, too.
#[deny(clippy::missing_trait_methods)]
#[async_trait]
impl ObjectStore for CachedStore {
    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let path = match self.route(location)? {
            Route::Cache(path) if !options.head && options.version.is_none() => path,
            _ => return self.at(location).await?.get_opts(location, options).await,
        };
        let mut result = self.usual.get_opts(location, GetOptions { head: true, range: None, ..options.clone() }).await?;
        result.range = within(options.range.as_ref(), result.meta.size)?;
        let (reader, end) = (self.reader(path, result.meta.clone())?, result.range.end);
        let starts = stream::iter(result.range.clone().step_by(CHUNK_BYTES as usize));
        result.payload =
            GetResultPayload::Stream(starts.then(move |at| reader.clone().read(at..end.min(at + CHUNK_BYTES))).boxed());
        Ok(result)
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        let Route::Cache(path) = self.route(location)? else {
            return self.at(location).await?.get_ranges(location, ranges).await;
        };
        let reader = &self.reader(path, self.usual.head(location).await?)?;
        let one = |range: Range<u64>| async move {
            if range.start == range.end {
                return Ok(Bytes::new());
            }
            reader.clone().read(within(Some(&range.into()), reader.meta.size)?).await
        };
        stream::iter(ranges.to_vec()).map(one).buffered(IN_FLIGHT).try_collect().await
    }

    async fn put_opts(&self, location: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        self.at(location).await?.put_opts(location, payload, options).await
    }

    async fn put_multipart_opts(&self, location: &Path, options: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        self.at(location).await?.put_multipart_opts(location, options).await
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let this = self.clone();
        locations.chunks(DELETES).flat_map(move |keys| this.delete_some(keys)).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.list_after(prefix, None)
    }

    fn list_with_offset(&self, prefix: Option<&Path>, offset: &Path) -> BoxStream<'static, Result<ObjectMeta>> {
        self.list_after(prefix, Some(offset.clone()))
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let top = prefix.cloned().unwrap_or_default();
        let mut result = self.at(&top).await?.list_with_delimiter(prefix).await?;
        for name in self.below(&top)?.iter().filter(|name| !name.is_empty()) {
            let directory = Path::parse(format!("{top}/{name}"))?;
            if !result.common_prefixes.contains(&directory) {
                result.common_prefixes.insert(result.common_prefixes.partition_point(|other| *other < directory), directory);
            }
        }
        Ok(result)
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        if self.top_in_mode_fs(from)? == self.top_in_mode_fs(to)? {
            return self.at(from).await?.copy_opts(from, to, options).await;
        }
        self.carry(from, to, options.mode == CopyMode::Overwrite).await
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        if self.top_in_mode_fs(from)? == self.top_in_mode_fs(to)? {
            return self.at(from).await?.rename_opts(from, to, options).await;
        }
        self.carry(from, to, options.target_mode == RenameTargetMode::Overwrite).await?;
        self.delete(from).await
    }
}
