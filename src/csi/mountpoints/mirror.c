/*
 * Mirrors the mountpoints' descriptors between the driver and the standby.
 *
 * The standby is rarely replaced, so all releases must speak this protocol.
 * Receivers ignore unknown types and fields.
 *
 *     status      version, leaving, peer-leaving, masters, max-mountpoints
 *     mountpoint  key, path, options, minor, &device, &memory
 *     listed      all mountpoints of the sender have been sent
 *     drop        key; from the driver only
 *
 * Each side starts with its status and its list.  It sends a mountpoint once on
 * each connection, as soon as it holds it.  So that message also acknowledges
 * the peer's.  Likewise `peer-leaving` acknowledges `leaving`: a standby that
 * has sent it stays until the next driver holds the mountpoints.
 *
 * A key is used again after a stop.  The device number tells the connections
 * apart, since the kernel reuses it only when the connection has ended.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "base/mem.h"
#include "csi/mountpoints/peer.h"
#include "csi/mountpoints/table.h"
#include "launch/handover/version.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

static const char *mirror_peer_name(const struct csi_mountpoints *m)
{
	return m->node.is_driver ? "standby" : "driver";
}

/* ---- sending ---- */

void mirror_send_status(struct csi_mountpoints *m)
{
	struct message out = { 0 };

	message_add(&out, "type", "status");
	message_add_number(&out, "version", handover_version());
	message_add_number(&out, "leaving", m->node.leaving);
	message_add_number(&out, "peer-leaving", m->node.peer_leaving);
	message_add(&out, "masters", m->masters);
	message_add_number(&out, "max-mountpoints", m->max);
	csi_peer_send(m->peer, &out);
}

void mirror_announce(struct table_entry *e)
{
	struct message out = { 0 };

	if (e->announced || !e->state.holds)
		return;
	e->announced = true;
	message_add(&out, "type", "mountpoint");
	message_add(&out, "key", e->info.key);
	message_add(&out, "path", e->record.path);
	message_add(&out, "options", e->record.options);
	message_add_number(&out, "minor", minor(e->info.device));
	message_add_fd(&out, "device", "", e->held.device);
	message_add_fd(&out, "memory", "", e->held.memory);
	csi_peer_send(e->table->peer, &out);
}

void mirror_send_drop(struct csi_mountpoints *m, const char *key)
{
	struct message out = { 0 };

	message_add(&out, "type", "drop");
	message_add(&out, "key", key);
	csi_peer_send(m->peer, &out);
}

static void mirror_on_connected(void *owner)
{
	struct csi_mountpoints *m = owner;
	struct message out = { 0 };

	m->node.peer = PLAN_PEER_PENDING;
	mirror_send_status(m);
	for (size_t i = 0; i < m->n; i++) {
		m->entries[i]->announced = false;
		mirror_announce(m->entries[i]);
	}
	message_add(&out, "type", "listed");
	csi_peer_send(m->peer, &out);
}

/* ---- receiving ---- */

/* The standby must step in at once, whatever went wrong before. */
static void mirror_forget_failures(struct csi_mountpoints *m)
{
	for (size_t i = 0; i < m->n && !m->node.is_driver; i++)
		m->entries[i]->state.failures = 0;
}

/* The driver's settings are newer than those that the standby started with. */
static void mirror_take_settings(struct csi_mountpoints *m,
				 const struct message *in)
{
	if (*message_get(in, "masters")) {
		free(m->masters);
		m->masters = mem_str(message_get(in, "masters"));
	}
	if (message_number(in, "max-mountpoints"))
		m->max = message_number(in, "max-mountpoints");
}

static void mirror_on_status(struct csi_mountpoints *m,
			     const struct message *in)
{
	m->peer_version = message_number(in, "version");
	m->node.peer_fits = m->peer_version == handover_version();
	if (!m->node.is_driver)
		mirror_take_settings(m, in);
	if (!m->node.peer_stays && message_number(in, "peer-leaving")) {
		m->node.peer_stays = true;
		m->progress_ms = loop_now_ms(m->loop);
	}
	if (!m->node.peer_leaving && message_number(in, "leaving")) {
		m->node.peer_leaving = true;
		mirror_forget_failures(m);
		mirror_send_status(m);
	}
}

/* The driver decides which mountpoints exist.  Returns NULL for any other. */
static struct table_entry *mirror_find_as_driver(struct csi_mountpoints *m,
						 const char *key, dev_t device)
{
	struct table_entry *e = table_find(m, key);

	if (e && e->state.phase == PLAN_UNMOUNTED) {
		e->state.phase = PLAN_ACTIVE;
		e->info.device = device;
	}
	if (e && e->state.phase != PLAN_REMOVING && e->info.device == device)
		return e;
	/* Our own mountpoint has replaced the standby's already. */
	if (!e || !e->state.holds)
		mirror_send_drop(m, key);
	return NULL;
}

static struct table_entry *mirror_find_as_standby(struct csi_mountpoints *m,
						  const struct message *in,
						  dev_t device)
{
	const char *key = message_get(in, "key");
	struct table_entry *e = table_find(m, key);

	if (!e)
		e = table_add(m, key, message_get(in, "path"),
			      message_get(in, "options"));
	else if (e->info.device != device || descriptors_are_broken(&e->held))
		table_remove(e);
	if (!e->state.holds)
		e->served_ms = loop_now_ms(m->loop);
	e->state.phase = PLAN_ACTIVE;
	e->info.device = device;
	return e;
}

static void mirror_on_mountpoint(struct csi_mountpoints *m, struct message *in)
{
	struct descriptors d = { message_take_fd(in, "device"),
				 message_take_fd(in, "memory") };
	const dev_t device = makedev(0, message_number(in, "minor"));
	const char *key = message_get(in, "key");
	struct table_entry *e = NULL;

	if (record_is_key(key) && d.device >= 0 && d.memory >= 0 &&
	    !descriptors_are_broken(&d))
		e = m->node.is_driver ? mirror_find_as_driver(m, key, device)
				      : mirror_find_as_standby(m, in, device);
	if (!e) {
		descriptors_close(&d);
		return;
	}
	table_hold(e, d);
	e->state.peer_holds = true;
	mirror_announce(e);
}

static void mirror_on_listed(struct csi_mountpoints *m)
{
	m->node.peer = PLAN_PEER_LISTED;
	log_info("peer connected", "peer=%s", mirror_peer_name(m));
	if (!m->node.peer_fits)
		log_warn("the standby can only hold the mountpoints",
			 "own_version=%u peer_version=%u effect=\"%s\" "
			 "fix=\"%s\"",
			 handover_version(), m->peer_version,
			 "mountpoints pause while no driver runs",
			 "delete the standby's pod while the driver runs");
}

static void mirror_on_message(void *owner, struct message *in)
{
	struct csi_mountpoints *m = owner;
	struct table_entry *e = table_find(m, message_get(in, "key"));

	if (message_is(in, "status"))
		mirror_on_status(m, in);
	else if (message_is(in, "mountpoint"))
		mirror_on_mountpoint(m, in);
	else if (message_is(in, "listed"))
		mirror_on_listed(m);
	else if (message_is(in, "drop") && e && !m->node.is_driver)
		table_remove(e);
	table_wake(m);
}

/* A driver knows that no standby runs only when it cannot connect. */
static void mirror_on_closed(void *owner)
{
	struct csi_mountpoints *m = owner;
	struct plan_node *n = &m->node;

	if (n->peer == PLAN_PEER_LISTED)
		log_info("peer disconnected", "peer=%s mountpoints=%zu",
			 mirror_peer_name(m), m->n);
	n->peer = n->is_driver ? PLAN_PEER_PENDING : PLAN_PEER_NONE;
	n->peer_leaving = n->peer_stays = n->peer_fits = false;
	for (size_t i = 0; i < m->n; i++)
		m->entries[i]->state.peer_holds = false;
	mirror_forget_failures(m);
	if (!n->is_driver)
		table_wake(m);
}

/* ---- the connection ---- */

void mirror_connect(struct csi_mountpoints *m)
{
	const int rv = m->node.is_driver ? csi_peer_connect(m->peer) : 0;

	if (rv)
		m->node.peer =
			rv == -ENOENT ? PLAN_PEER_NONE : PLAN_PEER_PENDING;
}

int mirror_start(struct csi_mountpoints *m, struct err *err)
{
	const struct csi_peer_options o = {
		.dir = m->top,
		.listens = !m->node.is_driver,
		.owner = m,
		.connected = mirror_on_connected,
		.received = mirror_on_message,
		.closed = mirror_on_closed,
	};

	return csi_peer_new(&m->peer, m->loop, &o, err);
}
