/*
 * Derives a file's write type and remaining quota from policies and mount
 * options.
 */

#include "master/metadata/write_plan.h"

#include "core/namespace/format.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/policy/rules.h"
#include "master/metadata/own_options.h"

static struct rules rules_of(const struct namespace *ns, uint64_t id)
{
	struct rules rules;

	return namespace_rules(ns, id, &rules) ? (struct rules){ 0 } : rules;
}

enum write_type write_type_of(const struct namespace *ns,
			      const struct inode_view *v)
{
	enum write_type type = rules_of(ns, v->id).write_type;

	if (!v->mount || (v->flags & ATTR_SCRATCH_MOUNT))
		return WRITE_MUST_CACHE;
	if (!type)
		type = own_options_of(ns, v->mount).write_type;
	return type ? type : WRITE_ASYNC_THROUGH;
}

/* The part of the quota that other unpersisted files leave free.  Because 0
 * means "no quota", an exhausted quota is reported as one byte; the commit then
 * rejects the file. */
static uint64_t quota_left(const struct namespace *ns,
			   const struct inode_view *v)
{
	const struct rules rules = rules_of(ns, v->id);
	uint64_t taken;

	if (!rules.quota)
		return 0;
	taken = backlog_below(ns, rules.quota_dir).bytes;
	if (v->staged.draft && taken >= v->length)
		taken -= v->length;
	return taken < rules.quota ? rules.quota - taken : 1;
}

unsigned durable_in_effect(const struct namespace *ns, unsigned setting)
{
	if (setting != DURABLE_UNSET)
		return setting;
	return namespace_began_with_0_4(ns) ? DURABLE_AUTO : 1;
}

struct write_plan write_plan_of(const struct namespace *ns,
				const struct inode_view *v, unsigned durable)
{
	return (struct write_plan){
		.type = write_type_of(ns, v),
		.durable = durable && durable != DURABLE_AUTO ? durable : 1,
		.wanted = durable == DURABLE_AUTO ? AUTO_REPLICAS : 0,
		.staged = v->staged,
		.quota = quota_left(ns, v),
		.upgraded = true,
	};
}
