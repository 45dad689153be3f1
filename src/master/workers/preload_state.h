/* The state of one preload.  Private to preloader.c and preload_feed.c. */
#pragma once

#include "master/metadata/tree_walk.h"
#include "master/workers/preload_lists.h"
#include "master/workers/preloader.h"

enum {
	QUIET_MS = 2000, /* without reads, after which nothing is submitted */
	FAILURES_MAX = 64,
};

enum preload_state {
	PRELOAD_SETTLING, /* waits for other reports, and the root's listing */
	PRELOAD_SURVEYING,
	PRELOAD_LOADING,
	PRELOAD_FINISHING, /* waits for its last pieces */
	PRELOAD_PAUSED,    /* takes back its pieces, and will walk anew */
	PRELOAD_HOLDING,   /* has given up */
	PRELOAD_ENDED,     /* is freed when nothing is in flight */
};

/* Determines who may read an entry. */
struct read_access {
	uint32_t uid, gid, mode, acl;
};

struct preload {
	struct preloader *preloader;
	struct list link; /* in `ready`, or in no list */
	enum preload_state state;
	struct preload_node *node; /* NULL once it has ended */
	uint32_t mount;
	struct read_access file_access,
		dir_access; /* of a file that was read */
	uint64_t read_ms;
	struct timer timer; /* ends settling, holding, or a round's wait */
	bool is_working;
	bool is_throttled; /* until `next_check_ms` */
	uint64_t next_check_ms;

	enum { WALK_NEW, WALK_IN_TREE, WALK_DONE } walk_state;
	struct tree_walk walk;
	struct preload_survey survey;
	bool is_size_unknown;

	struct load_stream stream;
	struct preload_lists lists;
	uint64_t listed_max;     /* the longest file for `lists`, or 0 */
	bool is_in_round;        /* The lists are sent when it ends. */
	uint64_t round_due_ms;   /* when the next one may begin in any case */
	struct file_load next;   /* the next piece, unless it is past the end */
	uint64_t spent, fetched; /* bytes */
	uint64_t in_flight;      /* bytes, in `stream` */
	uint64_t spent_requests; /* see preload_requests() */
	unsigned failures;       /* Each success cancels one. */
	unsigned refusals;       /* since the last success */
};

/* preloader.c */

/* Has the preload take its next steps in a later loop iteration. */
void preload_wake(struct preload *l);
/* Like tree_walk_next(), but the root comes first, and may be a file. */
int preload_next_entry(struct preload *l, struct inode_view *v);
bool preload_wants(const struct preload *l, const struct inode_view *v);
/* The time until the readers count as gone, or 0 if they do. */
uint64_t preload_readers_left_ms(const struct preload *l);

/* preload_feed.c */

void preload_feed_open(struct preload *l);
/* No piece may be unfinished. */
void preload_feed_close(struct preload *l);
/* Takes one step, and returns whether there is more to do at once.
 * `request_limit` is the mount's acached.background-requests. */
bool preload_feed_step(struct preload *l, unsigned request_limit);
/* Ends all pieces soon. */
void preload_feed_cancel(struct preload *l);
uint64_t preload_feed_unfinished(const struct preload *l);
