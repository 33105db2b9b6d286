// SPDX-License-Identifier: Apache-2.0
//! The declarations of `curvine.h` and `curvine_urls.h`, which document them. Most programs want the safe crate `curvine`.
#![allow(non_camel_case_types, missing_docs)]

use std::ffi::{c_char, c_int, c_uint, c_void};

/// The macros also state each number and offset in C, for the test that holds them against the header.
macro_rules! constants {
    ($($name:ident: $type:ty = $value:expr;)*) => {
        $(pub const $name: $type = $value;)*

        #[cfg(test)]
        fn claims_of_constants() -> Vec<String> {
            vec![$(format!("{} == {}", stringify!($name), $name)),*]
        }
    };
}

macro_rules! structs {
    ($($name:ident { $($field:ident: $type:ty,)* })*) => {
        $(
            #[repr(C)]
            #[derive(Clone, Copy, Debug)]
            pub struct $name {
                $(pub $field: $type,)*
            }

            impl Default for $name {
                fn default() -> Self {
                    // SAFETY: all fields are numbers, raw pointers or optional functions.
                    unsafe { std::mem::zeroed() }
                }
            }
        )*

        #[cfg(test)]
        fn claims_of_structs() -> Vec<String> {
            let mut claims = Vec::new();
            $(
                let name = stringify!($name);
                let grows = name == "curvine_options" || name.ends_with("_counters");
                claims.push(format!("sizeof(struct {name}) {} {}", if grows { ">=" } else { "==" }, size_of::<$name>()));
                $(
                    let field = stringify!($field).trim_start_matches("r#");
                    claims.push(format!("offsetof(struct {name}, {field}) == {}", std::mem::offset_of!($name, $field)));
                    claims.push(format!("sizeof(((struct {name} *)0)->{field}) == {}", size_of::<$type>()));
                )*
            )*
            claims
        }
    };
}

constants! {
    CURVINE_ROUTE_STORE: c_int = 0;
    CURVINE_ROUTE_CACHE: c_int = 1;
    CURVINE_ROUTE_PATH: c_int = 2;

    CURVINE_LOOKUP: u32 = 1;
    CURVINE_WALK: u32 = 2;
    CURVINE_GETATTR: u32 = 3;
    CURVINE_SETATTR: u32 = 4;
    CURVINE_ACCESS: u32 = 5;
    CURVINE_MKDIR: u32 = 6;
    CURVINE_MKNOD: u32 = 7;
    CURVINE_SYMLINK: u32 = 8;
    CURVINE_LINK: u32 = 9;
    CURVINE_UNLINK: u32 = 10;
    CURVINE_RMDIR: u32 = 11;
    CURVINE_RENAME: u32 = 12;
    CURVINE_READLINK: u32 = 13;
    CURVINE_READDIR: u32 = 14;
    CURVINE_SETXATTR: u32 = 15;
    CURVINE_GETXATTR: u32 = 16;
    CURVINE_LISTXATTR: u32 = 17;
    CURVINE_REMOVEXATTR: u32 = 18;
    CURVINE_STATFS: u32 = 19;
    CURVINE_CREATE: u32 = 20;
    CURVINE_OPEN: u32 = 21;
    CURVINE_RELEASE: u32 = 22;
    CURVINE_READ: u32 = 23;
    CURVINE_WRITE: u32 = 24;
    CURVINE_FSYNC: u32 = 25;
    CURVINE_FLUSH: u32 = 26;
    CURVINE_ALLOCATE: u32 = 27;
    CURVINE_SEEK: u32 = 28;
    CURVINE_LOCK: u32 = 29;
    CURVINE_ADVISE: u32 = 30;
    CURVINE_GET: u32 = 31;
    CURVINE_PUBLISH: u32 = 32;
    CURVINE_UNLINK_SAME: u32 = 33;
    CURVINE_REMOVE_BELOW: u32 = 34;
    CURVINE_REMOVE_CHECK: u32 = 35;

    CURVINE_CACHE_NAMES: u64 = 1;
    CURVINE_GATHER_WRITES: u64 = 2;
    CURVINE_MOUNT_PATHS: u64 = 8;
    CURVINE_GUARD_TOP: u64 = 16;
    CURVINE_OWN_DIRECTORIES: u64 = 4;

    CURVINE_LOG_ERROR: u32 = 0;
    CURVINE_LOG_WARN: u32 = 1;
    CURVINE_LOG_INFO: u32 = 2;
    CURVINE_LOG_DEBUG: u32 = 3;

    CURVINE_LIST_ATTRS: u32 = 1;
    CURVINE_LIST_TAGS: u32 = 2;
    CURVINE_LIST_PREFIX: u32 = 4;

    CURVINE_ADVISE_NORMAL: u32 = 0;
    CURVINE_ADVISE_RANDOM: u32 = 1;
    CURVINE_ADVISE_WILLNEED: u32 = 3;

    CURVINE_ALWAYS: u32 = 0;
    CURVINE_IF_ABSENT: u32 = 1;
    CURVINE_IF_SAME: u32 = 2;
    CURVINE_IF_NOT_FOUND: u32 = 3;

    CURVINE_FOLLOW: u64 = 1;
    CURVINE_NO_SYMLINKS: u64 = 2;
    CURVINE_PARENTS: u64 = 4;
    CURVINE_UNNAMED: u64 = 8;
    CURVINE_NO_TRASH: u64 = 16;
    CURVINE_KEEP_RIGHTS: u64 = 32;
    CURVINE_PREFIXES: u64 = 64;
    CURVINE_LINK_COPY: u64 = 128;
    CURVINE_KEEP_SMALL: u32 = 0x4000_0000;
    CURVINE_ONE_STATE: c_int = 0x1000_0000;

    CURVINE_LOCK_WAIT: u32 = 1;
    CURVINE_LOCK_TEST: u32 = 2;
    CURVINE_LOCK_FLOCK: u32 = 4;

    CURVINE_ALLOCATE_ROOM: u32 = 0;
    CURVINE_KEEP_SIZE: u32 = 1;
    CURVINE_PUNCH_HOLE: u32 = 2;
    CURVINE_ZEROS: u32 = 16;

    CURVINE_SEEK_DATA: u32 = 3;
    CURVINE_SEEK_HOLE: u32 = 4;

    CURVINE_WRITE_AS_OPENED: u32 = 0;
    CURVINE_WRITE_AT_OFFSET: u32 = 1;
    CURVINE_WRITE_AT_END: u32 = 2;

    CURVINE_SET_MODE: u32 = 1;
    CURVINE_SET_UID: u32 = 2;
    CURVINE_SET_GID: u32 = 4;
    CURVINE_SET_SIZE: u32 = 8;
    CURVINE_SET_ATIME: u32 = 16;
    CURVINE_SET_MTIME: u32 = 32;
    CURVINE_SET_ATIME_NOW: u32 = 128;
    CURVINE_SET_MTIME_NOW: u32 = 256;
    CURVINE_SET_FLAGS: u32 = 65536;

    CURVINE_HAS_XATTR: u32 = 1;
    CURVINE_UNLISTED: u32 = 96;
    CURVINE_HAS_ACL: u32 = 512;
    CURVINE_HAS_DEFAULT_ACL: u32 = 1024;
    CURVINE_IMMUTABLE: u32 = 2048;
    CURVINE_APPEND_ONLY: u32 = 4096;
    CURVINE_BUCKET_FIRST: u32 = 0x08000000;
    CURVINE_READ_ONLY: u32 = 0x80000000;

    CURVINE_ROOT: u64 = 1;
    CV_UNREACHABLE: c_int = 1023;
    CV_CONFLICT: c_int = 1047;
}

#[repr(C)]
pub struct curvine([u8; 0]);
#[repr(C)]
pub struct curvine_file([u8; 0]);
#[repr(C)]
pub struct curvine_queue([u8; 0]);
#[repr(C)]
pub struct curvine_urls([u8; 0]);
#[repr(C)]
pub struct curvine_object([u8; 0]);

structs! {
    curvine_place {
        top_length: u32,
        path: [c_char; 4096],
    }
    curvine_identity {
        tags: *const c_char,
        size: u64,
        mtime_ns: u64,
        ticket: *mut c_void,
    }
    curvine_url_counters {
        read_bytes: u64,
        missed_bytes: u64,
        master_requests: u64,
        fallbacks: u64,
        mismatches: u64,
    }
    curvine_options {
        masters: *const c_char,
        timeout_ms: u32,
        program: *const c_char,
        mount_point: *const c_char,
        memory_bytes: u64,
        config: *const c_char,
        features: u64,
        key: *const c_char,
        key_file: *const c_char,
    }

    curvine_counters {
        read_bytes: u64,
        written_bytes: u64,
        missed_bytes: u64,
        network_bytes: u64,
        name_hits: u64,
        name_misses: u64,
        master_requests: u64,
        errors: u64,
    }

    curvine_caller {
        uid: u32,
        gid: u32,
        pid: u32,
        group_count: u32,
        groups: *const u32,
    }

    curvine_attr {
        inode: u64,
        size: u64,
        blocks: u64,
        rdev: u64,
        atime_ns: u64,
        mtime_ns: u64,
        ctime_ns: u64,
        btime_ns: u64,
        version: u64,
        mode: u32,
        nlink: u32,
        uid: u32,
        gid: u32,
        flags: u32,
    }

    curvine_text {
        p: *const c_char,
        n: u32,
    }

    curvine_statfs {
        total_bytes: u64,
        free_bytes: u64,
        inodes: u64,
        free_inodes: u64,
        name_max: u32,
    }

    curvine_dirent {
        inode: u64,
        name: curvine_text,
        r#type: u32,
        attr: curvine_attr,
    }

    curvine_request {
        op: u32,
        caller: *const curvine_caller,
        inode: u64,
        inode2: u64,
        name: curvine_text,
        value: curvine_text,
        mode: u32,
        umask: u32,
        flags: u32,
        valid: u32,
        uid: u32,
        gid: u32,
        max: u32,
        timeout_ms: u32,
        size: u64,
        rdev: u64,
        atime_ns: u64,
        mtime_ns: u64,
        handle: u64,
        file: *mut curvine_file,
        offset: u64,
        length: u32,
        buffer: *mut c_void,
        done: Option<unsafe extern "C" fn(*mut curvine_request)>,
        user: *mut c_void,
        result: c_int,
        created: u8,
        end: u8,
        lease_ms: u32,
        attr: curvine_attr,
        parent: curvine_attr,
        parent2: curvine_attr,
        data: curvine_text,
        rest: curvine_text,
        statfs: curvine_statfs,
        entries: *const curvine_dirent,
        entry_count: u32,
        index: u64,
        owned: *mut c_void,
        reserved: [u64; 65],
        replaced: u64,
        path: *const c_char,
        path2: *const c_char,
        path_flags: u64,
        if_inode: u64,
        if_version: u64,
        queue: *mut curvine_queue,
    }
}

pub type each_block =
    unsafe extern "C" fn(offset: u64, n: u64, hosts: *const *const c_char, count: c_uint, arg: *mut c_void) -> c_int;

// Left out: mapped pieces, and the short forms of what a request does.
unsafe extern "C" {
    pub fn curvine_open_sized(options: *const curvine_options, size: usize, ret: *mut *mut curvine) -> c_int;
    pub fn curvine_close(cv: *mut curvine);
    pub safe fn curvine_strerror(code: c_int) -> *const c_char;
    pub safe fn curvine_errno(code: c_int) -> c_int;
    pub safe fn curvine_version() -> *const c_char;
    pub fn curvine_set_log(level: u32, write: Option<unsafe extern "C" fn(level: u32, line: *const c_char)>);
    pub fn curvine_get_counters(cv: *mut curvine, ret: *mut curvine_counters, size: usize) -> c_int;

    pub fn curvine_submit(cv: *mut curvine, request: *mut curvine_request);
    pub fn curvine_cancel(cv: *mut curvine, request: *mut curvine_request);
    pub fn curvine_run(cv: *mut curvine, request: *mut curvine_request) -> c_int;
    pub fn curvine_request_free(request: *mut curvine_request);

    pub fn curvine_queue_new(ret: *mut *mut curvine_queue) -> c_int;
    pub fn curvine_queue_free(queue: *mut curvine_queue);
    pub fn curvine_queue_fd(queue: *const curvine_queue) -> c_int;
    pub fn curvine_queue_take(queue: *mut curvine_queue, ret: *mut *mut curvine_request, max: c_uint, timeout_ms: c_int)
    -> c_int;

    pub fn curvine_file_inode(file: *const curvine_file) -> u64;
    pub fn curvine_file_size(file: *const curvine_file) -> u64;
    pub fn curvine_pread(file: *mut curvine_file, p: *mut c_void, n: usize, offset: u64) -> i64;
    pub fn curvine_pread_nowait(file: *mut curvine_file, p: *mut c_void, n: usize, offset: u64) -> i64;
    pub fn curvine_pwrite(file: *mut curvine_file, p: *const c_void, n: usize, offset: u64) -> i64;
    pub fn curvine_copy_range(from: *mut curvine_file, from_offset: u64, to: *mut curvine_file, to_offset: u64, n: u64) -> i64;
    pub fn curvine_hosts(file: *mut curvine_file, offset: u64, n: u64, each: each_block, arg: *mut c_void) -> c_int;

    pub fn curvine_urls_open(
        options: *const curvine_options,
        size: usize,
        fallback_urls: *const c_char,
        ret: *mut *mut curvine_urls,
    ) -> c_int;
    pub fn curvine_urls_close(urls: *mut curvine_urls);
    pub fn curvine_urls_route(urls: *mut curvine_urls, url: *const c_char, ret: *mut curvine_place) -> c_int;
    pub fn curvine_urls_below(urls: *mut curvine_urls, url: *const c_char, ret: *mut *mut c_char) -> c_int;
    pub fn curvine_urls_route_at(
        urls: *mut curvine_urls,
        endpoint: *const c_char,
        url: *const c_char,
        ret: *mut curvine_place,
    ) -> c_int;
    pub fn curvine_urls_below_at(
        urls: *mut curvine_urls,
        endpoint: *const c_char,
        url: *const c_char,
        ret: *mut *mut c_char,
    ) -> c_int;
    pub fn curvine_urls_get_counters(urls: *mut curvine_urls, ret: *mut curvine_url_counters, size: usize) -> c_int;
    pub fn curvine_object_open(
        urls: *mut curvine_urls,
        caller: *const curvine_caller,
        path: *const c_char,
        identity: *const curvine_identity,
        ret: *mut *mut curvine_object,
    ) -> c_int;
    pub fn curvine_object_pread(object: *mut curvine_object, p: *mut c_void, n: usize, offset: u64) -> i64;
    pub fn curvine_object_close(object: *mut curvine_object);

    pub fn curvine_remove_tree(cv: *mut curvine, caller: *const curvine_caller, path: *const c_char) -> c_int;
    pub fn curvine_tree_size(
        cv: *mut curvine,
        caller: *const curvine_caller,
        path: *const c_char,
        ret_files: *mut u64,
        ret_directories: *mut u64,
        ret_bytes: *mut u64,
    ) -> c_int;
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::process::{Command, Stdio};

    #[test]
    fn the_header_has_the_same_numbers_and_layout() {
        let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");
        let mut compiler = Command::new("cc")
            .args([format!("-I{root}/client"), format!("-I{root}/build/include")])
            .args(["-fsyntax-only", "-include", "curvine_urls.h", "-include", "curvine_error.h", "-xc", "-"])
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        for claim in [super::claims_of_constants(), super::claims_of_structs()].concat() {
            writeln!(compiler.stdin.as_mut().unwrap(), "_Static_assert({claim}, \"{claim}\");").unwrap();
        }
        assert!(compiler.wait().unwrap().success());
    }
}
