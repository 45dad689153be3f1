/* Implements request_limits.h. */

#include "cli/request_limits.h"

#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/mem.h"
#include "base/path.h"

struct request_limit {
	struct request_limit *next;
	uint64_t requests;
	char path[]; /* of the mount */
};

static void request_limits_add(struct request_limits *l, const char *path,
			       size_t len, uint64_t requests)
{
	struct request_limit *m = mem_alloc(sizeof(*m) + len + 1);

	m->next = l->first;
	m->requests = requests;
	memcpy(m->path, path, len);
	l->first = m;
}

static int request_limits_on_mounts(void *limits, const void *reply)
{
	const schema_mount_info_array *all =
		&((const struct mounts_reply *)reply)->mounts;

	for (const struct mount_info *m = all->at; m < all->at + all->n; m++)
		if (m->background_requests)
			request_limits_add(limits, m->path.ptr, m->path.len,
					   m->background_requests);
	return 0;
}

size_t request_limits_at(struct request_limits *l, struct cli *cli,
			 const char *path, size_t wanted)
{
	if (!l->is_loaded &&
	    cli_call(cli, client_mounts(), request_limits_on_mounts, l))
		request_limits_add(l, "/", 1, 1);
	l->is_loaded = true;
	for (const struct request_limit *m = l->first; m; m = m->next)
		if (path_inside(m->path, strlen(m->path), path) ||
		    path_inside(path, strlen(path), m->path))
			wanted = least(wanted, m->requests);
	return wanted;
}

void request_limits_close(struct request_limits *l)
{
	struct request_limit *m;

	while ((m = l->first)) {
		l->first = m->next;
		free(m);
	}
}
