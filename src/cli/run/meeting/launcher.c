/* Implements launcher.h. */

#include "cli/run/meeting/launcher.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "cli/run/meeting/launcher_facts.h"
#include "cli/run/meeting/meeting_room.h"
#include "cli/run/meeting/slurm.h"
#include "runtime/config/textfile.h"
#include "runtime/network/this_host.h"
#include "runtime/secrets/secret.h"
#include "runtime/system/io.h"
#include "runtime/system/proc.h"

#define TASKS_MAX 65536
#define SSH_MODE_WARNING                                                       \
	"DeepSpeed's ssh mode starts the ranks outside `acached run`, where "  \
	"they may use the bare directory; start `acached run --meet auto` on " \
	"each node, and give DeepSpeed --no_ssh and --node_rank, or "          \
	"Accelerate --deepspeed_multinode_launcher standard"

const char *launcher_variable(const char *name)
{
	const char *value = getenv(name);

	return value ? value : "";
}

struct launcher_buffer {
	char *at;
	size_t left;
};

static int launcher_append_line(void *arg, char *line)
{
	struct launcher_buffer *b = arg;
	const size_t len =
		(size_t)snprintf(b->at, b->left, "%s\n", textfile_trim(line));

	if (len >= b->left)
		return 1;
	b->at += len;
	b->left -= len;
	return 0;
}

void launcher_read(const char *path, char *text, size_t size)
{
	struct launcher_buffer buffer = { text, size };
	struct stat st;
	struct err err;

	*text = '\0';
	/* The job needs its standard input, and the contents of its pipes. */
	if (strcmp(path, "-") == 0 || stat(path, &st) || !S_ISREG(st.st_mode))
		return;
	/* A script may end with binary data, so the lines before an error
	 * count. */
	(void)!textfile_each_line(path, launcher_append_line, &buffer, &err);
}

void launcher_read_proc(const char *path, char *text, size_t size)
{
	const int fd = open(path, O_RDONLY | O_CLOEXEC);

	memset(text, 0, size);
	if (fd < 0)
		return;
	io_read_at(fd, text, size - 1, 0);
	close(fd);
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
	l->tasks = 0;
	for (unsigned i = 0; i < l->nodes; i++)
		l->tasks += launcher_tasks_of(
			launcher_variable("SLURM_STEP_TASKS_PER_NODE"), i);
	if (l->nodes == 1 && l->local_tasks == 1)
		return 0;
	l->hosts = getenv("SLURM_STEP_NODELIST");
	slurm_step_name(name, sizeof(name));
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
	const char *common = arg;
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
				      nodes[node_of[i]].tasks, common);
	}
	free(node_of);
	free(nodes);
}

char *launcher_host_identity(void)
{
	char host[THIS_HOST_SIZE], boot[PROC_BOOT_ID_SIZE];

	proc_boot_id(boot);
	this_host_name(NULL, host);
	/* Ranks compare this text, and earlier releases send the newline. */
	return mem_printf("%s %s%s", host, boot, *boot ? "\n" : "");
}

/* The nodes then meet on another port, so that other jobs can have that of
 * --meet.  Rank 0 keeps it reserved for its keeper until it exits. */
static int launcher_meet(struct launcher *l, const struct room_options *ranks,
			 const char *failure, struct err *err)
{
	char point[POINT_TEXT_SIZE] = "", common[LINK_TEXT_MAX];
	char *host = launcher_host_identity();
	struct room_round round = { .text = host,
				    .failure = failure,
				    .decide = launcher_assign_nodes,
				    .arg = common };
	struct room *room;
	struct err own;
	int len, rv = room_open(&room, ranks, err);

	if (!rv && l->point.port && room_is_hub(room) &&
	    point_reserve(l->ports.worker, point, &own) < 0)
		round.failure = own.msg;
	snprintf(common, sizeof(common), "%s %s", l->job, point);
	if (!rv)
		rv = room_round(room, &round, err);
	if (!rv && (sscanf(round.answer, "%u %u %u %95s%n", &l->node, &l->nodes,
			   &l->local_tasks, l->job, &len) != 4 ||
		    (l->point.port && !point_move(&l->point, round.answer + len,
						  room_hub_ip(room)))))
		rv = err_set(err, -EPROTO, "rank 0 runs another release");
	room_close(room);
	free(host);
	return rv;
}

static int launcher_from_options(struct launcher *l,
				 const struct launcher_options *o,
				 const char *first_host, struct err *err)
{
	struct room_options ranks = {
		.job = *l,
		.member = "rank",
		.is_first = true,
		.allows_restarts = o->meet || o->is_auto,
		.is_unnumbered = !o->rank,
		.owner = o->owner,
		.warn = o->warn,
	};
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
		    : ranks.job.nodes > 1 && !o->meet)
		return err_set(err, -EINVAL,
			       "--rank must be a number from 0 to %u",
			       ranks.job.nodes - 1);
	l->tasks = ranks.job.nodes;
	if (ranks.job.nodes == 1)
		return 0;
	if (!o->job || !*o->job)
		return err_set(err, -EINVAL,
			       "--size needs --job, a name that all tasks of "
			       "this job and no others have");
	launcher_set_job(&ranks.job, o->job);
	rv = o->meet ? point_load(&l->point, o, first_host, err) : 0;
	ranks.job.point = l->point;
	return rv ? rv : launcher_meet(l, &ranks, o->failure, err);
}

/* Fills in the rank and the size, unless the user has given them. */
static int launcher_take_place(struct launcher_options *o,
			       const struct launcher_facts *f, struct err *err)
{
	unsigned size, rank;

	if (!o->size && !*f->size)
		return err_set(err, -EINVAL,
			       "no launcher gives the number of tasks; give "
			       "--size%s",
			       *f->rank ? "" : " and --rank");
	if (!o->size && strchr(f->size, ':'))
		return err_set(err, -EINVAL,
			       "%s has an elastic job of %s nodes, but the "
			       "nodes of `acached run` cannot change; give a "
			       "fixed --nnodes, or use a standing cluster",
			       f->name, f->size);
	if (!o->size && (!launcher_number(f->size, TASKS_MAX, &size) || !size))
		return err_set(
			err, -EINVAL,
			"%s gives \"%s\" as the number of tasks; give --size",
			f->name, f->size);
	if (!o->size)
		o->size = f->size;
	if (o->rank || !launcher_number(o->size, TASKS_MAX, &size) || size < 2)
		return 0;
	if (o->meet && (!*f->rank || f->ignores_rank))
		return 0;
	if (!*f->rank)
		return err_set(err, -EINVAL,
			       "no launcher gives the rank of this task; give "
			       "--rank or --meet");
	if (!launcher_number(f->rank, size - 1, &rank))
		return err_set(err, -EINVAL,
			       "%s gives the rank \"%s\" in a job of %u tasks; "
			       "give --rank and --size",
			       f->name ? f->name : "JOB_COMPLETION_INDEX",
			       f->rank, size);
	o->rank = f->rank;
	return 0;
}

static int launcher_from_facts(struct launcher *l,
			       const struct launcher_options *given,
			       struct err *err)
{
	struct launcher_options o = *given;
	struct launcher_facts f;
	char job[sizeof(f.job) + sizeof(f.host)];
	int rv;

	facts_find(&f, o.command);
	/* A stray NODE_RANK is no launcher. */
	if ((!f.name || (!*f.size && !f.is_slurm)) && !o.meet && !o.rank &&
	    !o.size)
		return 0;
	if (f.yields_to_options && o.meet && o.size)
		*f.rank = *f.job = '\0';
	if (!o.size)
		l->size_advice = f.size_advice;
	if (f.is_slurm && !o.rank && !o.size && !o.job) {
		rv = launcher_from_slurm(l, err);
		return rv || !o.meet || l->nodes == 1
			       ? rv
			       : point_load(&l->point, &o, f.host, err);
	}
	rv = launcher_take_place(&o, &f, err);
	if (rv)
		return rv;
	/* A meeting directory serves the jobs of all hosts. */
	snprintf(job, sizeof(job), "%s %s", f.job,
		 o.meet || f.job_is_global ? "" : f.host);
	if (!o.job && (o.meet || f.job_is_global || (*f.job && *f.host)))
		o.job = job;
	if (!o.job && strcmp(o.size, "1") != 0)
		return err_set(err, -EINVAL,
			       "no launcher gives the name of this job; give "
			       "--job or --meet");
	return launcher_from_options(l, &o, f.host, err);
}

static int launcher_check_options(const struct launcher_options *o,
				  struct err *err)
{
	if (o->meeting_dir && strstr(o->meeting_dir, "://"))
		return err_set(err, -EINVAL,
			       "--meeting-dir takes a directory, not a URL; if "
			       "the nodes share none, give --meet HOST");
	if (o->meeting_dir && o->meet)
		return err_set(err, -EINVAL,
			       "give either --meet or --meeting-dir");
	if (o->secret_file && !o->meet)
		return err_set(err, -EINVAL, "--meet-secret-file needs --meet");
	return 0;
}

int launcher_detect(struct launcher *out, const struct launcher_options *o,
		    struct err *err)
{
	*out = (struct launcher){
		.nodes = 1,
		.tasks = 1,
		.local_tasks = 1,
		.meeting_dir = o->meeting_dir,
		.timeout_ms = o->timeout_ms,
		.ports = o->ports,
	};
	launcher_invent_job(out);
	if (launcher_check_options(o, err))
		return -EINVAL;
	if (o->warn && !(o->size && strcmp(o->size, "1") == 0) &&
	    facts_show_ssh_mode(o->command))
		o->warn(o->owner, SSH_MODE_WARNING);
	if (o->is_auto || o->meet) {
		const int rv = launcher_from_facts(out, o, err);

		/* Many jobs write their environment to a log. */
		unsetenv(POINT_SECRET_VARIABLE);
		return rv;
	}
	if (o->rank || o->size || o->job)
		return launcher_from_options(out, o, "", err);
	return slurm_in_step() ? launcher_from_slurm(out, err) : 0;
}

/* ---- ranks outside the cluster ---- */

static void launcher_advise(const struct launcher *l,
			    const struct launcher_facts *f, char *out,
			    size_t size)
{
	const char *flags = !*f->size || f->size_advice
				    ? "--meet FIRST_HOST --size NODES"
			    : *f->host ? "--meet auto"
				       : "--meet FIRST_HOST";

	if (f->starts_remotely)
		snprintf(out, size,
			 "Put %s first, as in `%s acached run`, with --meet "
			 "FIRST_HOST if the tasks do not find each other",
			 f->name, f->name);
	else if (l->tasks > 1)
		snprintf(out, size,
			 "To form one cluster, start `acached run` on each "
			 "node with --meet FIRST_HOST --size TASKS");
	else
		snprintf(out, size,
			 "To form one cluster, give %s; with a shared home "
			 "directory, --launcher auto also works",
			 flags);
}

int launcher_check_ranks(const struct launcher *l,
			 const struct launcher_options *o, struct err *err)
{
	struct launcher_facts f;
	enum ranks_outside outside;
	char advice[160];

	if (o->size)
		return 0;
	outside = facts_find_outside(&f, o->command, l->tasks);
	if (outside == OUTSIDE_NONE)
		return 0;
	if (facts_show_ssh_mode(o->command))
		snprintf(advice, sizeof(advice), "Do not use the ssh mode");
	else
		launcher_advise(l, &f, advice, sizeof(advice));
	err_set(err, -EINVAL,
		"%s %s further ranks outside this cluster, so a checkpoint "
		"that several ranks write could be stored incomplete. %s. If "
		"the tasks are independent, or only one writes, give --size 1",
		f.name, outside == OUTSIDE_SHOWN ? "shows" : "suggests",
		advice);
	if (outside == OUTSIDE_SHOWN)
		return -EINVAL;
	o->warn(o->owner, err->msg);
	return 0;
}
