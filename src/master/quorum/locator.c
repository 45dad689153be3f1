/* Searches for the members of the quorum by probing addresses (locator.h). */
#include "master/quorum/locator.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "rpc/method.h"

#define LOG_MODULE "raft"
#include "runtime/report/log.h"

#define TICK_MS      250  /* also the least time between probes of an address */
#define ROUND_MAX_MS 2000 /* between the rounds of a long search */
#define PROBE_MS     6000 /* a lookup takes 5 s if one name server is down */
#define WARN_ROUND   8    /* after about ten seconds */
#define FORGET_MS    60000 /* an address where no master answered */

/* An address, and the result of its last probe. */
struct contact {
	struct list link;
	struct locator *locator;
	char *address;
	raft_id id; /* of the master that answered there; 0: none */
	uint64_t probed_ms;
	struct rpc_client *rpc; /* NULL unless a probe is in flight */
	struct rpc_pending probe;
};

static schema_str text_of(const char *s)
{
	return (schema_str){ s, strlen(s) };
}

/* Takes the first address off a list that is separated by commas. */
static schema_str pop_address(schema_str *list)
{
	const char *comma = memchr(list->ptr, ',', list->len);
	const schema_str first = { list->ptr,
				   comma ? (size_t)(comma - list->ptr)
					 : list->len };
	const size_t used = first.len + (comma != NULL);

	list->ptr += used;
	list->len -= used;
	return first;
}

/* ---- what is known ---- */

static struct contact *locator_contact_at(const struct locator *l,
					  schema_str address)
{
	struct contact *c;
	schema_str known;
	struct list *at;

	for (at = l->contacts.next; at != &l->contacts; at = at->next) {
		c = list_entry(at, struct contact, link);
		known = text_of(c->address);
		if (schema_str_same(&known, &address))
			return c;
	}
	return NULL;
}

static struct contact *locator_contact_of(const struct locator *l, raft_id id)
{
	struct list *at;

	for (at = l->contacts.next; id && at != &l->contacts; at = at->next)
		if (list_entry(at, struct contact, link)->id == id)
			return list_entry(at, struct contact, link);
	return NULL;
}

static bool locator_is_member(const struct locator *l, raft_id id)
{
	struct journal_member m;
	unsigned i;

	for (i = 0; journal_member(l->journal, i, &m); i++)
		if (m.id == id)
			return !m.self;
	return false;
}

static bool locator_is_missing(const struct locator *l, raft_id id)
{
	return locator_is_member(l, id) && !locator_contact_of(l, id);
}

const char *locator_address(const struct locator *l, raft_id id,
			    const char *recorded)
{
	const struct address_book_entry *e = address_book_get(&l->book, id);

	if (e)
		return e->address;
	/* The configuration may have the member's id in place of an address. */
	return strchr(recorded, ':') ? recorded : "";
}

const char *locator_addresses(const struct locator *l, raft_id id)
{
	const struct address_book_entry *e = address_book_get(&l->book, id);

	return e ? e->addresses : "";
}

static const char *locator_announced(const struct locator *l, raft_id id,
				     const char *recorded)
{
	const char *all = locator_addresses(l, id);

	return *all ? all : locator_address(l, id, recorded);
}

/* Prefers an address at which the member has answered, in the member's own
 * order. */
const char *locator_route(const struct locator *l, raft_id id,
			  const char *recorded)
{
	const char *announced = locator_announced(l, id, recorded);
	schema_str list = text_of(announced);
	const struct contact *c;

	while (list.len) {
		c = locator_contact_at(l, pop_address(&list));
		if (c && c->id == id)
			return c->address;
	}
	c = locator_contact_of(l, id);
	return c ? c->address : announced;
}

void locator_doubt(struct locator *l, const char *route)
{
	struct contact *c = locator_contact_at(l, text_of(route));

	if (!c || !c->id)
		return;
	c->id = 0;
	l->next_round_ms = 0;
}

void locator_note(struct locator *l, raft_id id, schema_str address,
		  schema_str addresses)
{
	struct contact *c;

	if (!address_book_set(&l->book, id, address, addresses))
		return;
	while ((c = locator_contact_of(l, id)))
		c->id = 0;
	l->next_round_ms = 0;
}

/* ---- probes ---- */

static void locator_probe_all(struct locator *l, schema_str list);

/* The addresses that one master reports for another may be outdated, so they
 * are only probed, not recorded. */
static void locator_learn(struct locator *l, const struct quorum_reply *r)
{
	const struct member_info *m;
	size_t i;

	for (i = 0; i < r->members.n; i++) {
		m = &r->members.at[i];
		if (m->id == r->self || !locator_is_missing(l, m->id))
			continue;
		locator_probe_all(l,
				  m->addresses.len ? m->addresses : m->address);
	}
}

static void locator_probed(struct rpc_pending *p, int code, const void *reply)
{
	struct contact *c = container_of(p, struct contact, probe);
	const struct quorum_reply *r = reply;
	struct locator *l = c->locator;

	c->id = 0;
	if (!code && l->journal && locator_is_member(l, r->self)) {
		locator_note(l, r->self, r->address, r->addresses);
		c->id = r->self;
	}
	if (!code && l->journal)
		locator_learn(l, r);
	rpc_client_close(c->rpc);
	c->rpc = NULL;
}

static void locator_probe(struct locator *l, schema_str address)
{
	const struct quorum_request req = {
		.from = l->self,
		.address = text_of(l->address),
		.addresses = text_of(l->addresses),
	};
	const uint64_t now_ms = loop_now_ms(l->loop);
	struct contact *c = locator_contact_at(l, address);

	if (c && (c->rpc || now_ms - c->probed_ms < TICK_MS))
		return;
	if (!c) {
		c = mem_alloc(sizeof(*c));
		c->locator = l;
		c->address = mem_strn(address.ptr, address.len);
		list_push_back(&l->contacts, &c->link);
	}
	c->probed_ms = now_ms;
	c->rpc = rpc_client_new(l->loop, c->address, l->identity);
	rpc_client_expect(c->rpc, RPC_MASTER, 0);
	c->probe = (struct rpc_pending){ .deadline_ms = now_ms + PROBE_MS,
					 .fd = -1 };
	rpc_call(c->rpc, RPC_MASTER_METHOD(quorum), &c->probe, &req,
		 locator_probed);
}

/* Each address is probed separately: they may lead to different masters. */
static void locator_probe_all(struct locator *l, schema_str list)
{
	schema_str address;

	while (list.len) {
		address = pop_address(&list);
		if (memchr(address.ptr, ':', address.len))
			locator_probe(l, address);
	}
}

/* ---- the search ---- */

/* The first round tries only the addresses of the missing members, which is
 * enough unless they have moved.  Later rounds include the recorded address of
 * this master, because a missing member may have taken it over. */
static void locator_search(struct locator *l)
{
	const bool everywhere = l->rounds > 0;
	const char *const *seed;
	struct journal_member m;
	bool missing;
	unsigned i;

	for (i = 0; journal_member(l->journal, i, &m); i++) {
		missing = locator_is_missing(l, m.id);
		if (missing)
			locator_probe_all(l, text_of(locator_announced(
						     l, m.id, m.address)));
		else if (everywhere && !m.self)
			locator_probe_all(
				l, text_of(locator_route(l, m.id, m.address)));
		if (everywhere && (missing || m.self))
			locator_probe_all(l, text_of(m.address));
		if (missing && l->rounds == WARN_ROUND)
			log_warn("cannot find a master",
				 "member=%016llx address=%s fix=\"%s\"", m.id,
				 locator_address(l, m.id, m.address),
				 "start it, or add its new address to "
				 "master.addresses");
	}
	for (seed = l->seeds; everywhere && seed && *seed; seed++)
		locator_probe_all(l, text_of(*seed));
	l->next_round_ms = loop_now_ms(l->loop) +
			   backoff_ms(l->rounds++, TICK_MS, ROUND_MAX_MS);
}

static bool locator_has_found_all(const struct locator *l)
{
	struct journal_member m;
	unsigned i;

	for (i = 0; journal_member(l->journal, i, &m); i++)
		if (locator_is_missing(l, m.id))
			return false;
	return true;
}

static void contact_free(struct contact *c)
{
	assert(!c->rpc);
	list_remove(&c->link);
	free(c->address);
	free(c);
}

static void locator_forget_unused(struct locator *l)
{
	struct list *at, *next;
	struct contact *c;

	for (at = l->contacts.next; at != &l->contacts; at = next) {
		next = at->next;
		c = list_entry(at, struct contact, link);
		if (!c->rpc && !locator_is_member(l, c->id) &&
		    loop_now_ms(l->loop) - c->probed_ms > FORGET_MS)
			contact_free(c);
	}
}

static void locator_tick(struct timer *t)
{
	struct locator *l = container_of(t, struct locator, tick);

	if (locator_has_found_all(l))
		l->rounds = 0;
	else if (loop_now_ms(l->loop) >= l->next_round_ms)
		locator_search(l);
	locator_forget_unused(l);
	address_book_save(&l->book);
	loop_timer_start(l->loop, &l->tick, TICK_MS, locator_tick);
}

/* ---- life cycle ---- */

void locator_open(struct locator *l)
{
	list_init(&l->contacts);
	list_init(&l->tick.link);
	address_book_open(&l->book);
}

void locator_start(struct locator *l, struct journal *journal)
{
	l->journal = journal;
	loop_timer_start(l->loop, &l->tick, 0, locator_tick);
}

bool locator_stop(struct locator *l)
{
	bool idle = !address_book_is_saving(&l->book);
	struct contact *c;
	struct list *at;

	l->journal = NULL;
	loop_timer_stop(&l->tick);
	for (at = l->contacts.next; at != &l->contacts; at = at->next) {
		c = list_entry(at, struct contact, link);
		if (!c->rpc)
			continue;
		rpc_cancel(&c->probe);
		idle = false;
	}
	return idle;
}

void locator_close(struct locator *l)
{
	while (!list_empty(&l->contacts))
		contact_free(
			list_entry(l->contacts.next, struct contact, link));
	address_book_close(&l->book);
}
