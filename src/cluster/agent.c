/*
 * Implements agent.h, with three activities that run side by side.
 *
 * Enrollment gets a certificate.  It proves the present certificate if there is
 * one, and else the token or the user's keys.  If the masters refuse the
 * certificate, it falls back to that secret, except after a revocation.  It has
 * its own connections, since the cluster's calls may be waiting for it.  A
 * program without a secret asks its mountpoint instead, on a thread.
 *
 * A long poll follows the trust state.  Programs pause between two polls, so
 * that a short command makes only one.
 *
 * File work reloads the key files and stores the credential, on a thread.
 */
#include "cluster/agent.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "cluster/cluster.h"
#include "runtime/loop/timeout.h"
#include "runtime/secrets/validity.h"
#include "runtime/threads/workpool.h"
#include "security/local_login.h"

#define LOG_MODULE "client" /* the name in `admin log-level` */
#include "runtime/report/log.h"

#define TICK_MS 1000
/* For a reply that the leader does not delay. */
#define ANSWER_MS timeout_scaled(10000)
/* A follower may not know a new token yet, so another master is asked. */
#define NEXT_MASTER_MS 200
/* The known masters may all be followers, so a token gets this many attempts at
 * least.  The pauses of the additional ones double. */
#define TOKEN_ATTEMPTS 4
#define RETRY_FIRST_MS 1000 /* after a failed enrollment */
#define RETRY_MAX_MS   30000
#define LONG_POLL_MS   30000
#define POLL_RETRY_MS  500
#define POLL_PAUSE_MS  3000 /* between a program's polls */

enum agent_state {
	AGENT_READY,     /* calls are sent */
	AGENT_ENROLLING, /* calls to masters wait for a certificate */
	AGENT_STORING,   /* they wait until a new identity is on disk */
	AGENT_REFUSED,   /* calls to masters fail */
	AGENT_REVOKED,   /* all calls fail */
};

/* One attempt to get a certificate. */
struct enrollment {
	struct agent *agent;
	unsigned refs;
	struct rpc_identity identity;
	struct cluster cluster;
	struct cluster_call call;
};

struct agent {
	struct cluster *cluster;
	struct login *login;
	enum agent_state state;
	struct err refusal; /* in AGENT_REFUSED and AGENT_REVOKED */
	struct timer tick;

	struct enrollment *enrollment; /* in progress, or NULL */
	struct timer enroll_timer;     /* no enrollment starts while it runs */
	bool by_secret;                /* the next one uses login->psk */
	unsigned refused_by;           /* attempts whose secret was refused */
	unsigned failures;             /* in a row */
	int logged;                    /* the code of the last logged failure */

	/* For LOGIN_MOUNTPOINT.  The thread exists only during a request. */
	struct local_certificate *request; /* in progress, or NULL */
	struct workpool *asker;
	struct task ask;
	struct err ask_err;

	struct cluster_call poll;
	struct timer poll_timer;
	bool polling;
	bool has_leader; /* the last poll succeeded */
	/* Of the credential when the poll was sent. */
	uint64_t generation, known;
	struct validity due; /* as that poll reported it */

	struct workpool *pool;
	struct task work;
	bool working;
	bool unstored; /* the credential has changed since it was stored */
	bool storing;  /* the work in progress stores it */
	struct err store_err;
	int store_logged;
};

static struct loop *agent_loop(const struct agent *a)
{
	return a->cluster->o.loop;
}

static bool agent_is_role(const struct agent *a)
{
	return a->login->file != NULL;
}

static void agent_start_timer(struct agent *a, struct timer *t, uint64_t ms,
			      timer_fn fire)
{
	loop_timer_stop(t);
	if (!a->cluster->stopped)
		loop_timer_start(agent_loop(a), t, ms, fire);
}

static void on_poll_timer(struct timer *t);

static void agent_set_state(struct agent *a, enum agent_state state)
{
	if (a->state == state)
		return;
	a->state = state;
	cluster_retry_all(a->cluster);
	if (state == AGENT_READY)
		agent_start_timer(a, &a->poll_timer,
				  agent_is_role(a) ? 0 : POLL_PAUSE_MS,
				  on_poll_timer);
}

/* ---- file work ---- */

static void agent_start_work(struct agent *a);

static ssize_t agent_work(struct task *t)
{
	struct agent *a = container_of(t, struct agent, work);

	if (a->storing)
		return login_store(a->login, &a->store_err);
	credential_reload(a->login->credential);
	return 0;
}

/* A credential that cannot be stored still serves this process. */
static void on_work_done(struct task *t)
{
	struct agent *a = container_of(t, struct agent, work);
	const struct cluster_options *o = &a->cluster->o;
	const int code = (int)t->status;

	a->working = false;
	if (code && code != a->store_logged)
		log_warn("cannot store the credential", "error=\"%s\"",
			 a->store_err.msg);
	if (a->storing)
		a->store_logged = code;
	if (a->unstored && !code)
		agent_start_work(a);
	else if (a->state == AGENT_STORING)
		agent_set_state(a, AGENT_READY);
	a->unstored |= code != 0;
	o->release(o->owner);
}

static void agent_start_work(struct agent *a)
{
	const struct cluster_options *o = &a->cluster->o;

	if (a->working || a->cluster->stopped)
		return;
	a->working = true;
	a->storing = a->unstored;
	a->unstored = false;
	o->hold(o->owner);
	workpool_submit(a->pool, o->loop, &a->work, agent_work, on_work_done);
}

static void agent_store(struct agent *a)
{
	a->unstored = agent_is_role(a);
	if (a->unstored)
		agent_start_work(a);
}

/* ---- enrollment ---- */

static void agent_enroll(struct agent *a);

static void enrollment_hold(void *owner)
{
	struct enrollment *e = owner;
	const struct cluster_options *o = &e->agent->cluster->o;

	e->refs++;
	o->hold(o->owner);
}

static void enrollment_release(void *owner)
{
	struct enrollment *e = owner;
	const struct cluster_options *o = &e->agent->cluster->o;

	if (--e->refs == 0) {
		cluster_close(&e->cluster);
		free(e);
	}
	o->release(o->owner);
}

static void on_enroll_timer(struct timer *t)
{
	struct agent *a = container_of(t, struct agent, enroll_timer);

	if (a->state != AGENT_READY && a->state != AGENT_STORING)
		agent_enroll(a);
}

static bool is_credential_refusal(int code)
{
	return code == -EACCES || code == -EKEYEXPIRED ||
	       code == -EKEYREJECTED || code == -EKEYREVOKED;
}

/* Returns false if no other way to enroll is left. */
static bool agent_try_otherwise(struct agent *a, int code)
{
	/* -ENOENT: the masters have forgotten an identity that was idle. */
	const bool is_outdated =
		code == -EACCES || code == -EKEYEXPIRED || code == -ENOENT;
	uint64_t pause_ms = NEXT_MASTER_MS;

	if (a->state == AGENT_REVOKED)
		return false;
	if (!a->by_secret && a->login->psk && is_outdated) {
		a->by_secret = true;
		agent_enroll(a);
		return true;
	}
	if (code != -EACCES || a->state != AGENT_ENROLLING)
		return false;
	if (++a->refused_by >= a->cluster->masters.n) {
		if (a->login->kind != LOGIN_TOKEN ||
		    a->refused_by >= TOKEN_ATTEMPTS)
			return false;
		pause_ms <<= a->refused_by - 1;
	}
	agent_start_timer(a, &a->enroll_timer, pause_ms, on_enroll_timer);
	return true;
}

/* While the certificate is accepted, a failure only delays its renewal. */
static void agent_enroll_failed(struct agent *a, int code,
				const struct err *cause)
{
	const bool revoked = code == -EKEYREVOKED || a->state == AGENT_REVOKED;
	const bool refused = revoked || a->state != AGENT_READY;

	err_set(&a->refusal, -EACCES, "cannot authenticate with %s: %s",
		a->login->source, cause->msg);
	if (agent_is_role(a) && a->logged != code && refused)
		log_error("the cluster refuses the credential", "why=\"%s\"",
			  a->refusal.msg);
	else if (agent_is_role(a) && a->logged != code)
		log_warn("cannot renew the credential", "why=\"%s\"",
			 a->refusal.msg);
	a->logged = code;
	a->by_secret = !credential_role(a->login->credential);
	a->refused_by = 0;
	agent_start_timer(
		a, &a->enroll_timer,
		backoff_ms(a->failures++, RETRY_FIRST_MS, RETRY_MAX_MS),
		on_enroll_timer);
	if (refused)
		agent_set_state(a, revoked ? AGENT_REVOKED : AGENT_REFUSED);
}

static void agent_enrolled(struct agent *a)
{
	const bool joined = a->by_secret && agent_is_role(a);

	if (joined || (a->logged && agent_is_role(a)))
		log_info("credential obtained", "by=\"%s\"", a->login->source);
	a->by_secret = false;
	a->refused_by = a->failures = 0;
	a->logged = 0;
	agent_start_timer(a, &a->enroll_timer, TICK_MS / 2, on_enroll_timer);
	agent_store(a);
	agent_set_state(a, joined ? AGENT_STORING : AGENT_READY);
}

static int agent_install(struct agent *a, const struct enroll_reply *reply,
			 struct err *err)
{
	const struct login *l = a->login;
	const int rv = credential_install(l->credential, reply, err);

	if (rv || l->use != LOGIN_FOR_WORKER ||
	    credential_role(l->credential) == PRINCIPAL_WORKER)
		return rv;
	return err_set(err, -EPERM,
		       "it is for clients; a worker needs one from acached "
		       "admin token create --role worker");
}

static void on_enrolled(struct cluster_call *call, int code, const void *reply)
{
	struct enrollment *e = container_of(call, struct enrollment, call);
	struct agent *a = e->agent;

	a->enrollment = NULL;
	if (code == -EACCES) /* The attempt has the precise reason. */
		code = call->pending.err.code;
	else if (!code)
		code = agent_install(a, reply, &call->err);
	cluster_stop(&e->cluster);
	if (a->cluster->stopped)
		return;
	if (!code)
		agent_enrolled(a);
	else if (!agent_try_otherwise(a, code))
		agent_enroll_failed(a, code, &call->err);
}

/* Starts with the leader, or with the next master that has not refused. */
static void enrollment_init(struct enrollment *e, struct agent *a)
{
	const struct masters *m = &a->cluster->masters;
	const char **addresses = mem_array(m->n + 1, sizeof(*addresses));
	const struct cluster_options o = {
		.loop = agent_loop(a),
		.identity = &e->identity,
		.masters = addresses,
		.host = a->cluster->host,
		.answer_ms = ANSWER_MS,
		.owner = e,
		.hold = enrollment_hold,
		.release = enrollment_release,
	};

	for (unsigned i = 0; i < m->n; i++)
		addresses[i] =
			m->at[(m->current + a->refused_by + i) % m->n]->address;
	e->agent = a;
	e->identity = (struct rpc_identity){
		.role = RPC_CLIENT,
		.credential =
			a->by_secret ? a->login->psk : a->login->credential,
	};
	cluster_init(&e->cluster, &o);
	free(addresses);
}

static ssize_t agent_ask(struct task *t)
{
	struct agent *a = container_of(t, struct agent, ask);

	return local_login_ask(a->login, a->request, 0, &a->ask_err);
}

static void agent_close_asker(struct agent *a)
{
	if (a->asker)
		workpool_close(a->asker);
	a->asker = NULL;
}

static void agent_take_answer(struct agent *a, int code)
{
	if (!code)
		code = local_login_install(a->login, a->request, &a->ask_err);
	if (code == -EAGAIN) {
		agent_start_timer(a, &a->enroll_timer, TICK_MS,
				  on_enroll_timer);
	} else if (code) {
		agent_enroll_failed(a, code, &a->ask_err);
	} else {
		masters_suggest(&a->cluster->masters, a->login->masters);
		agent_enrolled(a);
	}
}

static void on_asked(struct task *t)
{
	struct agent *a = container_of(t, struct agent, ask);
	const struct cluster_options *o = &a->cluster->o;

	agent_close_asker(a);
	if (!a->cluster->stopped)
		agent_take_answer(a, (int)t->status);
	free(a->request);
	a->request = NULL;
	o->release(o->owner);
}

/* The thread inherits the signal mask of the loop's thread. */
static void agent_ask_mountpoint(struct agent *a)
{
	const struct cluster_options *o = &a->cluster->o;

	if (a->request || a->cluster->stopped)
		return;
	if (workpool_new(&a->asker, "credential", 1)) {
		a->asker = NULL;
		agent_take_answer(a, -EAGAIN);
		return;
	}
	a->request = local_login_request(a->login);
	o->hold(o->owner);
	workpool_submit(a->asker, o->loop, &a->ask, agent_ask, on_asked);
}

/* The public key identifies a join, so a repeated one needs no origin. */
static void agent_enroll(struct agent *a)
{
	const struct login *l = a->login;
	uint8_t public_key[CREDENTIAL_PUBLIC_KEY_LEN];
	const struct enroll_request req = {
		.public_key = { public_key, sizeof(public_key) },
		.join = a->by_secret && agent_is_role(a) &&
			l->kind == LOGIN_TOKEN && !l->transient,
		.name = { l->name, strlen(l->name) },
	};
	struct enrollment *e;

	if (a->enrollment || !list_empty(&a->enroll_timer.link))
		return;
	if (l->kind == LOGIN_MOUNTPOINT) {
		agent_ask_mountpoint(a);
		return;
	}
	credential_public_key(l->credential, public_key);
	a->enrollment = e = mem_alloc(sizeof(*e));
	enrollment_init(e, a);
	cluster_send(&e->cluster, &e->call,
		     &(struct cluster_call_options){ .endless = true },
		     RPC_MASTER_METHOD(enroll), &req, on_enrolled);
}

/* ---- the poll ---- */

static uint64_t agent_poll_delay_ms(const struct agent *a, int code)
{
	if (code == -EACCES || code == -EPROTO || code == -ESTALE)
		return RETRY_MAX_MS;
	if (!agent_is_role(a))
		return POLL_PAUSE_MS;
	return code && code != -ECANCELED ? POLL_RETRY_MS : 0;
}

static void on_trust(struct cluster_call *call, int code, const void *reply)
{
	struct agent *a = container_of(call, struct agent, poll);
	struct credential *c = a->login->credential;
	const struct trust_reply *r = reply;

	a->polling = false;
	if (a->cluster->stopped)
		return;
	if (code != -ECANCELED && a->has_leader != !code) {
		a->has_leader = !code;
		credential_set_leader_reachable(c, a->has_leader);
	}
	/* A master without master.listen has another port after a restart. */
	if (code && a->login->kind == LOGIN_MOUNTPOINT &&
	    masters_are_local(&a->cluster->masters))
		agent_enroll(a);
	if (!code && r->trust.version != a->known) {
		credential_set_trust(c, &r->trust);
		agent_store(a);
	}
	agent_start_timer(a, &a->poll_timer, agent_poll_delay_ms(a, code),
			  on_poll_timer);
}

/* The first poll after a failure does not wait, to learn of the leader. */
static void on_poll_timer(struct timer *t)
{
	struct agent *a = container_of(t, struct agent, poll_timer);
	struct credential *c = a->login->credential;
	uint64_t ids[CREDENTIAL_IDS_MAX];
	struct trust_request req = {
		.wait_ms = a->has_leader ? LONG_POLL_MS : 0,
	};
	const struct cluster_call_options how = {
		.once = true,
		.held_ms = req.wait_ms,
		.answer_ms = req.wait_ms + ANSWER_MS,
	};

	if (a->polling || a->state != AGENT_READY)
		return;
	a->polling = true;
	a->generation = credential_generation(c);
	a->known = req.known = credential_trust_version(c);
	req.report = credential_report(c, ids);
	req.report.name =
		(schema_str){ a->login->name, strlen(a->login->name) };
	if (agent_is_role(a))
		validity_first_due(&a->due);
	req.report.expiring = (schema_str){ a->due.name, strlen(a->due.name) };
	req.report.expires_ms = (uint64_t)a->due.end * 1000;
	cluster_send(a->cluster, &a->poll, &how, RPC_MASTER_METHOD(trust), &req,
		     on_trust);
}

/* ---- the interface ---- */

static void on_tick(struct timer *t)
{
	struct agent *a = container_of(t, struct agent, tick);
	struct credential *c = a->login->credential;
	const uint64_t renew_ms = credential_renew_in_ms(c);
	struct validity due = { 0 };

	agent_start_timer(a, t,
			  renew_ms && renew_ms < TICK_MS ? renew_ms : TICK_MS,
			  on_tick);
	if (!renew_ms)
		agent_enroll(a);
	if (agent_is_role(a))
		validity_first_due(&due);
	/* The leader must hear of new keys or a new certificate. */
	if (a->polling && (a->generation != credential_generation(c) ||
			   due.end != a->due.end))
		cluster_cancel(&a->poll);
	if (a->unstored || a->login->key)
		agent_start_work(a);
}

struct agent *agent_new(struct cluster *c, struct login *login)
{
	struct agent *a = mem_alloc(sizeof(*a));

	a->cluster = c;
	a->login = login;
	a->by_secret = !login->key && !credential_role(login->credential);
	a->state = a->by_secret ? AGENT_ENROLLING : AGENT_READY;
	list_init(&a->tick.link);
	list_init(&a->enroll_timer.link);
	list_init(&a->poll_timer.link);
	/* A program gets no further thread; it only reads its key file. */
	if (!agent_is_role(a) || workpool_new(&a->pool, "credential", 1))
		lock_must(workpool_new(&a->pool, "credential", 0));
	agent_start_timer(a, &a->tick, login->key ? TICK_MS : 0, on_tick);
	agent_start_timer(a, &a->poll_timer, 0, on_poll_timer);
	return a;
}

void agent_stop(struct agent *a)
{
	loop_timer_stop(&a->tick);
	loop_timer_stop(&a->enroll_timer);
	loop_timer_stop(&a->poll_timer);
	agent_close_asker(a);
	if (a->enrollment)
		cluster_stop(&a->enrollment->cluster);
}

void agent_free(struct agent *a)
{
	agent_stop(a);
	workpool_close(a->pool);
	free(a);
}

int agent_admit(const struct agent *a, bool to_master, struct err *err)
{
	const struct enrollment *e = a->enrollment;

	if (a->state == AGENT_READY ||
	    (!to_master && a->state != AGENT_REVOKED))
		return 0;
	if (a->state == AGENT_REFUSED || a->state == AGENT_REVOKED) {
		*err = a->refusal;
		return err->code;
	}
	return err_set(err, -EAGAIN, "%s",
		       e && e->call.err.msg[0] ? e->call.err.msg
					       : "waiting for a certificate");
}

bool agent_note_refusal(struct agent *a, int code)
{
	if (a->login->key || !is_credential_refusal(code))
		return false;
	if (a->state == AGENT_READY) {
		a->state = AGENT_ENROLLING;
		agent_enroll(a);
	}
	return true;
}

void agent_note_leader(struct agent *a)
{
	if (agent_is_role(a) && !a->polling)
		agent_start_timer(a, &a->poll_timer, 0, on_poll_timer);
}
