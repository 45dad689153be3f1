/* Implements block_lists.h. */

#include "worker/heartbeat/block_lists.h"

#include <stdlib.h>

#include "base/mem.h"

/* With these limits, the lists take at most 620 KB of a message. */
#define LISTS_MAX  10000
#define BLOCKS_MAX 100000

static void block_lists_forget_sent(struct block_lists *l)
{
	free(l->sent);
	free(l->blocks);
	l->sent = NULL;
	l->blocks = NULL;
	l->n_sent = 0;
}

void block_lists_close(struct block_lists *l)
{
	block_lists_forget_sent(l);
	map_close(&l->due);
}

schema_block_list_array block_lists_next(struct block_lists *l,
					 struct store *store,
					 const schema_u64_array *added)
{
	const struct map_slot *slot;
	size_t at = 0, used = 0, n;
	uint32_t first;

	assert(!l->sent);
	for (size_t i = 0; i < added->n; i++)
		if (store_whole_blocks(store, added->at[i], &first, 1))
			map_put(&l->due, added->at[i], l);
	if (!l->due.used)
		return (schema_block_list_array){ NULL, 0 };
	l->sent = mem_resize(NULL, LISTS_MAX, sizeof(*l->sent));
	l->blocks = mem_resize(NULL, BLOCKS_MAX, sizeof(*l->blocks));
	while (l->n_sent < LISTS_MAX && (slot = map_next(&l->due, &at))) {
		n = store_whole_blocks(store, slot->key, l->blocks + used,
				       BLOCKS_MAX - used);
		/* Only a list that no report can hold is sent truncated. */
		if (used && used + n == BLOCKS_MAX)
			break;
		l->sent[l->n_sent++] =
			(struct block_list){ slot->key,
					     { l->blocks + used, n } };
		used += n;
	}
	return (schema_block_list_array){ l->sent, l->n_sent };
}

void block_lists_answered(struct block_lists *l, bool taken)
{
	for (size_t i = 0; taken && i < l->n_sent; i++)
		map_remove(&l->due, l->sent[i].id);
	block_lists_forget_sent(l);
	if (!l->due.used) {
		map_close(&l->due); /* releases the memory of a large table */
		map_init(&l->due);
	}
}
