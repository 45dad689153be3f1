/* Lists the tickets that each call to a worker needs. */
#include "security/ticket_needs.h"

#include <assert.h>

static struct ticket_group ticket_group_of(const uint64_t *id,
					   enum ticket_right right)
{
	return (struct ticket_group){ { id, 1 }, right, false };
}

bool ticket_needs_of(unsigned call, const void *request,
		     struct ticket_needs *out)
{
	struct ticket_group *g = out->groups;

	*out = (struct ticket_needs){ 0 };
	switch (call) {
#define READS_ONE_FILE(name)                                 \
	case WORKER_CALL_##name: {                           \
		const struct name##_request *r = request;    \
                                                             \
		g[0] = ticket_group_of(&r->id, TICKET_READ); \
		out->shown = &r->tickets;                    \
		break;                                       \
	}
		READS_ONE_FILE(open)
		READS_ONE_FILE(read)
		READS_ONE_FILE(fetch_ahead)
		READS_ONE_FILE(explain)
#undef READS_ONE_FILE
	case WORKER_CALL_release: {
		const struct release_request *r = request;

		g[0] = (struct ticket_group){ r->opened, TICKET_READ, false };
		g[1] = (struct ticket_group){ r->in_use, TICKET_READ, true };
		g[2] = (struct ticket_group){ r->writing, TICKET_WRITE, true };
		g[3] = (struct ticket_group){ r->used, TICKET_READ, false };
		out->shown = &r->tickets;
		break;
	}
	case WORKER_CALL_stale: {
		const struct stale_request *r = request;

		g[0] = (struct ticket_group){ r->in_use, TICKET_READ, true };
		out->shown = &r->tickets;
		break;
	}
	case WORKER_CALL_draft_write: {
		const struct draft_write_request *r = request;

		g[0] = ticket_group_of(&r->ino, TICKET_WRITE);
		if (r->base)
			g[1] = ticket_group_of(&r->base, TICKET_READ);
		out->shown = &r->tickets;
		break;
	}
	case WORKER_CALL_draft_copy: {
		const struct draft_copy_request *r = request;

		g[0] = ticket_group_of(&r->ino, TICKET_WRITE);
		out->shown = &r->tickets;
		break;
	}
	default:
		return false;
	}
	for (unsigned i = 0; i < TICKET_GROUPS; i++)
		out->n += g[i].ids.n;
	return true;
}

struct ticket ticket_needs_get(const struct ticket_needs *needs, size_t i)
{
	const struct ticket_group *g = needs->groups;
	const uint64_t mac = i < needs->shown->n ? needs->shown->at[i] : 0;

	assert(i < needs->n);
	for (; i >= g->ids.n; g++)
		i -= g->ids.n;
	return (struct ticket){ .id = g->ids.at[i],
				.right = g->right,
				.mac = mac };
}
