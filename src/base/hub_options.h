/* What code outside the driver knows of hf:// mounts. */
#pragma once

#include <string.h>

/* `fs mount` takes these options from its environment. */
#define HUB_TOKEN_OPTION    "hf.token"
#define HUB_ENDPOINT_OPTION "hf.endpoint"
/* It sets this if the path is a folder of huggingface_hub's cache. */
#define HUB_BY_NAME_OPTION "hf.by-name"

/* The leader sets these.  While the time is not set, a stat of the root asks
 * the Hub, and returns the commit as the version, together with its time. */
#define HUB_COMMIT_OPTION "hf.commit"
#define HUB_MTIME_OPTION  "hf.mtime"

/* `acached run` sets these.  With the first, listings are saved in a directory,
 * and the version of a file names its content instead of the commit.  The
 * second is not stored: it makes the leader choose the commit again. */
#define HUB_LISTING_DIR_OPTION "hf.listing-dir"
#define HUB_FOLLOW_OPTION      "hf.follow"

/* How long one request waits for rate limits in total. */
enum { HUB_MAX_HELD_MS = 900000 };

static inline bool hub_has_uri(const char *uri, size_t len)
{
	return len >= strlen("hf://") &&
	       memcmp(uri, "hf://", strlen("hf://")) == 0;
}
