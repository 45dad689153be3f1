/* How what lies at a path is written: by its rules, else by its mount. */
#pragma once

#include "core/namespace/namespace.h"

/* Never WRITE_INHERITED; WRITE_MUST_CACHE where no storage is mounted. */
enum write_type write_type_of(const struct namespace *ns,
			      const struct inode_view *v);

/* Good as long as `v`.  `durable`: replication.durable. */
struct write_plan write_plan_of(const struct namespace *ns,
				const struct inode_view *v, unsigned durable);
