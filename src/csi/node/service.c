/* Implements the shared functions of service.h. */
#include "csi/node/service.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/path.h"

char *node_check_request(struct grpc_call *call, const char *volume_id,
			 const char *path, enum grpc_code if_relative)
{
	const size_t path_len = strlen(path);
	const char *name;
	char *out, *end;

	if (!*volume_id || !*path) {
		grpc_fail(call, GRPC_INVALID_ARGUMENT, "the request has no %s",
			  *volume_id ? "path" : "volume ID");
		return NULL;
	}
	if (!path_ok(path, path_len) || !path[strspn(path, "/")]) {
		grpc_fail(call, if_relative,
			  "%s cannot be the target of a volume: give an "
			  "absolute path below /, without \".\" or \"..\"",
			  path);
		return NULL;
	}
	out = end = mem_alloc(path_len + 1);
	for (size_t at = 0, len;
	     (name = path_component(path, path_len, &at, &len)); at += len) {
		*end++ = '/';
		end = mempcpy(end, name, len);
	}
	return out;
}

/* Returns the first change of the target that comes after `from`, or NULL. */
static struct node_change *node_next_change(const struct node_service *s,
					    const struct list *from,
					    const char *target)
{
	struct node_change *c;

	for (struct list *l = from->next; l != &s->changes; l = l->next) {
		c = list_entry(l, struct node_change, link);
		if (strcmp(c->target, target) == 0)
			return c;
	}
	return NULL;
}

void node_change_begin(struct node_change *c)
{
	struct node_service *s = c->service;
	struct node_change *earlier, *next;

	list_push_back(&s->changes, &c->link);
	earlier = node_next_change(s, &s->changes, c->target);
	if (earlier == c)
		c->run(c);
	for (; earlier != c && !c->supersede; earlier = next) {
		next = node_next_change(s, &earlier->link, c->target);
		if (earlier->supersede)
			earlier->supersede(earlier);
	}
}

void node_change_end(struct node_change *c)
{
	struct node_service *s = c->service;
	const bool was_first = node_next_change(s, &s->changes, c->target) == c;
	struct node_change *next;

	list_remove(&c->link);
	next = node_next_change(s, &s->changes, c->target);
	if (was_first && next)
		next->run(next);
}

const struct csi_mountpoint *node_find_mountpoint(const struct node_service *s,
						  dev_t device)
{
	const struct csi_mountpoint *m;
	size_t at = 0;

	while ((m = csi_mountpoints_next(s->mountpoints, &at)) &&
	       m->device != device)
		continue;
	return m;
}
