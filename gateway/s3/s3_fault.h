/* SPDX-License-Identifier: Apache-2.0 */
/* A fault is the S3 error with which a request is refused. A function that has set a fault returns -S3_REFUSED. Other
 * codes are those of libcurvine. */
#pragma once

#include <errno.h>

#define S3_REFUSED EREMOTEIO

enum s3_code {
    S3_OK,
#define FAULT(code, status) S3_##code,
#include "gateway/s3/s3_fault.def"
#undef FAULT
};

struct s3_fault {
    enum s3_code code;
    char message[320];
    /* The further elements that Amazon's error has, such as ActualObjectSize. Clients read them. */
    struct s3_detail {
        const char *name, *value; /* borrowed until the call ends; NULL: no such element */
    } details[3];
};

void s3_fault_set(struct s3_fault *f, enum s3_code code, const char *format, ...) __attribute__((format(printf, 3, 4)));
#define s3_refuse(f, code, ...) (s3_fault_set(f, S3_##code, __VA_ARGS__), -S3_REFUSED)

/* Adds an element to the fault that was just set, unless value is NULL. Returns -S3_REFUSED. */
int s3_fault_add(struct s3_fault *f, const char *name, const char *value);

/* Sets the fault for an error of libcurvine, unless a fault is already set. */
void s3_fault_of(struct s3_fault *f, int r);

const char *s3_code_name(enum s3_code code);
unsigned s3_code_status(enum s3_code code);
