/* The listings that the driver saves below hf.listing-dir. */
#pragma once

#include <stdbool.h>

/* Removes those of each commit for which `stays` is false.  It blocks. */
void hub_saved_prune(const char *listing_dir,
		     bool (*stays)(void *arg, const char *commit), void *arg);
