/* Implements meeting.h. */

#include "cli/run/meeting/meeting.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/meeting/meeting_link.h"
#include "cli/run/meeting/meeting_room.h"
#include "cli/run/settings.h"
#include "cli/run/slots/remapped.h"
#include "cli/run/slots/state_slots.h"
#include "cli/run/space/headroom.h"
#include "launch/run_hints.h"
#include "runtime/memory/memory.h"
#include "runtime/system/io.h"

#define OFFER_FORMAT " %" PRIx64 " %" PRIu64 " %" PRIx64 " %d %d"
/* Releases with other rounds cannot parse it. */
#define RESULT_FORMAT "v3 %" PRIx64 " %u %" PRIx64 " %" PRIu64 " %d"
/* Stands for a node's offers, and then for the result, if the job must wait. */
#define CONTESTED "contested"
/* Tells a node that another machine has its name. */
#define NAMESAKE "namesake"

enum { BACKOFF_MAX_US = 100000, REWRITES_MAX = 16 };

struct meeting {
	struct meeting_options o;
	struct room *room;
	struct room_watch *watch;
	struct slots slots;
	struct meeting_plan plan;
	unsigned n_sets;
	unsigned rewrites; /* for lack of space */
	unsigned master_node;
	uint64_t cluster, run;
	uint64_t shared_run; /* the slot's last, if it wrote on several nodes */
	int resumes;         /* the cluster has unpersisted writes */
	/* Reserves the master's port, so that it has it again after a crash. */
	int port_fd;
	struct address bound;
	char *master;
	bool began;
};

static int meeting_enter(struct meeting *m, const struct launcher *job,
			 unsigned hub, struct err *err)
{
	const struct room_options o = {
		.job = *job,
		.member = "node",
		.hub = hub,
		.owner = m->o.owner,
		.cancelled = m->o.cancelled,
		.warn = m->o.warn,
	};

	if (m->room)
		room_close(m->room);
	return room_open(&m->room, &o, err);
}

static void meeting_broadcast(void *text, char **texts, unsigned n)
{
	for (unsigned i = 0; i < n; i++) {
		free(texts[i]);
		texts[i] = mem_str(text);
	}
}

static int meeting_malformed(struct err *err)
{
	return err_set(err, -EPROTO,
		       "the nodes run different releases of acached");
}

/* ---- the election ---- */

static bool meeting_parse_offer(const char **text, struct election_offer *o)
{
	int has_journal, unpersisted, len;

	if (sscanf(*text, OFFER_FORMAT "%n", &o->cluster, &o->run, &o->ended_ms,
		   &has_journal, &unpersisted, &len) != 5)
		return false;
	o->has_journal = has_journal;
	o->unpersisted = unpersisted;
	*text += len;
	return true;
}

/* All nodes must have the same storages, in the same order.  The master's node
 * decides which of them keep their writes, so with --scratch all must agree on
 * that too.  Older releases compute the same sum without --scratch. */
static uint64_t meeting_storages(const struct meeting *m)
{
	uint64_t sum = 0;

	for (unsigned i = 0; i < m->o.use->n; i++)
		sum = sum * 31 + m->o.use->storages[i].identity +
		      m->o.use->storages[i].path +
		      (m->o.has_scratch ? 1 + m->o.use->storages[i].writable
					: 0);
	return sum;
}

/* A run that resumes an interrupted one keeps its number, so that it can be
 * interrupted too.  Otherwise the number grows by a random step, so that copies
 * of a journal have different histories. */
static void meeting_decide(void *arg, char **texts, unsigned nodes)
{
	const size_t max = (size_t)nodes * SLOTS_OFFERED_MAX;
	struct election_offer *offers = mem_array(max, sizeof(*offers));
	struct election_offer fresh = { 0 };
	const struct election_offer *won;
	const struct meeting *m = arg;
	char result[LINK_TEXT_MAX];
	bool is_contested = false;
	uint32_t step;
	size_t n = 0;

	for (unsigned node = 0; node < nodes; node++) {
		const char *text = texts[node];

		is_contested |= strcmp(text, CONTESTED) == 0;
		while (n < max && meeting_parse_offer(&text, &offers[n]))
			offers[n++].node = node;
	}
	won = election_choose(offers, n, m->o.writable && m->o.recovers);
	if (!won) {
		secret_random(&fresh.cluster, sizeof(fresh.cluster));
		won = &fresh;
	}
	secret_random(&step, sizeof(step));
	snprintf(result, sizeof(result), RESULT_FORMAT, meeting_storages(m),
		 won->node, won->cluster,
		 won->unpersisted ? won->run : won->run + step + 1,
		 won->unpersisted);
	if (is_contested)
		snprintf(result, sizeof(result), CONTESTED);
	meeting_broadcast(result, texts, nodes);
	free(offers);
}

static void meeting_merge_settled(void *, char **texts, unsigned n)
{
	char text[SETTLED_TEXT_SIZE];
	struct settled all = { 0 };

	settled_merge(&all, (const char *const *)texts, n);
	settled_format(&all, text);
	meeting_broadcast(text, texts, n);
}

static int meeting_prepare_node(struct meeting *m, struct err *err)
{
	const int rv = slots_open(&m->slots, &m->o, err);

	if (rv || !m->o.prepare)
		return rv;
	return m->o.prepare(m->o.owner, m->slots.root, err);
}

/* No node locks a slot before this barrier, or two jobs could wait for each
 * other. */
static int meeting_open_slots(struct meeting *m, struct err *err)
{
	char text[SETTLED_TEXT_SIZE];
	struct room_round round = { .text = text,
				    .decide = meeting_merge_settled };
	struct err own;
	int rv;

	static_assert(SETTLED_TEXT_SIZE < LINK_TEXT_MAX, "a list must fit");
	if ((!m->slots.root && meeting_prepare_node(m, &own)) ||
	    slots_await(&m->slots, &own))
		round.failure = own.msg;
	settled_format(&m->slots.settled, text);
	rv = room_round(m->room, &round, err);
	m->slots.settled.n = 0;
	if (!rv)
		settled_merge(&m->slots.settled, &round.answer, 1);
	return rv;
}

/* Frees `text`, which may be NULL. */
static void meeting_warn(const struct meeting *m, char *text)
{
	if (text && m->o.warn)
		m->o.warn(m->o.owner, text);
	free(text);
}

static void meeting_warn_of_writes(void *m, char **reports, unsigned n)
{
	meeting_warn(m, kept_warning(reports, n, false));
}

/* A barrier.  Before the pass for the job, it deals with the other slots. */
static int meeting_clean_slots(struct meeting *m, const char *failure,
			       struct err *err)
{
	char report[LINK_TEXT_MAX] = "";
	struct room_round round = { .text = report,
				    .failure = failure,
				    .decide = meeting_warn_of_writes,
				    .arg = m };

	if (!failure && !m->resumes)
		slots_clean(&m->slots, report);
	return room_round(m->room, &round, err);
}

/* Offers this node's slots, and gets the result of the election. */
static int meeting_vote(struct meeting *m, const char **result, struct err *err)
{
	char text[LINK_TEXT_MAX] = "";
	struct room_round round = { .text = text,
				    .decide = meeting_decide,
				    .arg = m };
	int rv = meeting_open_slots(m, err);

	if (rv)
		return rv;
	if (!slots_offer_all(&m->slots))
		round.text = CONTESTED;
	for (unsigned i = 0; i < m->slots.n_offered; i++) {
		const struct election_offer *o = &m->slots.offered[i].offer;
		const size_t len = strlen(text);

		snprintf(text + len, sizeof(text) - len, OFFER_FORMAT,
			 o->cluster, o->run, o->ended_ms, o->has_journal,
			 o->unpersisted);
	}
	rv = room_round(m->room, &round, err);
	*result = round.answer;
	return rv;
}

/* Two jobs may each have locked the slot on one of their common nodes.  A
 * random pause lets one of them get all. */
static void meeting_back_off(struct meeting *m)
{
	uint32_t pause_us;

	slots_withdraw(&m->slots);
	secret_random(&pause_us, sizeof(pause_us));
	if (m->o.launcher->node == 0)
		usleep(pause_us % BACKOFF_MAX_US);
}

/* Takes the result of a write to this node's cache directory.  Other jobs may
 * have filled that since this one has made room.  The slot's own files are
 * idle until its roles start. */
static bool meeting_may_rewrite(struct meeting *m, int rv)
{
	if (!headroom_is_full(rv) || m->rewrites++ >= REWRITES_MAX)
		return false;
	/* The write needs less than a start, so it gets one more try. */
	if (!headroom_regain(m->slots.root, m->began ? NULL : m->slots.own.dir))
		m->rewrites = REWRITES_MAX;
	return true;
}

static int meeting_acquire_slot(struct meeting *m, struct err *err)
{
	int rv;

	do
		rv = slots_acquire(&m->slots, m->cluster, err);
	while (meeting_may_rewrite(m, rv));
	return rv;
}

/* Ends with this node's slot taken, on all nodes or on none. */
static int meeting_elect(struct meeting *m, struct err *err)
{
	const char *result;
	uint64_t storage;
	struct err own;
	int rv;

	while (!(rv = meeting_vote(m, &result, err)) &&
	       strcmp(result, CONTESTED) == 0)
		meeting_back_off(m);
	if (rv)
		return rv;
	if (sscanf(result, RESULT_FORMAT, &storage, &m->master_node,
		   &m->cluster, &m->run, &m->resumes) != 5 ||
	    m->master_node >= m->o.launcher->nodes)
		rv = meeting_malformed(&own);
	else if (storage != meeting_storages(m))
		rv = err_set(
			&own, -EINVAL,
			"its storage differs from that of node 0: give "
			"all nodes the same --ufs, endpoint and name of the "
			"mountpoint, or run each alone with --size 1; if a "
			"node has --scratch, all need the same --scratch and "
			"--read-only");
	else
		rv = meeting_acquire_slot(m, &own);
	return meeting_clean_slots(m, rv ? own.msg : NULL, err);
}

static void meeting_relay_master(void *arg, char **texts, unsigned n)
{
	const struct meeting *m = arg;
	char *text = mem_str(texts[m->master_node]);

	meeting_broadcast(text, texts, n);
	free(text);
}

/* Without a meeting directory, node 0 passes on the address of the new hub. */
static int meeting_move_to_master(struct meeting *m, struct err *err)
{
	char text[POINT_TEXT_SIZE] = "";
	struct room_round round = { .text = text,
				    .decide = meeting_relay_master,
				    .arg = m };
	struct launcher job = *m->o.launcher;
	int reserved = -1, rv;
	struct err own;

	if (!job.point.port)
		return meeting_enter(m, &job, m->master_node, err);
	if (job.node == m->master_node &&
	    (reserved = point_reserve(job.ports.worker, text, &own)) < 0)
		round.failure = own.msg;
	rv = room_round(m->room, &round, err);
	if (!rv && !point_move(&job.point, round.answer, NULL))
		rv = meeting_malformed(err);
	if (!rv)
		rv = meeting_enter(m, &job, m->master_node, err);
	if (reserved >= 0)
		close(reserved);
	return rv;
}

/* Answers with an empty text if the journal knows the node's last run. */
static void meeting_compare_runs(void *slots, char **texts, unsigned n)
{
	for (unsigned i = 0; i < n; i++)
		if (slots_knows_run(slots, strtoull(texts[i], NULL, 10)))
			texts[i][0] = '\0';
}

/* Drops caches that were filled under another copy of the journal. */
static int meeting_check_history(struct meeting *m, struct err *err)
{
	char last[24] = "";
	struct room_round round = { .text = last,
				    .decide = meeting_compare_runs,
				    .arg = &m->slots };
	struct err own;
	int rv;

	m->plan.is_master = m->o.launcher->node == m->master_node;
	do
		rv = m->plan.is_master ? slots_add_run(&m->slots, m->run, &own)
				       : 0;
	while (meeting_may_rewrite(m, rv));
	round.failure = rv ? own.msg : NULL;
	if (!m->plan.is_master && m->slots.own.offer.run)
		snprintf(last, sizeof(last), "%" PRIu64,
			 m->slots.own.offer.run);
	rv = room_round(m->room, &round, err);
	if (rv)
		return rv;
	if (*round.answer) {
		slots_discard(&m->slots);
		rv = meeting_acquire_slot(m, &own);
	}
	return meeting_sync(m, rv ? own.msg : NULL, err);
}

/* ---- the plan ---- */

static void meeting_set(struct meeting *m, char *setting)
{
	assert(m->n_sets + 1 < ARRAY_SIZE(m->plan.sets));
	m->plan.sets[m->n_sets++] = setting;
}

static void meeting_set_listen(struct meeting *m, const char *role, int port)
{
	struct address at = m->bound;
	char *text;

	at.port = port;
	text = address_format(&at);
	meeting_set(m, mem_printf("%s.listen=%s", role, text));
	free(text);
}

static void meeting_fill_plan(struct meeting *m)
{
	struct statvfs disk;

	m->plan.master = m->master;
	remapped_start_run(&m->slots.own, m->resumes);
	meeting_set(m, mem_printf("cluster.key-file=%s/cluster.key",
				  m->plan.state_dir));
	if (!m->plan.is_master)
		meeting_set(m, mem_printf("master.addresses=%s", m->master));
	if (m->port_fd >= 0 && m->plan.is_master)
		meeting_set_listen(m, "master", m->bound.port);
	if (m->port_fd >= 0)
		meeting_set_listen(m, "worker", 0);
	if (m->slots.kind == DISK_MEMORY && statvfs(m->slots.root, &disk) == 0)
		meeting_set(m, mem_printf("worker.capacity=%" PRIu64,
					  MIN(disk.f_blocks * disk.f_frsize / 2,
					      memory_limit("") / 8)));
}

/* The journal knows better than a worker whether anything is unpersisted. */
static int meeting_record_run(struct meeting *m, struct err *err)
{
	struct election_offer *own = &m->slots.own.offer;
	const struct run_hints hints = {
		.workers = m->o.launcher->nodes,
		.interrupted_ms = m->plan.interrupted_ms,
		/* A slot of 0.4.0 stays open to releases that would overwrite
		 * the shared files, and so damage those of other jobs.  Those
		 * of 0.5.0 to 0.7.0 are closed to them only below. */
		.shares_files = m->slots.kind != DISK_NETWORK &&
				(!m->resumes ||
				 m->slots.own.version >= SLOT_VERSION_0_8),
	};
	const int rv = run_hints_write(m->plan.state_dir, &hints);

	if (rv)
		return err_set(err, rv, "%s: %s; choose another --cache-dir",
			       m->plan.state_dir, err_text(rv));
	own->has_journal = m->plan.is_master;
	if (!m->resumes) {
		m->slots.own.use = *m->o.use;
		m->slots.own.version = SLOT_VERSION;
		m->slots.own.host = m->slots.host;
		own->run = m->run;
		m->slots.own.nodes = m->o.launcher->nodes;
		own->unpersisted = m->began && m->o.writable;
		own->ended_ms = 0;
	} else if (m->slots.own.version != SLOT_VERSION_0_4) {
		/* The master migrates the journal to a format that the releases
		 * of earlier slot versions cannot read. */
		m->slots.own.version = SLOT_VERSION;
	}
	return slots_save(&m->slots, err);
}

static int meeting_prepare_master(struct meeting *m, char text[LINK_TEXT_MAX],
				  struct err *err)
{
	char *file = mem_printf("%s/cluster.key", m->plan.state_dir);
	uint8_t key[SECRET_KEY_LEN];
	char key_text[LINK_KEY_TEXT];
	const int rv = secret_key_load(key, file, true, err);

	free(file);
	if (rv)
		return rv;
	link_key_format(key, key_text);
	free(m->master);
	m->master = mem_printf("unix:%s/master/sock", m->plan.state_dir);
	m->plan.interrupted_ms = m->resumes ? m->slots.own.offer.ended_ms : 0;
	snprintf(text, LINK_TEXT_MAX, "%s %d %" PRIu64 " %s", key_text,
		 m->bound.port, m->plan.interrupted_ms,
		 m->o.launcher->ports.master_ip);
	return meeting_record_run(m, err);
}

static int meeting_prepare_worker(struct meeting *m, const char *text,
				  struct err *err)
{
	struct address master = { .numeric = true };
	char key[LINK_KEY_TEXT];
	int rv;

	snprintf(master.host, sizeof(master.host), "%s", room_hub_ip(m->room));
	if (sscanf(text, "%64s %d %" SCNu64 " %255s", key, &master.port,
		   &m->plan.interrupted_ms, master.host) < 3)
		return meeting_malformed(err);
	free(m->master);
	m->master = address_format(&master);
	rv = io_replace_file(m->plan.state_dir, "cluster.key", key,
			     strlen(key));
	if (rv)
		return err_set(err, rv, "%s/cluster.key: %s", m->plan.state_dir,
			       err_text(rv));
	return meeting_record_run(m, err);
}

/* Takes two results of launcher_host_identity(), as other nodes sent them. */
static bool meeting_are_namesakes(const char *a, const char *b)
{
	const char *boot = strrchr(a, ' ');

	return boot && strncmp(a, b, (size_t)(boot - a) + 1) == 0 &&
	       strcmp(a, b) != 0;
}

static void meeting_find_namesakes(void *, char **hosts, unsigned n)
{
	bool *has = mem_array(n, sizeof(*has));

	for (unsigned i = 0; i < n; i++)
		for (unsigned k = 0; k < n && !has[i]; k++)
			has[i] = meeting_are_namesakes(hosts[i], hosts[k]);
	for (unsigned i = 0; i < n; i++) {
		free(hosts[i]);
		hosts[i] = mem_str(has[i] ? NAMESAKE : "");
	}
	free(has);
}

/* A barrier.  The cluster knows a host only by its name.  It would keep a
 * single replica on all namesakes, and try their local sockets. */
static int meeting_name_host(struct meeting *m, const char *failure,
			     struct err *err)
{
	char *host = launcher_host_identity(), *name = m->plan.host_name;
	struct room_round round = { .text = host,
				    .failure = failure,
				    .decide = meeting_find_namesakes };
	const int rv = room_round(m->room, &round, err);

	if (!rv && strcmp(round.answer, NAMESAKE) == 0)
		snprintf(name, sizeof(m->plan.host_name), "%.*s_%08" PRIx32,
			 (int)strcspn(host, " "), host,
			 (uint32_t)settings_hash(host));
	for (; *name; name++) /* The kernel allows more than host.name does. */
		if (!isalnum((unsigned char)*name) && !strchr(".-", *name))
			*name = '_';
	free(host);
	return rv;
}

/* Passes the master's key and port to the other nodes. */
static int meeting_introduce_master(struct meeting *m, struct err *err)
{
	char text[LINK_TEXT_MAX] = "";
	struct room_round round = { .decide = meeting_broadcast, .arg = text };
	struct err own;
	int rv = 0;

	m->plan.cluster = m->cluster;
	m->plan.state_dir = m->slots.own.dir;
	m->plan.previous = m->slots.own.use;
	for (unsigned i = 0; i < m->plan.previous.n; i++)
		if (m->plan.previous.storages[i].writable &&
		    m->slots.own.nodes > 1)
			m->shared_run = m->slots.own.offer.run;
	if (m->o.launcher->nodes > 1)
		rv = m->port_fd = link_bind(
			m->plan.is_master ? m->o.launcher->ports.master : 0,
			&m->bound, &own);
	if (rv >= 0 && m->plan.is_master)
		do
			rv = meeting_prepare_master(m, text, &own);
		while (meeting_may_rewrite(m, rv));
	round.failure = rv < 0 ? own.msg : NULL;
	rv = room_round(m->room, &round, err);
	if (rv)
		return rv;
	if (!m->plan.is_master)
		do
			rv = meeting_prepare_worker(m, round.answer, &own);
		while (meeting_may_rewrite(m, rv));
	return meeting_name_host(m, rv ? own.msg : NULL, err);
}

int meeting_open(struct meeting **out, const struct meeting_options *o,
		 struct err *err)
{
	struct meeting *m = mem_alloc(sizeof(*m));
	int rv;

	m->o = *o;
	m->port_fd = -1;
	rv = meeting_enter(m, o->launcher, 0, err);
	if (!rv)
		rv = meeting_elect(m, err);
	/* The job can then outlive any node but the master's. */
	if (!rv && m->master_node)
		rv = meeting_move_to_master(m, err);
	if (!rv)
		rv = meeting_check_history(m, err);
	if (!rv)
		rv = meeting_introduce_master(m, err);
	if (rv)
		meeting_close(m, MEETING_UNCHANGED);
	else
		meeting_fill_plan(m);
	*out = rv ? NULL : m;
	return rv;
}

void meeting_refuse(const struct meeting_options *o, const char *failure)
{
	struct meeting *m = mem_alloc(sizeof(*m));
	struct err err;

	m->o = *o;
	m->o.warn = NULL;
	if (!meeting_enter(m, o->launcher, 0, &err) &&
	    !meeting_sync(m, failure, &err))
		assert(!"a round with a failure fails");
	room_close(m->room);
	free(m);
}

const struct meeting_plan *meeting_plan(const struct meeting *m)
{
	return &m->plan;
}

/* ---- other disks ---- */

static void meeting_warn_of_default(void *m, char **reports, unsigned n)
{
	meeting_warn(m, kept_warning(reports, n, true));
}

int meeting_sync_leftovers(struct meeting *m, const char *failure,
			   struct err *err)
{
	char report[LINK_TEXT_MAX];
	struct room_round round = { .text = report,
				    .failure = failure,
				    .decide = meeting_warn_of_default,
				    .arg = m };

	slots_report_default(&m->slots, report);
	return room_round(m->room, &round, err);
}

static void meeting_advise_larger(void *arg, char **reports, unsigned n)
{
	const struct meeting *m = arg;
	const char *first = NULL;
	unsigned nodes = 0;
	char *text;

	for (unsigned i = 0; i < n; i++)
		if (*reports[i] && nodes++ == 0)
			first = reports[i];
	if (!first || !m->o.advise)
		return;
	text = mem_printf("%s. Of the job's nodes, %u have such a disk", first,
			  nodes);
	m->o.advise(m->o.owner, nodes > 1 ? text : first);
	free(text);
}

int meeting_sync_disks(struct meeting *m, const char *failure, struct err *err)
{
	char report[LINK_TEXT_MAX];
	struct room_round round = { .text = report,
				    .failure = failure,
				    .decide = meeting_advise_larger,
				    .arg = m };

	slots_report_larger_disk(&m->slots, report);
	return room_round(m->room, &round, err);
}

/* ---- barriers and the end ---- */

int meeting_sync(struct meeting *m, const char *failure, struct err *err)
{
	struct room_round round = { .failure = failure };

	return room_round(m->room, &round, err);
}

int meeting_drain(struct meeting *m, const char *failure, struct err *err)
{
	struct room_round round = { .failure = failure, .patient = true };

	return room_round(m->room, &round, err);
}

int meeting_verdict(struct meeting *m, const char *failure, struct err *err)
{
	struct room_round round = { .failure = failure,
				    .patient = true,
				    .hub_only = true };

	return room_round(m->room, &round, err);
}

int meeting_share(struct meeting *m, const char *failure, int *value,
		  struct err *err)
{
	char text[16];
	struct room_round round = { .failure = failure,
				    .patient = true,
				    .decide = meeting_broadcast,
				    .arg = text };
	int rv;

	snprintf(text, sizeof(text), "%d", *value);
	rv = room_round(m->room, &round, err);
	if (!rv)
		*value = (int)strtol(round.answer, NULL, 10);
	return rv;
}

int meeting_gather(struct meeting *m, const char *text,
		   void (*fn)(void *arg, char **texts, unsigned n), void *arg,
		   struct err *err)
{
	struct room_round round = {
		.text = m->plan.is_master ? NULL : text,
		.patient = true,
		.decide = fn,
		.arg = arg,
	};

	return room_round(m->room, &round, err);
}

/* A writer's replicas go to other nodes, so all must be marked before. */
int meeting_begin_writes(struct meeting *m, struct err *err)
{
	char needs[96] = "";
	struct err own;
	int rv;

	assert(!m->resumes);
	m->began = true;
	if (m->shared_run) /* The reset has found nothing to persist. */
		slots_settle(&m->slots, m->shared_run);
	if (!m->plan.is_master)
		snprintf(needs, sizeof(needs), "the journal on %s",
			 room_hub_host(m->room));
	meeting_note_needs(m, needs);
	do
		rv = meeting_record_run(m, &own);
	while (meeting_may_rewrite(m, rv));
	/* No sooner: until the reset, the slot may have unpersisted drafts of
	 * an older release, and until it is recorded, that release may use it.
	 */
	if (!rv && m->o.has_scratch)
		slot_write_text(&m->slots.own, SLOT_SCRATCH, "yes");
	rv = meeting_sync(m, rv ? own.msg : NULL, err);
	if (rv || m->o.launcher->nodes == 1)
		return rv;
	if (m->o.only_reads)
		room_set_standing(m->room, ROOM_READER);
	rv = room_begin_watch(m->room, &m->watch, m->plan.state_dir, &own);
	return meeting_drain(m, rv ? own.msg : NULL, err);
}

void meeting_note_clean_end(struct meeting *m)
{
	if (!m->plan.is_master && !m->o.only_reads)
		room_set_standing(m->room, ROOM_FINISHED);
}

bool meeting_has_lost_node(const struct meeting *m)
{
	return room_watch_knows_loss(m->watch);
}

bool meeting_has_lost_master(const struct meeting *m)
{
	return !m->plan.is_master && room_watch_has_lost_peer(m->watch);
}

void meeting_note_needs(struct meeting *m, const char *text)
{
	slots_note_needs(&m->slots, text);
}

void meeting_note_others(struct meeting *m, const char *uris)
{
	slot_write_text(&m->slots.own, SLOT_EXAMINED, uris);
}

void meeting_close(struct meeting *m, enum meeting_end end)
{
	struct slot *own;

	if (!m)
		return;
	own = &m->slots.own;
	if (own->dir)
		slot_free_scratch(own);
	if (end == MEETING_SETTLED && m->o.writable) {
		slots_free_replicas(&m->slots);
		if (own->nodes != 1)
			slots_settle(&m->slots, m->run);
	}
	if (end == MEETING_UNPERSISTED)
		own->use = m->plan.previous;
	if (end == MEETING_OTHERS_REMAIN)
		slot_use_subtract(&own->use, m->o.use);
	else if (end != MEETING_UNCHANGED)
		own->offer.unpersisted = end == MEETING_UNPERSISTED;
	if (end == MEETING_USELESS)
		slots_discard(&m->slots);
	slots_unlock(&m->slots, m->began || end != MEETING_UNCHANGED);
	room_watch_stop(m->watch);
	room_close(m->room);
	if (m->port_fd >= 0)
		close(m->port_fd);
	while (m->n_sets)
		free(m->plan.sets[--m->n_sets]);
	free(m->master);
	free(m);
}
