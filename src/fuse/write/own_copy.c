/* Implements own_copy.h. */
#include "fuse/write/own_copy.h"

#include "fuse/coherence/stale_node.h"
#include "fuse/view/name_cache.h"
#include "fuse/write/write_handle.h"

/*
 * The draft must hold the version, and:
 * - the version must not be gone, because a writer leaves its draft when the
 *   worker stops, and would then have no source;
 * - if there are readers, which may outlast the writer, a lease must show that.
 *
 * The leader never forgets a written entry, so that needs no report either.
 */
bool own_copy_suffices(struct open_files *o, uint64_t node)
{
	const struct fs_view *view = container_of(o, struct fs_view, open);
	const struct node *n = nodes_get(&view->nodes, node);
	const struct open_counts opens = open_files_count(o, node);

	return n && n->write_handle && !node_is_removed(n) &&
	       n->gone_version != n->s.version &&
	       write_handle_holds_version(n->write_handle) &&
	       (opens.all == opens.writers ||
		name_cache_has_attrs(view, n->s.version));
}

void own_copy_note_gone(struct coherence *coherence, uint64_t id)
{
	struct node *n = nodes_of_version(&coherence->view->nodes, id);

	if (!n || !n->write_handle)
		return;
	n->gone_version = id;
	stale_announce_readers(coherence, id);
}
