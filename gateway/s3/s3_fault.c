/* SPDX-License-Identifier: Apache-2.0 */
/* The S3 error codes, and how libcurvine errors map to them (s3_fault.h). */
#include "gateway/s3/s3_fault.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"

static const struct {
    const char *name;
    unsigned status;
} codes[] = {
#define FAULT(code, status) [S3_##code] = {#code, status},
#include "gateway/s3/s3_fault.def"
#undef FAULT
};

const char *s3_code_name(enum s3_code code)
{
    return codes[code].name;
}

unsigned s3_code_status(enum s3_code code)
{
    return codes[code].status;
}

void s3_fault_set(struct s3_fault *f, enum s3_code code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(f->message, sizeof(f->message), format, args);
    va_end(args);
    f->code = code;
    memset(f->details, 0, sizeof(f->details));
}

int s3_fault_add(struct s3_fault *f, const char *name, const char *value)
{
    size_t n = 0;
    while (n < array_size(f->details) && f->details[n].name)
        n++;
    assert(n < array_size(f->details));
    f->details[n] = (struct s3_detail){name, value};
    return -S3_REFUSED;
}

static enum s3_code code_of(int r)
{
    switch (-r) {
    case CV_KEY_REVOKED:
    case CV_KEY_EXPIRED:
    case CV_KEY_WRONG:
    case CV_KEY_FOREIGN: return S3_InvalidAccessKeyId;
    case CV_ARCHIVED: return S3_InvalidObjectState;
    case CV_BUSY: return S3_SlowDown;
    default: break;
    }
    switch (cv_error_errno(r)) {
    case EACCES:
    case EPERM:
    case EROFS: return S3_AccessDenied;
    case ENOSPC:
    case EDQUOT: return S3_InsufficientStorage;
    case EFBIG: return S3_EntityTooLarge;
    case ENAMETOOLONG: return S3_KeyTooLongError;
    case EOPNOTSUPP: return S3_NotImplemented;
    case EAGAIN:
    case ECANCELED:
    case EHOSTUNREACH:
    case ENOENT: /* something was removed during the request */
    case ENOTCONN:
    case ESHUTDOWN:
    case ESTALE:
    case ETIMEDOUT: return S3_ServiceUnavailable;
    default: return S3_InternalError;
    }
}

void s3_fault_of(struct s3_fault *f, int r)
{
    if (!f->code)
        s3_fault_set(f, code_of(r), "%s (%s)", cv_error_text(r), cv_error_name(r));
}
