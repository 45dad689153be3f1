/*
 * Makes workers retain the old file versions that a mountpoint with -o dataset
 * still shows.
 *
 * Its snapshot has too many files to report them all as open.  Instead, every
 * few seconds each worker is asked, page by page, which versions it is about to
 * drop.  The next call reports which of those are in the snapshot.
 *
 * A failed call is retried in the next round.  Without an answer, a worker
 * keeps an old version for ten rounds before it drops it.  While no master is
 * reachable, the last known list of workers is used.
 */
#include "fuse/dataset/dataset.h"

#include <stdlib.h>

#include "base/mem.h"
#include "client/operations.h"

struct retainer {
	struct fs_view *view;
	struct timer round;
	struct map workers; /* struct retain_round, by id */
	struct cluster_call call;
	bool calling; /* the master is being asked for the workers */
};

/* The state of the current round for one worker. */
struct retain_round {
	struct fs_view *view;
	uint32_t worker;
	bool live;
	bool calling;
	struct cluster_call call;
};

static void on_stale(struct cluster_call *call, int code, const void *reply)
{
	struct retain_round *k = container_of(call, struct retain_round, call);
	const struct stale_reply *p = reply;
	struct snapshot_entry e;
	uint64_t *ours;
	size_t i, n = 0;

	k->calling = false;
	if (code)
		return;
	ours = mem_array(p->ids.n + 1, sizeof(*ours));
	for (i = 0; i < p->ids.n; i++)
		if (snapshot_get(k->view->snapshot, p->ids.at[i], &e))
			ours[n++] = p->ids.at[i];
	for (i = 0; i < n; i++)
		view_keep_ticket(k->view, ours[i]);
	k->calling = n || p->more;
	if (k->calling)
		client_run(k->view->env->client, call,
			   client_stale(k->worker, p->next, ours, n), on_stale);
	free(ours);
}

static void on_workers(struct cluster_call *call, int code, const void *reply)
{
	struct retainer *retainer = container_of(call, struct retainer, call);
	const struct workers_reply *p = reply;
	struct map_slot *slot;
	struct retain_round *k;
	size_t i, at = 0;

	retainer->calling = false;
	if (code)
		return;
	while ((slot = map_next(&retainer->workers, &at)))
		((struct retain_round *)slot->value)->live = false;
	for (i = 0; i < p->workers.n; i++) {
		k = map_get(&retainer->workers, p->workers.at[i].id);
		if (!k) {
			k = mem_alloc(sizeof(*k));
			k->view = retainer->view;
			k->worker = p->workers.at[i].id;
			map_put(&retainer->workers, k->worker, k);
		}
		k->live = p->workers.at[i].live;
	}
}

/* The leader must not forget the ids that the snapshot has. */
static void keep_snapshot_tree(struct fs_view *view)
{
	struct snapshot_entry root;

	if (snapshot_get(view->snapshot, SNAPSHOT_ROOT, &root) && root.attr.id)
		client_keep_tree(view->env->client, root.attr.id);
	else if (view->root)
		client_keep_tree(view->env->client, view->root);
}

static void on_round(struct timer *t)
{
	struct retainer *retainer = container_of(t, struct retainer, round);
	struct client *client = retainer->view->env->client;
	struct map_slot *slot;
	struct retain_round *k;
	size_t at = 0;

	while ((slot = map_next(&retainer->workers, &at))) {
		k = slot->value;
		if (!k->live || k->calling)
			continue;
		k->calling = true;
		client_run(client, &k->call,
			   client_stale(k->worker, 0, NULL, 0), on_stale);
	}
	if (!retainer->calling)
		client_run(client, &retainer->call, client_workers(),
			   on_workers);
	retainer->calling = true;
	keep_snapshot_tree(retainer->view);
	loop_timer_start(retainer->view->env->loop, t, CLIENT_IN_USE_MS,
			 on_round);
}

void dataset_retain_versions(struct fs_view *view)
{
	struct retainer *retainer = mem_alloc(sizeof(*retainer));

	retainer->view = view;
	map_init(&retainer->workers);
	list_init(&retainer->round.link);
	on_round(&retainer->round);
}
