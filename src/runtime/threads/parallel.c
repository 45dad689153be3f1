/* Runs one function on several short-lived threads and waits for all of them.
 */

#include "runtime/threads/parallel.h"

#include <pthread.h>
#include <sched.h>

#include "runtime/threads/lock.h"

#define THREADS_MAX 4 /* More threads would only wait for memory. */

struct parallel_job {
	void (*fn)(void *arg);
	void *arg;
};

static void *run(void *arg)
{
	const struct parallel_job *w = arg;

	w->fn(w->arg);
	return NULL;
}

/* The number of CPUs in this process's affinity mask. */
static unsigned processors(void)
{
	cpu_set_t set;

	return sched_getaffinity(0, sizeof(set), &set) == 0
		       ? (unsigned)CPU_COUNT(&set)
		       : 1;
}

void parallel_run(void (*work)(void *arg), void *arg)
{
	struct parallel_job w = { work, arg };
	pthread_t threads[THREADS_MAX - 1];
	unsigned want = processors(), n = 0;

	while (n + 1 < want && n < THREADS_MAX - 1 &&
	       pthread_create(&threads[n], NULL, run, &w) == 0)
		n++;
	work(arg);
	while (n > 0)
		lock_must(pthread_join(threads[--n], NULL));
}
