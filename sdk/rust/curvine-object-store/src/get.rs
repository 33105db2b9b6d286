// SPDX-License-Identifier: Apache-2.0
//! Reading. What one call returns comes from one file, even if the object is replaced meanwhile.
use std::ops::Range;

use bytes::Bytes;
use curvine::{File, Metadata};
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{Attributes, Error, GetOptions, GetRange, GetResult, GetResultPayload, Result};

use crate::{CurvineStore, IN_FLIGHT, STORE, attributes, generic, object_meta, on_reading, translate};

/// Up to this, one request opens, reads and closes. The library's thread copies then, so more is read on the caller's.
const SMALL_BYTES: u64 = 64 << 10;
/// Of a stream. Collecting a range of several chunks costs a copy.
pub(crate) const CHUNK_BYTES: u64 = 16 << 20;

pub(crate) fn within(range: Option<&GetRange>, size: u64) -> Result<Range<u64>> {
    range.map_or(Ok(0..size), |range| range.as_range(size).map_err(|error| Error::Generic { store: STORE, source: error.into() }))
}

async fn read(file: &File, location: &Path, range: Range<u64>) -> Result<Bytes> {
    let length = usize::try_from(range.end - range.start).unwrap_or(usize::MAX);
    let bytes = file.read_range(range.start, length).await.map_err(|error| translate(location, error))?;
    if bytes.len() < length { Err(generic(format!("{location} became shorter while it was read"))) } else { Ok(bytes.into()) }
}

pub(crate) fn chunks(file: File, location: Path, range: Option<Range<u64>>) -> BoxStream<'static, Result<Bytes>> {
    let rest = range.unwrap_or(0..file.metadata().len());
    stream::try_unfold((file, location, rest), |(file, location, rest)| async move {
        if rest.is_empty() {
            return Ok(None);
        }
        let end = rest.end.min(rest.start + CHUNK_BYTES);
        let chunk = read(&file, &location, rest.start..end).await?;
        Ok(Some((chunk, (file, location, end..rest.end))))
    })
    .boxed()
}

/// With no content yet.
fn answer(location: &Path, options: &GetOptions, found: &Metadata, attributes: Attributes) -> Result<GetResult> {
    let meta = object_meta(location.clone(), found);
    options.check_preconditions(&meta)?;
    let range = within(options.range.as_ref(), meta.size)?;
    Ok(GetResult {
        payload: GetResultPayload::Stream(stream::empty().boxed()),
        meta,
        range,
        attributes,
        extensions: Default::default(),
    })
}

/// `None` if it takes an open file.
async fn get_small(store: &CurvineStore, location: &Path, options: &GetOptions) -> Result<Option<GetResult>> {
    let wanted = match &options.range {
        None => 0..SMALL_BYTES,
        Some(GetRange::Bounded(range)) if range.start < range.end.min(i64::MAX as u64) => range.clone(),
        Some(_) => return Ok(None),
    };
    if wanted.end - wanted.start > SMALL_BYTES {
        return Ok(None);
    }
    let read = store.client.read_range(store.path_of(location), wanted.start, (wanted.end - wanted.start) as usize).await;
    let (bytes, found) = read.map_err(|error| on_reading(location, error))?;
    let mut result = answer(location, options, &found, Attributes::new())?;
    let is_whole = !found.has_xattrs() && bytes.len() as u64 == result.range.end - result.range.start;
    result.payload = GetResultPayload::Stream(stream::iter([Ok(bytes.into())]).boxed());
    Ok(is_whole.then_some(result))
}

pub(crate) async fn get(store: &CurvineStore, location: &Path, options: GetOptions) -> Result<GetResult> {
    if options.version.is_some() {
        return Err(Error::NotSupported { source: "Curvine keeps no versions of an object".into() });
    }
    if options.head {
        let found = store.stat(location).await?;
        if !found.has_xattrs() {
            return answer(location, &options, &found, Attributes::new());
        }
    } else if let Some(result) = get_small(store, location, &options).await? {
        return Ok(result);
    }
    let file = store.open(location).await?;
    let mut result = answer(location, &options, &file.metadata(), attributes::read(&file, location).await?)?;
    if !options.head {
        result.payload = GetResultPayload::Stream(chunks(file, location.clone(), Some(result.range.clone())));
    }
    Ok(result)
}

pub(crate) async fn get_ranges(store: &CurvineStore, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
    let file = &store.open(location).await?;
    let one = |range: Range<u64>| async move {
        if range.start == range.end && range.end <= file.metadata().len() {
            return Ok(Bytes::new());
        }
        read(file, location, within(Some(&range.into()), file.metadata().len())?).await
    };
    stream::iter(ranges.to_vec()).map(one).buffered(IN_FLIGHT).try_collect().await
}
