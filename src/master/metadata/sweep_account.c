/* Counts the uses and the names of a tree, for sweep_account.h. */
#include "master/metadata/sweep_account.h"

#include "core/policy/listing_policy.h"

enum {
	USES_MIN = 6, /* more than one path usually has */
	/* More than a use pays for, since a higher top restarts the count. */
	NAMES_PER_USE = 4 * LISTING_PAGE,
};

/* Returns 0 at the root of a mount, and for a directory that is gone. */
static uint64_t parent_in_mount(const struct namespace *ns, uint64_t dir)
{
	struct inode_view v;

	if (namespace_get(ns, dir, &v) || v.is_mount_point || v.parent == v.id)
		return 0;
	return v.parent;
}

static bool contains(const struct namespace *ns, uint64_t top, uint64_t dir)
{
	while (dir && dir != top)
		dir = parent_in_mount(ns, dir);
	return dir != 0;
}

bool sweep_account_add(struct sweep_account *a, const struct namespace *ns,
		       uint64_t dir, bool lists_recursively)
{
	uint64_t top = a->top;
	struct inode_view v;

	while (top && !contains(ns, top, dir))
		top = parent_in_mount(ns, top);
	if (!top || top != a->top) {
		a->top = top ? top : dir;
		a->names = 0;
		a->has_all_names = false;
		subtree_start(&a->walk, a->top);
	}
	a->uses++;
	for (int i = 0; i < NAMES_PER_USE && !a->has_all_names &&
			a->names < a->uses * LISTING_PAGE;
	     i++) {
		if (!subtree_next(&a->walk, ns, &v))
			a->has_all_names = true;
		else if (v.complete_ms && !lists_recursively)
			a->names += LISTING_PAGE;
		else
			a->names++;
	}
	return a->has_all_names && a->uses >= USES_MIN;
}

void sweep_account_clear(struct sweep_account *a)
{
	subtree_end(&a->walk);
	*a = (struct sweep_account){ 0 };
}
