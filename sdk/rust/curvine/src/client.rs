// SPDX-License-Identifier: Apache-2.0
use std::collections::VecDeque;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use curvine_sys as sys;

use crate::file::REQUEST_BYTES;
use crate::request::{Request, Wait, c_path};
use crate::session::Session;
use crate::{Condition, Counters, DirEntry, Error, File, Metadata, OpenOptions, Options, blocking};

/// A file up to this size is opened, read and closed by one request.
const SMALL_FILE_BYTES: usize = 64 << 10;
const PAGE_ENTRIES: u32 = 1024;

/// A session with a cluster. Clones share it, and it ends when the last clone and the last file are dropped.
#[derive(Clone, Debug)]
pub struct Client {
    session: Arc<Session>,
    wait: Wait,
}

impl Client {
    pub(crate) fn new(session: Arc<Session>) -> Self {
        Self { session, wait: Wait::Async }
    }

    /// Connects to the cluster that `cv` finds. [`Options`] has other ways.
    pub async fn connect() -> io::Result<Self> {
        Options::new().connect().await
    }

    /// Blocking calls in the same session.
    pub fn to_blocking(&self) -> blocking::Client {
        blocking::Client(Self { session: self.session.clone(), wait: Wait::Blocking })
    }

    pub(crate) fn to_async(&self) -> Self {
        Self::new(self.session.clone())
    }

    fn request(&self, op: u32, verb: &'static str, path: &Path, path_flags: u64) -> io::Result<Box<Request>> {
        Request::new(&self.session, op, verb).at(path, path_flags)
    }

    /// The totals since the session began.
    pub fn counters(&self) -> Counters {
        let mut raw = sys::curvine_counters::default();
        // SAFETY: the session is open, and the size is right.
        unsafe { sys::curvine_get_counters(self.session.cv, &mut raw, size_of::<sys::curvine_counters>()) };
        let sys::curvine_counters { read_bytes, written_bytes, missed_bytes, network_bytes, master_requests, .. } = raw;
        Counters { read_bytes, written_bytes, missed_bytes, network_bytes, master_requests }
    }

    /// Follows a symlink.
    pub async fn metadata(&self, path: impl AsRef<Path>) -> io::Result<Metadata> {
        Ok(self.request(sys::CURVINE_GETATTR, "find", path.as_ref(), sys::CURVINE_FOLLOW)?.run(self.wait).await?.metadata)
    }

    /// Does not follow a symlink.
    pub async fn symlink_metadata(&self, path: impl AsRef<Path>) -> io::Result<Metadata> {
        Ok(self.request(sys::CURVINE_GETATTR, "find", path.as_ref(), 0)?.run(self.wait).await?.metadata)
    }

    /// Opens a file for reading [one state](OpenOptions::one_state) of it.
    pub async fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        self.open_with(path, OpenOptions::new().one_state()).await
    }

    /// Makes a file, or empties the one that is there.
    pub async fn create(&self, path: impl AsRef<Path>) -> io::Result<File> {
        self.open_with(path, OpenOptions::new().create().truncate()).await
    }

    /// Opens a file in any way.
    pub async fn open_with(&self, path: impl AsRef<Path>, options: OpenOptions) -> io::Result<File> {
        let op = if options.flags & libc::O_CREAT == 0 { sys::CURVINE_OPEN } else { sys::CURVINE_CREATE };
        let mut request = self.request(op, "open", path.as_ref(), options.path_flags)?;
        (request.raw.flags, request.raw.mode) = ((options.flags & !libc::O_CREAT) as u32, options.mode);
        Ok(File::new(request.run(self.wait).await?, self.wait))
    }

    /// Reads a whole file.
    pub async fn read(&self, path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
        let (start, _) = self.read_range(&path, 0, SMALL_FILE_BYTES + 1).await?;
        if start.len() <= SMALL_FILE_BYTES {
            return Ok(start);
        }
        // From the start: the name may have another file by now.
        self.open(path).await?.read_range(0, usize::MAX).await
    }

    /// Opens a file, reads `length` bytes and closes it. It reads fewer only at the end of the file.
    pub async fn read_range(&self, path: impl AsRef<Path>, offset: u64, length: usize) -> io::Result<(Vec<u8>, Metadata)> {
        if length > REQUEST_BYTES {
            let file = self.open(path).await?;
            return Ok((file.read_range(offset, length).await?, file.metadata()));
        }
        let mut request = self.request(sys::CURVINE_GET, "read", path.as_ref(), 0)?.reading(Vec::new(), offset, length as u32)?;
        request.raw.flags = sys::CURVINE_KEEP_SMALL;
        let mut reply = request.run(self.wait).await?;
        reply.buffer.shrink_to_fit();
        Ok((reply.buffer, reply.metadata))
    }

    /// Writes a file, syncs it and [publishes](File::publish) it whole. Makes the missing directories above it.
    pub async fn write(&self, path: impl AsRef<Path>, data: impl Into<Bytes>) -> io::Result<Metadata> {
        let file = self.open_with(path, OpenOptions::new().unnamed().parents()).await?;
        file.write_all_at(data, 0).await?;
        let metadata = file.publish(Condition::Always).await?;
        file.close().await.map(|()| metadata)
    }

    /// Lists a directory, sorted by the bytes of the names. The first [`ReadDir::next_entry`] has the error of a wrong path.
    pub fn read_dir(&self, path: impl Into<PathBuf>) -> ReadDir {
        self.read_dir_after(path, "")
    }

    /// The same from the first name after `after` on, which need not exist.
    pub fn read_dir_after(&self, path: impl Into<PathBuf>, after: impl Into<OsString>) -> ReadDir {
        ReadDir { client: self.clone(), path: path.into(), after: Some(after.into()), page: VecDeque::new() }
    }

    async fn mkdir(&self, path: &Path, path_flags: u64) -> io::Result<()> {
        let mut request = self.request(sys::CURVINE_MKDIR, "make the directory", path, path_flags)?;
        request.raw.mode = 0o777;
        request.run(self.wait).await.map(drop)
    }

    /// Makes a directory.
    pub async fn create_dir(&self, path: impl AsRef<Path>) -> io::Result<()> {
        self.mkdir(path.as_ref(), 0).await
    }

    /// Makes a directory and those above it, unless they exist.
    pub async fn create_dir_all(&self, path: impl AsRef<Path>) -> io::Result<()> {
        match self.mkdir(path.as_ref(), sys::CURVINE_PARENTS).await {
            Err(error) if error.kind() == io::ErrorKind::TimedOut => Err(error),
            Err(_) if self.metadata(path).await.is_ok_and(|found| found.is_dir()) => Ok(()),
            result => result,
        }
    }

    /// Removes a name that is no directory.
    pub async fn remove_file(&self, path: impl AsRef<Path>) -> io::Result<()> {
        self.request(sys::CURVINE_UNLINK, "remove", path.as_ref(), 0)?.run(self.wait).await.map(drop)
    }

    /// Removes an empty directory.
    pub async fn remove_dir(&self, path: impl AsRef<Path>) -> io::Result<()> {
        self.request(sys::CURVINE_RMDIR, "remove", path.as_ref(), 0)?.run(self.wait).await.map(drop)
    }

    /// Removes a tree, name by name. It refuses one with an attachment in it.
    pub async fn remove_dir_all(&self, path: impl AsRef<Path>) -> io::Result<()> {
        let (session, path) = (self.session.clone(), c_path(path.as_ref())?);
        let remove = move || {
            // SAFETY: the session and the path outlive the call.
            let result = unsafe { sys::curvine_remove_tree(session.cv, &session.caller, path.as_ptr()) };
            if result < 0 { Err(Error::new(result, "remove", path.to_string_lossy()).into()) } else { Ok(()) }
        };
        self.wait.call(remove).await
    }

    async fn rename_with(&self, from: &Path, to: &Path, flags: u32) -> io::Result<()> {
        let mut request = self.request(sys::CURVINE_RENAME, "rename", from, 0)?.and_at(to)?;
        request.raw.flags = flags;
        request.run(self.wait).await.map(drop)
    }

    /// Renames in one step, and replaces what has the new name. Between attachments: [`io::ErrorKind::CrossesDevices`].
    pub async fn rename(&self, from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
        self.rename_with(from.as_ref(), to.as_ref(), 0).await
    }

    /// The same, but fails with [`io::ErrorKind::AlreadyExists`] instead of replacing.
    pub async fn rename_no_replace(&self, from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
        self.rename_with(from.as_ref(), to.as_ref(), libc::RENAME_NOREPLACE).await
    }

    /// Makes a symlink at `link`.
    pub async fn symlink(&self, target: impl AsRef<OsStr>, link: impl AsRef<Path>) -> io::Result<()> {
        let mut request = self.request(sys::CURVINE_SYMLINK, "make the symlink", link.as_ref(), 0)?;
        request.value = Bytes::copy_from_slice(target.as_ref().as_bytes());
        request.run(self.wait).await.map(drop)
    }

    /// The target of a symlink.
    pub async fn read_link(&self, path: impl AsRef<Path>) -> io::Result<PathBuf> {
        let reply = self.request(sys::CURVINE_READLINK, "read the symlink", path.as_ref(), 0)?.run(self.wait).await?;
        Ok(OsString::from_vec(reply.buffer).into())
    }

    /// Sets the permissions, as chmod(2).
    pub async fn set_mode(&self, path: impl AsRef<Path>, mode: u32) -> io::Result<()> {
        let mut request = self.request(sys::CURVINE_SETATTR, "set the mode of", path.as_ref(), sys::CURVINE_FOLLOW)?;
        (request.raw.valid, request.raw.mode) = (sys::CURVINE_SET_MODE, mode);
        request.run(self.wait).await.map(drop)
    }
}

/// A listing. It holds one page of entries at a time.
#[derive(Debug)]
pub struct ReadDir {
    client: Client,
    path: PathBuf,
    /// Where the next page begins; none after the last.
    after: Option<OsString>,
    page: VecDeque<DirEntry>,
}

impl ReadDir {
    /// `None` at the end. After an error, another call tries the same page again.
    pub async fn next_entry(&mut self) -> io::Result<Option<DirEntry>> {
        if self.page.is_empty()
            && let Some(after) = &self.after
        {
            let mut request = self.client.request(sys::CURVINE_READDIR, "list", &self.path, sys::CURVINE_FOLLOW)?;
            (request.raw.flags, request.raw.max) = (sys::CURVINE_LIST_ATTRS, PAGE_ENTRIES);
            request.name = after.as_bytes().to_vec();
            let reply = request.run(self.client.wait).await?;
            self.after = reply.entries.last().filter(|_| !reply.end).map(|last| last.name.clone());
            self.page = reply.entries.into();
        }
        Ok(self.page.pop_front())
    }
}
