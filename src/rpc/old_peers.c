/*
 * Lists a server's peers that run a release without TLS.
 *
 * Commands and training jobs connect only briefly, so peers are remembered for
 * a while after they have left: one for each host and role.
 */
#include "rpc/serving.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define REMEMBER_MS  (10 * 60 * 1000)
#define REMEMBER_MAX 64

struct old_peer {
	struct list link;
	struct rpc_peer peer;
	uint64_t left_ms;
};

/* The length of the address without its port.  It is 0 for a unix socket. */
static size_t old_peers_host_len(const struct rpc_peer *peer)
{
	const char *colon = strrchr(peer->address, ':');

	return colon && !peer->local ? (size_t)(colon - peer->address) : 0;
}

static void old_peers_drop(struct rpc_server *s, struct old_peer *old)
{
	list_remove(&old->link);
	free(old);
	s->n_old_peers--;
}

static void old_peers_forget(struct rpc_server *s, const struct rpc_peer *peer)
{
	const size_t len = old_peers_host_len(peer);
	struct old_peer *old;

	for (struct list *l = s->old_peers.next; l != &s->old_peers;
	     l = l->next) {
		old = list_entry(l, struct old_peer, link);
		if (old->peer.role == peer->role &&
		    old_peers_host_len(&old->peer) == len &&
		    memcmp(old->peer.address, peer->address, len) == 0) {
			old_peers_drop(s, old);
			return;
		}
	}
}

/* A daemon that comes back has been upgraded, or is listed as connected.  A
 * host may run old and new clients side by side. */
void old_peers_note_ready(struct rpc_server *s, const struct rpc_peer *peer)
{
	if (peer->old || peer->role != RPC_CLIENT)
		old_peers_forget(s, peer);
}

void old_peers_note_closed(struct rpc_server *s, const struct rpc_peer *peer)
{
	struct old_peer *old;

	if (!peer->old)
		return;
	old_peers_forget(s, peer);
	if (s->n_old_peers == REMEMBER_MAX)
		old_peers_drop(s, list_entry(s->old_peers.next, struct old_peer,
					     link));
	old = mem_alloc(sizeof(*old));
	old->peer = *peer;
	old->left_ms = loop_now_ms(s->loop);
	list_push_back(&s->old_peers, &old->link);
	s->n_old_peers++;
}

void old_peers_close(struct rpc_server *s)
{
	struct list *link;

	while ((link = list_pop_front(&s->old_peers)))
		free(list_entry(link, struct old_peer, link));
}

void rpc_server_each_old_peer(const struct rpc_server *s,
			      void (*each)(void *owner,
					   const struct rpc_peer *peer,
					   bool connected),
			      void *owner)
{
	const struct old_peer *old;
	const struct conn *conn;
	const struct list *l;

	for (l = s->sessions.next; l != &s->sessions; l = l->next) {
		conn = &list_entry(l, const struct rpc_session, link)->conn;
		if (conn->phase == CONN_READY && conn->peer.old)
			each(owner, &conn->peer, true);
	}
	for (l = s->old_peers.next; l != &s->old_peers; l = l->next) {
		old = list_entry(l, const struct old_peer, link);
		if (loop_now_ms(s->loop) - old->left_ms < REMEMBER_MS)
			each(owner, &old->peer, false);
	}
}
