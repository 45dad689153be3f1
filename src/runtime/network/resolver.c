/* Runs name lookups on detached threads, and caches their answers
 * (resolver.h). */
#include "runtime/network/resolver.h"

#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define FRESH_MS    500
#define UNUSED_MS   3600000 /* a failed name is then dropped from the cache */
#define THREADS_MAX 32

struct resolver_name {
	struct list link;
	char *name;
	struct resolver_answer answer;
	uint64_t answered_ms; /* 0: never */
	struct resolver_job *job;
	struct list waits;
};

/* One lookup.  It may outlive the resolver. */
struct resolver_job {
	struct task task; /* its link is in `queue` until a thread takes it */
	struct resolver_name *entry; /* invalid once the resolver is freed */
	struct loop *loop;
	char *name;
	struct resolver_answer answer;
	bool posted; /* protected by the resolver's mutex */
};

struct resolver {
	struct loop *loop;
	struct list names;

	struct mutex mutex; /* protects the rest */
	struct list queue;
	unsigned threads;
	bool closed; /* the last thread frees the struct */
};

bool ip_address_equal(const union ip_address *a, const union ip_address *b)
{
	if (a->any.sa_family != b->any.sa_family)
		return false;
	if (a->any.sa_family == AF_INET)
		return a->v4.sin_port == b->v4.sin_port &&
		       a->v4.sin_addr.s_addr == b->v4.sin_addr.s_addr;
	return a->v6.sin6_port == b->v6.sin6_port &&
	       a->v6.sin6_scope_id == b->v6.sin6_scope_id &&
	       IN6_ARE_ADDR_EQUAL(&a->v6.sin6_addr, &b->v6.sin6_addr);
}

/* ---- blocking queries ---- */

static void resolver_answer_add(struct resolver_answer *a,
				const struct sockaddr *address)
{
	union ip_address ip = { 0 };

	memcpy(&ip, address,
	       address->sa_family == AF_INET ? sizeof(ip.v4) : sizeof(ip.v6));
	for (unsigned i = 0; i < a->n; i++)
		if (ip_address_equal(&a->at[i], &ip))
			return;
	if (a->n < RESOLVER_IPS_MAX)
		a->at[a->n++] = ip;
}

/* The bridges of container runtimes come and go, and have the same addresses on
 * all hosts. */
static bool resolver_is_external(const struct ifaddrs *i, int family)
{
	static const char *const internal[] = { "docker",  "virbr", "cni",
						"podman",  "lxcbr", "kube-",
						"flannel", "cilium" };
	const union ip_address *ip = (const void *)i->ifa_addr;
	const char *name = i->ifa_name;

	if (!ip || i->ifa_addr->sa_family != family ||
	    !(i->ifa_flags & IFF_UP) || (i->ifa_flags & IFF_LOOPBACK))
		return false;
	if (strncmp(name, "br-", 3) == 0 &&
	    strspn(name + 3, "0123456789abcdef") == 12) /* Docker's */
		return false;
	for (size_t k = 0; k < ARRAY_SIZE(internal); k++)
		if (strncmp(name, internal[k], strlen(internal[k])) == 0)
			return false;
	if (family == AF_INET)
		return ntohl(ip->v4.sin_addr.s_addr) >> 16 != 0xa9fe;
	return !IN6_IS_ADDR_LINKLOCAL(&ip->v6.sin6_addr);
}

static void resolver_list_interfaces(struct resolver_answer *out)
{
	static const int families[] = { AF_INET, AF_INET6 };
	struct ifaddrs *all;

	if (getifaddrs(&all)) {
		out->failure = EAI_SYSTEM;
		return;
	}
	for (size_t f = 0; f < ARRAY_SIZE(families); f++)
		for (const struct ifaddrs *i = all; i; i = i->ifa_next)
			if (resolver_is_external(i, families[f]))
				resolver_answer_add(out, i->ifa_addr);
	freeifaddrs(all);
}

void resolver_query(const char *name, struct resolver_answer *out)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
	struct addrinfo *all;

	*out = (struct resolver_answer){ 0 };
	if (strcmp(name, RESOLVER_INTERFACES) == 0) {
		resolver_list_interfaces(out);
		return;
	}
	out->failure = getaddrinfo(name, NULL, &hints, &all);
	if (out->failure)
		return;
	for (const struct addrinfo *a = all; a; a = a->ai_next)
		resolver_answer_add(out, a->ai_addr);
	freeaddrinfo(all);
}

/* ---- a lookup ---- */

static void resolver_job_free(struct resolver_job *job)
{
	free(job->name);
	free(job);
}

static void resolver_on_answer(struct task *t)
{
	struct resolver_job *job = container_of(t, struct resolver_job, task);
	struct resolver_name *e = job->entry;
	const int failure = job->answer.failure;
	struct resolver_wait *wait;
	struct list waits, *link;

	/* A DNS server that fails does not invalidate the last addresses. */
	if (!failure || failure == EAI_NONAME || failure == EAI_NODATA)
		e->answer = job->answer;
	e->answer.failure = failure;
	e->answer.pending = false;
	e->answered_ms = loop_now_ms(job->loop);
	e->job = NULL;
	resolver_job_free(job);
	list_take(&waits, &e->waits);
	while ((link = list_pop_front(&waits))) {
		wait = list_entry(link, struct resolver_wait, link);
		wait->answered(wait);
	}
}

static void resolver_job_post(struct resolver_job *job)
{
	job->posted = true;
	loop_post(job->loop, &job->task, resolver_on_answer);
}

/* Takes a posted answer back from the loop. */
static void resolver_job_withdraw(struct resolver_job *job)
{
	mutex_lock(&job->loop->mutex);
	list_remove(&job->task.link);
	mutex_unlock(&job->loop->mutex);
}

/* Releases the lock, and frees the resolver if nothing uses it any more. */
static void resolver_unlock(struct resolver *r)
{
	const bool unused = r->closed && !r->threads;

	mutex_unlock(&r->mutex);
	if (!unused)
		return;
	mutex_close(&r->mutex);
	free(r);
}

static void *resolver_thread(void *arg)
{
	struct resolver *r = arg;
	struct resolver_job *job;
	struct list *link;

	pthread_setname_np(pthread_self(), "resolve");
	mutex_lock(&r->mutex);
	while ((link = list_pop_front(&r->queue))) {
		job = list_entry(link, struct resolver_job, task.link);
		if (!r->closed) {
			mutex_unlock(&r->mutex);
			resolver_query(job->name, &job->answer);
			mutex_lock(&r->mutex);
		}
		if (r->closed)
			resolver_job_free(job);
		else
			resolver_job_post(job);
	}
	r->threads--;
	resolver_unlock(r);
	return NULL;
}

static void resolver_start(struct resolver *r, struct resolver_name *e)
{
	struct resolver_job *job = mem_alloc(sizeof(*job));
	pthread_t thread;

	job->entry = e;
	job->loop = r->loop;
	job->name = mem_str(e->name);
	e->job = job;
	e->answer.pending = true;
	mutex_lock(&r->mutex);
	if (r->threads < THREADS_MAX &&
	    pthread_create(&thread, NULL, resolver_thread, r) == 0) {
		pthread_detach(thread);
		r->threads++;
	}
	if (r->threads) {
		list_push_back(&r->queue, &job->task.link);
	} else {
		job->answer.failure = EAI_AGAIN;
		resolver_job_post(job);
	}
	mutex_unlock(&r->mutex);
}

/* ---- the cache ---- */

static void resolver_name_free(struct resolver_name *e)
{
	assert(list_empty(&e->waits));
	if (e->job && e->job->posted) { /* the loop may not run again */
		resolver_job_withdraw(e->job);
		resolver_job_free(e->job);
	}
	list_remove(&e->link);
	free(e->name);
	free(e);
}

static struct resolver_name *resolver_find(struct resolver *r, const char *name)
{
	const uint64_t now_ms = loop_now_ms(r->loop);
	struct resolver_name *e;
	struct list *at, *next;

	for (at = r->names.next; at != &r->names; at = next) {
		next = at->next;
		e = list_entry(at, struct resolver_name, link);
		if (strcmp(e->name, name) == 0)
			return e;
		if (!e->job && e->answer.failure &&
		    now_ms - e->answered_ms > UNUSED_MS)
			resolver_name_free(e);
	}
	e = mem_alloc(sizeof(*e));
	e->name = mem_str(name);
	list_init(&e->waits);
	list_push_back(&r->names, &e->link);
	return e;
}

const struct resolver_answer *resolver_lookup(struct resolver *r,
					      const char *name,
					      struct resolver_wait *wait)
{
	struct resolver_name *e = resolver_find(r, name);

	if (!e->job && (!e->answered_ms ||
			loop_now_ms(r->loop) - e->answered_ms >= FRESH_MS))
		resolver_start(r, e);
	if (e->job && wait) {
		list_remove(&wait->link);
		list_push_back(&e->waits, &wait->link);
	}
	return &e->answer;
}

void resolver_collect(struct resolver *r, const char *name)
{
	struct resolver_job *job = resolver_find(r, name)->job;
	bool posted;

	mutex_lock(&r->mutex);
	posted = job && job->posted;
	mutex_unlock(&r->mutex);
	if (!posted)
		return;
	resolver_job_withdraw(job);
	resolver_on_answer(&job->task);
}

struct resolver *resolver_new(struct loop *loop)
{
	struct resolver *r = mem_alloc(sizeof(*r));

	r->loop = loop;
	list_init(&r->names);
	mutex_init(&r->mutex);
	list_init(&r->queue);
	return r;
}

void resolver_free(struct resolver *r)
{
	struct list *link;

	mutex_lock(&r->mutex);
	while ((link = list_pop_front(&r->names)))
		resolver_name_free(
			list_entry(link, struct resolver_name, link));
	r->closed = true;
	resolver_unlock(r);
}
