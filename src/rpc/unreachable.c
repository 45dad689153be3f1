/* Implements unreachable.h. */

#include "rpc/unreachable.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/list.h"
#include "base/mem.h"

struct unreachable {
	struct list link;
	char *address;
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct list all = { &all, &all };

static void unreachable_lock(void)
{
	pthread_mutex_lock(&mutex);
}

static void unreachable_unlock(void)
{
	pthread_mutex_unlock(&mutex);
}

/* Programs that use the library fork while its thread runs. */
static void unreachable_guard_forks(void)
{
	pthread_atfork(unreachable_lock, unreachable_unlock,
		       unreachable_unlock);
}

struct unreachable *unreachable_add(const char *addresses)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	struct unreachable *u = mem_alloc(sizeof(*u));

	pthread_once(&once, unreachable_guard_forks);
	u->address = mem_strn(addresses, strcspn(addresses, ","));
	unreachable_lock();
	list_push_back(&all, &u->link);
	unreachable_unlock();
	return u;
}

void unreachable_remove(struct unreachable *u)
{
	if (!u)
		return;
	unreachable_lock();
	list_remove(&u->link);
	unreachable_unlock();
	free(u->address);
	free(u);
}

size_t unreachable_list(char **out, size_t max)
{
	size_t n = 0;

	unreachable_lock();
	for (struct list *at = all.next; at != &all && n < max; at = at->next) {
		const char *address =
			list_entry(at, struct unreachable, link)->address;
		size_t i = 0;

		while (i < n && strcmp(out[i], address) != 0)
			i++;
		if (i == n)
			out[n++] = mem_str(address);
	}
	unreachable_unlock();
	return n;
}
