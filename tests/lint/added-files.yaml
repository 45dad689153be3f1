# Checks that came after clang-tidy 14.  check-faults applies them only to the
# files that were added since we moved to clang-tidy 22.  Without a header
# filter, they ignore the older headers that such a file includes.
Checks: >
  -*,
  bugprone-chained-comparison,
  bugprone-inc-dec-in-conditions,
  bugprone-non-zero-enum-to-bool-conversion,
  bugprone-suspicious-realloc-usage,
  misc-header-include-cycle
WarningsAsErrors: '*'
HeaderFilterRegex: ''
