// SPDX-License-Identifier: Apache-2.0
//! A handle of libcurvine, and its log.
use std::cell::{Cell, RefCell};
use std::ffi::{CStr, CString, OsStr, c_char};
use std::os::unix::ffi::OsStrExt;
use std::sync::{Arc, Once};
use std::{io, ptr};

use curvine_sys as sys;

use crate::{Error, Options};

thread_local! {
    /// Set on a thread of the library, which must not wait for the library. Destructors may run there, when a request ends.
    pub(crate) static ON_LIBRARY_THREAD: Cell<bool> = const { Cell::new(false) };
    /// While this thread opens a session: the errors that the library logs.
    static REASONS: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

/// Clients, files and requests in flight each hold it.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) cv: *mut sys::curvine,
    pub(crate) caller: sys::curvine_caller,
    pub(crate) umask: u32,
    _groups: Vec<u32>,
}

// SAFETY: any thread may use a handle. The caller points at the groups, which never change.
unsafe impl Send for Session {}
// SAFETY: as above.
unsafe impl Sync for Session {}

pub(crate) fn c_string(text: impl AsRef<OsStr>) -> io::Result<CString> {
    let text = text.as_ref();
    CString::new(text.as_bytes()).map_err(|_| Error::with_message(-libc::EINVAL, format!("{text:?} contains a zero byte")).into())
}

/// For what nobody can be told in a result. It shows on stderr if the program has no logger.
pub(crate) fn report(level: log::Level, line: &dyn std::fmt::Display) {
    if log::max_level() != log::LevelFilter::Off {
        log::log!(target: "curvine", level, "{line}");
    } else if level <= log::Level::Warn {
        let _ = io::Write::write_all(&mut io::stderr(), format!("curvine: {line}\n").as_bytes());
    }
}

unsafe extern "C" fn on_log(level: u32, line: *const c_char) {
    // SAFETY: the library passes a text that lasts for this call.
    let line = unsafe { CStr::from_ptr(line) }.to_string_lossy();
    let keep = |reasons: &RefCell<Option<Vec<String>>>| reasons.borrow_mut().as_mut().map(|all| all.push(line.to_string()));
    match level {
        sys::CURVINE_LOG_ERROR if REASONS.try_with(keep) == Ok(Some(())) => {}
        sys::CURVINE_LOG_ERROR => report(log::Level::Error, &line),
        sys::CURVINE_LOG_WARN => report(log::Level::Warn, &line),
        _ => report(log::Level::Info, &line),
    }
}

pub(crate) fn process_user() -> (u32, u32, Vec<u32>) {
    // SAFETY: getgroups writes no more than it is told to.
    unsafe {
        let mut groups = vec![0; libc::getgroups(0, ptr::null_mut()).max(0) as usize];
        let count = libc::getgroups(groups.len() as i32, groups.as_mut_ptr());
        groups.truncate(count.max(0) as usize);
        (libc::geteuid(), libc::getegid(), groups)
    }
}

/// umask(2) could only read it by changing it for all threads.
fn process_umask() -> Option<u32> {
    let status = std::fs::read("/proc/self/status").ok()?;
    u32::from_str_radix(String::from_utf8_lossy(&status).lines().find_map(|line| line.strip_prefix("Umask:"))?.trim(), 8).ok()
}

fn failure_to_open(options: &Options, code: i32, reasons: &[String]) -> Error {
    let cluster = match (&options.masters, &options.config) {
        (Some(masters), _) => format!("the masters '{masters}'"),
        (None, Some(config)) => format!("the masters in {}", config.display()),
        (None, None) => "the cluster that cv finds".to_string(),
    };
    let why = match -code {
        _ if !reasons.is_empty() => reasons.join("; "),
        libc::EINVAL => "write the addresses as HOST:PORT,HOST:PORT".to_string(),
        sys::CV_UNREACHABLE => "no leader answers; see: cv cluster status".to_string(),
        _ => return Error::new(code, "connect to", cluster),
    };
    Error::with_message(code, format!("cannot connect to {cluster}: {why}"))
}

/// Calls `open` with the options as the library takes them.
pub(crate) fn with_raw(options: &Options, open: impl FnOnce(&sys::curvine_options) -> i32) -> io::Result<()> {
    static LOG: Once = Once::new();
    // SAFETY: on_log may run on any thread.
    LOG.call_once(|| unsafe { sys::curvine_set_log(sys::CURVINE_LOG_INFO, Some(on_log)) });
    if options.timeout.is_zero() {
        return Err(Error::with_message(-libc::EINVAL, "the timeout must be above zero".into()).into());
    }
    let pointer = |text: &Option<CString>| text.as_deref().map_or(ptr::null(), CStr::as_ptr);
    let masters = options.masters.as_ref().map(c_string).transpose()?;
    let config = options.config.as_ref().map(c_string).transpose()?;
    let key = options.key.as_ref().map(|key| CString::new(key.as_str())).transpose()?; // its error does not show it
    let key_file = options.key_file.as_ref().map(c_string).transpose()?;
    let raw = sys::curvine_options {
        masters: pointer(&masters),
        config: pointer(&config),
        key: pointer(&key),
        key_file: pointer(&key_file),
        timeout_ms: options.timeout.as_millis().clamp(1, i32::MAX as u128) as u32,
        memory_bytes: options.memory_bytes,
        features: sys::CURVINE_GATHER_WRITES
            | sys::CURVINE_MOUNT_PATHS
            | sys::CURVINE_GUARD_TOP
            | if options.cache_names { sys::CURVINE_CACHE_NAMES } else { 0 },
        ..Default::default()
    };
    REASONS.set(Some(Vec::new()));
    let result = open(&raw);
    let reasons = REASONS.take().unwrap_or_default();
    if result < 0 {
        return Err(failure_to_open(options, result, &reasons).into());
    }
    Ok(())
}

impl Session {
    pub(crate) fn open(options: &Options) -> io::Result<Arc<Self>> {
        let mut cv = ptr::null_mut();
        // SAFETY: the texts outlive the call.
        with_raw(options, |raw| unsafe { sys::curvine_open_sized(raw, size_of_val(raw), &mut cv) })?;
        let (uid, gid, groups) = options.user.clone().unwrap_or_else(process_user);
        let caller =
            sys::curvine_caller { uid, gid, pid: std::process::id(), group_count: groups.len() as u32, groups: groups.as_ptr() };
        Ok(Arc::new(Self { cv, caller, umask: process_umask().unwrap_or(0o022), _groups: groups }))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let cv = self.cv.expose_provenance();
        // SAFETY: no request and no file is left, since each holds the session.
        let close = move || unsafe { sys::curvine_close(ptr::with_exposed_provenance_mut(cv)) };
        if !ON_LIBRARY_THREAD.get() {
            close();
        } else if let Err(error) = std::thread::Builder::new().name("curvine-close".into()).spawn(close) {
            report(log::Level::Warn, &format_args!("a session stays open, since no thread could close it: {error}"));
        }
    }
}
