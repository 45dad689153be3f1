/*
 * Checks invariants across all masters of the quorum simulation (masters.h):
 * one leader per term, and the same commands applied once each with the same
 * result. It intercepts raft messages and applied commands with the linker's
 * --wrap.
 */

#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "master/journal/journal_state.h"
#include "sim/masters.h"

#define LOG_MODULE "sim"
#include "runtime/report/log.h"

#define TERMS 4096

/* A command as the first master applied it, indexed by its position.  All other
 * masters must get the same result. */
struct command {
	uint64_t client, sequence, digest;
	int code;
};

static struct command *commands;
static uint64_t n_commands, room, again, lost;
static raft_id leaders[TERMS]; /* by term */
static unsigned loss;

void raft_drop_messages(unsigned per_million)
{
	loss = per_million;
}

void invariants_describe(void)
{
	log_info("watched",
		 "commands=%" PRIu64 " applied_again=%" PRIu64
		 " messages_lost=%" PRIu64,
		 n_commands, again, lost);
}

/* ---- one leader per term ---- */

void __real_journal_receive(struct journal *j, struct raft_message *m);
void __wrap_journal_receive(struct journal *j, struct raft_message *m);

void __wrap_journal_receive(struct journal *j, struct raft_message *m)
{
	const raft_term term = m->append_entries.term;

	if (m->type == RAFT_APPEND_ENTRIES) {
		if (term >= TERMS)
			fail("%llu terms", term);
		if (leaders[term] && leaders[term] != m->server_id)
			fail("term %llu has two leaders: %llu and %llu", term,
			     leaders[term], m->server_id);
		leaders[term] = m->server_id;
	}
	if (loss && random_below(1000000) < loss) {
		lost++;
		journal_message_free(m);
		return;
	}
	__real_journal_receive(j, m);
}

/* ---- the same commands, each once ---- */

void __real_namespace_apply(struct namespace *ns,
			    const struct journal_record *r,
			    struct namespace_result *res);
void __wrap_namespace_apply(struct namespace *ns,
			    const struct journal_record *r,
			    struct namespace_result *res);

/* A digest of the mounts, which is all that the clients change here. */
static uint64_t mounts_digest(const struct namespace *ns)
{
	struct mount_view v = { 0 };
	uint64_t sum = 1;

	while (namespace_next_mount(ns, v.id, &v) == 0)
		sum = (sum ^ v.id ^ (uint64_t)v.uid << 20 ^
		       (uint64_t)v.gid << 40) *
		      UINT64_C(0xbf58476d1ce4e5b9);
	return sum;
}

static const struct command *first_time(uint64_t before,
					const struct journal_record *r)
{
	while (r->stamp.client && before-- > 0)
		if (commands[before].client == r->stamp.client &&
		    commands[before].sequence == r->stamp.sequence)
			return &commands[before];
	return NULL;
}

static void compare(const struct command *mine, uint64_t at)
{
	const struct command *c = &commands[at];

	if (c->client != mine->client || c->sequence != mine->sequence)
		fail("command %" PRIu64 " is %" PRIx64 "/%" PRIu64
		     " here and %" PRIx64 "/%" PRIu64 " there",
		     at, mine->client, mine->sequence, c->client, c->sequence);
	if (c->digest != mine->digest || c->code != mine->code)
		fail("after command %" PRIu64 " the namespaces differ", at);
}

void __wrap_namespace_apply(struct namespace *ns,
			    const struct journal_record *r,
			    struct namespace_result *res)
{
	const struct command *first;
	struct namespace_totals t;
	struct command mine;
	uint64_t before;

	namespace_totals(ns, &t);
	if (t.applied > n_commands)
		fail("a command was left out: %" PRIu64 " of %" PRIu64,
		     n_commands, t.applied);
	first = t.applied == n_commands ? first_time(n_commands, r) : NULL;
	before = first ? mounts_digest(ns) : 0;
	__real_namespace_apply(ns, r, res);
	mine = (struct command){ r->stamp.client, r->stamp.sequence,
				 namespace_digest(ns), res->code };
	if (first && (mounts_digest(ns) != before || first->code != res->code))
		fail("command %" PRIx64 "/%" PRIu64 " was applied twice",
		     mine.client, mine.sequence);
	again += first != NULL;
	if (t.applied < n_commands) {
		compare(&mine, t.applied);
		return;
	}
	if (n_commands == room) {
		room = room ? 2 * room : 1024;
		commands = mem_resize(commands, room, sizeof(*commands));
	}
	commands[n_commands++] = mine;
}
