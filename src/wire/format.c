/* The table of formats, and of the features that need each (format.h). */

#include "wire/format.h"

#include <string.h>

static const char *const features_0_3[] = {
	"conflict detection",
	"writing to uncached names during an outage",
	"forgetting names at the memory limit",
	"loading a long list of paths as one job",
	"following appends from other hosts",
	NULL,
};

static const char *const features_0_4[] = {
	"ending changes that the storage refuses",
	"holding changes behind a removed lost file after a failover",
	"restoring the replicas of removed files that await their upload",
	"forgetting departed workers permanently",
	"recovering from lost files",
	"tokens with both read-only and writable paths",
	"tokens for gateways",
	"mounting snapshots",
	NULL,
};

static const char *const features_0_5[] = {
	"one ctime on all hosts for files that were examined while written",
	"storing symbolic links and empty directories",
	"stable times for mount roots and for nested or large directories",
	"reporting the files that automatic recovery has dropped",
	"staging uploads, and continuing write-back steps after a failover",
	"recovering symbolic links that the storage cannot hold",
	NULL,
};

static const char *const features_0_6[] = {
	"warm starts of `acached run` without a listing",
	"ordering all changes of a mountpoint that has a restricted token",
	"setting aside incomplete directories that a recovery brings back",
	"directory times from one page of a listing",
	"limits on the reads of a mount",
	NULL,
};

static const char *const features_0_7[] = {
	"directory times from a few keys",
	"keeping recovered files in a directory of their own",
	NULL,
};

static const char *const features_0_9[] = {
	"keeping the permissions of replaced objects",
	"mount options for modes",
	NULL,
};

static const char *const features_0_10[] = {
	"protecting other programs' objects from delayed changes",
	NULL,
};

static const struct format_step steps[] = {
	{ .format = FORMAT_0_3,
	  .record = JOURNAL_upgrade,
	  .automatic = true,
	  .old_release = "0.2.0",
	  .features = features_0_3 },
	{ .format = FORMAT_0_4,
	  .record = JOURNAL_finalize,
	  .old_release = "0.3.0",
	  .features = features_0_4 },
	{ .format = FORMAT_0_5,
	  .record = JOURNAL_finalize_0_5,
	  .old_release = "0.4.0",
	  .features = features_0_5 },
	{ .format = FORMAT_0_6,
	  .record = JOURNAL_finalize_0_6,
	  .old_release = "0.5.0",
	  .features = features_0_6 },
	{ .format = FORMAT_0_7,
	  .record = JOURNAL_finalize_0_7,
	  .old_release = "0.6.0",
	  .features = features_0_7 },
	{ .format = FORMAT_0_9,
	  .record = JOURNAL_finalize_0_9,
	  .old_release = "0.8.0",
	  .features = features_0_9 },
	{ .format = FORMAT_0_10,
	  .record = JOURNAL_finalize_0_10,
	  .old_release = "0.9.0",
	  .features = features_0_10 },
};

const struct format_step *format_last_step(uint32_t format)
{
	for (size_t i = ARRAY_SIZE(steps); i-- > 0;)
		if (steps[i].format <= format)
			return &steps[i];
	return NULL;
}

const struct format_step *format_next_step(uint32_t format)
{
	for (size_t i = 0; i < ARRAY_SIZE(steps); i++)
		if (steps[i].format > format)
			return &steps[i];
	return NULL;
}

const struct format_step *format_missing_step(uint32_t format,
					      enum journal_type needs)
{
	for (size_t i = ARRAY_SIZE(steps); i-- > 0 && steps[i].format > format;)
		if (steps[i].record <= needs)
			return &steps[i];
	return NULL;
}

struct journal_record format_step_record(const struct format_step *step,
					 schema_str reason)
{
	struct journal_record r = { .type = step->record };

	if (r.type == JOURNAL_upgrade)
		r.upgrade.reason = reason;
	else if (r.type == JOURNAL_finalize)
		r.finalize.reason = reason;
	else if (r.type == JOURNAL_finalize_0_5)
		r.finalize_0_5.reason = reason;
	else if (r.type == JOURNAL_finalize_0_6)
		r.finalize_0_6.reason = reason;
	else if (r.type == JOURNAL_finalize_0_7)
		r.finalize_0_7.reason = reason;
	else if (r.type == JOURNAL_finalize_0_9)
		r.finalize_0_9.reason = reason;
	else
		r.finalize_0_10.reason = reason;
	return r;
}

/* A record raises the format even if it then fails, hence "requested". */
static const char *format_implied_reason(const struct journal_record *r)
{
	switch (r->type) {
	case JOURNAL_cluster:
		return "the cluster is new";
	case JOURNAL_mount:
		return "the first writable mount was requested";
	case JOURNAL_link:
		return "a hard link was requested";
	case JOURNAL_create:
	case JOURNAL_rename:
		return "a conditional write was requested";
	case JOURNAL_commit:
		return "a file larger than the cache was written";
	case JOURNAL_join_token:
		return "a token was requested";
	case JOURNAL_tls_policy:
		return "the TLS policy was set";
	case JOURNAL_keys:
		return "a cluster key was activated";
	case JOURNAL_upgrade:
		return "a leader of release 0.3.0 finalized it";
	default:
		return journal_type_name(r->type);
	}
}

schema_str format_reason(const struct journal_record *r)
{
	const char *implied = format_implied_reason(r);

	if (r->type == JOURNAL_finalize_0_10)
		return r->finalize_0_10.reason;
	if (r->type == JOURNAL_finalize_0_9)
		return r->finalize_0_9.reason;
	if (r->type == JOURNAL_finalize_0_7)
		return r->finalize_0_7.reason;
	if (r->type == JOURNAL_finalize_0_6)
		return r->finalize_0_6.reason;
	if (r->type == JOURNAL_finalize_0_5)
		return r->finalize_0_5.reason;
	if (r->type == JOURNAL_finalize)
		return r->finalize.reason;
	if (r->type == JOURNAL_upgrade && r->upgrade.reason.len)
		return r->upgrade.reason;
	return (schema_str){ implied, strlen(implied) };
}
