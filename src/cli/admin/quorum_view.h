/* The members of the quorum as a command sees them, and the lookup of a member
 * by what an operator types. */
#pragma once

#include "cli/cli.h"

struct quorum_member {
	uint64_t id, index, heard_ms;
	bool votes;
	char *address;
	char *addresses; /* all of them, separated by commas; or "" */
};

/* One master's view of the quorum.  The strings are owned by this struct. */
struct quorum_view {
	uint64_t self, leader, term;
	uint8_t cluster[16];       /* zeros if that master does not know it */
	char *address, *addresses; /* of `self` */
	struct quorum_member *members;
	size_t n;
	json_t *json; /* of the members */
};

/* The fetch functions need a zeroed or an earlier view, which they replace.
 * They return 0, or a code with the message in cli->err. */

/* Fetches the view of any master, then that of the leader if it can be reached.
 * Every master knows the members, but only the leader knows their state. */
int quorum_view_fetch(struct cli *cli, struct quorum_view *q);
/* The same, but waits a few seconds for an election to end.  Without a
 * majority, the result is the view of a master that knows no leader. */
int quorum_view_fetch_settled(struct cli *cli, struct quorum_view *q);
/* The same, but fails without a leader.  A master that knows none may have an
 * outdated view, which must not decide a change. */
int quorum_view_fetch_current(struct cli *cli, struct quorum_view *q);
/* Fetches the view of the master at `address`, which need not be a member. */
int quorum_view_fetch_at(struct cli *cli, const char *address,
			 struct quorum_view *q);
void quorum_view_free(struct quorum_view *q);

/* Returns NULL if there is no such member. */
const struct quorum_member *quorum_view_member(const struct quorum_view *q,
					       uint64_t id);

/* Finds the member with the id, the host name or the address in `text`.  May
 * block to resolve names.  Fails with -ENOENT, or with -EINVAL if several
 * members match. */
int quorum_view_lookup(const struct quorum_view *q, const char *text,
		       uint64_t *id, struct err *err) MUST_CHECK;
