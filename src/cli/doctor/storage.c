/*
 * The `storage` check of `admin doctor`: tests that every mounted storage can
 * be listed.
 *
 * The leader lists each storage first.  Then each follower and each worker
 * does, because its host may lack a file, an environment variable or a file
 * system that the leader's host has.  The storage driver's error message gives
 * the cause and the fix.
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
	"network access as the leader's host"

#define FIX_LEADER                                                          \
	"give the leader's host the same files, environment, file systems " \
	"and network access as the hosts of the other masters"

/* A mount with its path, a worker with its host, or a follower with its
 * address. */
struct probe_target {
	uint64_t id;
	char *name;
	bool timed_out; /* it did not answer; skip it for further mounts */
};

struct probe_targets {
	struct probe_target *at;
	size_t n;
};

static void targets_add(struct probe_targets *all, uint64_t id,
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

static int on_quorum(void *arg, const void *reply)
{
	const struct quorum_reply *r = reply;

	for (size_t i = 0; i < r->members.n; i++)
		if (r->members.at[i].id != r->leader && r->members.n > 1)
			targets_add(arg, r->members.at[i].id,
				    &r->members.at[i].address);
	return 0;
}

/* Appends to the findings for other mounts.  `who` is "" for the leader. */
static void add_finding(struct finding *f, enum level level,
			const struct probe_target *mount, const char *who,
			const char *message)
{
	const size_t len = strlen(f->what);

	if (level > f->level) {
		f->level = level;
		f->fix = *who ? FIX_HOST : FIX_OPTIONS;
	}
	snprintf(f->what + len, sizeof(f->what) - len, "%s%s: %s%s",
		 len ? " | " : "", mount->name, who, message);
}

static int on_probed(void *arg, const void *reply)
{
	*(struct probe_reply *)arg = *(const struct probe_reply *)reply;
	return 0;
}

static int on_worker_probed(void *arg, const void *reply)
{
	*(bool *)arg = ((const struct worker_probe_reply *)reply)->empty;
	return 0;
}

/* `leader` is NULL if the leader has failed.  Then only a follower that works
 * is reported. */
static void probe_followers(struct cli *cli, const struct probe_target *mount,
			    const struct probe_reply *leader,
			    struct probe_targets *followers, struct finding *f)
{
	for (size_t i = 0; i < followers->n; i++) {
		struct probe_target *m = &followers->at[i];
		struct probe_reply reply = { 0 };
		char who[200];
		int rv;

		if (m->timed_out)
			continue;
		snprintf(who, sizeof(who), "master %.140s: ", m->name);
		rv = cli_call_within(
			cli, PROBE_MS,
			client_follower_probe(m->id, (uint32_t)mount->id),
			on_probed, &reply);
		m->timed_out = rv == -ETIMEDOUT || (!rv && !reply.member);
		if (m->timed_out)
			continue;
		if (!leader && !rv) {
			add_finding(f, BAD, mount, who,
				    "can use the storage, unlike the leader");
			f->fix = FIX_LEADER;
		} else if (leader && rv) {
			add_finding(f, WARN, mount, who, cli->err.msg);
		} else if (leader && leader->has_names && !reply.has_names) {
			add_finding(f, WARN, mount, who,
				    "the storage is empty on this master but "
				    "not on the leader; check that its file "
				    "system is mounted");
		} else if (leader && !leader->has_names && reply.has_names) {
			add_finding(f, WARN, mount, who,
				    "sees files in the storage, but it is "
				    "empty on the leader");
			f->fix = FIX_LEADER;
		}
	}
}

/* Reports only the first worker that fails, since the others usually fail for
 * the same reason. */
static void probe_mount(struct cli *cli, const struct probe_target *mount,
			struct probe_targets *followers,
			struct probe_targets *workers, struct finding *f)
{
	const uint32_t id = (uint32_t)mount->id;
	struct probe_reply leader = { 0 };
	struct probe_target *w;
	bool empty = false;
	char who[140];
	size_t i;
	int rv = cli_call_within(cli, PROBE_MS, client_probe(id), on_probed,
				 &leader);

	if (rv)
		add_finding(f, BAD, mount, "",
			    rv == -ETIMEDOUT ? "the storage does not respond"
					     : cli->err.msg);
	probe_followers(cli, mount, rv ? NULL : &leader, followers, f);
	for (i = 0; !rv && i < workers->n; i++) {
		w = &workers->at[i];
		if (w->timed_out)
			continue;
		snprintf(who, sizeof(who),
			 "worker %u on %.100s: ", (unsigned)w->id, w->name);
		rv = cli_call_within(cli, PROBE_MS,
				     client_worker_probe((uint32_t)w->id, id),
				     on_worker_probed, &empty);
		w->timed_out = rv == -ETIMEDOUT;
		if (!rv && empty && leader.has_names)
			rv = err_set(&cli->err, -ENOENT,
				     "the storage is empty on this worker but "
				     "not on the leader; check that its file "
				     "system is mounted");
		/* Errors are only warnings, because the cluster may still work:
		 * the worker may be unreachable only from this host, or its
		 * credentials may allow reading but not listing. */
		if (rv)
			add_finding(f, WARN, mount, who, cli->err.msg);
	}
}

void doctor_storage(struct cli *cli, struct finding *f)
{
	struct probe_targets mounts = { 0 }, workers = { 0 }, followers = { 0 };
	size_t i;

	if (cli->login && !cli->login->key) {
		FOUND(f, GOOD, NULL, "not checked; that needs the cluster key");
		return;
	}
	if (cli_call(cli, client_report(), on_workers, &workers) ||
	    cli_call(cli, client_quorum(), on_quorum, &followers) ||
	    cli_call(cli, client_mounts(), on_mounts, &mounts))
		FOUND(f, WARN, "start the cluster first", "not known");
	else if (mounts.n == 0)
		FOUND(f, WARN,
		      "mount a storage with `acached fs mount /PATH URI`",
		      "nothing is mounted");
	for (i = 0; i < mounts.n; i++)
		probe_mount(cli, &mounts.at[i], &followers, &workers, f);
	if (f->level == GOOD)
		FOUND(f, GOOD, NULL, "%zu mounted, all reachable", mounts.n);
	for (i = 0; i < followers.n; i++) {
		const size_t len = strlen(f->what);

		if (followers.at[i].timed_out)
			snprintf(f->what + len, sizeof(f->what) - len,
				 "; not tested from the master %s, which does "
				 "not answer or runs an older release",
				 followers.at[i].name);
	}
	targets_close(&followers);
	targets_close(&mounts);
	targets_close(&workers);
}
