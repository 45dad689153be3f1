/*
 * Implements preload.h.
 *
 * A path is skipped if its load is running, or has just succeeded.  Nodes that
 * check this at the same moment would still all submit a job.  So they derive
 * the request's origin from the token, the path and the time of day, and the
 * leader takes all but the first for retries.
 *
 * A volume may show a directory above its token's paths, which the token must
 * not load.  Its listing has only the entries that lead to those paths, so each
 * of them is preloaded in turn.
 */
#include "csi/node/preload.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "client/operations.h"
#include "csi/common/token_client.h"
#include "runtime/secrets/secret.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

#define WAIT_MS   60000
#define REPEAT_S  600 /* a path is loaded at most once in this time */
#define PATHS_MAX 1024

struct preload {
	struct csi_token_client *client;
	struct cluster_call call;
	uint8_t key[SECRET_KEY_LEN]; /* derived from the token */
	char **paths;
	size_t n_paths, current;
};

static void preload_next(struct preload *p);

static void preload_call(struct preload *p, struct client_operation operation,
			 cluster_done_fn done)
{
	client_run(csi_token_client_get(p->client), &p->call, operation, done);
}

static void preload_add(struct preload *p, char *path)
{
	p->paths = mem_resize(p->paths, p->n_paths + 1, sizeof(*p->paths));
	p->paths[p->n_paths++] = path;
}

static void preload_finish_path(struct preload *p, int code)
{
	if (code)
		log_warn("cannot preload a volume", "path=%s why=\"%s\"",
			 p->paths[p->current], p->call.err.msg);
	p->current++;
	preload_next(p);
}

static bool preload_is_text(const void *bytes, size_t len, const char *text)
{
	return len == strlen(text) && memcmp(bytes, text, len) == 0;
}

static bool preload_is_covered_by(const struct job_info *j, const char *path)
{
	if (!preload_is_text(j->kind.ptr, j->kind.len, "load") ||
	    !preload_is_text(j->path.ptr, j->path.len, path) ||
	    j->load.metadata_only)
		return false;
	return preload_is_text(j->state.ptr, j->state.len, "running") ||
	       (preload_is_text(j->state.ptr, j->state.len, "done") &&
		j->ended_ms / 1000 + REPEAT_S > (uint64_t)time(NULL));
}

static struct origin preload_origin(const struct preload *p)
{
	char *text = mem_printf("%lld %s", (long long)time(NULL) / REPEAT_S,
				p->paths[p->current]);
	struct origin origin = { .sequence = 1 };
	uint8_t hash[SECRET_KEY_LEN];

	secret_mac(p->key, text, strlen(text), hash);
	for (size_t i = 0; i < sizeof(origin.client); i++)
		origin.client = origin.client << 8 | hash[i];
	origin.client |= 1;
	free(text);
	return origin;
}

static void preload_on_listed(struct cluster_call *call, int code,
			      const void *reply)
{
	struct preload *p = container_of(call, struct preload, call);
	const char *dir = p->paths[p->current];
	const struct list_reply *r = reply;
	const struct dirent *e;

	for (size_t i = 0; !code && i < r->entries.n; i++) {
		e = &r->entries.at[i];
		if (p->n_paths < PATHS_MAX)
			preload_add(p, mem_printf("%s/%.*s", dir[1] ? dir : "",
						  (int)e->name.len,
						  (const char *)e->name.ptr));
	}
	preload_finish_path(p, code);
}

static void preload_on_submitted(struct cluster_call *call, int code,
				 const void *reply)
{
	struct preload *p = container_of(call, struct preload, call);
	const struct client_list list = { .path = p->paths[p->current] };

	if (code == -EACCES && call->heard) {
		preload_call(p, client_list(&list), preload_on_listed);
		return;
	}
	if (!code)
		log_info("preloading a volume", "path=%s job=%" PRIu64,
			 list.path,
			 ((const struct submit_job_reply *)reply)->id);
	preload_finish_path(p, code);
}

static void preload_on_jobs(struct cluster_call *call, int code,
			    const void *reply)
{
	struct preload *p = container_of(call, struct preload, call);
	const struct client_load load = { .path = p->paths[p->current] };
	const struct jobs_reply *r = reply;
	bool covered = false;

	for (size_t i = 0; !code && i < r->jobs.n; i++)
		covered |= preload_is_covered_by(&r->jobs.at[i], load.path);
	if (code || covered)
		preload_finish_path(p, code);
	else
		preload_call(p,
			     client_change_as(client_load(&load), 0,
					      preload_origin(p)),
			     preload_on_submitted);
}

static void preload_next(struct preload *p)
{
	if (p->client && p->current < p->n_paths) {
		preload_call(p, client_jobs(0), preload_on_jobs);
		return;
	}
	csi_token_client_close(p->client);
	for (size_t i = 0; i < p->n_paths; i++)
		free(p->paths[i]);
	free(p->paths);
	free(p);
}

void preload_start(const struct csi_driver *d, const char *token,
		   const char *path)
{
	static const uint8_t salt[SECRET_KEY_LEN] = "acached preload";
	struct preload *p = mem_alloc(sizeof(*p));
	const int rv =
		csi_token_client_open(&p->client, d->loop, d->env->config,
				      token, WAIT_MS, &p->call.err);

	secret_mac(salt, token, strlen(token), p->key);
	preload_add(p, mem_str(path));
	if (rv)
		preload_finish_path(p, rv);
	else
		preload_next(p);
}
