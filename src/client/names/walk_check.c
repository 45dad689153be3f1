/* Compares the entries that a walk has met with the leader's log of renames
 * (walk_check.h). */
#include "client/names/walk_check.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"

/* A long walk reads the log on its way, before other renames overwrite it. */
enum { PAGES_PER_CALL = 64 };

void walk_check_page(struct walk_check *c, const struct list_reply *page)
{
	if (!page->rename_position)
		return;
	c->pages++;
	if (entry_set_add(&c->met, page->id)) {
		c->roots =
			mem_resize(c->roots, c->n_roots + 1, sizeof(*c->roots));
		c->roots[c->n_roots++] =
			(struct walk_root){ page->id, page->rename_position,
					    page->rename_position };
	}
	for (size_t i = 0; i < page->entries.n; i++) {
		const struct attr *a = &page->entries.at[i].attr;

		if (!entry_set_add(&c->met, a->id) || a->other_names)
			entry_set_add(&c->doubtful, a->id);
	}
}

bool walk_check_next(struct walk_check *c, bool at_end,
		     struct client_operation *op)
{
	const struct walk_root *root;

	if (!c->unasked &&
	    c->pages > (at_end ? 0 : PAGES_PER_CALL * c->n_roots)) {
		c->unasked = c->n_roots;
		c->pages = 0;
	}
	if (!c->unasked || c->has_gap)
		return false;
	root = &c->roots[c->unasked - 1];
	*op = client_list(&(struct client_list){
		.id = root->id,
		.limit = 1,
		.entries = CLIENT_ENTRIES_KNOWN,
		.cache_state = true,
	});
	op->request.list.walk_began = root->began;
	op->request.list.renames_after = root->read;
	return true;
}

int walk_check_reply(struct walk_check *c, int code,
		     const struct list_reply *reply)
{
	assert(c->unasked);
	if (code) {
		c->unasked--;
		return code == -ESTALE ? 0 : code;
	}
	for (size_t i = 0; i < reply->renamed.n; i++)
		map_put(&c->renamed, reply->renamed.at[i], c);
	c->has_gap = !reply->rename_position;
	c->roots[c->unasked - 1].read = reply->rename_position;
	c->unasked -= !reply->more;
	return 0;
}

size_t walk_check_wrong(const struct walk_check *c)
{
	const struct map_slot *slot;
	size_t at = 0, n = 0;

	while ((slot = map_next(&c->renamed, &at)))
		n += !entry_set_has(&c->met, slot->key) ||
		     entry_set_has(&c->doubtful, slot->key);
	return n;
}

void walk_check_close(struct walk_check *c)
{
	entry_set_clear(&c->met);
	entry_set_clear(&c->doubtful);
	map_close(&c->renamed);
	free(c->roots);
	*c = (struct walk_check){ 0 };
}
