/* Implements audit_opens.h with a ring of the opens that still lack a path. */
#include "fuse/read/audit_opens.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "client/operations.h"
#include "runtime/report/audit.h"

enum { QUEUE = 1 << 16, BATCH = 1000, FLUSH_MS = 300 };

struct audited_open {
	uint64_t id, began_us;
	uid_t uid;
	pid_t pid;
	int flags;
};

struct audit_opens {
	struct audit *audit;
	struct loop *loop;
	struct client *client;
	const char *mountpoint;

	struct audited_open queue[QUEUE];
	uint64_t head, tail; /* the oldest open, and one past the newest */

	struct cluster_call call;
	size_t n_asked; /* opens in the call; 0 if none is in flight */
	uint64_t ids[BATCH];
};

struct audit_opens *audit_opens_new(const struct role_env *env,
				    struct loop *loop, struct client *client)
{
	struct audit_opens *a;
	struct audit *audit;
	char *name;

	if (strcmp(env->config->audit_opens, "on") != 0)
		return NULL;
	/* Several mountpoints may share a state directory. */
	name = mem_printf("fuse-%s", strrchr(env->dir, '/') + 1);
	audit = role_open_audit(env, name);
	free(name);
	if (!audit)
		return NULL;
	a = mem_alloc(sizeof(*a));
	a->audit = audit;
	a->loop = loop;
	a->client = client;
	a->mountpoint = env->mountpoint;
	return a;
}

static void audit_opens_write(struct audit_opens *a,
			      const struct audited_open *o, schema_bytes path)
{
	const int access = o->flags & O_ACCMODE;
	char *name = path.len ? mem_strn(path.ptr, path.len)
			      : mem_printf("#%" PRIu64, o->id);
	char user[24], from[32], detail[32];
	const struct audit_event e = {
		.via = "fuse",
		.user = user,
		.from = from,
		.operation = "open",
		.path = name,
		.mountpoint = a->mountpoint,
		.detail = detail,
		.took_us = loop_clock_us(a->loop) - o->began_us,
	};

	snprintf(user, sizeof(user), "(uid %u)", o->uid);
	snprintf(from, sizeof(from), "local pid %d", o->pid);
	snprintf(detail, sizeof(detail), "%s%s",
		 access == O_RDONLY   ? "read"
		 : access == O_WRONLY ? "write"
				      : "read write",
		 o->flags & O_TRUNC ? " truncate" : "");
	audit_write(a->audit, &e);
	free(name);
}

static void audit_opens_ask(struct audit_opens *a);

static void audit_opens_on_paths(struct cluster_call *call, int code,
				 const void *reply)
{
	struct audit_opens *a = container_of(call, struct audit_opens, call);
	const struct paths_reply *r = reply;

	for (size_t i = 0; i < a->n_asked; i++)
		audit_opens_write(a, &a->queue[a->head++ % QUEUE],
				  !code && i < r->paths.n
					  ? r->paths.at[i]
					  : (schema_bytes){ 0 });
	a->n_asked = 0;
	audit_opens_ask(a);
}

static void audit_opens_ask(struct audit_opens *a)
{
	if (a->n_asked || a->head == a->tail)
		return;
	for (uint64_t i = a->head; i < a->tail && a->n_asked < BATCH; i++)
		a->ids[a->n_asked++] = a->queue[i % QUEUE].id;
	client_run(a->client, &a->call, client_paths(a->ids, a->n_asked),
		   audit_opens_on_paths);
}

void audit_opens_add(struct audit_opens *a, fuse_req_t req, uint64_t id,
		     int flags)
{
	struct audited_open o;

	if (!a)
		return;
	o = (struct audited_open){ .id = id,
				   .began_us = loop_clock_us(a->loop),
				   .uid = fuse_req_ctx(req)->uid,
				   .pid = fuse_req_ctx(req)->pid,
				   .flags = flags };
	if (a->tail - a->head == QUEUE) {
		audit_opens_write(a, &o, (schema_bytes){ 0 });
		return;
	}
	a->queue[a->tail++ % QUEUE] = o;
	audit_opens_ask(a);
}

void audit_opens_finish(struct audit_opens *a)
{
	if (!a)
		return;
	while (a->head < a->tail)
		audit_opens_write(a, &a->queue[a->head++ % QUEUE],
				  (schema_bytes){ 0 });
	audit_close(a->audit, FLUSH_MS);
}
