/*
 * Determines how a file is written: its write type, its number of replicas, and
 * its remaining quota.  A policy on the path takes precedence over the mount's
 * options.
 */
#pragma once

#include "core/namespace/namespace.h"

/* Never returns WRITE_INHERITED.  Returns WRITE_MUST_CACHE for scratch entries
 * and outside all mounts. */
enum write_type write_type_of(const struct namespace *ns,
			      const struct inode_view *v);

/* Resolves DURABLE_UNSET: clusters from before release 0.4.0 keep 1. */
unsigned durable_in_effect(const struct namespace *ns, unsigned setting);

/* The result is valid as long as `v` is.  `durable` is the setting
 * replication.durable. */
struct write_plan write_plan_of(const struct namespace *ns,
				const struct inode_view *v, unsigned durable);
