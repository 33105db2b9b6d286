/* SPDX-License-Identifier: Apache-2.0 */
/* The main function of cv, the command line tool. */
#include "base/os/crash.h"
#include "base/os/descriptors.h"
#include "base/disk/page_cache.h"
#include "bin/sections.h"
#include "cli/cli.h"

int main(int argc, char **argv)
{
    crash_report_init("cv");
    descriptors_raise_limit(DESCRIPTORS_OF_CV);
    page_cache_query_under_filter();
    return cli_main(argc, argv, curvine_sections);
}
