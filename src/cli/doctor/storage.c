/*
 * `admin doctor` has each mounted under-storage listed by the master, and then
 * by each worker, whose host may lack a file, a variable or a file system that
 * the master's has.  What is wrong and its mend is the driver's sentence.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/doctor/doctor.h"

#define PROBE_MS 30000

#define MEND_OPTIONS                                                     \
	"mend its endpoint, credentials or permissions: mount the same " \
	"address again with other options"
#define MEND_HOST                                                             \
	"give that host the files, environment, mounts and network that the " \
	"master has"

/* A mount with its path, or a worker with its host. */
struct named {
	uint32_t id;
	char *name;
	bool silent; /* The worker is not waited for a second time. */
};

struct names {
	struct named *at;
	size_t n;
};

static void names_add(struct names *all, uint32_t id, const schema_str *name)
{
	all->at = mem_resize(all->at, all->n + 1, sizeof(*all->at));
	all->at[all->n++] =
		(struct named){ .id = id,
				.name = mem_strn(name->ptr, name->len) };
}

static void names_close(struct names *all)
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
		names_add(arg, r->mounts.at[i].id, &r->mounts.at[i].path);
	return 0;
}

static int on_workers(void *arg, const void *reply)
{
	const struct report_reply *r = reply;
	size_t i;

	for (i = 0; i < r->workers.n; i++)
		if (r->workers.at[i].live)
			names_add(arg, r->workers.at[i].id,
				  &r->workers.at[i].host);
	return 0;
}

/* Adds to what was found of other mounts.  `worker` is NULL for the master. */
static void add_finding(struct finding *f, enum level level,
			const struct named *mount, const struct named *worker,
			const char *sentence)
{
	const size_t len = strlen(f->what);
	char who[128] = "";

	if (level > f->level) {
		f->level = level;
		f->mend = worker ? MEND_HOST : MEND_OPTIONS;
	}
	if (worker)
		snprintf(who, sizeof(who), "worker %u on %.100s: ", worker->id,
			 worker->name);
	snprintf(f->what + len, sizeof(f->what) - len, "%s%s: %s%s",
		 len ? " | " : "", mount->name, who, sentence);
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

/* Tells of the first worker that fails: mostly the others have the same. */
static void probe_mount(struct cli *cli, const struct named *mount,
			struct names *workers, struct finding *f)
{
	bool has_names = false, empty = false;
	struct named *w;
	size_t i;
	int rv = cli_call_within(cli, PROBE_MS, client_probe(mount->id),
				 on_probed, &has_names);

	if (rv)
		add_finding(f, BAD, mount, NULL,
			    rv == -ETIMEDOUT ? "the storage says nothing"
					     : cli->err.msg);
	for (i = 0; !rv && i < workers->n; i++) {
		w = &workers->at[i];
		if (w->silent)
			continue;
		rv = cli_call_within(cli, PROBE_MS,
				     client_worker_probe(w->id, mount->id),
				     on_worker_probed, &empty);
		w->silent = rv == -ETIMEDOUT;
		if (!rv && empty && has_names)
			rv = err_set(&cli->err, -ENOENT,
				     "it is empty there, and not for the "
				     "master: is its file system mounted?");
		/* An older worker has no such call.  The rest is a warning,
		 * since the cluster may serve all the same: the worker may be
		 * out of our reach only, or have keys that do not list. */
		if (rv == -EOPNOTSUPP)
			rv = 0;
		else if (rv)
			add_finding(f, WARN, mount, w, cli->err.msg);
	}
}

void doctor_storage(struct cli *cli, struct finding *f)
{
	struct names mounts = { 0 }, workers = { 0 };
	size_t i;

	if (cli_call(cli, client_report(), on_workers, &workers) ||
	    cli_call(cli, client_mounts(), on_mounts, &mounts))
		FOUND(f, WARN, "start the cluster first", "not known");
	else if (mounts.n == 0)
		FOUND(f, WARN, "acached fs mount /PATH URI",
		      "nothing is mounted");
	for (i = 0; i < mounts.n; i++)
		probe_mount(cli, &mounts.at[i], &workers, f);
	if (f->level == GOOD)
		FOUND(f, GOOD, NULL, "%zu mounted, each answers", mounts.n);
	names_close(&mounts);
	names_close(&workers);
}
