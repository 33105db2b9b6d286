// SPDX-License-Identifier: Apache-2.0
package io.curvine;

import java.io.FileNotFoundException;
import java.io.IOException;
import java.net.ConnectException;
import java.net.SocketTimeoutException;

import org.apache.hadoop.fs.FileAlreadyExistsException;
import org.apache.hadoop.fs.ParentNotDirectoryException;
import org.apache.hadoop.fs.PathIsNotEmptyDirectoryException;
import org.apache.hadoop.security.AccessControlException;

/** The codes of libcurvine, and the exceptions that Hadoop's users expect for them. */
final class Errors {
    static final int EPERM = -1;
    static final int ENOENT = -2;
    static final int EACCES = -13;
    static final int EBUSY = -16;
    static final int EEXIST = -17;
    static final int EXDEV = -18;
    static final int ENOTDIR = -20;
    static final int EISDIR = -21;
    static final int EINVAL = -22;
    static final int EROFS = -30;
    static final int ENOTEMPTY = -39;
    static final int ELOOP = -40;
    static final int ESHUTDOWN = -108;
    static final int ETIMEDOUT = -110;
    static final int EHOSTUNREACH = -113;

    /** Trino's Hive connector writes below this path, and then renames the files into the table. */
    private static final String TRINO_STAGING = "/tmp/presto-";
    private static final String TRINO_ADVICE = ". For Trino, set hive.temporary-staging-directory-enabled=false";

    private Errors() {
    }

    static boolean isMissing(int code) {
        return code == ENOENT || code == ENOTDIR;
    }

    static int check(int result, String verb, Object subject) throws IOException {
        if (result < 0) {
            throw of(result, verb, subject);
        }
        return result;
    }

    /** For what must exist already: to Hadoop, a name below a file is missing like any other. */
    static void checkFound(int result, String verb, Object subject) throws IOException {
        if (result == ENOTDIR || result == EISDIR) {
            throw new FileNotFoundException(message(result, verb, subject));
        }
        check(result, verb, subject);
    }

    static IOException of(int code, String verb, Object subject) {
        if (code == ENOTEMPTY) {
            return new PathIsNotEmptyDirectoryException(subject.toString());
        }
        return of(code, message(code, verb, subject));
    }

    static IOException of(int code, String message) {
        switch (-Native.errnoOf(code)) {
            case ENOENT:
                return new FileNotFoundException(message.contains(TRINO_STAGING) ? message + TRINO_ADVICE : message);
            case EEXIST:
            case EISDIR:
                return new FileAlreadyExistsException(message);
            case ENOTDIR:
                return new ParentNotDirectoryException(message);
            case EPERM:
            case EACCES:
            case EROFS:
                return new AccessControlException(message);
            case EHOSTUNREACH:
                return new ConnectException(message);
            case ETIMEDOUT:
                return new SocketTimeoutException(message);
            case EXDEV:
                return new IOException(message + ". A rename stays within one attachment, and"
                        + " a directory enters a quota only if it has its own: copy instead" + TRINO_ADVICE);
            default:
                return new IOException(message);
        }
    }

    private static String message(int code, String verb, Object subject) {
        return "cannot " + verb + " " + subject + ": " + Native.text(Native.strerror(code));
    }
}
