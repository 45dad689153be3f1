/* Implements page_order.h. */
#include "master/metadata/page_order.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/amount.h"

/* The key of a directory ends in a slash. */
static int key_byte(const struct found *f, size_t at)
{
	if (at < f->name.len)
		return ((const unsigned char *)f->name.ptr)[at];
	return S_ISDIR(f->mode) ? '/' : 0;
}

/* Equal keys keep their order, which is that of their names in memory. */
static int compare_by_key(const void *left, const void *right)
{
	const struct found *a = left, *b = right;
	const size_t len = least(a->name.len, b->name.len);
	int order = memcmp(a->name.ptr, b->name.ptr, len);

	if (!order)
		order = key_byte(a, len) - key_byte(b, len);
	if (!order)
		order = (a->name.ptr > b->name.ptr) -
			(a->name.ptr < b->name.ptr);
	return order;
}

void page_order_sort(struct storage_page *p)
{
	for (size_t i = 0; i < p->n; i++)
		if (S_ISDIR(p->at[i].mode) && !p->at[i].mtime_ns) {
			qsort(p->at, p->n, sizeof(*p->at), compare_by_key);
			return;
		}
}
