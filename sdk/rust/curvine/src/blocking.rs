// SPDX-License-Identifier: Apache-2.0
//! The same calls, waiting on the caller's thread. Their documentation is that of the async ones.
//!
//! ```no_run
//! use std::io::Write;
//!
//! let client = curvine::blocking::Client::connect()?;
//! let mut file = client.create("/notes.txt")?;
//! writeln!(file, "hello")?;
//! file.close()?;
//! # Ok::<(), std::io::Error>(())
//! ```
use std::ffi::{OsStr, OsString};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use curvine_sys as sys;

use crate::file::REQUEST_BYTES;
use crate::{Advice, Block, Condition, Counters, DirEntry, Error, Metadata, OpenOptions, Options};

fn now<T>(call: impl Future<Output = T>) -> T {
    match std::pin::pin!(call).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("the requests of a blocking client end in their first poll"),
    }
}

macro_rules! waiting_forms {
    ($of:ident . $inner:tt: $(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {$(
        #[doc = concat!("Waits for [`crate::", stringify!($of), "::", stringify!($name), "`].")]
        pub fn $name(&self, $($argument: $type),*) -> io::Result<$result> {
            now(self.$inner.$name($($argument),*))
        }
    )*};
}

/// A session with a cluster. Clones share it, and any thread may use it.
#[derive(Clone, Debug)]
pub struct Client(pub(crate) crate::Client);

impl Client {
    /// Connects to the cluster that `cv` finds. [`Options`] has other ways.
    pub fn connect() -> io::Result<Self> {
        Options::new().connect_blocking()
    }

    /// Async calls in the same session.
    pub fn to_async(&self) -> crate::Client {
        self.0.to_async()
    }

    /// The totals since the session began.
    pub fn counters(&self) -> Counters {
        self.0.counters()
    }

    /// Opens a file for reading.
    pub fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        self.open_with(path, OpenOptions::new().one_state())
    }

    /// Makes a file, or empties the one that is there.
    pub fn create(&self, path: impl AsRef<Path>) -> io::Result<File> {
        self.open_with(path, OpenOptions::new().create().truncate())
    }

    /// Opens a file in any way.
    pub fn open_with(&self, path: impl AsRef<Path>, options: OpenOptions) -> io::Result<File> {
        let file = now(self.0.open_with(path, options))?;
        Ok(File { file, position: 0, appends: options.flags & libc::O_APPEND != 0 })
    }

    /// Lists a directory, sorted by the bytes of the names. The first item has the error of a wrong path.
    pub fn read_dir(&self, path: impl Into<PathBuf>) -> ReadDir {
        ReadDir(Some(self.0.read_dir(path)))
    }

    /// The same from the first name after `after` on, which need not exist.
    pub fn read_dir_after(&self, path: impl Into<PathBuf>, after: impl Into<OsString>) -> ReadDir {
        ReadDir(Some(self.0.read_dir_after(path, after)))
    }

    waiting_forms! { Client.0:
        fn metadata(path: impl AsRef<Path>) -> Metadata;
        fn symlink_metadata(path: impl AsRef<Path>) -> Metadata;
        fn read(path: impl AsRef<Path>) -> Vec<u8>;
        fn read_range(path: impl AsRef<Path>, offset: u64, length: usize) -> (Vec<u8>, Metadata);
        fn write(path: impl AsRef<Path>, data: impl Into<Bytes>) -> Metadata;
        fn create_dir(path: impl AsRef<Path>) -> ();
        fn create_dir_all(path: impl AsRef<Path>) -> ();
        fn remove_file(path: impl AsRef<Path>) -> ();
        fn remove_dir(path: impl AsRef<Path>) -> ();
        fn remove_dir_all(path: impl AsRef<Path>) -> ();
        fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> ();
        fn rename_no_replace(from: impl AsRef<Path>, to: impl AsRef<Path>) -> ();
        fn symlink(target: impl AsRef<OsStr>, link: impl AsRef<Path>) -> ();
        fn read_link(path: impl AsRef<Path>) -> PathBuf;
        fn set_mode(path: impl AsRef<Path>, mode: u32) -> ();
    }
}

/// A listing. It ends after an error.
#[derive(Debug)]
pub struct ReadDir(Option<crate::ReadDir>);

impl Iterator for ReadDir {
    type Item = io::Result<DirEntry>;

    fn next(&mut self) -> Option<Self::Item> {
        now(self.0.as_mut()?.next_entry()).inspect_err(|_| self.0 = None).transpose()
    }
}

/// An open file with [`Read`], [`Write`], [`Seek`] and [`FileExt`]. It has no buffer of its own, like [`std::fs::File`].
///
/// Call [`close`](Self::close) to get the error of a write. Dropping the file waits as well, but can only log it.
#[derive(Debug)]
pub struct File {
    file: crate::File,
    position: u64,
    appends: bool,
}

#[allow(clippy::len_without_is_empty)]
impl File {
    /// The attributes that it had when it was opened.
    pub fn metadata(&self) -> Metadata {
        self.file.metadata()
    }

    /// The size in bytes, with this client's writes.
    pub fn len(&self) -> u64 {
        self.file.len()
    }

    /// Waits until the cluster has all that was written, and returns the error of any write.
    pub fn close(self) -> io::Result<()> {
        now(self.file.close())
    }

    waiting_forms! { File.file:
        fn read_range(offset: u64, length: usize) -> Vec<u8>;
        fn set_len(size: u64) -> ();
        fn sync_all() -> ();
        fn publish(condition: Condition) -> Metadata;
        fn advise(advice: Advice) -> ();
        fn blocks() -> Vec<Block>;
        fn set_xattr(name: impl AsRef<OsStr>, value: impl Into<Bytes>) -> ();
        fn xattrs() -> Vec<(OsString, Vec<u8>)>;
    }
}

impl FileExt for File {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let length = buffer.len().min(REQUEST_BYTES);
        // SAFETY: the file is open, and the buffer outlives the call.
        let result = unsafe { sys::curvine_pread(self.file.open().raw, buffer.as_mut_ptr().cast(), length, offset) };
        Ok(self.file.counted(result, "read")?)
    }

    fn write_at(&self, data: &[u8], offset: u64) -> io::Result<usize> {
        let open = self.file.open();
        open.check()?;
        // SAFETY: the file is open, and the data outlives the call.
        let result = unsafe { sys::curvine_pwrite(open.raw, data.as_ptr().cast(), data.len().min(REQUEST_BYTES), offset) };
        Ok(self.file.counted(result, "write").inspect_err(|error| open.fail(error))?)
    }
}

impl Read for File {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.read_at(buffer, self.position).inspect(|&count| self.position += count as u64)
    }
}

impl Write for File {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let count = self.write_at(data, self.position)?;
        self.position = if self.appends { self.len() } else { self.position + count as u64 };
        Ok(count)
    }

    /// Whoever opens the file after this reads all that was written.
    fn flush(&mut self) -> io::Result<()> {
        now(self.file.flush())
    }
}

impl Seek for File {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::End(distance) => self.len().checked_add_signed(distance),
            SeekFrom::Current(distance) => self.position.checked_add_signed(distance),
        };
        let wrong = || Error::new(-libc::EINVAL, "seek in", self.file.open().path.display());
        self.position = position.filter(|&offset| offset <= i64::MAX as u64).ok_or_else(wrong)?;
        Ok(self.position)
    }
}
