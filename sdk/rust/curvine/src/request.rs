// SPDX-License-Identifier: Apache-2.0
//! A `struct curvine_request` that owns all it points at. So it may outlive the future that started it.
use std::ffi::{CString, OsStr, OsString};
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use curvine_sys as sys;

use crate::file::OpenFile;
use crate::session::{ON_LIBRARY_THREAD, Session, c_string};
use crate::{DirEntry, Error, Metadata, oneshot};

/// How a call waits. The async functions serve both clients: with `Blocking`, their first poll ends them.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Wait {
    Async,
    Blocking,
}

impl Wait {
    /// For the few calls of the library that only exist in a waiting form.
    pub(crate) async fn call<T: Send + 'static>(self, work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
        if self == Wait::Blocking {
            return work();
        }
        let (sender, receiver) = oneshot::channel();
        std::thread::Builder::new()
            .name("curvine-wait".into())
            .spawn(move || sender.send(catch_unwind(AssertUnwindSafe(work))))?;
        receiver.await.unwrap_or_else(|panic| resume_unwind(panic))
    }
}

pub(crate) struct Request {
    /// Set the numbers here. The pointers are set from the other fields.
    pub(crate) raw: sys::curvine_request,
    /// What is read goes after its end: `raw.length` bytes at most.
    pub(crate) buffer: Vec<u8>,
    pub(crate) name: Vec<u8>,
    pub(crate) value: Bytes,
    pub(crate) file: Option<Arc<OpenFile>>,
    path: Option<CString>,
    path2: Option<CString>,
    verb: &'static str,
    session: Arc<Session>,
}

// SAFETY: the pointers in raw lead to what the request owns, or to a file, which any thread may use.
unsafe impl Send for Request {}

pub(crate) struct Reply {
    pub(crate) count: usize,
    pub(crate) metadata: Metadata,
    /// The request's buffer, with what was read or answered after its old end.
    pub(crate) buffer: Vec<u8>,
    pub(crate) entries: Vec<DirEntry>,
    pub(crate) end: bool,
    /// If nobody takes it, it closes.
    pub(crate) opened: Option<Arc<OpenFile>>,
}

fn text(bytes: &[u8]) -> sys::curvine_text {
    sys::curvine_text { p: bytes.as_ptr().cast(), n: bytes.len().try_into().unwrap_or(u32::MAX) }
}

/// # Safety
/// Unless `n` is 0, `p` has `n` elements for as long as the result is used.
pub(crate) unsafe fn slice<'a, T>(p: *const T, n: u32) -> &'a [T] {
    // SAFETY: the caller's.
    if n == 0 { &[] } else { unsafe { std::slice::from_raw_parts(p, n as usize) } }
}

/// The library reads the prefixes.
pub(crate) fn c_path(path: &Path) -> io::Result<CString> {
    const STARTS: [&str; 4] = ["/", ":/", "cv://", "curvine://"];
    if !STARTS.iter().any(|start| path.as_os_str().as_encoded_bytes().starts_with(start.as_bytes())) {
        return Err(Error::with_message(-libc::EINVAL, format!("the path {path:?} must begin with a slash, :/ or cv://")).into());
    }
    c_string(path)
}

pub(crate) fn reserve(buffer: &mut Vec<u8>, more: usize) -> io::Result<()> {
    buffer.try_reserve_exact(more).map_err(|_| Error::new(-libc::ENOMEM, "hold", format_args!("{more} bytes")).into())
}

impl Request {
    pub(crate) fn new(session: &Arc<Session>, op: u32, verb: &'static str) -> Box<Self> {
        Box::new(Self {
            raw: sys::curvine_request { op, umask: session.umask, ..Default::default() },
            buffer: Vec::new(),
            name: Vec::new(),
            value: Bytes::new(),
            file: None,
            path: None,
            path2: None,
            verb,
            session: session.clone(),
        })
    }

    pub(crate) fn at(mut self: Box<Self>, path: &Path, flags: u64) -> io::Result<Box<Self>> {
        self.path = Some(c_path(path)?);
        self.raw.path_flags = flags;
        Ok(self)
    }

    pub(crate) fn and_at(mut self: Box<Self>, path: &Path) -> io::Result<Box<Self>> {
        self.path2 = Some(c_path(path)?);
        Ok(self)
    }

    pub(crate) fn reading(mut self: Box<Self>, buffer: Vec<u8>, offset: u64, length: u32) -> io::Result<Box<Self>> {
        self.buffer = buffer;
        reserve(&mut self.buffer, length as usize)?;
        (self.raw.offset, self.raw.length) = (offset, length);
        Ok(self)
    }

    fn set_pointers(&mut self) {
        assert!(self.raw.length as usize <= self.buffer.spare_capacity_mut().len());
        self.raw.caller = &self.session.caller;
        self.raw.buffer = self.buffer.spare_capacity_mut().as_mut_ptr().cast();
        self.raw.name = text(&self.name);
        self.raw.value = text(&self.value);
        self.raw.path = self.path.as_ref().map_or(std::ptr::null(), |path| path.as_ptr());
        self.raw.path2 = self.path2.as_ref().map_or(std::ptr::null(), |path| path.as_ptr());
        if let Some(file) = &self.file {
            self.raw.file = file.raw;
        }
    }

    fn subject(&self) -> String {
        let shown = |path: &CString| path.to_string_lossy().into_owned();
        match (&self.path, &self.path2, &self.file) {
            (Some(from), Some(to), _) => format!("{} to {}", shown(from), shown(to)),
            (Some(path), None, _) => shown(path),
            (None, _, Some(file)) => file.path.display().to_string(),
            (None, _, None) => "a file".to_string(),
        }
    }

    /// # Safety
    /// The request has just ended, and its results are still valid.
    unsafe fn reply(&mut self) -> io::Result<Reply> {
        if self.raw.result < 0 {
            let error = Error::new(self.raw.result, self.verb, self.subject());
            if let Some(file) = &self.file
                && matches!(self.raw.op, sys::CURVINE_WRITE | sys::CURVINE_FLUSH | sys::CURVINE_FSYNC)
            {
                file.fail(&error);
            }
            return Err(error.into());
        }
        let (raw, metadata) = (&self.raw, Metadata(self.raw.attr));
        let mut reply = Reply {
            count: raw.result as usize,
            metadata,
            buffer: std::mem::take(&mut self.buffer),
            entries: Vec::new(),
            end: raw.end != 0,
            opened: None,
        };
        // SAFETY: the library has filled what curvine.h says for the operation.
        unsafe {
            match raw.op {
                sys::CURVINE_READ | sys::CURVINE_GET => reply.buffer.set_len(reply.buffer.len() + reply.count),
                sys::CURVINE_READLINK | sys::CURVINE_GETXATTR | sys::CURVINE_LISTXATTR => {
                    reply.buffer.extend_from_slice(slice(raw.data.p.cast(), raw.data.n));
                }
                sys::CURVINE_READDIR => reply.entries.extend(slice(raw.entries, raw.entry_count).iter().map(|entry| DirEntry {
                    name: OsString::from_vec(slice(entry.name.p.cast::<u8>(), entry.name.n).to_vec()),
                    metadata: Metadata(entry.attr),
                })),
                sys::CURVINE_OPEN | sys::CURVINE_CREATE => {
                    let path = OsStr::from_bytes(self.path.as_ref().map_or(&[], |path| path.as_bytes()));
                    reply.opened = Some(OpenFile::new(&self.session, raw, path.into()));
                }
                _ => {}
            }
        }
        Ok(reply)
    }

    pub(crate) async fn run(mut self: Box<Self>, wait: Wait) -> io::Result<Reply> {
        if wait == Wait::Async {
            let (sender, receiver) = oneshot::channel();
            self.submit(move |result| sender.send(result));
            return receiver.await;
        }
        self.set_pointers();
        // SAFETY: the request and all that it points at outlive the call. Its results are copies until they are freed.
        unsafe {
            self.raw.result = sys::curvine_run(self.session.cv, &mut self.raw);
            let reply = self.reply();
            sys::curvine_request_free(&mut self.raw);
            reply
        }
    }

    /// `then` runs on a thread of the library.
    pub(crate) fn submit<F: FnOnce(io::Result<Reply>) + Send + 'static>(mut self: Box<Self>, then: F) {
        unsafe extern "C" fn done<F: FnOnce(io::Result<Reply>)>(raw: *mut sys::curvine_request) {
            let before = ON_LIBRARY_THREAD.replace(true);
            // SAFETY: this runs once, and the library hands the request back with it.
            let (result, then) = unsafe {
                let (request, then) = *Box::from_raw((*raw).user.cast::<(*mut Request, F)>());
                (Box::from_raw(request).reply(), then)
            };
            // The request is gone by now. So whoever is told may be the last to hold its file or session.
            then(result);
            ON_LIBRARY_THREAD.set(before);
        }
        self.set_pointers();
        let session = self.session.clone(); // the request may end before curvine_submit returns
        let request = Box::into_raw(self);
        // SAFETY: the request owns what it points at, and only done frees it.
        unsafe {
            (*request).raw.done = Some(done::<F>);
            (*request).raw.user = Box::into_raw(Box::new((request, then))).cast();
            sys::curvine_submit(session.cv, &raw mut (*request).raw);
        }
    }
}
