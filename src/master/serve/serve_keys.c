/*
 * Serves the calls that rotate the cluster key and the CA (wire/keys.h).
 *
 * A step journals the active key, then encrypts the stored secrets with it in
 * batches, and last journals what it retires.  Each secret can be decrypted at
 * every point, because no key is retired before the last record.  So a step
 * that a crash interrupts is simply repeated.  A secret that arrives meanwhile
 * is encrypted with the active key before it is journalled.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/security/keys.h"
#include "master/serve/serve.h"
#include "security/credential.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define OBSTACLES_MAX 1000
#define ITEMS_MAX     (CREDENTIAL_IDS_MAX + 2)
#define NONCE_LEN     12 /* at the start of a sealed value */
/* Clients need this long after an activation to renew the tickets of open files
 * that were replaced or removed.  Only the old ticket can renew those. */
#define TICKET_RENEWAL_MS 30000

/* The state of the rotation, and the reply that describes it. */
struct key_plan {
	struct term *term;
	msgpack_zone zone;
	struct keys_reply reply;
	struct key_info items[ITEMS_MAX];
	uint64_t active_key, active_authority;
	uint64_t old[ITEMS_MAX];
	size_t n_old;
	bool has_old_key;
};

struct key_op {
	struct key_plan plan;
	struct rpc_call *call;
	struct journal_req journal; /* of a `keys` record */
	struct secret_cursor cursor;
	struct keyring ring; /* while a batch is submitted */
	unsigned pending;    /* records of the batch */
	bool is_last_batch;
	bool force;
	int code;             /* of the first failure */
	uint64_t missing_key; /* if that is -ENOKEY */
};

struct batch_record {
	struct journal_req journal;
	struct key_op *op;
	bool is_secret;
};

/* ---- planning ---- */

static void plan_obstacle(struct key_plan *p, const char *format, ...)
	ATTR_PRINTF(2, 3);

static void plan_obstacle(struct key_plan *p, const char *format, ...)
{
	schema_str_array *list = &p->reply.obstacles;
	char text[300], *copy;
	va_list args;

	if (p->reply.n_obstacles++ >= OBSTACLES_MAX)
		return;
	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	if (!list->at)
		list->at = msgpack_zone_malloc(
			&p->zone, OBSTACLES_MAX * sizeof(*list->at));
	copy = msgpack_zone_malloc(&p->zone, strlen(text) + 1);
	if (!list->at || !copy)
		abort();
	memcpy(copy, text, strlen(text) + 1);
	((schema_str *)(uintptr_t)list->at)[list->n++] = str_of(copy);
}

static bool ids_contain(const uint64_t *ids, size_t n, uint64_t id)
{
	while (n-- > 0)
		if (ids[n] == id)
			return true;
	return false;
}

/* Chooses the step, and the key and CA that are active after it. */
static void plan_choose(struct key_plan *p, enum key_step step)
{
	const schema_key_info_array *items = &p->reply.items;
	bool has_new = false;

	for (size_t i = 0; i < items->n; i++) {
		const struct key_info *item = &items->at[i];

		has_new |= item->stage == KEY_NEW;
		if (item->stage == KEY_OLD)
			p->old[p->n_old++] = item->id;
		if (item->stage == KEY_OLD && !item->is_authority)
			p->has_old_key = true;
		if (item->stage == KEY_ACTIVE)
			*(item->is_authority ? &p->active_authority
					     : &p->active_key) = item->id;
	}
	if (step == KEY_STEP_NONE && (has_new || p->n_old))
		step = has_new ? KEY_STEP_ACTIVATE : KEY_STEP_RETIRE;
	p->reply.step = step;
	for (size_t i = 0; i < items->n; i++) {
		const struct key_info *item = &items->at[i];

		if (item->stage == KEY_ACTIVE ||
		    (item->stage == KEY_NEW && step == KEY_STEP_ACTIVATE))
			*(item->is_authority ? &p->reply.authority
					     : &p->reply.key) = item->id;
	}
}

static void plan_check_leader(struct key_plan *p, uint64_t newest)
{
	const struct term *t = p->term;
	const struct key_rotation journalled =
		namespace_key_rotation(journal_namespace(t->o.journal));
	struct credential *c = t->o.identity->credential;

	if (p->reply.step == KEY_STEP_ACTIVATE && newest &&
	    !credential_has_key(c, newest) &&
	    !ids_contain(journalled.retired.at, journalled.retired.n, newest))
		plan_obstacle(p,
			      "the leader on %s lacks the key %016" PRIx64
			      ": copy the key file to it",
			      t->o.host, newest);
	if (journalled.key && !credential_has_key(c, journalled.key))
		plan_obstacle(
			p,
			"the leader on %s lacks the active key %016" PRIx64
			": copy the key file to it",
			t->o.host, journalled.key);
	for (size_t i = 0; i < p->reply.items.n; i++) {
		const struct key_info *ca = &p->reply.items.at[i];

		if (ca->id == p->reply.authority && ca->expires_ms &&
		    ca->expires_ms <= t->o.wall_ms(t->o.owner))
			plan_obstacle(p,
				      "the CA %016" PRIx64 " has expired: "
				      "replace it in cluster.ca-cert-file",
				      ca->id);
	}
}

static void plan_check_workers(struct key_plan *p)
{
	const struct workers *all = &p->term->workers;

	for (size_t i = 0; i < all->n; i++) {
		const struct known_worker *k = all->at[i];

		if (!k->live && !k->retired && !k->removed)
			plan_obstacle(p,
				      "worker %" PRIu32 " on %s is lost: start "
				      "it, or run `acached admin removeWorker`",
				      k->id, k->host);
	}
}

/* Returns whether the process has a token or a user's keys. */
static bool plan_check_process(struct key_plan *p,
			       const struct reported_keys *keys)
{
	const struct keys_reply *r = &p->reply;
	const bool has_key =
		ids_contain(keys->accepted, keys->n_accepted, r->key);
	const bool has_authority =
		ids_contain(keys->accepted, keys->n_accepted, r->authority);

	if (keys->enrolled && (!has_key || !has_authority))
		plan_obstacle(p, "%s has not received the new CA yet",
			      keys->name);
	else if (!has_key)
		plan_obstacle(p,
			      "%s lacks the key %016" PRIx64
			      ": copy the key file to it",
			      keys->name, r->key);
	else if (!has_authority)
		plan_obstacle(p,
			      "%s lacks the CA %016" PRIx64
			      ": copy the CA's files to it",
			      keys->name, r->authority);
	else if (r->step == KEY_STEP_RETIRE && keys->enrolled &&
		 (keys->key != r->key || keys->authority != r->authority))
		plan_obstacle(p, "%s has not renewed its certificate yet",
			      keys->name);
	return keys->enrolled;
}

static void plan_wait_until(struct key_plan *p, uint64_t until_ms)
{
	const uint64_t now_ms = loop_now_ms(p->term->o.loop);

	if (until_ms > now_ms + p->reply.wait_ms)
		p->reply.wait_ms = until_ms - now_ms;
}

static void plan_check_processes(struct key_plan *p)
{
	const struct term *t = p->term;
	const struct master *m = t->o.owner;
	const struct reported_keys *keys;
	bool has_enrolled = false;
	size_t at = 0;

	while ((keys = key_reports_next(&m->trust.reports,
					loop_now_ms(t->o.loop), &at)))
		has_enrolled |= plan_check_process(p, keys);
	/* A new leader has not heard from every process yet. */
	plan_wait_until(p, t->began_ms + KEY_REPORTS_MS);
	if (p->reply.step == KEY_STEP_RETIRE && p->has_old_key && has_enrolled)
		plan_wait_until(p, t->key_activated_ms + TICKET_RENEWAL_MS);
}

static void plan_check_delegation_tokens(struct key_plan *p)
{
	const struct term *t = p->term;
	const uint64_t n = namespace_tokens_of_old_keys(
		journal_namespace(t->o.journal), t->o.wall_ms(t->o.owner));

	if (n)
		plan_obstacle(p,
			      "the old key has signed %" PRIu64 " WebHDFS "
			      "delegation token%s: wait until the jobs that "
			      "use them have ended",
			      n, n == 1 ? "" : "s");
}

/* A replaced key needs retiring even if the leader's file no longer has it,
 * because the files of other hosts may. */
static void plan_add_replaced(struct key_plan *p, bool is_authority)
{
	const uint64_t id = namespace_replaced_key(
		journal_namespace(p->term->o.journal), is_authority);

	for (size_t i = 0; i < p->reply.items.n; i++)
		if (p->items[i].id == id)
			return;
	if (id)
		p->items[p->reply.items.n++] = (struct key_info){
			.id = id, .is_authority = is_authority, .stage = KEY_OLD
		};
}

static void plan_describe_keys(struct key_plan *p)
{
	const struct term *t = p->term;

	p->reply.items.at = p->items;
	p->reply.items.n = credential_list_keys(t->o.identity->credential,
						&p->zone, p->items);
	plan_add_replaced(p, false);
	plan_add_replaced(p, true);
	p->reply.retired =
		namespace_key_rotation(journal_namespace(t->o.journal)).retired;
}

static void plan_init(struct key_plan *p, struct term *t,
		      const struct keys_request *req)
{
	struct master *m = t->o.owner;

	*p = (struct key_plan){ .term = t };
	if (!msgpack_zone_init(&p->zone, MSGPACK_ZONE_CHUNK_SIZE))
		abort();
	trust_publisher_update(&m->trust);
	plan_describe_keys(p);
	plan_choose(p, req->step);
	if (p->reply.step == KEY_STEP_NONE || p->reply.step == KEY_STEP_ADD)
		return;
	plan_check_leader(p, req->newest);
	plan_check_workers(p);
	plan_check_processes(p);
	if (p->reply.step == KEY_STEP_RETIRE && p->has_old_key)
		plan_check_delegation_tokens(p);
}

/* ---- taking a step ---- */

static void key_op_end(struct key_op *op, int code)
{
	struct key_plan *p = &op->plan;

	if (code == -EBUSY) {
		rpc_fail(op->call, code,
			 "another command has changed the keys meanwhile: see "
			 "`acached admin key status`");
	} else if (code == -ENOKEY) {
		rpc_fail(op->call, code,
			 "a stored secret may need the old key %016" PRIx64
			 ", which the leader on %s lacks: put it back as the "
			 "first line of that host's key file; --force retires "
			 "it anyway",
			 op->missing_key, p->term->o.host);
	} else if (code) {
		rpc_fail_err(op->call, code, NULL);
	} else {
		plan_describe_keys(p);
		rpc_reply(op->call, &p->reply);
	}
	msgpack_zone_destroy(&p->zone);
	free(op);
}

static void key_op_submit(struct key_op *op, size_t n_retired,
			  void (*done)(struct journal_req *req,
				       const struct namespace_result *res))
{
	const struct key_plan *p = &op->plan;
	struct journal_record r = {
		.type = JOURNAL_keys,
		.keys = { .key = p->reply.key,
			  .authority = p->reply.authority,
			  .old_key = p->reply.key != p->active_key
					     ? p->active_key
					     : 0,
			  .old_authority =
				  p->reply.authority != p->active_authority
					  ? p->active_authority
					  : 0,
			  .retire = { p->old, n_retired } },
	};

	journal_submit(p->term->o.journal, &r, &op->journal, done);
}

static void key_op_next_batch(struct key_op *op);

static void key_op_on_record(struct journal_req *journal,
			     const struct namespace_result *res)
{
	struct batch_record *record =
		container_of(journal, struct batch_record, journal);
	struct key_op *op = record->op;

	/* -ENOENT: the secret was replaced or removed meanwhile. */
	if (!res->code)
		op->plan.reply.resealed += record->is_secret;
	else if (res->code != -ENOENT && !op->code)
		op->code = res->code;
	free(record);
	if (--op->pending == 0)
		key_op_next_batch(op);
}

static void key_op_add_to_batch(struct key_op *op, struct journal_record *r)
{
	struct batch_record *record = mem_alloc(sizeof(*record));

	record->op = op;
	record->is_secret = r->type == JOURNAL_reseal;
	op->pending++;
	journal_submit(op->plan.term->o.journal, r, &record->journal,
		       key_op_on_record);
}

/* A secret that the leader cannot decrypt may need an old key that it lacks.
 * Retiring that key would lose the secret for good. */
static void key_op_check_old_keys(struct key_op *op)
{
	const struct keys_reply *r = &op->plan.reply;

	if (r->step != KEY_STEP_RETIRE || op->force)
		return;
	for (size_t i = 0; i < r->items.n && !op->code; i++) {
		const struct key_info *key = &r->items.at[i];

		if (key->stage == KEY_OLD && !key->is_authority &&
		    keyring_find(&op->ring, key->id) < 0) {
			op->missing_key = key->id;
			op->code = -ENOKEY;
		}
	}
}

static void key_op_reseal(void *arg, const struct reseal_record *secret)
{
	static const char *const purposes[] = {
		[SECRET_OF_MOUNT] = OPTION_SEAL_PURPOSE,
		[SECRET_OF_USER] = USER_SEAL_PURPOSE,
		[SECRET_OF_TOKEN] = TOKEN_SEAL_PURPOSE,
	};
	struct journal_record r = { .type = JOURNAL_reseal, .reseal = *secret };
	char *context = secret->owner == SECRET_OF_TOKEN
				? mem_printf("%016" PRIx64, secret->id)
				: mem_strn(secret->name.ptr, secret->name.len);
	uint8_t *sealed = mem_alloc(secret->sealed.len);
	struct key_op *op = arg;
	const int rv =
		keyring_reseal(&op->ring, purposes[secret->owner], context,
			       secret->sealed.ptr, secret->sealed.len, sealed);

	if (rv == -EBADMSG) {
		log_warn("a stored secret is encrypted with an unknown key",
			 "of=%s name=%s", purposes[secret->owner], context);
		key_op_check_old_keys(op);
	}
	if (!rv) {
		r.reseal.was = (schema_bytes){ secret->sealed.ptr, NONCE_LEN };
		r.reseal.sealed.ptr = sealed;
		key_op_add_to_batch(op, &r);
	}
	free(sealed);
	free(context);
}

static void key_op_on_last(struct journal_req *journal,
			   const struct namespace_result *res)
{
	struct key_op *op = container_of(journal, struct key_op, journal);
	const struct key_plan *p = &op->plan;

	if (!res->code)
		log_info(p->reply.step == KEY_STEP_RETIRE ? "old keys retired"
							  : "key activated",
			 "key=%016" PRIx64 " ca=%016" PRIx64
			 " secrets_encrypted=%" PRIu64,
			 p->reply.key, p->reply.authority, p->reply.resealed);
	op->plan.reply.done = true;
	key_op_end(op, res->code);
}

/* A batch ends with a record that changes nothing, so that even an empty one
 * gives way to other work on the loop. */
static void key_op_submit_batch(struct key_op *op)
{
	const struct term *t = op->plan.term;
	struct journal_record nothing = { .type = JOURNAL_upgrade };

	if (rpc_identity_keys(t->o.identity, &op->ring) &&
	    keyring_key_id(keyring_active(&op->ring)) == op->plan.reply.key)
		op->is_last_batch =
			!namespace_each_secret(journal_namespace(t->o.journal),
					       &op->cursor, key_op_reseal, op);
	else
		op->code = -EBUSY;
	keyring_wipe(&op->ring);
	key_op_add_to_batch(op, &nothing);
}

static void key_op_next_batch(struct key_op *op)
{
	const struct key_plan *p = &op->plan;

	if (!op->code && p->term->state == TERM_ENDED)
		op->code = ERR_NOT_LEADER;
	if (op->code)
		key_op_end(op, op->code);
	else if (!op->is_last_batch)
		key_op_submit_batch(op);
	else
		key_op_submit(op,
			      p->reply.step == KEY_STEP_RETIRE ? p->n_old : 0,
			      key_op_on_last);
}

static void key_op_on_activated(struct journal_req *journal,
				const struct namespace_result *res)
{
	struct key_op *op = container_of(journal, struct key_op, journal);
	struct term *t = op->plan.term;
	struct master *m = t->o.owner;

	if (!res->code) {
		trust_publisher_update(&m->trust);
		if (op->plan.reply.key != op->plan.active_key)
			t->key_activated_ms = loop_now_ms(t->o.loop);
	}
	op->code = res->code;
	key_op_next_batch(op);
}

static bool plan_has_work(const struct key_plan *p)
{
	if (p->reply.step == KEY_STEP_RETIRE)
		return p->n_old > 0;
	for (size_t i = 0; i < p->reply.items.n; i++)
		if (p->reply.items.at[i].stage == KEY_NEW ||
		    p->reply.items.at[i].stage == KEY_OLD)
			return p->reply.step == KEY_STEP_ACTIVATE;
	return false;
}

void serve_keys(void *role, struct rpc_call *call, const void *request)
{
	const struct keys_request *req = request;
	struct term *t = role;
	const struct keys_reply *reply;
	struct key_op *op;

	if (!t->o.identity->credential || req->step > KEY_STEP_RETIRE) {
		rpc_fail(call, -EINVAL,
			 "this master does not support that step of a key "
			 "rotation: upgrade it");
		return;
	}
	op = mem_alloc(sizeof(*op));
	op->call = call;
	op->force = req->force;
	plan_init(&op->plan, t, req);
	reply = &op->plan.reply;
	if (req->perform && req->step == reply->step && reply->key &&
	    reply->authority && plan_has_work(&op->plan) &&
	    (req->force || (!reply->n_obstacles && !reply->wait_ms)))
		key_op_submit(op, 0, key_op_on_activated);
	else
		key_op_end(op, 0);
}

bool keys_adopt_secret(const struct term *t, const char *purpose,
		       schema_str context, msgpack_zone *zone,
		       schema_bytes *sealed)
{
	uint8_t *again = msgpack_zone_malloc(zone, sealed->len + 1);
	char *text = mem_strn(context.ptr, context.len);
	struct keyring ring;
	int rv;

	if (!again)
		abort();
	rpc_identity_keys(t->o.identity, &ring);
	rv = keyring_reseal(&ring, purpose, text, sealed->ptr, sealed->len,
			    again);
	keyring_wipe(&ring);
	free(text);
	if (!rv)
		sealed->ptr = again;
	return rv != -EBADMSG;
}

void serve_master_keys(void *role, struct rpc_call *call, const void *)
{
	const struct master *m = role;
	struct master_keys_reply reply = { 0 };
	uint64_t ids[CREDENTIAL_IDS_MAX];

	if (m->identity.credential)
		reply.report = credential_report(m->identity.credential, ids);
	rpc_reply(call, &reply);
}
