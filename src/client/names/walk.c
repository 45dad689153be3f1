/* The current entry stays in the stack, below the entries that it adds. */
#include "client/names/walk.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"

static void walk_push(struct walk *w, const char *dir, schema_bytes name,
		      const struct attr *attr)
{
	struct walk_item **link = w->in_order ? w->link : &w->top;
	size_t len = strlen(dir);
	struct walk_item *i = mem_alloc(sizeof(*i) + len + name.len + 2);

	memcpy(i->path, dir, len + 1);
	if (name.len && (!len || dir[len - 1] != '/'))
		i->path[len++] = '/';
	memcpy(i->path + len, name.ptr, name.len);
	i->id = attr->id;
	i->mode = attr->mode;
	if (w->keeps_attrs) {
		i->attr = mem_copy(attr, sizeof(*attr));
		i->attr->version = i->attr->target = (schema_bytes){ 0 };
	}
	i->next = *link;
	*link = i;
	if (link == w->link)
		w->link = &i->next;
}

void walk_open(struct walk *w, const char *path, const struct attr *attr)
{
	assert(!w->top);
	w->link = &w->top;
	walk_push(w, path, (schema_bytes){ "", 0 },
		  attr ? attr : &(struct attr){ 0 });
	walk_next(w);
}

void walk_add(struct walk *w, const struct dirent *e)
{
	if (w->with_files || S_ISDIR(e->attr.mode))
		walk_push(w, w->at->path, e->name, &e->attr);
}

void walk_page(struct walk *w, const struct list_reply *page)
{
	schema_bytes last;

	if (!page->entries.n)
		return;
	last = page->entries.at[page->entries.n - 1].name;
	free(w->at->after);
	w->at->after = mem_strn(last.ptr, last.len);
	w->more = page->more;
}

bool walk_next(struct walk *w)
{
	if (w->at && !w->more) {
		assert(*w->link == w->at);
		*w->link = w->at->next;
		free(w->at->attr);
		free(w->at->after);
		free(w->at);
	}
	if (!w->more || w->by_page)
		w->link = &w->top;
	w->at = *w->link;
	w->more = false;
	return w->at != NULL;
}

void walk_close(struct walk *w)
{
	while (w->at)
		walk_next(w);
}
