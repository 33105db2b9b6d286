// SPDX-License-Identifier: Apache-2.0
//! Reading by a store's own URLs, for connectors. Programs want `CachedStore` of the crate `curvine-object-store`.
use std::ffi::CStr;
use std::sync::Arc;
use std::{io, ptr};

use curvine_sys as sys;
pub use sys::curvine_url_counters as Counters;

use crate::request::Wait;
use crate::session::{c_string, process_user, with_raw};
use crate::{Error, Options};

/// Where a URL leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    /// Nothing is attached there.
    Store,
    /// Read it with [`Urls::open`], from this path.
    Cache(String),
    /// Mode `fs`: use the cluster's path for everything, and never the store.
    Path {
        /// The attachment's directory.
        top: String,
        /// What follows it, without a first slash. It is also the end of the URL.
        rest: String,
    },
}

/// A `struct curvine_urls`.
#[derive(Debug)]
pub struct Urls {
    raw: *mut sys::curvine_urls,
    user: (u32, u32, Vec<u32>),
}

/// One object of a store.
#[derive(Debug)]
pub struct Object {
    raw: *mut sys::curvine_object,
    path: String,
    _urls: Arc<Urls>,
}

// SAFETY: any thread may make any call of curvine_urls.h.
unsafe impl Send for Urls {}
// SAFETY: as above.
unsafe impl Sync for Urls {}
// SAFETY: as above.
unsafe impl Send for Object {}
// SAFETY: as above.
unsafe impl Sync for Object {}

impl Urls {
    /// Waits up to [`Options::fallback_after`] for the cluster, and succeeds without it.
    pub async fn connect(options: Options) -> io::Result<Arc<Self>> {
        let work = move || {
            let (patience, mut raw) = (options.fallback_after, ptr::null_mut());
            let options = options.timeout(patience);
            // SAFETY: the library copies the texts.
            with_raw(&options, |given| unsafe { sys::curvine_urls_open(given, size_of_val(given), ptr::null(), &mut raw) })?;
            let urls = Arc::new(Self { raw, user: options.user.unwrap_or_else(process_user) });
            urls.route("")?; // only the first call waits
            Ok(urls)
        };
        Wait::Async.call(work).await
    }

    /// The URL is not percent-encoded. This blocks only if the attachments may just have changed, or an outage begins.
    pub fn route(&self, url: &str) -> io::Result<Route> {
        self.route_at("", url)
    }

    /// As [`Urls::route`], for a connector that was given the address of its service.
    pub fn route_at(&self, endpoint: &str, url: &str) -> io::Result<Route> {
        let mut place = sys::curvine_place::default();
        // SAFETY: the handle is open. The path has a zero at its end, before and after the call.
        let (route, path) = unsafe {
            (
                sys::curvine_urls_route_at(self.raw, c_string(endpoint)?.as_ptr(), c_string(url)?.as_ptr(), &mut place),
                CStr::from_ptr(place.path.as_ptr()),
            )
        };
        let path = path.to_str().map_err(io::Error::other)?;
        let (top, rest) = path.split_at(place.top_length as usize);
        match route {
            sys::CURVINE_ROUTE_STORE => Ok(Route::Store),
            sys::CURVINE_ROUTE_CACHE => Ok(Route::Cache(path.into())),
            sys::CURVINE_ROUTE_PATH => Ok(Route::Path { top: top.into(), rest: rest.trim_start_matches('/').into() }),
            code => Err(Error::new(code, "ask the cache for", url).into()),
        }
    }

    /// For each attachment in mode `fs` below the URL, the next name on the way to it. It is empty if the key does not reach there.
    pub fn below(&self, url: &str) -> io::Result<Vec<String>> {
        self.below_at("", url)
    }

    /// As [`Urls::below`], for a connector that was given the address of its service.
    pub fn below_at(&self, endpoint: &str, url: &str) -> io::Result<Vec<String>> {
        let mut text = ptr::null_mut();
        // SAFETY: the handle is open. After a success the text is ours, and has a zero at its end.
        unsafe {
            let code = sys::curvine_urls_below_at(self.raw, c_string(endpoint)?.as_ptr(), c_string(url)?.as_ptr(), &mut text);
            if code < 0 {
                return Err(Error::new(code, "ask the cache for", url).into());
            }
            let names = CStr::from_ptr(text).to_string_lossy().split_terminator('/').map(String::from).collect();
            libc::free(text.cast());
            Ok(names)
        }
    }

    /// `tags` has the object's ETag or generation, or both with a space between. Without any, its time decides.
    pub fn open(self: &Arc<Self>, path: String, tags: &str, size: u64, mtime_ns: u64) -> io::Result<Arc<Object>> {
        let ((uid, gid, groups), tags, mut raw) = (&self.user, c_string(tags)?, ptr::null_mut());
        let caller = sys::curvine_caller {
            uid: *uid,
            gid: *gid,
            pid: std::process::id(),
            group_count: groups.len() as u32,
            groups: groups.as_ptr(),
        };
        let identity = sys::curvine_identity { tags: tags.as_ptr(), size, mtime_ns, ticket: ptr::null_mut() };
        // SAFETY: the library copies what these point at.
        match unsafe { sys::curvine_object_open(self.raw, &caller, c_string(&path)?.as_ptr(), &identity, &mut raw) } {
            0 => Ok(Arc::new(Object { raw, path, _urls: self.clone() })),
            code => Err(Error::new(code, "open", path).into()),
        }
    }

    /// The totals since it was made.
    pub fn counters(&self) -> Counters {
        let mut counters = Counters::default();
        // SAFETY: the handle is open, and the size is right.
        unsafe { sys::curvine_urls_get_counters(self.raw, &mut counters, size_of::<Counters>()) };
        counters
    }
}

impl Object {
    /// `None`: read this range from the store, if that still has the same object.
    pub async fn read(self: Arc<Self>, offset: u64, length: usize) -> io::Result<Option<Vec<u8>>> {
        let work = move || {
            let mut bytes = vec![0u8; length];
            // SAFETY: the buffer has that length.
            let got = unsafe { sys::curvine_object_pread(self.raw, bytes.as_mut_ptr().cast(), length, offset) };
            bytes.truncate(got.max(0) as usize);
            match got {
                0.. => Ok(Some(bytes)),
                _ if got as i32 == -libc::EREMOTE => Ok(None),
                _ => Err(Error::new(got as i32, "read", &self.path).into()),
            }
        };
        Wait::Async.call(work).await
    }
}

impl Drop for Urls {
    fn drop(&mut self) {
        // SAFETY: no object is left, since each holds this.
        unsafe { sys::curvine_urls_close(self.raw) }
    }
}

impl Drop for Object {
    fn drop(&mut self) {
        // SAFETY: no read runs, since each holds this.
        unsafe { sys::curvine_object_close(self.raw) }
    }
}
