/* Implements the preloading policy (preload.h). */
#include "core/policy/preload.h"

#include <assert.h>
#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "core/policy/access_pattern.h"

#define ORDER_WINDOW 16 /* moves; 15 in 17 random ones stay inside the last */
#define MISSES_MIN   (ORDER_WINDOW * 3 / 2) /* Fewer do not show an order. */
/* An object store sends this much in the time that a miss waits for it. */
#define MISS_BYTES (UINT64_C(2) << 20)
/* Bounds the survey of a tree of directories and tiny files. */
#define ENTRIES_PER_MISS (UINT64_C(8) * PRELOAD_COVERAGE)

#define PAGE_BYTES   (UINT64_C(128) << 10) /* the least that a miss fetches */
#define WHOLE_FACTOR 3 /* A whole file may cost this many times its reads. */
#define SIMILAR_BITS 3 /* Similar sizes are this many doublings apart. */

/* Nodes. */

struct preload_node *preload_find(const struct preload_policy *p, uint64_t id)
{
	return map_get(&p->nodes, id);
}

void preload_forget(struct preload_policy *p, struct preload_node *node)
{
	const struct preload_node *end = node->parent;

	while (node != end) {
		struct list *child = list_pop_front(&node->children);
		struct preload_node *parent = node->parent;

		if (child) {
			node = list_entry(child, struct preload_node, sibling);
			continue;
		}
		if (node->user)
			p->forgotten(p, node);
		list_remove(&node->sibling);
		list_remove(&node->recent);
		free(map_remove(&p->nodes, node->id));
		node = parent;
	}
}

static void forget_old_nodes(struct preload_policy *p, size_t keep,
			     uint64_t now_ms)
{
	while (p->nodes.used) {
		struct preload_node *oldest =
			list_entry(p->recent.next, struct preload_node, recent);

		if (p->nodes.used <= keep &&
		    now_ms < oldest->last_ms + PRELOAD_FORGET_MS)
			break;
		preload_forget(p, oldest);
	}
}

static struct preload_node *node_new(struct preload_policy *p,
				     struct preload_node *parent, uint64_t id,
				     uint64_t now_ms)
{
	struct preload_node *node = mem_alloc(sizeof(*node));

	node->id = id;
	node->parent = parent;
	node->first_ms = now_ms;
	node->misses_needed = PRELOAD_MISSES;
	list_init(&node->recent);
	list_init(&node->sibling);
	list_init(&node->children);
	if (parent) {
		list_push_back(&parent->children, &node->sibling);
		parent->since_new_child = 0;
		parent->missed_children++;
	}
	map_put(&p->nodes, id, node);
	return node;
}

/* Returns the lowest node on the path, or NULL.  A miss creates all of them. */
static struct preload_node *follow_path(struct preload_policy *p,
					const struct preload_read *read)
{
	struct preload_node *parent = NULL;

	for (unsigned i = read->depth; i-- > 0;) {
		struct preload_node *node = preload_find(p, read->path[i]);

		if (node && node->parent != parent) { /* It was renamed. */
			preload_forget(p, node);
			node = NULL;
		}
		if (!node && !read->is_miss)
			break;
		parent =
			node ? node
			     : node_new(p, parent, read->path[i], read->now_ms);
	}
	return parent;
}

/* Reads. */

/* Positions are ids of entries, or offsets if `names` is NULL. */
static bool precedes(struct preload_policy *names, uint64_t a, uint64_t b)
{
	return names ? names->compare(names, a, b) < 0 : a < b;
}

static void order_note(struct preload_order *o, struct preload_policy *names,
		       uint64_t to)
{
	if (o->moves && to == o->last)
		return;
	if (o->moves % ORDER_WINDOW == 0) {
		o->previous = o->current;
		o->current.low = o->current.high = to;
	} else if (precedes(names, to, o->current.low)) {
		o->current.low = to;
	} else if (precedes(names, o->current.high, to)) {
		o->current.high = to;
	}
	o->inside = o->inside << 1 | (o->moves >= ORDER_WINDOW &&
				      !precedes(names, to, o->previous.low) &&
				      !precedes(names, o->previous.high, to));
	o->moves_back += !names && to < o->last;
	o->moves++;
	o->last = to;
}

static const struct preload_node *started_above(const struct preload_node *node)
{
	while (node && !node->started)
		node = node->parent;
	return node;
}

static void count_miss(struct preload_policy *p, struct preload_node *node,
		       const struct preload_node *child, uint64_t offset)
{
	node->misses++;
	node->since_new_child++;
	if (child && child->misses > node->busiest_child)
		node->busiest_child = child->misses;
	if (!started_above(node))
		order_note(&node->order, child ? p : NULL,
			   child ? child->id : offset);
}

/* A file that was evicted and is read again counts for no more than its length.
 */
static uint64_t bytes_to_count(const struct preload_node *lowest,
			       const struct preload_read *read)
{
	uint64_t unread = read->length;

	if (lowest->id == read->path[0])
		unread -=
			least(unread, lowest->missed_bytes + lowest->hit_bytes);
	else if (!started_above(lowest))
		return 0;
	return least(unread, read->bytes);
}

static uint64_t size_bit(uint64_t length)
{
	return UINT64_C(1) << (63 - __builtin_clzll(length));
}

struct preload_node *preload_note_read(struct preload_policy *p,
				       const struct preload_read *read)
{
	struct preload_node *lowest, *child = NULL;
	bool counts = true;
	uint64_t bytes;

	assert(read->depth && read->depth < PRELOAD_NODES);
	if (!read->length || (read->is_miss && !read->bytes))
		return NULL;
	forget_old_nodes(p, PRELOAD_NODES - read->depth, read->now_ms);
	lowest = follow_path(p, read);
	bytes = lowest ? bytes_to_count(lowest, read) : 0;
	if (!bytes)
		return NULL;
	if (lowest->id == read->path[0])
		lowest->misses_needed =
			least(most(read->length / MISS_BYTES, MISSES_MIN),
			      PRELOAD_MISSES);
	for (struct preload_node *n = lowest; n; child = n, n = n->parent) {
		list_remove(&n->recent);
		list_push_back(&p->recent, &n->recent);
		n->last_ms = read->now_ms;
		if (!counts)
			continue;
		if (read->is_miss)
			count_miss(p, n, child, read->offset);
		*(read->is_hit ? &n->hit_bytes : &n->missed_bytes) += bytes;
		n->request_credit +=
			(PRELOAD_FACTOR - !read->is_hit) *
			(preload_requests(bytes, read->length) + 1);
		n->sizes |= read->is_miss ? size_bit(read->length) : 0;
		counts = !n->started;
	}
	return lowest;
}

/* Decisions. */

bool preload_is_candidate(const struct preload_node *node)
{
	uint64_t inside = 0;

	if (node->misses < node->misses_needed ||
	    node->misses < node->retry_at ||
	    2 * node->busiest_child >= node->misses || started_above(node))
		return false;
	for (uint64_t bits = node->order.inside; bits; bits &= bits - 1)
		inside++;
	return 3 * inside >=
	       2 * (least(node->misses, PRELOAD_MISSES) - ORDER_WINDOW);
}

bool preload_includes(const struct preload_policy *p, uint64_t dir,
		      uint64_t entry)
{
	const struct preload_node *node = preload_find(p, entry);

	if (node)
		return !node->started;
	node = preload_find(p, dir);
	return !node || node->since_new_child < PRELOAD_MISSES / 2 ||
	       node->since_new_child < node->misses / 4;
}

bool preload_resembles(const struct preload_node *node, uint64_t length)
{
	uint64_t similar = size_bit(length);

	for (unsigned i = 0; i < SIMILAR_BITS; i++)
		similar |= similar << 1 | similar >> 1;
	return node->sizes & similar;
}

/* Whether the misses have cost nearly as much as all of the file.  A miss at
 * the start of a small file fetches all of it. */
static bool is_worth_whole(const struct preload_node *file, uint64_t length)
{
	return (length <= ACCESS_UNIT && !file->order.current.low) ||
	       most(file->missed_bytes, file->misses * PAGE_BYTES) >=
		       length / WHOLE_FACTOR;
}

void preload_survey_add(struct preload_survey *s,
			const struct preload_policy *p, uint64_t file,
			uint64_t length, uint64_t settled_ms)
{
	const struct preload_node *node = preload_find(p, file);

	s->bytes += length;
	/* A scan may move back twice: within a footer, and from there. */
	if (node && node->order.moves_back > 2 &&
	    3 * node->order.moves_back >= node->misses)
		s->runs += node->misses;
	else if (node && !s->in_run && node->first_ms <= settled_ms &&
		 is_worth_whole(node, length))
		s->runs++;
	s->in_run = node != NULL;
}

bool preload_survey_is_covered(const struct preload_survey *s,
			       const struct preload_node *node)
{
	return s->bytes / PRELOAD_COVERAGE <=
		       node->missed_bytes + node->hit_bytes &&
	       s->entries <= node->misses * ENTRIES_PER_MISS;
}

static void find_busiest_child(struct preload_node *node)
{
	node->busiest_child = 0;
	for (struct list *l = node->children.next; l != &node->children;
	     l = l->next) {
		const struct preload_node *child =
			list_entry(l, struct preload_node, sibling);

		if (!child->started && child->misses > node->busiest_child)
			node->busiest_child = child->misses;
	}
}

bool preload_try_start(struct preload_node *node,
		       const struct preload_survey *s)
{
	/* Few runs are parallel scans, as of a loader that does not shuffle. */
	if (!preload_is_candidate(node) || s->runs < node->misses_needed / 2)
		return false;
	node->started = true;
	for (struct preload_node *n = node->parent; n; n = n->parent) {
		assert(n->misses >= node->misses);
		n->misses -= node->misses;
		n->missed_bytes -= node->missed_bytes;
		n->hit_bytes -= node->hit_bytes;
		n->request_credit -= node->request_credit;
		n->retry_at = 0;
		find_busiest_child(n);
	}
	return true;
}

void preload_postpone(struct preload_node *node)
{
	node->retry_at = node->misses + node->misses / 4;
}

/* The readers have fetched the missed bytes themselves. */
uint64_t preload_credit(const struct preload_node *node)
{
	return (PRELOAD_FACTOR - 1) * node->missed_bytes +
	       PRELOAD_FACTOR * node->hit_bytes;
}

uint64_t preload_requests(uint64_t bytes, uint64_t length)
{
	return bytes * 1000000 / least(length, ACCESS_UNIT);
}

void preload_policy_init(struct preload_policy *p)
{
	map_init(&p->nodes);
	list_init(&p->recent);
}

void preload_policy_close(struct preload_policy *p)
{
	forget_old_nodes(p, 0, 0);
	map_close(&p->nodes);
}
