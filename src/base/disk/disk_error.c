/* SPDX-License-Identifier: Apache-2.0 */
/* Classifies the errors of file operations: a failed disk, or a temporary shortage of descriptors or memory
 * (disk_error.h). */
#include "base/disk/disk_error.h"

#include <errno.h>

#include "base/cleanup.h"

static const int of_device[] = {
    /* The medium or the controller has failed (blk_status_to_errno() of Linux). */
    EIO,      ENODATA, EILSEQ,    EREMOTEIO, ETIMEDOUT, ENOLINK, EBADE, /* the transport to the device has failed */
    ENXIO,    ENODEV,  ENOMEDIUM,                                       /* the device is gone */
    EUCLEAN,  EBADMSG, /* the file system has found its structures damaged */
    EROFS,             /* the file system has made itself read-only after an error */
    ENOTCONN, ESTALE,  /* a FUSE or network file system has lost its server or its files */
};

bool disk_error_condemns(int r)
{
    for (size_t i = 0; i < array_size(of_device); i++)
        if (r == -of_device[i])
            return true;
    return false;
}

bool disk_error_is_shortage(int r)
{
    return r == -EMFILE || r == -ENFILE || r == -ENOMEM || r == -ENOBUFS;
}
