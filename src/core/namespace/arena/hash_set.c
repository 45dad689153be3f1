/* Implements hash_set.h. */

#include "core/namespace/arena/hash_set.h"

enum { LEAF_HASHES = 30 };

/* Stored in checkpoints, so its layout must not change.  An inner node is
 * allocated without `hashes`. */
struct trie_node {
	uint32_t child[2];
	uint32_t is_leaf, n;
	uint64_t hashes[LEAF_HASHES];
};

#define INNER_BYTES offsetof(struct trie_node, hashes)

static struct trie_node *node_at(const struct arena *a, uint32_t ref)
{
	return arena_at(a, ref);
}

static size_t node_size(const struct trie_node *node)
{
	return node->is_leaf ? sizeof(*node) : INNER_BYTES;
}

static void leaf_add(struct arena *a, uint32_t *ref, uint64_t hash)
{
	struct trie_node *leaf;

	if (!*ref)
		*ref = arena_alloc(a, sizeof(*leaf));
	leaf = node_at(a, *ref);
	leaf->is_leaf = true;
	assert(leaf->n < LEAF_HASHES);
	leaf->hashes[leaf->n++] = hash;
}

static void leaf_split(struct arena *a, uint32_t *ref, unsigned bit)
{
	const uint32_t old = *ref;
	const struct trie_node *leaf = node_at(a, old);

	*ref = arena_alloc(a, INNER_BYTES);
	for (uint32_t i = 0; i < leaf->n; i++)
		leaf_add(a,
			 &node_at(a, *ref)->child[leaf->hashes[i] >> bit & 1],
			 leaf->hashes[i]);
	arena_free(a, old, sizeof(*leaf));
}

void hash_set_add(struct arena *a, uint32_t *set, uint64_t hash)
{
	if (hash_set_has(a, *set, hash))
		return;
	for (unsigned bit = 0; *set; bit++) {
		const struct trie_node *node = node_at(a, *set);

		assert(bit < 64); /* The hashes of a leaf differ. */
		if (node->is_leaf && node->n < LEAF_HASHES)
			break;
		if (node->is_leaf)
			leaf_split(a, set, bit);
		set = &node_at(a, *set)->child[hash >> bit & 1];
	}
	leaf_add(a, set, hash);
}

bool hash_set_has(const struct arena *a, uint32_t set, uint64_t hash)
{
	for (uint64_t bits = hash; set && !node_at(a, set)->is_leaf; bits >>= 1)
		set = node_at(a, set)->child[bits & 1];
	for (uint32_t i = 0; set && i < node_at(a, set)->n; i++)
		if (node_at(a, set)->hashes[i] == hash)
			return true;
	return false;
}

void hash_set_discard(struct arena *a, uint32_t *garbage, uint32_t set)
{
	uint32_t last = set;

	if (!set)
		return;
	while (node_at(a, last)->child[1])
		last = node_at(a, last)->child[1];
	node_at(a, last)->child[1] = *garbage;
	*garbage = set;
}

/* Rotations bring each node to the root without a first child. */
void hash_set_collect(struct arena *a, uint32_t *garbage, uint32_t n)
{
	for (; *garbage && n; n--) {
		const uint32_t ref = *garbage;
		struct trie_node *root = node_at(a, ref);

		if (root->child[0]) {
			*garbage = root->child[0];
			root->child[0] = node_at(a, *garbage)->child[1];
			node_at(a, *garbage)->child[1] = ref;
		} else {
			*garbage = root->child[1];
			arena_free(a, ref, node_size(root));
		}
	}
}

/* Only chains of second children can be longer than a hash has bits. */
uint64_t hash_set_size(const struct arena *a, uint32_t set)
{
	uint64_t size = 0;

	for (; set; set = node_at(a, set)->child[1])
		size += arena_round(node_size(node_at(a, set))) +
			hash_set_size(a, node_at(a, set)->child[0]);
	return size;
}
