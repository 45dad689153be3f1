/*
 * Options of a mount that acached itself heeds, whatever the storage: their
 * names begin with "acached.".  No driver and no worker sees them.
 */
#pragma once

#include "base/err.h"
#include "core/namespace/namespace.h"

#define SYNC_NEVER UINT64_MAX

struct own_options {
	/* acached.sync.interval: how old what is known may be when it is used;
	 * 0: under-storage is asked at each use.  SYNC_NEVER if not given. */
	uint64_t sync_interval_ms;
	bool writable;              /* WRITABLE_OPTION */
	enum write_type write_type; /* WRITE_TYPE_OPTION; or inherited */
};

bool own_option(const schema_str *key);

/* Refuses, with a sentence, what it does not know.  Others are passed over. */
int own_options_read(const struct mount_option *options, size_t n,
		     struct own_options *out, struct err *err) MUST_CHECK;

/* Those of a mount of the tree. */
struct own_options own_options_of(const struct namespace *ns, uint32_t mount);
