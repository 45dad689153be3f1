/* The functions of libacached that take paths and keep no handle:
 * acached_stat(), acached_read_many() and acached_read_ranges(). */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "library/fetch.h"
#include "library/library.h"
#include "library/memory.h"

int acached_stat(struct acached *c, const char *path, struct acached_stat *out,
		 size_t size)
{
	LIBRARY_DEFERS_CANCEL;
	struct mountpoint_snapshot *mounts = library_mounts(c);
	struct fetch_item item = { 0 };
	struct engine *e;
	struct err err;
	int rv = library_resolve(c, mounts, path, &e, &item.path);

	library_mounts_put(mounts);
	if (rv)
		return rv;
	fetch_all(e, FETCH_STAT, &item, 1, &err);
	free(item.path);
	if (item.code)
		return library_fail(item.code, &err, NULL);
	library_stat(&item.attr, out, size);
	return 0;
}

/* Item `i` of an array whose element size is that of the program's header. */
static struct acached_item *item_at(struct acached_item *items, size_t size,
				    size_t i)
{
	return (void *)((char *)items + i * size);
}

/* The state of one call of acached_read_many(). */
struct read_many {
	struct fetch_item *at;
	size_t n_failed;
	struct err first; /* the first failure */
};

static void note_failure(struct read_many *m, const char *message, int code)
{
	if (m->n_failed++ == 0)
		err_set(&m->first, code, "%s", message);
}

/* Fetches the items [from, to) through `e`.  If `e` is NULL, they have already
 * failed. */
static void read_run(struct read_many *m, struct engine *e, size_t from,
		     size_t to)
{
	struct err err;
	size_t i;

	if (e && from < to)
		fetch_all(e, FETCH_BYTES, m->at + from, to - from, &err);
	for (i = from; e && i < to; i++)
		if (m->at[i].code)
			note_failure(m, err.msg, m->at[i].code);
}

/* Reads the items in consecutive runs that share an engine.  Usually all items
 * form one run. */
static void read_all(struct read_many *m, struct acached *c,
		     struct acached_item *items, size_t size, size_t n)
{
	struct mountpoint_snapshot *mounts = library_mounts(c);
	struct engine *e = NULL, *next;
	const struct acached_item *item;
	size_t i, from = 0;

	for (i = 0; i < n; i++) {
		item = item_at(items, size, i);
		m->at[i].buf = item->buf;
		m->at[i].room = item->room;
		m->at[i].code = library_resolve(c, mounts, item->path, &next,
						&m->at[i].path);
		if (m->at[i].code)
			next = NULL;
		if (next != e) {
			read_run(m, e, from, i);
			from = i;
			e = next;
		}
		if (!e)
			note_failure(m, acached_error(), m->at[i].code);
	}
	read_run(m, e, from, n);
	library_mounts_put(mounts);
}

int64_t acached_read_many(struct acached *c, struct acached_item *items,
			  size_t size, size_t n)
{
	return acached_read_ranges(c, items, size, NULL, n);
}

int64_t acached_read_ranges(struct acached *c, struct acached_item *items,
			    size_t size, const struct acached_range *ranges,
			    size_t n)
{
	LIBRARY_DEFERS_CANCEL;
	struct read_many m = { 0 };
	struct acached_item *item;
	size_t i;

	if (size < sizeof(*item))
		return library_fail(
			-EINVAL, NULL,
			"size is less than sizeof(struct acached_item)");
	for (i = 0; i < n; i++) {
		item = item_at(items, size, i);
		if (item->reserved ||
		    !library_tail_is_zero(item, size, sizeof(*item)))
			return library_fail(-EINVAL, NULL,
					    "struct acached_item sets a field "
					    "that needs a newer libacached");
	}
	m.at = mem_array(n, sizeof(*m.at));
	for (i = 0; ranges && i < n; i++)
		m.at[i].range = &ranges[i];
	read_all(&m, c, items, size, n);
	for (i = 0; i < n; i++) {
		item = item_at(items, size, i);
		item->buf = m.at[i].buf;
		item->length = m.at[i].len;
		item->error = m.at[i].code ? library_errno(m.at[i].code) : 0;
		free(m.at[i].path);
	}
	free(m.at);
	if (m.n_failed)
		library_fail(m.first.code, &m.first, NULL);
	return (int64_t)m.n_failed;
}

void acached_free(void *buf)
{
	memory_put(buf);
}
