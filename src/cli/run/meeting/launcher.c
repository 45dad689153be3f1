/* Implements launcher.h. */

#include "cli/run/meeting/launcher.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "cli/run/meeting/meeting_room.h"
#include "cli/run/meeting/slurm.h"
#include "runtime/network/this_host.h"
#include "runtime/secrets/secret.h"

#define TASKS_MAX 65536

static const char *launcher_variable(const char *name)
{
	const char *value = getenv(name);

	return value ? value : "";
}

static bool launcher_number(const char *text, unsigned max, unsigned *out)
{
	char *end;
	const unsigned long long n = strtoull(text, &end, 10);

	*out = (unsigned)n;
	return isdigit((unsigned char)*text) && !*end && n <= max;
}

static void launcher_set_job(struct launcher *l, const char *name)
{
	snprintf(l->job, sizeof(l->job), "%.24s-%016" PRIx64, name,
		 (uint64_t)XXH3_64bits(name, strlen(name)));
	for (char *c = l->job; *c; c++)
		if (!isalnum((unsigned char)*c))
			*c = '-';
}

static void launcher_invent_job(struct launcher *l)
{
	uint64_t id;

	secret_random(&id, sizeof(id));
	snprintf(l->job, sizeof(l->job), "run-%016" PRIx64, id);
}

/* ---- Slurm ---- */

void launcher_host(const char *hosts, unsigned node, char *out, size_t size)
{
	unsigned long left = node;

	out[0] = '\0';
	while (hosts && *hosts) {
		const int prefix = (int)strcspn(hosts, ",[");
		const char *at = hosts + prefix;

		if (*at != '[' && left-- == 0) {
			snprintf(out, size, "%.*s", prefix, hosts);
			return;
		}
		while (hosts[prefix] == '[' && *at && *at != ']') {
			char *end;
			const unsigned long low = strtoul(++at, &end, 10);
			const int width = (int)(end - at);
			const unsigned long high =
				*end == '-' ? strtoul(end + 1, &end, 10) : low;

			if (low + left <= high) {
				snprintf(out, size, "%.*s%0*lu", prefix, hosts,
					 width, low + left);
				return;
			}
			left -= high - low + 1;
			at = end;
		}
		at += *at == ']';
		hosts = *at == ',' ? at + 1 : NULL;
	}
}

/* Returns the count of a node in a list such as "2(x3),1", or 0. */
static unsigned launcher_tasks_of(const char *list, unsigned long node)
{
	while (list) {
		char *end;
		const unsigned long tasks = strtoul(list, &end, 10);
		const unsigned long nodes =
			strncmp(end, "(x", 2) ? 1 : strtoul(end + 2, &end, 10);

		if (node < nodes)
			return tasks <= TASKS_MAX ? (unsigned)tasks : 0;
		node -= nodes;
		list = strchr(end, ',');
		list = list ? list + 1 : NULL;
	}
	return 0;
}

static int launcher_from_slurm(struct launcher *l, struct err *err)
{
	char name[256];

	if (!launcher_number(launcher_variable("SLURM_STEP_NUM_NODES"),
			     TASKS_MAX, &l->nodes) ||
	    !launcher_number(launcher_variable("SLURM_NODEID"), TASKS_MAX,
			     &l->node))
		l->nodes = 0;
	l->local_tasks = launcher_tasks_of(
		launcher_variable("SLURM_STEP_TASKS_PER_NODE"), l->node);
	if (l->node >= l->nodes || !l->local_tasks)
		return err_set(err, -EINVAL,
			       "SLURM_NODEID, SLURM_STEP_NUM_NODES and "
			       "SLURM_STEP_TASKS_PER_NODE do not describe a "
			       "step: give --rank, --size and --job");
	l->is_step = true;
	if (l->nodes == 1 && l->local_tasks == 1)
		return 0;
	l->hosts = getenv("SLURM_STEP_NODELIST");
	snprintf(name, sizeof(name), "%s.%s.%s.%s",
		 launcher_variable("SLURM_JOB_ID"),
		 launcher_variable("SLURM_STEP_ID"),
		 launcher_variable("SLURM_RESTART_COUNT"),
		 launcher_variable("SLURM_CLUSTER_NAME"));
	launcher_set_job(l, name);
	return 0;
}

/* ---- other launchers ---- */

/* Numbers the hosts in the order of their lowest ranks.  The job gets a new
 * name, since the next one may have the same --job. */
static void launcher_assign_nodes(void *arg, char **hosts, unsigned n)
{
	struct {
		unsigned first_rank, tasks;
	} *nodes = mem_array(n, sizeof(*nodes));
	unsigned *node_of = mem_array(n, sizeof(*node_of));
	const struct launcher *l = arg;
	unsigned n_nodes = 0, k;

	for (unsigned i = 0; i < n; i++) {
		for (k = 0; k < n_nodes; k++)
			if (strcmp(hosts[nodes[k].first_rank], hosts[i]) == 0)
				break;
		if (k == n_nodes)
			nodes[n_nodes++].first_rank = i;
		nodes[k].tasks++;
		node_of[i] = k;
	}
	for (unsigned i = 0; i < n; i++) {
		free(hosts[i]);
		hosts[i] = mem_printf("%u %u %u %s", node_of[i], n_nodes,
				      nodes[node_of[i]].tasks, l->job);
	}
	free(node_of);
	free(nodes);
}

/* Hosts that were made from one image may have the same name. */
static char *launcher_host_identity(void)
{
	FILE *f = fopen("/proc/sys/kernel/random/boot_id", "re");
	char host[THIS_HOST_SIZE], boot[40] = "";

	if (f && !fgets(boot, sizeof(boot), f))
		boot[0] = '\0';
	if (f)
		fclose(f);
	this_host_name(NULL, host);
	return mem_printf("%s %s", host, boot);
}

static int launcher_from_options(struct launcher *l,
				 const struct launcher_options *o,
				 struct err *err)
{
	struct room_options ranks = {
		.job = *l, .member = "rank", .owner = o->owner, .warn = o->warn
	};
	struct room_round round = { .failure = o->failure,
				    .decide = launcher_assign_nodes,
				    .arg = l };
	struct room *room;
	char *host;
	int rv;

	if (!o->size ||
	    !launcher_number(o->size, TASKS_MAX, &ranks.job.nodes) ||
	    !ranks.job.nodes)
		return err_set(err, -EINVAL,
			       "--size must be the number of tasks, from 1 to "
			       "%d",
			       TASKS_MAX);
	if (o->rank ? !launcher_number(o->rank, ranks.job.nodes - 1,
				       &ranks.job.node)
		    : ranks.job.nodes > 1)
		return err_set(err, -EINVAL,
			       "--rank must be a number from 0 to %u",
			       ranks.job.nodes - 1);
	if (ranks.job.nodes == 1)
		return 0;
	if (!o->job || !*o->job)
		return err_set(err, -EINVAL,
			       "--size needs --job, a name that all tasks of "
			       "this job and no others have");
	launcher_set_job(&ranks.job, o->job);
	round.text = host = launcher_host_identity();
	rv = room_open(&room, &ranks, err);
	if (!rv)
		rv = room_round(room, &round, err);
	if (!rv && sscanf(round.answer, "%u %u %u %95s", &l->node, &l->nodes,
			  &l->local_tasks, l->job) != 4)
		rv = err_set(err, -EPROTO, "rank 0 runs another release");
	room_close(room);
	free(host);
	return rv;
}

int launcher_detect(struct launcher *out, const struct launcher_options *o,
		    struct err *err)
{
	*out = (struct launcher){
		.nodes = 1,
		.local_tasks = 1,
		.meeting_dir = o->meeting_dir,
		.timeout_ms = o->timeout_ms,
	};
	launcher_invent_job(out);
	if (o->rank || o->size || o->job)
		return launcher_from_options(out, o, err);
	return slurm_in_step() ? launcher_from_slurm(out, err) : 0;
}
