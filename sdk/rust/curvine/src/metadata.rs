// SPDX-License-Identifier: Apache-2.0
use std::ffi::OsString;
use std::time::{Duration, SystemTime};

use curvine_sys as sys;

/// The attributes of a file or directory.
#[derive(Clone, Copy, Debug)]
pub struct Metadata(pub(crate) sys::curvine_attr);

fn time(ns: u64) -> SystemTime {
    let ns = ns.cast_signed();
    let distance = Duration::from_nanos(ns.unsigned_abs());
    if ns < 0 { SystemTime::UNIX_EPOCH - distance } else { SystemTime::UNIX_EPOCH + distance }
}

#[allow(clippy::len_without_is_empty)] // as in std::fs
impl Metadata {
    /// The size in bytes.
    pub fn len(&self) -> u64 {
        self.0.size
    }

    /// Whether it is a regular file.
    pub fn is_file(&self) -> bool {
        self.0.mode & libc::S_IFMT == libc::S_IFREG
    }

    /// Whether it is a directory.
    pub fn is_dir(&self) -> bool {
        self.0.mode & libc::S_IFMT == libc::S_IFDIR
    }

    /// Whether it is a symlink.
    pub fn is_symlink(&self) -> bool {
        self.0.mode & libc::S_IFMT == libc::S_IFLNK
    }

    /// When the content last changed.
    pub fn modified(&self) -> SystemTime {
        time(self.0.mtime_ns)
    }

    /// When it was made.
    pub fn created(&self) -> SystemTime {
        time(self.0.btime_ns)
    }

    /// The bits of type and permissions, as in stat(2).
    pub fn mode(&self) -> u32 {
        self.0.mode
    }

    /// The owner.
    pub fn uid(&self) -> u32 {
        self.0.uid
    }

    /// The group.
    pub fn gid(&self) -> u32 {
        self.0.gid
    }

    /// The inode number.
    pub fn inode(&self) -> u64 {
        self.0.inode
    }

    /// A number that changes with the content.
    pub fn version(&self) -> u64 {
        self.0.version
    }

    /// Whether it has extended attributes.
    pub fn has_xattrs(&self) -> bool {
        self.0.flags & sys::CURVINE_HAS_XATTR != 0
    }
}

/// A name in a directory.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct DirEntry {
    /// Without the directory.
    pub name: OsString,
    /// Of a symlink: its own.
    pub metadata: Metadata,
}

/// The totals of a session.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Counters {
    /// By the program.
    pub read_bytes: u64,
    /// By the program.
    pub written_bytes: u64,
    /// Fetched from a bucket, read-ahead included.
    pub missed_bytes: u64,
    /// Read by messages, not from the files of a worker on this host.
    pub network_bytes: u64,
    /// Sent to a master, repetitions included.
    pub master_requests: u64,
}
