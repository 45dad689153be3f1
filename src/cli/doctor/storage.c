/*
 * The `storage` check of `admin doctor`: tests that every mounted storage can
 * be listed.
 *
 * The master lists each storage first, and then each worker does, because a
 * worker's host may lack a file, an environment variable or a file system that
 * the master's host has.  The storage driver's error message gives the cause
 * and the fix.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/doctor/doctor.h"
#include "security/login.h"

#define PROBE_MS 30000

#define FIX_OPTIONS                                                          \
	"fix the endpoint, credentials or permissions by mounting the same " \
	"URI again with corrected options"
#define FIX_HOST                                                        \
	"give that host the same files, environment, file systems and " \
	"network access as the master's host"

/* A mount with its path, or a worker with its host. */
struct probe_target {
	uint32_t id;
	char *name;
	bool timed_out; /* the worker timed out; skip it for further mounts */
};

struct probe_targets {
	struct probe_target *at;
	size_t n;
};

static void targets_add(struct probe_targets *all, uint32_t id,
			const schema_str *name)
{
	all->at = mem_resize(all->at, all->n + 1, sizeof(*all->at));
	all->at[all->n++] =
		(struct probe_target){ .id = id,
				       .name = mem_strn(name->ptr, name->len) };
}

static void targets_close(struct probe_targets *all)
{
	size_t i;

	for (i = 0; i < all->n; i++)
		free(all->at[i].name);
	free(all->at);
}

static int on_mounts(void *arg, const void *reply)
{
	const struct mounts_reply *r = reply;
	size_t i;

	for (i = 0; i < r->mounts.n; i++)
		targets_add(arg, r->mounts.at[i].id, &r->mounts.at[i].path);
	return 0;
}

static int on_workers(void *arg, const void *reply)
{
	const struct report_reply *r = reply;
	size_t i;

	for (i = 0; i < r->workers.n; i++)
		if (r->workers.at[i].live)
			targets_add(arg, r->workers.at[i].id,
				    &r->workers.at[i].host);
	return 0;
}

/* Appends to the findings for other mounts.  `worker` is NULL for the master.
 */
static void add_finding(struct finding *f, enum level level,
			const struct probe_target *mount,
			const struct probe_target *worker, const char *message)
{
	const size_t len = strlen(f->what);
	char who[128] = "";

	if (level > f->level) {
		f->level = level;
		f->fix = worker ? FIX_HOST : FIX_OPTIONS;
	}
	if (worker)
		snprintf(who, sizeof(who), "worker %u on %.100s: ", worker->id,
			 worker->name);
	snprintf(f->what + len, sizeof(f->what) - len, "%s%s: %s%s",
		 len ? " | " : "", mount->name, who, message);
}

static int on_probed(void *arg, const void *reply)
{
	*(bool *)arg = ((const struct probe_reply *)reply)->has_names;
	return 0;
}

static int on_worker_probed(void *arg, const void *reply)
{
	*(bool *)arg = ((const struct worker_probe_reply *)reply)->empty;
	return 0;
}

/* Reports only the first worker that fails, since the others usually fail for
 * the same reason. */
static void probe_mount(struct cli *cli, const struct probe_target *mount,
			struct probe_targets *workers, struct finding *f)
{
	bool has_names = false, empty = false;
	struct probe_target *w;
	size_t i;
	int rv = cli_call_within(cli, PROBE_MS, client_probe(mount->id),
				 on_probed, &has_names);

	if (rv)
		add_finding(f, BAD, mount, NULL,
			    rv == -ETIMEDOUT ? "the storage does not respond"
					     : cli->err.msg);
	for (i = 0; !rv && i < workers->n; i++) {
		w = &workers->at[i];
		if (w->timed_out)
			continue;
		rv = cli_call_within(cli, PROBE_MS,
				     client_worker_probe(w->id, mount->id),
				     on_worker_probed, &empty);
		w->timed_out = rv == -ETIMEDOUT;
		if (!rv && empty && has_names)
			rv = err_set(&cli->err, -ENOENT,
				     "the storage is empty on this worker but "
				     "not on the master; check that its file "
				     "system is mounted");
		/* Errors are only warnings, because the cluster may still work:
		 * the worker may be unreachable only from this host, or its
		 * credentials may allow reading but not listing. */
		if (rv)
			add_finding(f, WARN, mount, w, cli->err.msg);
	}
}

void doctor_storage(struct cli *cli, struct finding *f)
{
	struct probe_targets mounts = { 0 }, workers = { 0 };
	size_t i;

	if (cli->login && !cli->login->key) {
		FOUND(f, GOOD, NULL, "not checked; that needs the cluster key");
		return;
	}
	if (cli_call(cli, client_report(), on_workers, &workers) ||
	    cli_call(cli, client_mounts(), on_mounts, &mounts))
		FOUND(f, WARN, "start the cluster first", "not known");
	else if (mounts.n == 0)
		FOUND(f, WARN,
		      "mount a storage with `acached fs mount /PATH URI`",
		      "nothing is mounted");
	for (i = 0; i < mounts.n; i++)
		probe_mount(cli, &mounts.at[i], &workers, f);
	if (f->level == GOOD)
		FOUND(f, GOOD, NULL, "%zu mounted, all reachable", mounts.n);
	targets_close(&mounts);
	targets_close(&workers);
}
