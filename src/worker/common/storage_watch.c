/*
 * Implements storage_watch.h.
 *
 * A check sends probes, which read one byte or list one name, without retries:
 * 1. This worker repeats the request that was in trouble, the suspect.
 * 2. If that fails or is slow, a few peers try it, one after another.  The
 * first that does better becomes the relay.
 * 3. Otherwise this worker tries a control: the last file that it could read,
 * or else the root.  If that fails too, the storage is failing.
 *
 * The only worker of a cluster has nothing to compare, and just lists the root.
 *
 * A mount has one check at a time, with pauses between them, and a peer that
 * has a fault itself refuses at once.  So the cost of an outage does not depend
 * on the number of reads.
 */

#include "worker/common/storage_watch.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "worker/common/storage_access.h"

#define LOG_MODULE "worker"
#include "runtime/report/log.h"

enum {
	SILENT_MS = 2000, /* without an answer, before a check */
	SLOW_MS = 1000,   /* the head start of this worker's probe */
	DEAD_MS = 15000,  /* without an answer, before the storage is failing */
	PAUSE_MS = 2000,  /* between checks; it grows while a fault lasts */
	PAUSE_MAX_MS = 8000,
	PAUSE_PER_WORKER_MS = 60,
	RECENT_MS = 60000,
	PEERS_MAX = 4,     /* asked in one check */
	REFUSED_FILES = 3, /* in a row that count as a fault of the storage */
};

#define PEER_MS timeout_scaled(2000)

enum check_step { CHECK_NONE, CHECK_SELF, CHECK_PEERS, CHECK_CONTROL };
/* From worst to best. */
enum probe_result { PROBE_PENDING, PROBE_FAILED, PROBE_MISSING, PROBE_FOUND };

struct probe_target {
	char *path; /* NULL: list the root */
	struct ufs_version version;
	uint64_t offset;
};

struct storage_watch {
	struct open_mounts *mounts;
	uint32_t mount;
	bool unmounted;
	struct list uses, waiting; /* struct storage_use */
	struct timer silence;
	uint64_t heard_ms; /* the last answer, or the end of an idle period */
	struct probe_target suspect, control;
	unsigned failed_files; /* since the last successful read */
	uint64_t failed_ms;

	/* The result of the last check. */
	uint32_t relay;
	bool failing, control_failed;
	struct err why;
	unsigned repeats;
	uint64_t pause_until_ms;

	enum check_step step;
	struct timer timer; /* the next check, or the limit of a step */
	struct storage_access probe; /* It may outlast its check. */
	enum probe_result own;
	uint64_t probed_ms;
	struct rpc_pending call;
	uint32_t asking;
	unsigned n_asked, next_peer;
	char own_byte, peer_byte;
};

static void check_begin(struct timer *t);
static void check_ask_peer(struct storage_watch *w);

static uint64_t watch_now_ms(const struct storage_watch *w)
{
	return loop_now_ms(w->mounts->loop);
}

static bool watch_is_over(const struct storage_watch *w)
{
	return w->unmounted || w->mounts->env->stopping;
}

static bool watch_has_peers(const struct storage_watch *w)
{
	return w->mounts->cluster->set.live.n > 1;
}

static void watch_start_timer(struct storage_watch *w, struct timer *t,
			      uint64_t ms, timer_fn fire)
{
	loop_timer_stop(t);
	if (!watch_is_over(w))
		loop_timer_start(w->mounts->loop, t, ms, fire);
}

/* ---- probes ---- */

static bool target_is(const struct probe_target *t, const char *path)
{
	return t->path && strcmp(t->path, path) == 0;
}

static void target_set(struct probe_target *t, const struct ufs_req *read)
{
	free(t->path);
	*t = read ? (struct probe_target){ mem_str(read->path), *read->version,
					   read->offset }
		  : (struct probe_target){ 0 };
}

static struct storage_read_request probe_request(const struct storage_watch *w,
						 const struct probe_target *t)
{
	return (struct storage_read_request){
		.mount = w->mount,
		.path = { t->path, t->path ? strlen(t->path) : 0 },
		.version = { t->version.bytes, t->version.len },
		.offset = t->offset,
		.len = 1,
		.probe = true,
	};
}

static enum probe_result probe_result_of(ssize_t rv)
{
	if (rv >= 0 || rv == ERR_CHANGED)
		return PROBE_FOUND;
	return mount_path_is_missing((int)rv) ? PROBE_MISSING : PROBE_FAILED;
}

static void probe_send(struct storage_watch *w, const struct probe_target *t)
{
	const struct storage_read_request req = probe_request(w, t);

	assert(w->own != PROBE_PENDING);
	w->own = PROBE_PENDING;
	w->probed_ms = watch_now_ms(w);
	storage_access_start(w->mounts, &w->probe, &req, &w->own_byte);
}

/* ---- a check ---- */

/* Giving up an upload is costly, and uploads can make a probe slow.  So they
 * move only after several checks in a row. */
static bool check_is_certain(const struct storage_watch *w)
{
	return w->repeats >= (w->own == PROBE_PENDING ? 2 : 1);
}

/* All workers check a failing storage, so a large cluster pauses longer. */
static uint64_t check_max_pause_ms(const struct storage_watch *w)
{
	const uint64_t ms =
		(uint64_t)w->mounts->cluster->set.live.n * PAUSE_PER_WORKER_MS;

	return w->failing && ms > PAUSE_MAX_MS ? ms : PAUSE_MAX_MS;
}

static void check_end(struct storage_watch *w, uint32_t relay, bool failing)
{
	const bool reroutes = relay && relay != w->relay;
	const bool certain = check_is_certain(w);
	struct list uses, waiting, *link;
	struct storage_use *use;

	if (reroutes)
		log_warn("reading a storage through another worker",
			 "mount=%u worker=%u error=\"%s\"", w->mount, relay,
			 w->why.msg);
	else if (w->relay && !relay)
		log_info("using a storage directly again", "mount=%u",
			 w->mount);
	if (relay != w->relay || failing != w->failing)
		w->mounts->o.fault_changed(w->mounts);
	w->step = CHECK_NONE;
	w->relay = relay;
	w->failing = failing;
	w->pause_until_ms = watch_now_ms(w) + PAUSE_MS;
	loop_timer_stop(&w->timer);
	if (relay || failing || w->own == PROBE_PENDING)
		watch_start_timer(w, &w->timer,
				  backoff_ms(w->repeats++, PAUSE_MS,
					     check_max_pause_ms(w)),
				  check_begin);
	else
		w->repeats = 0;
	list_take(&waiting, &w->waiting);
	list_init(&uses);
	if (relay)
		list_take(&uses, &w->uses);
	while ((link = list_pop_front(&uses))) {
		use = list_entry(link, struct storage_use, link);
		if (use->relay != relay && (use->read || certain))
			use->rerouted(use);
		else
			list_push_back(&w->uses, link);
	}
	while ((link = list_pop_front(&waiting))) {
		use = list_entry(link, struct storage_use, link);
		use->checked(use);
	}
}

/* Credentials may allow listing and no reading, so the root proves little. */
static bool check_reads_keep_failing(const struct storage_watch *w)
{
	if (watch_now_ms(w) >= w->failed_ms + RECENT_MS ||
	    (w->control.path && watch_has_peers(w)))
		return false;
	return w->failed_files >=
	       (w->why.code == -EIO && !w->control.path ? 1 : REFUSED_FILES);
}

static void on_probed(struct storage_access *a, ssize_t rv)
{
	struct storage_watch *w = container_of(a, struct storage_watch, probe);
	const bool failed = probe_result_of(rv) == PROBE_FAILED;

	w->own = probe_result_of(rv);
	if (w->step == CHECK_CONTROL) {
		if (w->control_failed) /* That explains the failed reads. */
			w->failed_files = 0;
		w->control_failed = failed;
	}
	if (rv < 0 && rv != -ECANCELED && (failed || w->step != CHECK_CONTROL))
		err_set(&w->why, (int)rv, "%s", a->req.err.msg);
	if (w->step == CHECK_PEERS)
		return;
	if (rv == -ESHUTDOWN) /* No master has answered. */
		check_end(w, w->relay, w->failing);
	else if (w->step == CHECK_CONTROL)
		check_end(w, 0, failed || check_reads_keep_failing(w));
	else if (w->step == CHECK_SELF)
		check_ask_peer(w);
	else if (!failed)
		check_end(w, 0, false);
}

static void check_end_unanswered(struct storage_watch *w)
{
	check_end(w, 0, w->failing || watch_now_ms(w) >= w->heard_ms + DEAD_MS);
}

static void on_probe_slow(struct timer *t)
{
	struct storage_watch *w = container_of(t, struct storage_watch, timer);
	const bool may_be_busy = w->heard_ms > w->probed_ms || !w->suspect.path;

	err_set(&w->why, -ETIMEDOUT, "the storage does not answer");
	if (w->step == CHECK_CONTROL ||
	    (may_be_busy && !w->relay && !check_is_certain(w)))
		check_end_unanswered(w);
	else
		check_ask_peer(w);
}

static void check_control(struct storage_watch *w, const struct probe_target *t)
{
	w->step = CHECK_CONTROL;
	watch_start_timer(w, &w->timer, DEAD_MS, on_probe_slow);
	probe_send(w, t);
}

static void check_begin(struct timer *t)
{
	struct storage_watch *w = container_of(t, struct storage_watch, timer);

	w->step = CHECK_SELF;
	w->n_asked = 0;
	watch_start_timer(w, t, SLOW_MS, on_probe_slow);
	if (w->own != PROBE_PENDING && !watch_has_peers(w))
		check_control(w, &(struct probe_target){ 0 });
	else if (w->own != PROBE_PENDING)
		probe_send(w, &w->suspect);
	else if (watch_now_ms(w) >= w->probed_ms + DEAD_MS)
		storage_access_cancel(&w->probe);
}

static void on_peer_probed(struct rpc_pending *p, int code, const void *)
{
	struct storage_watch *w = container_of(p, struct storage_watch, call);
	struct peer *peer = peer_set_get(&w->mounts->cluster->set, w->asking);
	const enum probe_result theirs =
		code && !p->answered ? PROBE_FAILED : probe_result_of(code);

	if (peer && code && !p->answered && code != -ECANCELED &&
	    code != -ETIMEDOUT)
		peer_unreached(peer, p, code);
	if (theirs == PROBE_FAILED)
		check_ask_peer(w);
	else
		check_end(w, theirs > w->own ? w->asking : 0, false);
	env_release(w->mounts->env);
}

/* The relay comes first.  The others are taken in a large, prime stride,
 * because workers that joined together tend to fail together. */
static struct peer *check_next_peer(struct storage_watch *w)
{
	const struct peer_set *set = &w->mounts->cluster->set;
	const uint32_t self = w->mounts->env->id;
	struct peer *p = peer_set_get_live(set, w->relay);

	if (p && !w->n_asked)
		return p;
	if (w->n_asked == PEERS_MAX || w->n_asked + 1 >= set->live.n)
		return NULL;
	for (unsigned i = 0; i < set->live.n; i++) {
		const uint64_t at =
			self + ++w->next_peer * UINT64_C(2654435761);

		p = peer_set_get_live(set,
				      set->live.workers[at % set->live.n].id);
		if (p && p->id != self && p->id != w->relay && !p->away &&
		    peer_has_address(p))
			return p;
	}
	return NULL;
}

static void check_ask_peer(struct storage_watch *w)
{
	const struct storage_read_request req = probe_request(w, &w->suspect);
	const bool is_over = watch_is_over(w) || w->own == PROBE_FOUND;
	struct peer *peer = is_over ? NULL : check_next_peer(w);

	loop_timer_stop(&w->timer);
	if (peer) {
		w->step = CHECK_PEERS;
		w->n_asked++;
		w->asking = peer->id;
		w->call = (struct rpc_pending){
			.deadline_ms = watch_now_ms(w) + PEER_MS,
			.data = &w->peer_byte,
			.data_len = 1,
		};
		env_hold(w->mounts->env);
		rpc_call(peer_rpc(peer), RPC_WORKER_METHOD(storage_read),
			 &w->call, &req, on_peer_probed);
	} else if (is_over || w->own == PROBE_MISSING) {
		check_end(w, 0, false);
	} else if (w->own == PROBE_PENDING) {
		check_end_unanswered(w);
	} else {
		check_control(w, &w->control);
	}
}

/* Has the request checked: at once if that may help it, or else after a pause.
 */
static void check_request(struct storage_watch *w,
			  const struct storage_use *use, bool relay_is_lost)
{
	if (w->step != CHECK_NONE || watch_is_over(w) ||
	    (w->relay && !relay_is_lost))
		return;
	if (!w->relay && (use->read || !w->failing))
		target_set(&w->suspect, use->read);
	if (use->read && target_is(&w->control, use->read->path))
		target_set(&w->control, NULL);
	if (relay_is_lost || (watch_has_peers(w) && !w->failing &&
			      watch_now_ms(w) >= w->pause_until_ms)) {
		w->step = CHECK_SELF;
		watch_start_timer(w, &w->timer, 0, check_begin);
	} else if (list_empty(&w->timer.link)) {
		watch_start_timer(w, &w->timer, PAUSE_MS, check_begin);
	}
}

/* ---- uses ---- */

/* Returns another use if none reads. */
static const struct storage_use *watch_oldest_read(
	const struct storage_watch *w)
{
	const struct list *l = w->uses.next;

	while (l->next != &w->uses &&
	       !list_entry(l, struct storage_use, link)->read)
		l = l->next;
	return list_entry(l, struct storage_use, link);
}

/* Such a storage refuses probes by chance, and a relay would not help. */
static bool watch_is_throttled(const struct storage_watch *w)
{
	const struct open_mount *m = map_get(&w->mounts->by_id, w->mount);

	return m && m->throttling.last_ms &&
	       watch_now_ms(w) < m->throttling.last_ms + DEAD_MS;
}

/* A request such as a large copy may be silent for long, so the checks thin
 * out. */
static void on_silence(struct timer *t)
{
	struct storage_watch *w =
		container_of(t, struct storage_watch, silence);
	const uint64_t limit_ms = watch_has_peers(w) ? SILENT_MS : DEAD_MS;
	const uint64_t silent_ms = watch_now_ms(w) - w->heard_ms;

	if (list_empty(&w->uses))
		return;
	if (silent_ms >= limit_ms && !watch_is_throttled(w))
		check_request(w, watch_oldest_read(w), false);
	watch_start_timer(w, t,
			  silent_ms < limit_ms  ? limit_ms - silent_ms
			  : silent_ms < DEAD_MS ? silent_ms
						: DEAD_MS,
			  on_silence);
}

static struct storage_watch *watch_get(struct open_mounts *mounts,
				       uint32_t mount)
{
	struct storage_watch *w = map_get(&mounts->watches, mount);

	if (w)
		return w;
	w = mem_alloc(sizeof(*w));
	w->mounts = mounts;
	w->mount = mount;
	w->own = PROBE_FOUND;
	w->probe.done = on_probed;
	list_init(&w->uses);
	list_init(&w->waiting);
	list_init(&w->silence.link);
	list_init(&w->timer.link);
	map_put(&mounts->watches, mount, w);
	return w;
}

void storage_use_begin(struct open_mounts *mounts, struct storage_use *use,
		       uint32_t mount)
{
	struct storage_watch *w = watch_get(mounts, mount);

	if (list_empty(&w->uses)) {
		w->heard_ms = watch_now_ms(w);
		watch_start_timer(w, &w->silence, SILENT_MS, on_silence);
	}
	use->watch = w;
	use->relay = w->relay;
	list_push_back(&w->uses, &use->link);
}

void storage_use_progress(struct storage_use *use)
{
	use->watch->heard_ms = watch_now_ms(use->watch);
}

/* A directory that is not mounted has no files, or other ones. */
static bool use_has_failed(const struct storage_use *use, int code)
{
	const struct storage_watch *w = use->watch;
	const struct open_mount *m = map_get(&w->mounts->by_id, w->mount);

	return probe_result_of(code) == PROBE_FAILED ||
	       (code && use->read && m && m->local);
}

void storage_use_end(struct storage_use *use, int code)
{
	struct storage_watch *w = use->watch;

	list_remove(&use->link);
	if (code == -ECANCELED || code == -ESHUTDOWN || use->relay != w->relay)
		return;
	if (use_has_failed(use, code)) {
		if (use->read && probe_result_of(code) == PROBE_FAILED) {
			w->failed_files +=
				!w->failed_files ||
				!target_is(&w->suspect, use->read->path);
			w->failed_ms = watch_now_ms(w);
			if (!w->relay)
				w->why = use->read->err;
		}
		if (use->read || watch_has_peers(w) || code == -ENODEV)
			check_request(w, use,
				      w->relay && code == -EHOSTUNREACH);
		return;
	}
	storage_use_progress(use);
	if (code || !use->read || w->relay)
		return;
	target_set(&w->control, use->read);
	w->failed_files = 0;
	w->failing = w->control_failed = false;
}

bool storage_use_await_check(struct storage_use *use)
{
	struct storage_watch *w = use->watch;

	if (w->step == CHECK_NONE || w->step == CHECK_CONTROL || w->failing ||
	    watch_is_over(w))
		return false;
	list_push_back(&w->waiting, &use->link);
	return true;
}

/* ---- all mounts ---- */

uint32_t storage_watch_relay(const struct open_mounts *mounts, uint32_t mount)
{
	const struct storage_watch *w = map_get(&mounts->watches, mount);

	return w ? w->relay : 0;
}

bool storage_watch_has_fault(const struct open_mounts *mounts, uint32_t mount)
{
	const struct storage_watch *w = map_get(&mounts->watches, mount);

	return w && (w->relay || w->failing);
}

schema_storage_fault_array storage_watches_report(
	const struct open_mounts *mounts,
	struct storage_fault out[STORAGE_FAULTS_MAX])
{
	const struct map_slot *slot;
	size_t at = 0, n = 0;

	while (n < STORAGE_FAULTS_MAX &&
	       (slot = map_next(&mounts->watches, &at))) {
		const struct storage_watch *w = slot->value;

		if (!w->unmounted && (w->relay || w->failing))
			out[n++] = (struct storage_fault){
				w->mount,
				w->relay != 0,
				{ w->why.msg, strlen(w->why.msg) }
			};
	}
	return (schema_storage_fault_array){ out, n };
}

void storage_watches_keep(struct open_mounts *mounts, const struct map *mounted)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&mounts->watches, &at));)
		((struct storage_watch *)slot->value)->unmounted =
			!map_get(mounted, slot->key);
}

static void on_stopped(struct timer *t)
{
	struct storage_watch *w = container_of(t, struct storage_watch, timer);

	check_end(w, w->relay, w->failing);
}

void storage_watches_stop(struct open_mounts *mounts)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&mounts->watches, &at));) {
		struct storage_watch *w = slot->value;

		loop_timer_stop(&w->silence);
		loop_timer_stop(&w->timer);
		storage_access_cancel(&w->probe);
		if (w->step == CHECK_PEERS)
			rpc_cancel(&w->call);
		else if (!list_empty(&w->waiting))
			loop_timer_start(mounts->loop, &w->timer, 0,
					 on_stopped);
	}
}

void storage_watches_close(struct open_mounts *mounts)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&mounts->watches, &at));) {
		struct storage_watch *w = slot->value;

		loop_timer_stop(&w->silence);
		loop_timer_stop(&w->timer);
		free(w->suspect.path);
		free(w->control.path);
		free(w);
	}
	map_close(&mounts->watches);
}
