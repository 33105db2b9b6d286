// SPDX-License-Identifier: Apache-2.0
use std::ffi::{CStr, OsStr, OsString, c_char, c_int, c_uint, c_void};
use std::io;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use curvine_sys as sys;

use crate::request::{Reply, Request, Wait, reserve, slice};
use crate::session::{ON_LIBRARY_THREAD, Session, report};
use crate::{Error, Metadata, oneshot};

/// One request moves no more, so that a deadline does not depend on the size of a call.
pub(crate) const REQUEST_BYTES: usize = 16 << 20;

/// How to open a file, as with [`std::fs::OpenOptions`]. Without any setting, for reading.
#[derive(Clone, Copy, Debug)]
pub struct OpenOptions {
    pub(crate) flags: c_int,
    pub(crate) path_flags: u64,
    pub(crate) mode: u32,
}

impl Default for OpenOptions {
    fn default() -> Self {
        Self { flags: libc::O_RDONLY, path_flags: 0, mode: 0o666 }
    }
}

impl OpenOptions {
    /// For reading.
    pub fn new() -> Self {
        Self::default()
    }

    /// For reading only: after somebody has overwritten or truncated the file, reads fail with `ESTALE`.
    pub fn one_state(self) -> Self {
        Self { flags: self.flags | sys::CURVINE_ONE_STATE, ..self }
    }

    fn writing(self, flags: c_int) -> Self {
        Self { flags: self.flags | libc::O_RDWR | flags, ..self }
    }

    /// For writing, too. The settings below include this one.
    pub fn write(self) -> Self {
        self.writing(0)
    }

    /// Each write goes to the end, whatever its offset.
    pub fn append(self) -> Self {
        self.writing(libc::O_APPEND)
    }

    /// Empties the file.
    pub fn truncate(self) -> Self {
        self.writing(libc::O_TRUNC)
    }

    /// Makes the file if it is missing.
    pub fn create(self) -> Self {
        self.writing(libc::O_CREAT)
    }

    /// Makes the file, and fails if it exists.
    pub fn create_new(self) -> Self {
        self.writing(libc::O_CREAT | libc::O_EXCL)
    }

    /// Makes a file that gets its name only from [`File::publish`]. If it is closed before, it is deleted.
    pub fn unnamed(self) -> Self {
        Self { path_flags: self.path_flags | sys::CURVINE_UNNAMED, ..self.create() }
    }

    /// Makes the file and the directories above it if they are missing.
    pub fn parents(self) -> Self {
        Self { path_flags: self.path_flags | sys::CURVINE_PARENTS, ..self.create() }
    }

    /// As [`unnamed`](Self::unnamed) with [`parents`](Self::parents), but in a bucket the directories appear only with the file.
    /// It gets the owner and permissions of the file that it replaces.
    pub fn object(self) -> Self {
        let draft = self.unnamed().parents();
        Self { path_flags: draft.path_flags | sys::CURVINE_PREFIXES | sys::CURVINE_KEEP_RIGHTS, ..draft }
    }

    /// The permissions of a new file, before the umask: 0o666 by default.
    pub fn mode(self, mode: u32) -> Self {
        Self { mode, ..self }
    }
}

/// When [`File::publish`] takes the name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// It replaces a file that is there.
    Always,
    /// Otherwise it fails with [`io::ErrorKind::AlreadyExists`].
    IfAbsent,
    /// The name still has this file. Otherwise it fails with [`Error::is_conflict`].
    IfSame {
        /// From [`Metadata::inode`].
        inode: u64,
        /// From [`Metadata::version`].
        version: u64,
    },
}

/// What a program is going to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Advice {
    /// Read ahead of sequential reads, as at the start.
    Normal,
    /// Never read ahead.
    Random,
    /// Begin to fetch this range.
    WillNeed(Range<u64>),
}

/// A part of a file, and the hosts that have it or would cache it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Block {
    /// In the file.
    pub range: Range<u64>,
    /// Their names.
    pub hosts: Vec<String>,
}

/// The result of closing a file. If nobody takes an error out of it, it goes to the log.
struct Closed(io::Result<()>);

impl Closed {
    fn take(mut self) -> io::Result<()> {
        std::mem::replace(&mut self.0, Ok(()))
    }
}

impl Drop for Closed {
    fn drop(&mut self) {
        if let Err(error) = &self.0 {
            report(log::Level::Error, &format_args!("a file that was dropped is incomplete: {error}"));
        }
    }
}

/// A `struct curvine_file`. Its `File` and its requests in flight hold it, and the last of them closes it.
pub(crate) struct OpenFile {
    pub(crate) raw: *mut sys::curvine_file,
    pub(crate) path: PathBuf,
    session: Arc<Session>,
    inode: u64,
    writable: bool,
    unnamed: AtomicBool,
    path_flags: u64,
    /// The first error of a write. It stays, since the future that got it may have been dropped.
    failure: OnceLock<Error>,
    closer: Mutex<Option<oneshot::Sender<Closed>>>,
}

// SAFETY: any thread may use a file of the library.
unsafe impl Send for OpenFile {}
// SAFETY: as above.
unsafe impl Sync for OpenFile {}

impl OpenFile {
    /// Takes over the file of a request that has opened one.
    pub(crate) fn new(session: &Arc<Session>, opened: &sys::curvine_request, path: PathBuf) -> Arc<Self> {
        Arc::new(Self {
            raw: opened.file,
            path,
            session: session.clone(),
            inode: opened.attr.inode,
            writable: opened.flags as c_int & libc::O_ACCMODE != libc::O_RDONLY,
            unnamed: AtomicBool::new(opened.path_flags & sys::CURVINE_UNNAMED != 0),
            path_flags: opened.path_flags,
            failure: OnceLock::new(),
            closer: Mutex::new(None),
        })
    }

    pub(crate) fn fail(&self, error: &Error) {
        if self.writable {
            self.failure.get_or_init(|| error.clone());
        }
    }

    pub(crate) fn check(&self) -> io::Result<()> {
        self.failure.get().map_or(Ok(()), |error| Err(error.clone().into()))
    }

    /// Whether closing can lose something that somebody expects to find.
    fn has_writes(&self) -> bool {
        self.writable && !self.unnamed.load(Ordering::Relaxed)
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        let (closer, failure) = (self.closer.get_mut().unwrap().take(), self.failure.take());
        let path = self.has_writes().then(|| std::mem::take(&mut self.path));
        let mut request = Request::new(&self.session, sys::CURVINE_RELEASE, "close");
        request.raw.file = self.raw;
        request.submit(move |result| {
            let error = path.and_then(|path| {
                failure.or_else(|| Some(Error::new(-Error::of(&result.err()?)?.code(), "close", path.display())))
            });
            let closed = Closed(error.map_or(Ok(()), |error| Err(error.into())));
            if let Some(closer) = closer {
                closer.send(closed);
            }
        });
    }
}

/// An open file. Any number of tasks may use it at once; writes that overlap have no order.
///
/// Writes return before a worker has them, so their error may come from a later call. From then on, each write returns it, and so
/// does [`close`](Self::close). Dropping a file that was opened for writing blocks until it is closed, and logs the error.
pub struct File {
    /// Gone only while it closes.
    open: Option<Arc<OpenFile>>,
    metadata: Metadata,
    wait: Wait,
}

impl std::fmt::Debug for File {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("File").field(&self.open().path).finish()
    }
}

#[allow(clippy::len_without_is_empty)]
impl File {
    pub(crate) fn new(opened: Reply, wait: Wait) -> Self {
        Self { open: opened.opened, metadata: opened.metadata, wait }
    }

    pub(crate) fn open(&self) -> &Arc<OpenFile> {
        self.open.as_ref().unwrap()
    }

    fn request(&self, op: u32, verb: &'static str) -> Box<Request> {
        let mut request = Request::new(&self.open().session, op, verb);
        request.file = Some(self.open().clone());
        request
    }

    /// By inode: the file may have no name, or another one by now.
    fn on_xattr(&self, op: u32, name: &OsStr) -> Box<Request> {
        let mut request = self.request(op, "use the extended attributes of");
        request.raw.inode = self.open().inode;
        request.name = name.as_bytes().to_vec();
        request
    }

    pub(crate) fn counted(&self, result: i64, verb: &str) -> Result<usize, Error> {
        usize::try_from(result).map_err(|_| Error::new(result as c_int, verb, self.open().path.display()))
    }

    /// The attributes that it had when it was opened.
    pub fn metadata(&self) -> Metadata {
        self.metadata
    }

    /// The size in bytes, with this client's writes.
    pub fn len(&self) -> u64 {
        // SAFETY: the file is open.
        unsafe { sys::curvine_file_size(self.open().raw) }
    }

    /// Reads on this thread what this host has in its cache. `None`: a request must do it.
    ///
    /// # Safety
    /// `length` bytes may be written at `to`.
    unsafe fn read_at_hand(&self, to: *mut u8, length: usize, offset: u64) -> io::Result<Option<usize>> {
        // SAFETY: the file is open, and the caller vouches for the memory.
        let result = unsafe { sys::curvine_pread_nowait(self.open().raw, to.cast(), length, offset) };
        Ok(if result == -libc::EAGAIN as i64 { None } else { Some(self.counted(result, "read")?) })
    }

    /// Reads up to 16 MiB and returns how much; 0 at the end of the file.
    pub async fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let length = buffer.len().min(REQUEST_BYTES);
        // SAFETY: the buffer has that length.
        if let Some(count) = unsafe { self.read_at_hand(buffer.as_mut_ptr(), length, offset)? } {
            return Ok(count);
        }
        // Not into the caller's buffer: a dropped future gives it back while the request still runs.
        let read = self.request(sys::CURVINE_READ, "read").reading(Vec::new(), offset, length as u32)?.run(self.wait).await?;
        buffer[..read.count].copy_from_slice(&read.buffer);
        Ok(read.count)
    }

    /// Reads `length` bytes; fewer only at the end of the file.
    pub async fn read_range(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let length = length.min(self.len().saturating_sub(offset).try_into().unwrap_or(usize::MAX));
        let mut buffer = Vec::new();
        reserve(&mut buffer, length)?;
        while buffer.len() < length {
            let (before, wanted) = (buffer.len(), (length - buffer.len()).min(REQUEST_BYTES));
            let at = offset + before as u64;
            // SAFETY: that much is reserved.
            let at_hand = unsafe { self.read_at_hand(buffer.as_mut_ptr().add(before), wanted, at)? };
            match at_hand {
                // SAFETY: the library has filled that much.
                Some(count) => unsafe { buffer.set_len(before + count) },
                None => {
                    let request = self.request(sys::CURVINE_READ, "read").reading(buffer, at, wanted as u32)?;
                    buffer = request.run(self.wait).await?.buffer;
                }
            }
            if buffer.len() == before {
                break;
            }
        }
        Ok(buffer)
    }

    /// Writes all of `data`.
    pub async fn write_all_at(&self, data: impl Into<Bytes>, mut offset: u64) -> io::Result<()> {
        let mut data = data.into();
        self.open().check()?;
        while !data.is_empty() {
            let mut request = self.request(sys::CURVINE_WRITE, "write");
            request.raw.offset = offset;
            request.value = data.slice(..data.len().min(REQUEST_BYTES));
            let count = request.run(self.wait).await?.count;
            data = data.slice(count..);
            offset += count as u64;
        }
        Ok(())
    }

    /// Cuts the file, or extends it with a hole.
    pub async fn set_len(&self, size: u64) -> io::Result<()> {
        if !self.open().writable {
            let message = format!("cannot set the size of {}: it is not open for writing", self.open().path.display());
            return Err(Error::with_message(-libc::EINVAL, message).into());
        }
        let mut request = self.request(sys::CURVINE_SETATTR, "set the size of");
        (request.raw.valid, request.raw.size) = (sys::CURVINE_SET_SIZE, size);
        request.run(self.wait).await.map(drop)
    }

    /// Whoever opens the file after this reads all that was written.
    pub async fn flush(&self) -> io::Result<()> {
        self.request(sys::CURVINE_FLUSH, "flush").run(self.wait).await?;
        self.open().check()
    }

    /// What was written also survives a power cut, and the loss of a minority of the masters.
    pub async fn sync_all(&self) -> io::Result<()> {
        self.request(sys::CURVINE_FSYNC, "sync").run(self.wait).await?;
        self.open().check()
    }

    /// Syncs an [unnamed](OpenOptions::unnamed) file, and gives it the path that it was opened with. Readers find the old file or all
    /// of the new one. Below `cv mount --rw`, the bucket gets it first and judges the condition.
    pub async fn publish(&self, condition: Condition) -> io::Result<Metadata> {
        self.open().check()?;
        let mut request = self.request(sys::CURVINE_PUBLISH, "publish").at(&self.open().path, self.open().path_flags)?;
        (request.raw.flags, request.raw.if_inode, request.raw.if_version) = match condition {
            Condition::Always => (sys::CURVINE_ALWAYS, 0, 0),
            Condition::IfAbsent => (sys::CURVINE_IF_ABSENT, 0, 0),
            Condition::IfSame { inode, version } => (sys::CURVINE_IF_SAME, inode, version),
        };
        // Before the request, which may succeed after this future is dropped.
        let was_unnamed = self.open().unnamed.swap(false, Ordering::Relaxed);
        let result = request.run(self.wait).await;
        self.open().unnamed.store(was_unnamed && result.is_err(), Ordering::Relaxed);
        Ok(result?.metadata)
    }

    /// Does not wait for content.
    pub async fn advise(&self, advice: Advice) -> io::Result<()> {
        let mut request = self.request(sys::CURVINE_ADVISE, "advise on");
        (request.raw.flags, request.raw.offset, request.raw.size) = match advice {
            Advice::Normal => (sys::CURVINE_ADVISE_NORMAL, 0, 0),
            Advice::Random => (sys::CURVINE_ADVISE_RANDOM, 0, 0),
            Advice::WillNeed(range) if range.is_empty() => return Ok(()),
            Advice::WillNeed(range) => (sys::CURVINE_ADVISE_WILLNEED, range.start, range.end - range.start),
        };
        request.run(self.wait).await.map(drop)
    }

    /// The blocks of the file, for bringing work to the data. Holes and files of up to 4 KiB have none.
    pub async fn blocks(&self) -> io::Result<Vec<Block>> {
        unsafe extern "C" fn each(offset: u64, n: u64, hosts: *const *const c_char, count: c_uint, arg: *mut c_void) -> c_int {
            // SAFETY: the library passes count texts, and the argument below.
            unsafe {
                let hosts = slice(hosts, count).iter().map(|&host| CStr::from_ptr(host).to_string_lossy().into_owned()).collect();
                (*arg.cast::<Vec<Block>>()).push(Block { range: offset..offset + n, hosts });
            }
            0
        }
        let open = self.open().clone();
        let locate = move || {
            let mut blocks = Vec::<Block>::new();
            // SAFETY: the file is open, and each runs only during the call.
            let result = unsafe { sys::curvine_hosts(open.raw, 0, 0, each, (&raw mut blocks).cast()) };
            if result < 0 { Err(Error::new(result, "locate", open.path.display()).into()) } else { Ok(blocks) }
        };
        self.wait.call(locate).await
    }

    /// Sets an extended attribute, such as `user.origin`.
    pub async fn set_xattr(&self, name: impl AsRef<OsStr>, value: impl Into<Bytes>) -> io::Result<()> {
        let mut request = self.on_xattr(sys::CURVINE_SETXATTR, name.as_ref());
        request.value = value.into();
        request.run(self.wait).await.map(drop)
    }

    /// The names and values of all extended attributes.
    pub async fn xattrs(&self) -> io::Result<Vec<(OsString, Vec<u8>)>> {
        let names = self.on_xattr(sys::CURVINE_LISTXATTR, "".as_ref()).run(self.wait).await?.buffer;
        let mut all = Vec::new();
        for name in names.split(|&byte| byte == 0).filter(|name| !name.is_empty()).map(OsStr::from_bytes) {
            all.push((name.into(), self.on_xattr(sys::CURVINE_GETXATTR, name).run(self.wait).await?.buffer));
        }
        Ok(all)
    }

    /// Lets go of the file. It closes when the requests of dropped futures have ended.
    fn start_closing(&mut self) -> Option<oneshot::Receiver<Closed>> {
        let open = self.open.take()?;
        let (sender, receiver) = oneshot::channel();
        *open.closer.lock().unwrap() = Some(sender);
        Some(receiver)
    }

    /// Waits until the cluster has all that was written, and returns the error of any write.
    pub async fn close(mut self) -> io::Result<()> {
        let closed = self.start_closing().unwrap();
        if self.wait == Wait::Async { closed.await } else { closed.wait() }.take()
    }
}

impl Drop for File {
    fn drop(&mut self) {
        // The process may end right after this.
        if self.open.as_ref().is_some_and(|open| open.has_writes()) && !ON_LIBRARY_THREAD.get() {
            self.start_closing().map(oneshot::Receiver::wait);
        }
    }
}
