/* SPDX-License-Identifier: Apache-2.0 */
/* Expands OPTIONS_DEF into the rows of struct option_def (see conf/options.h). It has no include guard, because each
 * section includes it. */
/* Each OPTION_TYPE_ macro fills two fields of a row: type and form. */
#define OPTION_TYPE_bool      OPTION_BOOL, .form = OPTION_ANY
#define OPTION_TYPE_u32       OPTION_U32, .form = OPTION_ANY
#define OPTION_TYPE_u64       OPTION_U64, .form = OPTION_ANY
#define OPTION_TYPE_size      OPTION_SIZE, .form = OPTION_ANY
#define OPTION_TYPE_space     OPTION_SIZE, .form = OPTION_SPACE
#define OPTION_TYPE_rate      OPTION_SIZE, .form = OPTION_RATE
#define OPTION_TYPE_duration  OPTION_DURATION, .form = OPTION_ANY
#define OPTION_TYPE_text      OPTION_TEXT, .form = OPTION_ANY
#define OPTION_TYPE_list      OPTION_LIST, .form = OPTION_ANY
#define OPTION_TYPE_host      OPTION_TEXT, .form = OPTION_HOST
#define OPTION_TYPE_address   OPTION_TEXT, .form = OPTION_ADDRESS
#define OPTION_TYPE_addresses OPTION_LIST, .form = OPTION_ADDRESS
#define OPTION_TYPE_path      OPTION_TEXT, .form = OPTION_PATH

// clang-format off
#define OPTION_UNPACK(...) __VA_ARGS__
#define OPTION_CHOICES(values_) .choices = #values_, .choice_values = (const int[]){OPTION_UNPACK values_}
#define OPTION_ROW(name_, type_, dynamic_, initial_, low_, high_, help_, ...)                                             \
    {.name = #name_,                                                                                                   \
     .type = type_,                                                                                                    \
     .dynamic = dynamic_,                                                                                                    \
     .offset = offsetof(OPTIONS_STRUCT, name_),                                                                        \
     .initial = initial_,                                                                                              \
     .low = low_,                                                                                                      \
     .high = high_,                                                                                                    \
     .help = help_,                                                                                                    \
     __VA_ARGS__},

#define OPT(name, type, initial, low, high, help)                                                                      \
    OPTION_ROW(name, OPTION_TYPE_##type, false, #initial, #low, #high, help, .choices = NULL)
#define OPT_DYNAMIC(name, type, initial, low, high, help)                                                                 \
    OPTION_ROW(name, OPTION_TYPE_##type, true, #initial, #low, #high, help, .choices = NULL)
#define OPT_ENUM(name, type, initial, values, help)                                                                    \
    OPTION_ROW(name, OPTION_ENUM, false, #initial, "", "", help, OPTION_CHOICES(values))
#define OPT_ENUM_DYNAMIC(name, type, initial, values, help)                                                               \
    OPTION_ROW(name, OPTION_ENUM, true, #initial, "", "", help, OPTION_CHOICES(values))
// clang-format on
#include OPTIONS_DEF
#undef OPT
#undef OPT_DYNAMIC
#undef OPT_ENUM
#undef OPT_ENUM_DYNAMIC
#undef OPTIONS_DEF
#undef OPTIONS_STRUCT

#undef OPTION_TYPE_bool
#undef OPTION_TYPE_u32
#undef OPTION_TYPE_u64
#undef OPTION_TYPE_size
#undef OPTION_TYPE_space
#undef OPTION_TYPE_rate
#undef OPTION_TYPE_duration
#undef OPTION_TYPE_text
#undef OPTION_TYPE_list
#undef OPTION_TYPE_host
#undef OPTION_TYPE_address
#undef OPTION_TYPE_addresses
#undef OPTION_TYPE_path
#undef OPTION_ROW
#undef OPTION_UNPACK
#undef OPTION_CHOICES
