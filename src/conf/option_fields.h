/* SPDX-License-Identifier: Apache-2.0 */
/* Expands OPTIONS_DEF into the fields of a section's struct (see conf/options.h). It has no include guard, because each
 * section includes it. */
#define OPTION_FIELD_bool      bool
#define OPTION_FIELD_u32       uint32_t
#define OPTION_FIELD_u64       uint64_t
#define OPTION_FIELD_size      uint64_t
#define OPTION_FIELD_space     uint64_t
#define OPTION_FIELD_rate      uint64_t
#define OPTION_FIELD_duration  uint64_t
#define OPTION_FIELD_text      char *
#define OPTION_FIELD_list      struct option_list
#define OPTION_FIELD_host      char *
#define OPTION_FIELD_address   char *
#define OPTION_FIELD_addresses struct option_list
#define OPTION_FIELD_path      char *

#define OPT(name, type, initial, low, high, help)           OPTION_FIELD_##type name;
#define OPT_DYNAMIC(name, type, initial, low, high, help)   _Atomic OPTION_FIELD_##type name;
#define OPT_ENUM(name, type, initial, values, help)         type name;
#define OPT_ENUM_DYNAMIC(name, type, initial, values, help) _Atomic type name;
#include OPTIONS_DEF
#undef OPT
#undef OPT_DYNAMIC
#undef OPT_ENUM
#undef OPT_ENUM_DYNAMIC
#undef OPTIONS_DEF

#undef OPTION_FIELD_bool
#undef OPTION_FIELD_u32
#undef OPTION_FIELD_u64
#undef OPTION_FIELD_size
#undef OPTION_FIELD_space
#undef OPTION_FIELD_rate
#undef OPTION_FIELD_duration
#undef OPTION_FIELD_text
#undef OPTION_FIELD_list
#undef OPTION_FIELD_host
#undef OPTION_FIELD_address
#undef OPTION_FIELD_addresses
#undef OPTION_FIELD_path
