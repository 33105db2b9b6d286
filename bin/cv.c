/* SPDX-License-Identifier: Apache-2.0 */
#include "base/crash.h"
#include "bin/sections.h"
#include "cli/cli.h"

int main(int argc, char **argv)
{
    crash_report_init("cv");
    return cli_main(argc, argv, curvine_sections);
}
