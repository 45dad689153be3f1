/* The options of an hf:// mount that acached sets by itself. */
#pragma once

#include <stdbool.h>
#include <string.h>

/* `fs mount` takes these from its environment. */
#define HUB_TOKEN_OPTION    "hf.token"
#define HUB_ENDPOINT_OPTION "hf.endpoint"

/* The leader sets these.  While the time is not set, a stat of the root asks
 * the Hub, and returns the commit as the version, together with its time. */
#define HUB_COMMIT_OPTION "hf.commit"
#define HUB_MTIME_OPTION  "hf.mtime"

static inline bool hub_has_uri(const char *uri, size_t len)
{
	return len >= strlen("hf://") &&
	       memcmp(uri, "hf://", strlen("hf://")) == 0;
}
