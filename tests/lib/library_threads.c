/*
 * Provokes thread races in libacached.
 *
 *	library_threads cancel       cancels a thread that waits in a call
 *	library_threads batch A B    reads batches of two files: A is cached on
 *	                             this host, and B takes longer
 *
 * To widen race windows, threads sleep after each pthread_mutex_unlock().
 */
#define _GNU_SOURCE
#include <acached/acached.h>
#include <assert.h>
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SLOW_US 3000

static pthread_t first;
static unsigned first_us; /* the main thread's sleep; 0 disables all sleeps */

int pthread_mutex_unlock(pthread_mutex_t *m)
{
	static int (*real)(pthread_mutex_t *);
	int rv;

	if (!real)
		*(void **)&real = dlsym(RTLD_NEXT, "pthread_mutex_unlock");
	rv = real(m);
	if (first_us)
		usleep(pthread_self() == first ? first_us : SLOW_US);
	return rv;
}

static void *wait_in_vain(void *returned)
{
	struct acached_options o = { .masters = "unix:/none", .wait_ms = 500 };
	struct acached *cluster;
	struct acached_stat st;

	acached_connect(&o, sizeof(o), &cluster);
	*(int *)returned = acached_stat(cluster, "/a", &st, sizeof(st));
	acached_disconnect(cluster);
	return NULL;
}

static void test_cancel(void)
{
	int returned = 0;
	pthread_t thread;

	pthread_create(&thread, NULL, wait_in_vain, &returned);
	usleep(100000);
	pthread_cancel(thread);
	pthread_join(thread, NULL);
	assert(returned == -ETIMEDOUT);
}

/* Overwrites the stack frame of the previous call, to expose late uses. */
static __attribute__((noinline)) void use_the_stack(void)
{
	volatile char junk[4096];
	size_t i;

	for (i = 0; i < sizeof(junk); i++)
		junk[i] = -1;
}

static void test_batch(const char *cached, const char *other)
{
	struct acached *cluster;

	acached_connect(NULL, 0, &cluster);
	for (unsigned us = 0; us < 10000; us += 250) {
		struct acached_item items[2] = { { .path = cached },
						 { .path = other } };

		first_us = us;
		acached_read_many(cluster, items, sizeof(items[0]), 2);
		use_the_stack();
		assert(!items[0].error && items[1].error == -ENOTDIR);
		acached_free(items[0].buf);
	}
	first_us = 0;
	acached_disconnect(cluster);
}

int main(int argc, char **argv)
{
	first = pthread_self();
	if (argc == 4 && strcmp(argv[1], "batch") == 0)
		test_batch(argv[2], argv[3]);
	else
		test_cancel();
	return 0;
}
