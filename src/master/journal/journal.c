#include "master/journal/journal_state.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/format.h"
#include "runtime/memory/job_memory.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define CHECKPOINT_BYTES (UINT64_C(32) << 20)
#define SPACE_POLL_MS    500
#define INSTALL_MS       10000 /* then raft asks again: it may have been lost */

void journal_finish(struct journal_req *req, int code)
{
	const struct namespace_result res = { .code = code };

	req->done(req, &res);
}

void journal_finish_all(struct list *reqs, int code)
{
	struct list *link;

	while ((link = list_pop_front(reqs)))
		journal_finish(list_entry(link, struct journal_req, link),
			       code);
}

/* Applying. */

static void note_time(struct journal *j, const struct journal_record *r)
{
	struct namespace_totals totals;

	if (!j->o.times || r->type == JOURNAL_compare)
		return;
	namespace_totals(j->ns, &totals);
	command_times_add(j->o.times, totals.applied, r->stamp.time_ms);
}

static void note_format(struct journal *j, const struct journal_record *r,
			uint32_t before)
{
	const struct format_step *next = format_next_step(before);
	struct namespace_totals totals;

	if (!next || !namespace_has_format(j->ns, next->format))
		return;
	namespace_totals(j->ns, &totals);
	if (j->o.finalized && totals.applied > 1 && j->n.index > j->replay_end)
		j->o.finalized(j->o.owner, r);
}

static void apply_record(struct journal *j, const struct journal_record *r,
			 struct list *reqs)
{
	const uint32_t format = namespace_format(j->ns);
	struct namespace_result res = { 0 };
	struct list *link;
	struct journal_req *req;

	if (j->o.applying)
		j->o.applying(j->o.owner, j->ns, r);
	namespace_apply(j->ns, r, &res);
	saved_times_offer(&j->saved_times, j->ns, &j->times);
	j->n.records++;
	metric_add(METRIC_journal_records, 1);
	note_time(j, r);
	note_format(j, r, format);
	if (j->o.applied)
		j->o.applied(j->o.owner, r, &res);
	link = reqs ? list_pop_front(reqs) : NULL;
	if (!link)
		return;
	req = list_entry(link, struct journal_req, link);
	req->done(req, &res);
}

static bool known_cluster(struct journal *j, const uint8_t uuid[16])
{
	struct namespace_totals t;

	namespace_totals(j->ns, &t);
	if (memcmp(t.uuid, uuid, 16) == 0 || t.applied == 0)
		return true;
	err_set(&j->err, ERR_BAD_MESSAGE,
		"journal: an entry belongs to another cluster");
	return false;
}

static bool in_its_place(struct journal *j, uint64_t index)
{
	if (index == j->n.index)
		return true;
	err_set(&j->err, ERR_BAD_MESSAGE,
		"journal: found entry %" PRIu64 " but expected %" PRIu64
		": entries are missing",
		index, j->n.index);
	return false;
}

/* Applies all or stops at the first record that makes no sense. */
static int apply_entry(struct journal *j, const void *buf, size_t len,
		       struct list *reqs)
{
	struct journal_record record;
	struct entry_reader r;
	int rv = entry_open(&r, buf, len, &j->err);

	if (rv)
		return rv;
	if (!known_cluster(j, r.uuid) || !in_its_place(j, r.index))
		return ERR_BAD_MESSAGE;
	while ((rv = entry_next(&r, &record, &j->zone, &j->err)) > 0) {
		apply_record(j, &record, reqs);
		msgpack_zone_clear(&j->zone);
	}
	return rv;
}

static int fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *buf,
		     void **result)
{
	struct journal *j = fsm->data;
	raft_index index = raft_last_applied(&j->raft) + 1;
	struct batch *mine = NULL;
	const void *image;

	*result = NULL;
	if (j->broken)
		return 0;
	if (j->flying && j->apply.index == index) {
		mine = j->flying;
		j->flying = NULL;
		group_commit_done(&j->group_commit, mine->entry.n,
				  journal_waiting(j), loop_now_ms(j->o.loop));
	}
	j->n.index = index;
	j->n.entries++;
	metric_add(METRIC_journal_entries, 1);
	j->n.bytes += buf->len;
	metric_set(METRIC_journal_index, index);
	metric_set(METRIC_journal_bytes, j->n.bytes);
	recent_add(&j->recent, index, buf->base, buf->len);
	j->applying = true;
	if (apply_entry(j, buf->base, buf->len, mine ? &mine->reqs : NULL))
		journal_broken(j);
	j->applying = false;
	if (mine) {
		journal_finish_all(&mine->reqs, ERR_NOT_LEADER);
		batch_free(mine);
	}
	arena_used(j->o.arena, namespace_image(j->ns, &image));
	journal_watch_growth(j);
	journal_post_flush(j);
	return 0;
}

/* Life. */

/* Also who waits for a change of members, or for another leader. */
static void cancel_all(struct journal *j)
{
	struct list *link;
	struct batch *b;

	if (j->flying)
		list_push_back(j->batches.next, &j->flying->link);
	j->flying = NULL;
	while ((link = list_pop_front(&j->batches))) {
		b = list_entry(link, struct batch, link);
		journal_finish_all(&b->reqs, -ESHUTDOWN);
		batch_free(b);
	}
	j->n.waiting = 0;
	journal_finish_saves(j, -ESHUTDOWN);
	members_fail(j, -ESHUTDOWN);
	leader_transfer_end(j, -ESHUTDOWN);
}

static void on_broken(struct task *t)
{
	struct journal *j = container_of(t, struct journal, tell);

	cancel_all(j);
	j->o.broken(j->o.owner, &j->err);
}

void journal_broken(struct journal *j)
{
	if (j->broken)
		return;
	j->broken = true;
	log_error("the journal has failed", "error=\"%s\"", j->err.msg);
	loop_post(j->o.loop, &j->tell, on_broken);
}

static void tell_ready(struct journal *j, int code)
{
	j->o.ready(j->o.owner, code, &j->err);
}

static void on_cluster(struct journal_req *req,
		       const struct namespace_result *res)
{
	struct journal *j = container_of(req, struct journal, cluster);

	if (res->code == ERR_NOT_LEADER) /* who leads now does it */
		return;
	if (res->code)
		err_set(&j->err, res->code, "journal: %s", err_text(res->code));
	tell_ready(j, res->code);
}

/* All that was in the log is applied. */
static void all_applied(struct journal *j)
{
	struct journal_record r = { .type = JOURNAL_cluster };
	struct namespace_totals t;

	namespace_totals(j->ns, &t);
	if (t.applied > 0) {
		tell_ready(j, 0);
		return;
	}
	r.cluster.uuid.ptr = j->o.uuid;
	r.cluster.uuid.len = sizeof(j->o.uuid);
	r.cluster.block_size = j->o.block_size;
	journal_submit(j, &r, &j->cluster, on_cluster);
}

/* If libraft could not allocate a segment at its start, it reports no capacity,
 * and only a new entry makes it try again.  But a leader accepts no entry while
 * a majority has no capacity.  The barrier therefore bypasses that check, and
 * each member writes it as soon as its disk has space. */
static int ask_barrier(struct journal *j)
{
	const unsigned short threshold = j->raft.capacity_threshold;
	int rv = raft_barrier(&j->raft, &j->lead.barrier, NULL);

	if (rv != RAFT_NOSPACE)
		return rv;
	log_warn("journal is waiting for free disk space", "entries=%u", 1u);
	raft_set_capacity_threshold(&j->raft, 0);
	rv = raft_barrier(&j->raft, &j->lead.barrier, NULL);
	raft_set_capacity_threshold(&j->raft, threshold);
	return rv;
}

/* First a barrier, behind all that the log has from others; when that is
 * applied, so is the log. */
static void lead(struct journal *j)
{
	const raft_term term = raft_current_term(&j->raft);

	if (leader_transfer_ended(j))
		leader_transfer_end(j, -ETIMEDOUT);
	if (j->lead.term != term) {
		j->lead.term = term;
		j->lead.asked = j->lead.serves = j->lead.transfer = false;
	}
	if (!j->lead.asked) {
		j->lead.asked = ask_barrier(j) == 0;
	} else if (!j->lead.serves &&
		   raft_last_applied(&j->raft) >= j->lead.barrier.index) {
		j->lead.serves = true;
		all_applied(j);
	} else if (j->lead.serves) {
		members_advance(j);
	}
}

static void follow(struct journal *j)
{
	const char *address;

	j->lead.term = 0;
	members_fail(j, ERR_NOT_LEADER);
	raft_leader(&j->raft, &j->leader, &address);
	if (j->leader)
		leader_transfer_end(j, 0);
	if (j->o.follows)
		j->o.follows(j->o.owner, j->leader ? address : NULL);
}

/* On a turn of its own: raft may not be called inside a step. */
static void on_look(struct task *t)
{
	struct journal *j = container_of(t, struct journal, look);

	j->looking = false;
	if (j->closing || j->broken)
		return;
	if (raft_state(&j->raft) == RAFT_LEADER)
		lead(j);
	else
		follow(j);
}

/* Whether there is something to tell, or to wait for. */
static bool is_news(struct journal *j)
{
	const char *address;
	raft_id leader;

	if (raft_state(&j->raft) == RAFT_LEADER)
		return !j->lead.serves ||
		       j->lead.term != raft_current_term(&j->raft) ||
		       members_have_work(j) || leader_transfer_ended(j);
	raft_leader(&j->raft, &leader, &address);
	return j->lead.term || leader != j->leader;
}

/* What was in flight may be committed all the same, by who leads now. */
static void lost_leadership(struct journal *j)
{
	struct batch *lost = j->flying;

	if (!lost)
		return;
	j->flying = NULL;
	journal_finish_all(&lost->reqs, ERR_NOT_LEADER);
	batch_free(lost);
	journal_post_flush(j);
}

static void on_step(struct raft *r)
{
	struct journal *j = r->data;

	if (j->closing || j->broken)
		return;
	if (raft_state(r) == RAFT_UNAVAILABLE) {
		err_set(&j->err, -EIO, "journal: Raft has failed: %s",
			raft_errmsg(r));
		journal_broken(j);
		return;
	}
	if (raft_state(r) != RAFT_LEADER)
		lost_leadership(j);
	if (j->wanted) /* it may have been too early for it */
		journal_watch_growth(j);
	if (j->looking || !is_news(j))
		return;
	j->looking = true;
	loop_post(j->o.loop, &j->look, on_look);
}

static void journal_free(struct journal *j)
{
	msgpack_zone_destroy(&j->zone);
	recent_close(&j->recent);
	server_times_close(&j->times);
	saved_times_close(&j->saved_times);
	free(j);
}

static void close_rest(struct journal *j)
{
	void (*closed)(void *owner) = j->closed;
	void *owner = j->closed_owner;

	if (!j->broken && !j->saved_times.by_id.used)
		saved_times_write(j->o.times_file, j->ns, &j->times);
	journal_free(j);
	closed(owner);
}

static void on_closed(struct raft *r)
{
	struct journal *j = r->data;

	journal_io_close(j);
	close_rest(j);
}

static void on_close_turn(struct task *t)
{
	struct journal *j = container_of(t, struct journal, waited);

	if (!j->started) {
		close_rest(j);
		return;
	}
	raft_close(&j->raft, on_closed);
	journal_io_cancel(j);
}

/* Tasks that are posted run first, then nothing posts any more. */
void journal_close_raft(struct journal *j)
{
	loop_post(j->o.loop, &j->waited, on_close_turn);
}

void journal_stop(struct journal *j)
{
	j->stopped = true;
	cancel_all(j);
}

void journal_close(struct journal *j, void (*closed)(void *owner), void *owner)
{
	journal_stop(j);
	j->closing = true;
	loop_timer_stop(&j->retry);
	loop_timer_stop(&j->late);
	loop_timer_stop(&j->space_poll);
	j->closed = closed;
	j->closed_owner = owner;
	if (!install_close(j))
		return;
	if (j->checkpoint == WRITING)
		j->o.checkpoints->ops->cancel(j->o.checkpoints);
	else
		journal_close_raft(j);
}

static int bootstrap(struct journal *j, const char *address)
{
	struct raft_configuration conf;
	int rv;

	raft_configuration_init(&conf);
	rv = raft_configuration_add(&conf, j->o.member, address, RAFT_VOTER);
	if (!rv)
		rv = raft_bootstrap(&j->raft, &conf);
	raft_configuration_close(&conf);
	return rv == RAFT_CANTBOOTSTRAP ? 0 : rv;
}

static int start_raft(struct journal *j)
{
	const char *address = j->o.address;
	char id[24]; /* in the place of an address that nobody needs */
	int rv;

	if (!address) {
		snprintf(id, sizeof(id), "%016llx", j->o.member);
		address = id;
	}
	rv = raft_init(&j->raft, j->o.io, &j->fsm, j->o.member, address);
	if (rv)
		return rv;
	j->started = true;
	j->started_ms = journal_clock_ms(j);
	j->raft.data = j;
	j->raft.legacy.step_cb = on_step;
	journal_io_open(j);
	raft_set_election_timeout(&j->raft, JOURNAL_ELECTION_MS);
	raft_set_heartbeat_timeout(&j->raft, 50);
	raft_set_pre_vote(&j->raft, true);
	raft_set_install_snapshot_timeout(&j->raft, INSTALL_MS);
	raft_set_snapshot_threshold(&j->raft, JOURNAL_CHECKPOINT_ENTRIES);
	if (j->o.empty)
		rv = bootstrap(j, address);
	else if (j->o.alone)
		rv = journal_recover_alone(j, address);
	return rv ? rv : raft_start(&j->raft);
}

static void on_failed(struct task *t)
{
	struct journal *j = container_of(t, struct journal, tell);

	if (!j->closing)
		tell_ready(j, j->err.code);
}

static void journal_begin(struct journal *j)
{
	const int rv = start_raft(j);

	if (!rv) {
		j->replay_end = raft_last_index(&j->raft);
		return;
	}
	j->broken = true;
	if (!j->err.code)
		err_set(&j->err, -EIO, "journal: %s: %s", raft_strerror(rv),
			raft_errmsg(&j->raft));
	loop_post(j->o.loop, &j->tell, on_failed);
}

static void journal_poll_space(struct timer *t)
{
	struct journal *j = container_of(t, struct journal, space_poll);

	if (!j->o.has_space(j->o.owner)) {
		loop_timer_start(j->o.loop, t, SPACE_POLL_MS,
				 journal_poll_space);
		return;
	}
	log_info("journal has free disk space again", "member=%016llx",
		 j->o.member);
	journal_begin(j);
}

bool journal_waits_for_space(const struct journal *j)
{
	return !list_empty(&j->space_poll.link);
}

struct journal *journal_start(const struct journal_options *o)
{
	struct journal *j = mem_alloc(sizeof(*j));

	j->o = *o;
	j->replay_end = UINT64_MAX; /* raft_start() may apply entries. */
	if (!j->o.checkpoint_bytes)
		j->o.checkpoint_bytes =
			job_memory_cap(JOB_JOURNAL, CHECKPOINT_BYTES);
	list_init(&j->batches);
	list_init(&j->changes);
	list_init(&j->saves);
	list_init(&j->retry.link);
	list_init(&j->late.link);
	list_init(&j->space_poll.link);
	list_init(&j->transfer_timeout.link);
	recent_init(&j->recent);
	election_timer_init(j);
	if (!msgpack_zone_init(&j->zone, 8192))
		abort();
	j->fsm = (struct raft_fsm){
		.version = 1,
		.data = j,
		.apply = fsm_apply,
		.snapshot = journal_snapshot,
		.restore = journal_restore,
	};
	j->ns = namespace_create(o->arena->base, o->arena->size);
	server_times_attach(j->ns, &j->times);
	saved_times_read(&j->saved_times, o->times_file);
	if (o->has_space && !o->has_space(o->owner)) {
		/* libraft could not even record a term or a vote. */
		log_warn("journal is waiting for free disk space", "entries=%u",
			 0u);
		loop_timer_start(o->loop, &j->space_poll, SPACE_POLL_MS,
				 journal_poll_space);
	} else {
		journal_begin(j);
	}
	return j;
}

struct namespace *journal_namespace(struct journal *j)
{
	return j->ns;
}

void journal_numbers(const struct journal *j, struct journal_numbers *out)
{
	*out = j->n;
	out->begun = j->lead.barrier.index;
	out->disk_full = j->refusing;
}

uint64_t journal_term(const struct journal *j)
{
	return raft_current_term(&j->raft);
}

uint64_t journal_follows(const struct journal *j, raft_id leader)
{
	struct raft *r = (struct raft *)(uintptr_t)&j->raft; /* only read */
	const char *address;
	raft_id id = 0;

	if (j->broken || raft_state(r) != RAFT_FOLLOWER)
		return 0;
	raft_leader(r, &id, &address);
	return id == leader ? raft_current_term(r) : 0;
}

bool journal_has_started_transfer(const struct journal *j)
{
	return j->lead.transfer;
}

const void *journal_recent(const struct journal *j, uint64_t after,
			   uint64_t *index, size_t *len)
{
	return recent_after(&j->recent, after, index, len);
}
