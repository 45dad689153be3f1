/* Sets up the table of mountpoints, runs its passes, and reports its state. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "csi/mountpoints/table.h"
#include "launch/handover/version.h"
#include "launch/process.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

#define TICK_MS          200
#define LEAVE_WARNING_MS 10000
#define DEFAULT_MAX      32
#define THREADS          2

static void csi_mountpoints_count(const struct csi_mountpoints *m)
{
	uint64_t held = 0, unprotected = 0;

	for (size_t i = 0; i < m->n; i++) {
		const struct plan_mountpoint *s = &m->entries[i]->state;

		held += s->holds;
		unprotected += s->holds && !s->peer_holds;
	}
	metric_set(METRIC_csi_mountpoints, held);
	metric_set(METRIC_csi_unprotected, unprotected);
	metric_set(METRIC_csi_peer_connected, m->node.peer == PLAN_PEER_LISTED);
}

static void csi_mountpoints_try_leave(struct csi_mountpoints *m)
{
	const uint64_t now_ms = loop_now_ms(m->loop);
	void (*left)(void *owner) = m->left;
	unsigned waiting = 0;

	m->node.stalled_ms = now_ms - m->progress_ms;
	for (size_t i = 0; i < m->n; i++)
		waiting += !plan_may_exit(&m->node, &m->entries[i]->state);
	if (waiting == 0) {
		m->left = NULL;
		left(m->left_owner);
	} else if (now_ms >= m->leave_warning_ms) {
		m->leave_warning_ms = now_ms + LEAVE_WARNING_MS;
		log_warn("not exiting until the peer has the mountpoints",
			 "peer=%s connected=%d mountpoints=%u",
			 m->node.is_driver ? "standby" : "driver",
			 m->node.peer == PLAN_PEER_LISTED, waiting);
	}
}

static void csi_mountpoints_on_timer(struct timer *t)
{
	struct csi_mountpoints *m =
		container_of(t, struct csi_mountpoints, timer);

	loop_timer_start(m->loop, t, TICK_MS, csi_mountpoints_on_timer);
	mirror_connect(m);
	table_advance(m);
	requests_advance(m);
	csi_mountpoints_count(m);
	if (m->left)
		csi_mountpoints_try_leave(m);
}

void table_wake(struct csi_mountpoints *m)
{
	loop_timer_stop(&m->timer);
	loop_timer_start(m->loop, &m->timer, 0, csi_mountpoints_on_timer);
}

static char *csi_mountpoints_masters(const struct config *config)
{
	char *all = mem_str(""), *more;

	for (char **a = config->master_addresses; *a; a++) {
		more = mem_printf("%s%s%s", all, *all ? "," : "", *a);
		free(all);
		all = more;
	}
	return all;
}

/* The mount table has paths without symbolic links. */
static int csi_mountpoints_make_dir(struct csi_mountpoints *m,
				    const char *state_dir, struct err *err)
{
	m->state_dir = realpath(state_dir, NULL);
	if (!m->state_dir)
		return err_set(err, -errno, "%s: %m", state_dir);
	m->top = mem_printf("%s/mountpoints", m->state_dir);
	return process_make_dir(m->top, 0700, err);
}

static void csi_mountpoints_protect(void)
{
	const int rv = server_protect_parent();

	if (rv)
		log_info("cannot exempt this process from the OOM killer",
			 "why=\"%s\" fix=\"%s\"", err_text(rv),
			 "give it CAP_SYS_RESOURCE");
}

int csi_mountpoints_new(struct csi_mountpoints **out, struct loop *loop,
			enum csi_mountpoints_role role,
			const struct config *config, const char *state_dir,
			struct err *err)
{
	struct csi_mountpoints *m = mem_alloc(sizeof(*m));
	int rv;

	*out = m;
	m->loop = loop;
	m->config = config;
	m->masters = csi_mountpoints_masters(config);
	m->max = config->csi_max_mountpoints ? config->csi_max_mountpoints
					     : DEFAULT_MAX;
	m->node.is_driver = role == CSI_DRIVER;
	list_init(&m->requests);
	list_init(&m->timer.link);
	csi_mountpoints_protect();
	rv = csi_mountpoints_make_dir(m, state_dir, err);
	if (!rv && role == CSI_DRIVER &&
	    workpool_new(&m->pool, "mountpoints", THREADS))
		rv = err_set(err, -EAGAIN, "cannot start threads");
	if (!rv && role == CSI_DRIVER)
		rv = table_load(m, err);
	if (!rv)
		rv = mirror_start(m, err);
	if (!rv)
		table_wake(m);
	return rv; /* After a failure the process exits. */
}

static int csi_mountpoints_check_standby(const struct csi_mountpoints *m,
					 struct err *err)
{
	if (m->node.peer != PLAN_PEER_LISTED)
		return err_set(err, -ENOTCONN, "no driver is connected");
	if (!m->node.peer_fits)
		return err_set(
			err, -EPROTO,
			"the driver has handover version %u and the standby "
			"%u, so it can hold the mountpoints but not serve "
			"them; delete the standby's pod while the driver runs",
			m->peer_version, handover_version());
	return 0;
}

int csi_mountpoints_check(const struct csi_mountpoints *m, struct err *err)
{
	if (!m->node.is_driver)
		return csi_mountpoints_check_standby(m, err);
	for (size_t i = 0; i < m->n; i++) {
		const struct table_entry *e = m->entries[i];

		if (e->state.phase == PLAN_ACTIVE &&
		    e->state.server != PLAN_SERVER_READY)
			return table_explain(e, -EAGAIN, err);
	}
	return 0;
}

void csi_mountpoints_leave(struct csi_mountpoints *m, void (*done)(void *owner),
			   void *owner)
{
	assert(!m->node.leaving);
	m->node.leaving = true;
	m->left = done;
	m->left_owner = owner;
	m->leave_warning_ms = loop_now_ms(m->loop) + LEAVE_WARNING_MS / 2;
	mirror_send_status(m);
	table_wake(m);
}

const struct csi_mountpoint *csi_mountpoints_next(
	const struct csi_mountpoints *m, size_t *at)
{
	while (*at < m->n) {
		const struct table_entry *e = m->entries[(*at)++];

		if (e->state.phase == PLAN_ACTIVE)
			return &e->info;
	}
	return NULL;
}
