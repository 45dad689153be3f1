/* Caches this host's user and group names.  A pool thread builds new tables,
 * and the event loop swaps them in. */

#include "api/request/host_names.h"

#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/map.h"
#include "base/mem.h"

enum { REFRESH_MS = 60000, NAMES_MAX = 200000 };

struct host_names {
	struct loop *loop;
	struct workpool *pool;
	struct mutex lock;            /* protects `names` */
	struct map names[HOST_KINDS]; /* by uid or gid */
	struct map fresh[HOST_KINDS]; /* the pool owns it during `listing` */
	struct task listing;
	struct timer refresh;
};

/* If an id has several names the first one wins, as in ls. */
static void add_name(struct map *names, uint32_t id, const char *name)
{
	if (names->used < NAMES_MAX && !map_get(names, id))
		map_put(names, id, mem_str(name));
}

static void read_files(struct map names[HOST_KINDS])
{
	FILE *f = fopen("/etc/passwd", "re");
	const struct passwd *p;
	const struct group *g;

	while (f && (p = fgetpwent(f)))
		add_name(&names[HOST_ACCOUNT], p->pw_uid, p->pw_name);
	if (f)
		fclose(f);
	f = fopen("/etc/group", "re");
	while (f && (g = fgetgrent(f)))
		add_name(&names[HOST_GROUP], g->gr_gid, g->gr_name);
	if (f)
		fclose(f);
}

/* getpwent() and getgrent() are not thread-safe, but have no other caller. */
static ssize_t list_all(struct task *t)
{
	struct host_names *h = container_of(t, struct host_names, listing);
	const struct passwd *p;
	const struct group *g;

	setpwent();
	while ((p = getpwent()))
		add_name(&h->fresh[HOST_ACCOUNT], p->pw_uid, p->pw_name);
	endpwent();
	setgrent();
	while ((g = getgrent()))
		add_name(&h->fresh[HOST_GROUP], g->gr_gid, g->gr_name);
	endgrent();
	return 0;
}

static void on_refresh(struct timer *t);

/* An empty result means that the enumeration failed: keep the old table. */
static void on_listed(struct task *t)
{
	struct host_names *h = container_of(t, struct host_names, listing);
	const struct map_slot *slot;
	struct map old;

	for (int kind = 0; kind < HOST_KINDS; kind++) {
		if (!h->fresh[kind].used)
			continue;
		mutex_lock(&h->lock);
		old = h->names[kind];
		h->names[kind] = h->fresh[kind];
		mutex_unlock(&h->lock);
		for (size_t at = 0; (slot = map_next(&old, &at));)
			free(slot->value);
		map_close(&old);
		map_init(&h->fresh[kind]);
	}
	loop_timer_start(h->loop, &h->refresh, REFRESH_MS, on_refresh);
}

static void on_refresh(struct timer *t)
{
	struct host_names *h = container_of(t, struct host_names, refresh);

	workpool_submit(h->pool, h->loop, &h->listing, list_all, on_listed);
}

struct host_names *host_names_new(struct loop *loop, struct workpool *pool)
{
	struct host_names *h = mem_alloc(sizeof(*h));

	h->loop = loop;
	h->pool = pool;
	mutex_init(&h->lock);
	list_init(&h->refresh.link);
	for (int kind = 0; kind < HOST_KINDS; kind++) {
		map_init(&h->names[kind]);
		map_init(&h->fresh[kind]);
	}
	read_files(h->names);
	on_refresh(&h->refresh);
	return h;
}

char *host_name_of(struct host_names *h, enum host_kind kind, uint32_t id)
{
	char *name;

	mutex_lock(&h->lock);
	name = map_get(&h->names[kind], id);
	name = name ? mem_str(name) : NULL;
	mutex_unlock(&h->lock);
	return name;
}

bool host_id_of(struct host_names *h, enum host_kind kind, const char *name,
		uint32_t *id)
{
	const struct map_slot *slot;
	size_t at = 0;

	mutex_lock(&h->lock);
	while ((slot = map_next(&h->names[kind], &at)) &&
	       strcmp(slot->value, name) != 0)
		continue;
	if (slot)
		*id = (uint32_t)slot->key;
	mutex_unlock(&h->lock);
	return slot != NULL;
}
