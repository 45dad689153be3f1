/* Implements tree_cursor.h. */

#include "core/policy/tree_cursor.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/mem.h"

#define DIGITS "0123456789"

enum {
	DIGITS_MAX = 18,
	GAPS_MAX = 8, /* More missing numbers in a row end a directory. */
};

/* ---- numbered names ---- */

struct numbering numbering_between(const char *a, const char *b)
{
	struct numbering n = { 0 };
	size_t a_len, b_len;
	uint64_t x, y;

	while (a[n.at] && a[n.at] == b[n.at])
		n.at++;
	while (n.at && strchr(DIGITS, a[n.at - 1]))
		n.at--;
	a += n.at;
	b += n.at;
	a_len = strspn(a, DIGITS);
	b_len = strspn(b, DIGITS);
	if (!a_len || b_len < a_len || b_len > DIGITS_MAX ||
	    strcmp(a + a_len, b + b_len) != 0)
		return n;
	x = strtoull(a, NULL, 10);
	y = strtoull(b, NULL, 10);
	n.step = excess(y, x);
	n.is_padded = a_len > 1 && a[0] == '0';
	return n;
}

static char *numbering_next(struct numbering n, const char *name)
{
	char *rest;
	const uint64_t number = strtoull(name + n.at, &rest, 10);

	return mem_printf("%.*s%0*" PRIu64 "%s", (int)n.at, name,
			  (int)(rest - name - n.at), number + n.step, rest);
}

/* Returns a name just before `name`, which it frees. */
static char *name_before(char *name)
{
	const int last = (int)strlen(name) - 1;
	char *before = mem_printf("%.*s%c\xff", last, name, name[last] - 1);

	free(name);
	return before;
}

/* ---- levels ---- */

static struct tree_level *cursor_level(struct tree_cursor *c)
{
	assert(c->depth > 0);
	return &c->levels[c->depth - 1];
}

static void level_drop_page(struct tree_level *l)
{
	for (size_t i = 0; i < l->n; i++)
		free((char *)l->page[i].name);
	free(l->page);
	free(l->after);
	l->page = NULL;
	l->after = NULL;
	l->n = l->next = l->used = 0;
}

static void level_set_name(struct tree_level *l, char *name)
{
	free(l->name);
	l->name = name;
}

/* Moves `next` to the first entry that is not before `name`.  Returns whether
 * the page shows if that name exists. */
static bool level_seek(struct tree_level *l, const char *name)
{
	if (!l->after || strcmp(name, l->after) <= 0)
		return false;
	if (l->next && strcmp(l->page[l->next - 1].name, name) >= 0)
		l->next = 0;
	while (l->next < l->n && strcmp(l->page[l->next].name, name) < 0)
		l->next++;
	return l->next < l->n || !l->more;
}

enum level_state { LEVEL_AT_ENTRY, LEVEL_NEEDS_PAGE, LEVEL_AT_END };

static enum level_state level_find_number(struct tree_level *l)
{
	for (; l->gaps < GAPS_MAX; l->gaps++) {
		char *name = numbering_next(l->numbering, l->name);
		const bool is_known = level_seek(l, name);

		if (!is_known || (l->next < l->n &&
				  strcmp(l->page[l->next].name, name) == 0)) {
			free(name);
			return is_known ? LEVEL_AT_ENTRY : LEVEL_NEEDS_PAGE;
		}
		level_set_name(l, name);
	}
	return LEVEL_AT_END;
}

static enum level_state level_find_next(struct tree_level *l)
{
	if (l->numbering.step)
		return level_find_number(l);
	if (l->next < l->n)
		return LEVEL_AT_ENTRY;
	return !l->after || l->more ? LEVEL_NEEDS_PAGE : LEVEL_AT_END;
}

/* ---- the cursor ---- */

void tree_cursor_push(struct tree_cursor *c, uint64_t dir, const char *name,
		      struct numbering numbering)
{
	assert(c->depth < TREE_CURSOR_DEPTH);
	assert(!numbering.step || numbering.at < strlen(name));
	c->levels[c->depth++] = (struct tree_level){ .dir = dir,
						     .name = mem_str(name),
						     .numbering = numbering };
}

static void cursor_pop(struct tree_cursor *c)
{
	level_drop_page(cursor_level(c));
	free(cursor_level(c)->name);
	c->depth--;
}

void tree_cursor_close(struct tree_cursor *c)
{
	while (c->depth)
		cursor_pop(c);
}

const struct tree_entry *tree_cursor_peek(struct tree_cursor *c)
{
	for (; c->depth; cursor_pop(c)) {
		struct tree_level *l = cursor_level(c);
		const enum level_state state = level_find_next(l);

		if (state != LEVEL_AT_END)
			return state == LEVEL_AT_ENTRY ? &l->page[l->next]
						       : NULL;
	}
	return NULL;
}

void tree_cursor_skip(struct tree_cursor *c)
{
	struct tree_level *l = cursor_level(c);

	assert(l->next < l->n);
	level_set_name(l, mem_str(l->page[l->next++].name));
	l->used++;
	l->gaps = 0;
}

void tree_cursor_enter(struct tree_cursor *c)
{
	const struct tree_level *l = cursor_level(c);
	const uint64_t dir = l->page[l->next].id;

	tree_cursor_skip(c);
	if (c->depth < TREE_CURSOR_DEPTH)
		tree_cursor_push(c, dir, "", (struct numbering){ 0 });
}

/* Longer numbers lie between a number and its successor.  So a page of numbered
 * names is only twice as long as the useful part of the last one. */
struct tree_listing tree_cursor_request(struct tree_cursor *c, unsigned limit)
{
	struct tree_level *l = cursor_level(c);
	struct tree_listing request = { .dir = l->dir };
	char *after;

	request.limit = (unsigned)least(limit, TREE_CURSOR_PAGE);
	if (l->numbering.step) {
		request.limit =
			(unsigned)least(request.limit, 2 * most(l->used, 1));
		after = name_before(numbering_next(l->numbering, l->name));
	} else {
		after = mem_str(l->name);
	}
	level_drop_page(l);
	request.after = l->after = after;
	l->more = true;
	return request;
}

void tree_cursor_add_page(struct tree_cursor *c,
			  const struct tree_entry *entries, size_t n, bool more)
{
	struct tree_level *l = cursor_level(c);

	assert(l->after && !l->page);
	l->page = mem_array(n + 1, sizeof(*entries));
	for (l->n = 0; l->n < n; l->n++) {
		l->page[l->n] = entries[l->n];
		l->page[l->n].name = mem_str(entries[l->n].name);
	}
	l->more = more && n;
}
