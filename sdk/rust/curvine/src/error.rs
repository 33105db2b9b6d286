// SPDX-License-Identifier: Apache-2.0
use std::ffi::{CStr, c_int};
use std::{fmt, io};

use curvine_sys as sys;

/// What libcurvine says about a failure. It lies inside an [`io::Error`].
#[derive(Clone, Debug)]
pub struct Error {
    code: c_int,
    message: String,
}

impl Error {
    /// `code` is negative, as the library returns it.
    pub(crate) fn new(code: c_int, verb: &str, subject: impl fmt::Display) -> Self {
        // SAFETY: the text is static, or stays until this thread's next call.
        let text = unsafe { CStr::from_ptr(sys::curvine_strerror(code)) };
        Self::with_message(code, format!("cannot {verb} {subject}: {}", text.to_string_lossy()))
    }

    pub(crate) fn with_message(code: c_int, message: String) -> Self {
        Self { code, message }
    }

    /// The error inside one that this crate has returned.
    pub fn of(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }

    /// An errno, or above 1000 a code of `curvine_error.h`.
    pub fn code(&self) -> i32 {
        -self.code
    }

    /// The errno that a program would get from a mount.
    pub fn errno(&self) -> i32 {
        sys::curvine_errno(self.code)
    }

    /// Whether [`Condition::IfSame`](crate::Condition::IfSame) has found another file.
    pub fn is_conflict(&self) -> bool {
        self.code() == sys::CV_CONFLICT
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        let kind = match error.errno() {
            // WouldBlock would promise that the same call succeeds later.
            libc::EAGAIN => io::ErrorKind::ResourceBusy,
            errno => io::Error::from_raw_os_error(errno).kind(),
        };
        io::Error::new(kind, error)
    }
}
