/* Implements id_map.h. */
#include "runtime/system/id_map.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define FOREIGN_VARIABLE "_ACACHED_FOREIGN_IDS"

enum { RANGES_MAX = 340 }; /* the kernel's limit */

struct id_map {
	struct id_range {
		uint32_t inner, outer, count;
	} at[RANGES_MAX];
	unsigned n;
};

static struct id_map users, groups;

/* A kernel without user namespaces lacks the file. */
static void id_map_read(struct id_map *m, const char *file)
{
	FILE *f = fopen(file, "re");
	char line[64], *at;

	while (f && m->n < RANGES_MAX && fgets(line, sizeof(line), f)) {
		struct id_range *r = &m->at[m->n++];

		r->inner = (uint32_t)strtoul(line, &at, 10);
		r->outer = (uint32_t)strtoul(at, &at, 10);
		r->count = (uint32_t)strtoul(at, NULL, 10);
	}
	if (f)
		fclose(f);
	if (!m->n)
		m->at[m->n++] = (struct id_range){ .count = UINT32_MAX };
}

static void id_map_read_both(void)
{
	id_map_read(&users, "/proc/self/uid_map");
	id_map_read(&groups, "/proc/self/gid_map");
}

static const struct id_map *id_map_loaded(const struct id_map *m)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, id_map_read_both);
	return m;
}

static const struct id_range *id_map_find(const struct id_map *m, uint32_t id)
{
	for (unsigned i = 0; i < id_map_loaded(m)->n; i++)
		if (id >= m->at[i].inner &&
		    id - m->at[i].inner < m->at[i].count)
			return &m->at[i];
	return NULL;
}

bool id_map_is_whole(void)
{
	return id_map_loaded(&users)->at->count == UINT32_MAX;
}

bool id_map_is_single(void)
{
	return id_map_loaded(&users)->n == 1 && users.at->count == 1;
}

bool id_map_has_user(uint32_t uid)
{
	return id_map_find(&users, uid);
}

bool id_map_has_group(uint32_t gid)
{
	return id_map_find(&groups, gid);
}

bool id_map_gives_power(uint32_t uid, uint32_t gid)
{
	return geteuid() == 0 && (id_map_is_whole() || (id_map_has_user(uid) &&
							id_map_has_group(gid)));
}

void id_map_set_foreign(bool is_foreign)
{
	if (is_foreign)
		setenv(FOREIGN_VARIABLE, "1", 1);
	else
		unsetenv(FOREIGN_VARIABLE);
}

bool id_map_is_foreign(void)
{
	return getenv(FOREIGN_VARIABLE);
}

uint32_t id_map_account(void)
{
	const struct id_range *root = id_map_find(&users, 0);

	return geteuid() == 0 && root && root->count == 1 ? root->outer
							  : geteuid();
}
