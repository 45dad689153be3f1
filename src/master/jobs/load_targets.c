/* Matches a load job's host lists against the workers' names and addresses
 * (load_targets.h). */
#include "master/jobs/load_targets.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

/* A worker's overhead: 1/OWN_PART of its capacity plus OWN_BYTES.  Without this
 * margin, all files that are loading in parallel when the cache fills would
 * fail. */
#define OWN_PART  32
#define OWN_BYTES (UINT64_C(4) << 20)

/* Returns the next name of a comma-separated list, or NULL at the end. */
static const char *next_name(const char **at, size_t *len)
{
	const char *name = *at + strspn(*at, ", ");

	*len = strcspn(name, ", ");
	*at = name + *len;
	return *len ? name : NULL;
}

static bool is_name(const char *s, size_t s_len, const char *name, size_t len)
{
	return s_len == len && memcmp(s, name, len) == 0;
}

/* Whether `name` is the host in "HOST:PORT" or "[HOST]:PORT". */
static bool is_address(const char *address, const char *name, size_t len)
{
	const char *colon = strrchr(address, ':');

	if (!colon || strncmp(address, "unix:", 5) == 0)
		return false;
	if (address[0] == '[' && colon > address + 1)
		return is_name(address + 1, (size_t)(colon - address) - 2, name,
			       len);
	return is_name(address, (size_t)(colon - address), name, len);
}

static bool is_on(const struct known_worker *k, const char *name, size_t len)
{
	size_t i;

	if (k->host && is_name(k->host, strlen(k->host), name, len))
		return true;
	for (i = 0; i < k->n_addresses; i++)
		if (is_address(k->addresses[i], name, len))
			return true;
	return false;
}

static bool is_on_any(const struct known_worker *k, const char *names)
{
	const char *name;
	size_t len;

	while ((name = next_name(&names, &len)))
		if (is_on(k, name, len))
			return true;
	return false;
}

void load_targets_open(struct load_targets *w, const struct workers *workers,
		       const struct load_options *o)
{
	*w = (struct load_targets){
		.workers = workers,
		.hosts = mem_strn(o->hosts.ptr, o->hosts.len),
		.excluded = mem_strn(o->excluded.ptr, o->excluded.len),
	};
}

void load_targets_close(struct load_targets *w)
{
	free(w->hosts);
	free(w->excluded);
	free(w->ids);
	free(w->chosen);
}

static bool takes_part(const struct load_targets *w, uint32_t id)
{
	const struct known_worker *k = workers_get(w->workers, id);

	return (!w->hosts[0] || is_on_any(k, w->hosts)) &&
	       !is_on_any(k, w->excluded);
}

static uint64_t usable_space(const struct known_worker *k)
{
	const uint64_t own = k->capacity / OWN_PART + OWN_BYTES;

	return k->capacity > own ? k->capacity - own : 0;
}

static struct worker_set choose(struct load_targets *w,
				const struct worker_set *all)
{
	unsigned i, n = 0;

	w->ids = mem_resize(w->ids, all->n + 1, sizeof(*w->ids));
	w->chosen = mem_resize(w->chosen, all->n + 1, sizeof(*w->chosen));
	for (i = 0; i < all->n; i++)
		if (takes_part(w, all->workers[i].id)) {
			w->ids[n] = all->workers[i].id;
			w->chosen[n++] = all->workers[i];
		}
	return (struct worker_set){ all->epoch, w->chosen, n };
}

const struct worker_set *load_targets_now(struct load_targets *w)
{
	const struct worker_set all = workers_set(w->workers);
	const uint64_t epoch = w->set.epoch;
	unsigned i;

	if (!w->hosts[0] && !w->excluded[0])
		w->set = all; /* its array may have been reallocated */
	else if (epoch != all.epoch)
		w->set = choose(w, &all);
	if (epoch == all.epoch)
		return &w->set;
	w->room = 0;
	for (i = 0; i < w->set.n; i++)
		w->room += usable_space(
			workers_get(w->workers, w->set.workers[i].id));
	return &w->set;
}

schema_u32_array load_targets_ids(const struct load_targets *w)
{
	return (schema_u32_array){ w->ids, w->ids ? w->set.n : 0 };
}

/* Checks that each named host has a worker. */
static int check_hosts(const struct workers *workers, const char *names,
		       struct err *err)
{
	const char *name;
	size_t len, i;

	while ((name = next_name(&names, &len))) {
		for (i = 0; i < workers->n; i++)
			if (is_on(workers->at[i], name, len))
				break;
		if (i == workers->n)
			return err_set(err, -EINVAL,
				       "there is no worker on host \"%.*s\"",
				       (int)len, name);
	}
	return 0;
}

int load_targets_check(const struct workers *workers,
		       const struct load_options *o, struct err *err)
{
	struct load_targets w;
	unsigned n;
	int rv;

	if (o->copies > LOAD_REPLICAS_MAX)
		return err_set(err, -EINVAL,
			       "%" PRIu32
			       " replicas exceed the limit of %d for a "
			       "load",
			       o->copies, LOAD_REPLICAS_MAX);
	if (!workers->n_live)
		return 0;
	load_targets_open(&w, workers, o);
	n = load_targets_now(&w)->n;
	rv = check_hosts(workers, w.hosts, err);
	if (!rv)
		rv = check_hosts(workers, w.excluded, err);
	if (!rv && !n)
		rv = err_set(err, -EINVAL,
			     "no live worker is on the selected hosts");
	else if (!rv && o->copies > n)
		rv = err_set(err, -EINVAL,
			     "%" PRIu32
			     " replicas need as many workers, but only "
			     "%u can take part",
			     o->copies, n);
	load_targets_close(&w);
	return rv;
}
