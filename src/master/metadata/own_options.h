/*
 * Parses the mount options that acached itself interprets, for any kind of
 * storage.  Their names begin with "acached.".  They are not passed to storage
 * drivers or workers.
 */
#pragma once

#include "base/err.h"
#include "core/namespace/namespace.h"
#include "wire/messages.h"

/* See master/state/mount_roots.h.  A user can only give the value "current",
 * which drops the record's description of the root. */
#define ROOT_OPTION "acached.root"

#define SYNC_NEVER     UINT64_MAX
#define RECOVER_MANUAL UINT64_MAX

struct own_options {
	/* acached.sync.interval: the maximum age of cached metadata when it is
	 * used. 0 queries the storage on every use.  The default is
	 * SYNC_NEVER, which `auto` has too. */
	uint64_t sync_interval_ms;
	/* It is `auto` (sync.h), and the storage can change. */
	bool sync_is_auto;
	/* acached.background-requests: the most requests that the whole cluster
	 * has in flight to the storage for one kind of background work: loads,
	 * copy jobs, persisting, or listing.  The default is 0, for no limit.
	 */
	unsigned background_requests;
	/* READ_BANDWIDTH_OPTION and READ_RATE_OPTION; 0: no limit. */
	uint64_t read_bytes_per_s;
	unsigned reads_per_s;
	/* acached.recover: how long after a known loss the leader recovers by
	 * itself.  The default is RECOVER_MANUAL. */
	uint64_t recover_ms;
	/* acached.step-wait: how long write-back waits for a new directory that
	 * is being filled. */
	uint64_t step_wait_ms;
	bool preload;               /* acached.preload; the default is true */
	bool one_writer;            /* WRITERS_OPTION */
	bool stores_links;          /* LINKS_OPTION */
	bool last_upload_wins;      /* LAST_WINS_OPTION */
	bool has_scratch;           /* SCRATCH_OPTION */
	bool writable;              /* WRITABLE_OPTION */
	enum write_type write_type; /* WRITE_TYPE_OPTION; or inherited */
};

bool own_option(const schema_str *key);
/* Whether it is ROOT_OPTION, or holds the record of a root. */
bool own_option_is_root(const struct mount_option *o);

/* Whether the leader has added it, so that users neither give nor see it. */
bool own_option_is_internal(const struct mount_option *o);

/* The internal option that makes `auto` a mount's default sync interval.  A new
 * mount of a standing cluster gets it, and keeps it. */
struct mount_option own_option_for_auto_sync(void);
bool own_options_default_to_auto_sync(const struct namespace *ns,
				      uint32_t mount);

/* Fails with a message for an unknown "acached." option or an invalid value.
 * Ignores all other options. */
int own_options_read(const struct mount_option *options, size_t n,
		     struct own_options *out, struct err *err) MUST_CHECK;

/* Returns the options of an existing mount. */
struct own_options own_options_of(const struct namespace *ns, uint32_t mount);

/* Returns the option that holds `record`, with its value in `value`, which has
 * room for ROOT_PREFIX_BYTES more.  It must be the mount's first option. */
enum { ROOT_PREFIX_BYTES = 3 };
struct mount_option own_option_for_root(schema_str record, char *value);

/* Returns the record of the mount's root, which may be empty. */
schema_str own_options_root(const struct namespace *ns, uint32_t mount);

/* Lists the mounts whose reads are limited.  The caller frees the array. */
schema_read_limit_array own_options_read_limits(const struct namespace *ns);
