/* The part of slot.h that needs dirent.h, which conflicts with wire/. */
#pragma once

#include <dirent.h>

#include "cli/run/slots/slot.h"

DIR *slot_open_dir(int parent, const char *path);
/* Returns NULL at the end, or if `dir` is NULL. */
const char *slot_next_name(DIR *dir);
