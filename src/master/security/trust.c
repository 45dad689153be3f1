/* Implements trust.h. */
#include "master/security/trust.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/security/keys.h"
#include "core/namespace/security/subjects.h"
#include "core/namespace/security/users.h"
#include "security/credential.h"

enum {
	WAIT_MAX_MS = 60000,
	WAKE_MS = 100,   /* so that a burst of revocations is sent once */
	CHECK_MS = 1000, /* for changes of the credential */
};

/* A waiting `trust` call. */
struct trust_poll {
	struct list link;
	struct trust_publisher *publisher;
	struct rpc_call *call;
	const struct trust_request *req;
	struct timer limit;
};

/* ---- building the state ---- */

struct id_list {
	uint64_t *at;
	size_t n, capacity;
};

static void id_list_add(void *owner, uint64_t id)
{
	struct id_list *l = owner;

	if (l->n == l->capacity) {
		l->capacity = l->capacity ? 2 * l->capacity : 64;
		l->at = mem_resize(l->at, l->capacity, sizeof(*l->at));
	}
	l->at[l->n++] = id;
}

/* The zone frees the list from now on. */
static schema_u64_array id_list_give(struct id_list *l, msgpack_zone *zone)
{
	if (!msgpack_zone_push_finalizer(zone, free, l->at))
		abort();
	return (schema_u64_array){ l->at, l->n };
}

static uint64_t trust_hash(const struct trust_state *state)
{
	static const uint8_t label[SECRET_KEY_LEN] = "trust version";
	uint64_t version;
	msgpack_sbuffer bytes;
	msgpack_packer packer;
	uint8_t mac[32];

	msgpack_sbuffer_init(&bytes);
	msgpack_packer_init(&packer, &bytes, msgpack_sbuffer_write);
	schema_put_trust_state(&packer, state);
	secret_mac(label, bytes.data, bytes.size, mac);
	secret_wipe(bytes.data, bytes.size);
	msgpack_sbuffer_destroy(&bytes);
	memcpy(&version, mac, sizeof(version));
	return version | 1;
}

static void trust_build(struct trust_publisher *p, const struct namespace *ns)
{
	struct id_list revoked = { 0 }, users = { 0 }, retired = { 0 };
	struct user_info u;
	uint32_t place = 0;

	msgpack_zone_clear(p->zone);
	namespace_each_revoked(ns, id_list_add, &revoked);
	while (namespace_next_user(ns, &place, &u))
		id_list_add(&users, user_subject_id(&u));
	p->state = (struct trust_state){
		.tls_required = true,
		.revoked = id_list_give(&revoked, p->zone),
		.users = id_list_give(&users, p->zone),
		.users_change = namespace_users_change(ns),
		.grace_ms = p->grace_ms,
		.keys = namespace_key_rotation(ns),
	};
	/* The journal's list may move with the next record. */
	for (size_t i = 0; i < p->state.keys.retired.n; i++)
		id_list_add(&retired, p->state.keys.retired.at[i]);
	p->state.keys.retired = id_list_give(&retired, p->zone);
	if (p->credential)
		credential_describe_trust(p->credential, p->zone, &p->state);
	p->state.version = trust_hash(&p->state);
}

static struct trust_inputs trust_read_inputs(const struct trust_publisher *p)
{
	const struct namespace *ns = journal_namespace(p->journal);

	return (struct trust_inputs){
		.subjects = namespace_trust_change(ns),
		.users = namespace_users_change(ns),
		.keys = namespace_keys_change(ns),
		.credential = p->credential
				      ? credential_generation(p->credential)
				      : 0,
	};
}

static void trust_on_wake(struct timer *t);

void trust_publisher_update(struct trust_publisher *p)
{
	const struct trust_inputs now = trust_read_inputs(p);
	const uint64_t before = p->state.version;

	if (before && memcmp(&now, &p->inputs, sizeof(now)) == 0)
		return;
	p->inputs = now;
	trust_build(p, journal_namespace(p->journal));
	if (p->state.version == before)
		return;
	if (p->credential)
		credential_set_trust(p->credential, &p->state);
	if (!list_empty(&p->polls) && list_empty(&p->wake.link))
		loop_timer_start(p->loop, &p->wake, WAKE_MS, trust_on_wake);
}

struct trust_state trust_publisher_state(struct trust_publisher *p,
					 enum principal_role role)
{
	struct trust_state state;

	trust_publisher_update(p);
	state = p->state;
	if (role != PRINCIPAL_ADMIN && role != PRINCIPAL_WORKER)
		state.ticket_keys = (schema_bytes_array){ 0 };
	return state;
}

/* ---- long polls ---- */

/* The state must be up to date. */
static void trust_reply(struct trust_publisher *p, struct rpc_call *call,
			uint64_t known)
{
	struct trust_reply reply = { .trust.version = known };

	if (known != p->state.version)
		reply.trust = trust_publisher_state(
			p, rpc_call_principal(call)->role);
	rpc_reply(call, &reply);
}

/* With a `code`, the call fails. */
static void trust_poll_end(struct trust_poll *poll, int code)
{
	list_remove(&poll->link);
	loop_timer_stop(&poll->limit);
	key_reports_note(&poll->publisher->reports, poll->call,
			 &poll->req->report, loop_now_ms(poll->publisher->loop),
			 0);
	if (code)
		rpc_fail(poll->call, code, "%s", err_text(code));
	else
		trust_reply(poll->publisher, poll->call, poll->req->known);
	free(poll);
}

static void trust_on_limit(struct timer *t)
{
	trust_poll_end(container_of(t, struct trust_poll, limit), 0);
}

static void trust_on_cancel(void *poll)
{
	trust_poll_end(poll, -ECANCELED);
}

/* Ends all calls with `code`, or with 0 those whose state is out of date. */
static void trust_end_polls(struct trust_publisher *p, int code)
{
	struct list all, *link;
	struct trust_poll *poll;

	loop_timer_stop(&p->wake);
	list_take(&all, &p->polls);
	while ((link = list_pop_front(&all))) {
		poll = list_entry(link, struct trust_poll, link);
		list_push_back(&p->polls, link);
		if (code || poll->req->known != p->state.version)
			trust_poll_end(poll, code);
	}
}

static void trust_on_wake(struct timer *t)
{
	trust_end_polls(container_of(t, struct trust_publisher, wake), 0);
}

void trust_publisher_poll(struct trust_publisher *p, struct rpc_call *call,
			  const struct trust_request *req)
{
	uint64_t wait_ms =
		req->wait_ms < WAIT_MAX_MS ? req->wait_ms : WAIT_MAX_MS;
	struct trust_poll *poll;

	trust_publisher_update(p);
	if (req->known != p->state.version)
		wait_ms = 0;
	key_reports_note(&p->reports, call, &req->report, loop_now_ms(p->loop),
			 wait_ms);
	if (!wait_ms) {
		trust_reply(p, call, req->known);
		return;
	}
	poll = mem_alloc(sizeof(*poll));
	poll->publisher = p;
	poll->call = call;
	poll->req = req;
	list_push_back(&p->polls, &poll->link);
	loop_timer_start(p->loop, &poll->limit, wait_ms, trust_on_limit);
	rpc_call_on_cancel(call, trust_on_cancel, poll);
}

void trust_publisher_follow(struct trust_publisher *p)
{
	trust_end_polls(p, ERR_NOT_LEADER);
}

/* ---- starting and stopping ---- */

static void trust_on_check(struct timer *t)
{
	struct trust_publisher *p =
		container_of(t, struct trust_publisher, check);

	trust_publisher_update(p);
	loop_timer_start(p->loop, t, CHECK_MS, trust_on_check);
}

void trust_publisher_start(struct trust_publisher *p)
{
	p->zone = msgpack_zone_new(MSGPACK_ZONE_CHUNK_SIZE);
	if (!p->zone)
		abort();
	list_init(&p->polls);
	list_init(&p->wake.link);
	list_init(&p->check.link);
	if (p->credential)
		trust_on_check(&p->check);
}

void trust_publisher_stop(struct trust_publisher *p)
{
	loop_timer_stop(&p->check);
	trust_end_polls(p, -ESHUTDOWN);
}

void trust_publisher_close(struct trust_publisher *p)
{
	assert(list_empty(&p->polls));
	msgpack_zone_free(p->zone);
	key_reports_close(&p->reports);
}
