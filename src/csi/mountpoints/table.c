/*
 * The life of each mountpoint: its creation, its servers and its removal.
 *
 * To stop a mountpoint, the driver sends its server SIGTERM, and gives it 20 s
 * to commit.  Only then does it drop the descriptors, abort the connection and
 * remove the directory.  If the driver dies before that, its successor finds
 * the mountpoint unused, and stops it again.
 */

#include "csi/mountpoints/table.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "launch/handover/version.h"
#include "launch/managed.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/metrics.h"
#include "runtime/secrets/secret.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

/* A server that was ready this long has not failed to start. */
#define SETTLED_MS 10000
/* A server gives its fuse process up to 15 s to commit. */
#define STOP_MS         timeout_scaled(20000)
#define REMOVE_RETRY_MS 5000

#define ENTRY_FORMAT  "volume=%s key=%s"
#define ENTRY_ARGS(e) (e)->info.path, (e)->info.key

static uint64_t table_now_ms(const struct table_entry *e)
{
	return loop_now_ms(e->table->loop);
}

struct table_entry *table_find(const struct csi_mountpoints *m, const char *key)
{
	for (size_t i = 0; i < m->n; i++)
		if (strcmp(m->entries[i]->info.key, key) == 0)
			return m->entries[i];
	return NULL;
}

struct table_entry *table_add(struct csi_mountpoints *m, const char *key,
			      const char *path, const char *options)
{
	struct table_entry *e = mem_alloc(sizeof(*e));

	assert(record_is_key(key) && !table_find(m, key));
	e->table = m;
	record_init(&e->record, m->top, key);
	e->record.path = path ? mem_str(path) : NULL;
	e->record.options = path ? mem_str(options) : NULL;
	memcpy(e->info.key, key, sizeof(e->info.key));
	e->info.point = e->record.point;
	e->info.path = path ? e->record.path : "";
	e->info.options = path ? e->record.options : "";
	e->held = DESCRIPTORS_NONE;
	e->state.phase = PLAN_ACTIVE;
	e->served_ms = table_now_ms(e);
	m->entries = mem_resize(m->entries, m->n + 1, sizeof(void *));
	m->entries[m->n++] = e;
	return e;
}

/* A record without a mount is left by a reboot, by an administrator's umount,
 * or by a driver that died while it created or removed the mountpoint. */
int table_load(struct csi_mountpoints *m, struct err *err)
{
	DIR *dir = opendir(m->top);
	struct table_entry *e;
	struct dirent *d;

	if (!dir)
		return err_set(err, -errno, "%s: %m", m->top);
	while ((d = readdir(dir))) {
		if (!record_is_key(d->d_name))
			continue;
		e = table_add(m, d->d_name, NULL, NULL);
		if (!record_read(&e->record)) {
			e->state.phase = PLAN_REMOVING;
			continue;
		}
		e->info.path = e->record.path;
		e->info.options = e->record.options;
		e->info.device = record_device(&e->record);
		if (!e->info.device)
			e->state.phase = PLAN_UNMOUNTED;
	}
	closedir(dir);
	return 0;
}

void table_hold(struct table_entry *e, struct descriptors d)
{
	descriptors_close(&e->held);
	e->held = d;
	e->state.holds = d.device >= 0;
	e->state.broken = false;
}

int table_explain(const struct table_entry *e, int code, struct err *err)
{
	const bool stopping = e->state.phase == PLAN_STOPPING ||
			      e->state.phase == PLAN_REMOVING;
	const char *state = stopping      ? "is still stopping"
			    : e->err.code ? "cannot be served"
					  : "is not ready yet";

	return err_set(err, code, "the mountpoint of %s %s%s%s", e->info.path,
		       state, e->err.code ? ": " : "",
		       e->err.code ? e->err.msg : "");
}

/* ---- servers ---- */

static void table_signal(struct table_entry *e, int signal)
{
	/* A second SIGTERM would end it without a commit. */
	if (!e->server ||
	    (signal == SIGTERM && e->state.server == PLAN_SERVER_ENDING))
		return;
	server_signal(e->server, signal);
	e->state.server = PLAN_SERVER_ENDING;
}

static void table_fail(struct table_entry *e, int code, const char *why)
{
	const bool is_news = !e->err.code || strcmp(e->err.msg, why) != 0;

	err_set(&e->err, code, "%s", why);
	if (is_news)
		log_warn("cannot serve a mountpoint",
			 ENTRY_FORMAT " why=\"%s\"", ENTRY_ARGS(e), why);
	if (e->state.phase != PLAN_CREATING)
		return;
	requests_fail(e);
	table_remove(e);
}

static void table_on_created(struct table_entry *e)
{
	struct csi_mountpoints *m = e->table;

	e->info.device = record_device(&e->record);
	if (!e->info.device) {
		table_fail(e, -EIO, "it is missing from the mount table");
		return;
	}
	e->state.phase = PLAN_ACTIVE;
	log_info("mountpoint started", ENTRY_FORMAT " options=%s",
		 ENTRY_ARGS(e), e->record.options);
	mirror_connect(m);
	if (m->node.peer == PLAN_PEER_NONE)
		log_warn("no standby protects the mountpoint",
			 ENTRY_FORMAT " effect=\"%s\"", ENTRY_ARGS(e),
			 "it breaks if the driver dies before a standby runs");
}

static void table_on_ready(void *owner, struct descriptors d)
{
	struct table_entry *e = owner;

	if (e->state.server != PLAN_SERVER_STARTING) {
		descriptors_close(&d);
		return;
	}
	e->state.server = PLAN_SERVER_READY;
	e->ready_ms = table_now_ms(e);
	e->err.code = 0;
	table_hold(e, d);
	if (e->state.phase == PLAN_CREATING)
		table_on_created(e);
	else
		log_info("serving a mountpoint", ENTRY_FORMAT, ENTRY_ARGS(e));
	mirror_announce(e);
	table_wake(e->table);
}

static void table_on_exit(void *owner, const char *failure)
{
	struct table_entry *e = owner;
	const enum plan_server was = e->state.server;

	e->server = NULL;
	e->state.server = PLAN_SERVER_NONE;
	e->exited_ms = e->served_ms = table_now_ms(e);
	table_wake(e->table);
	if (e->state.phase == PLAN_REMOVING)
		return;
	if (was == PLAN_SERVER_READY && !failure)
		e->table->progress_ms = e->exited_ms;
	if (was == PLAN_SERVER_READY &&
	    e->exited_ms - e->ready_ms >= SETTLED_MS)
		e->state.failures = 0;
	else
		e->state.failures++;
	if (failure || was == PLAN_SERVER_STARTING)
		table_fail(e, -EIO,
			   failure ? failure : "its process has exited");
	else if (was == PLAN_SERVER_ENDING && e->state.phase == PLAN_STOPPING)
		table_remove(e);
}

static void table_start_server(struct table_entry *e)
{
	struct csi_mountpoints *m = e->table;
	const struct server_options o = {
		.config = m->config,
		.state_dir = m->state_dir,
		.masters = m->masters,
		.name = m->node.is_driver ? "driver" : "standby",
		.share = m->max,
		.record = &e->record,
		.create = e->state.phase == PLAN_CREATING,
		.held = e->held,
		.owner = e,
		.ready = table_on_ready,
		.exited = table_on_exit,
	};
	struct err err;

	assert(!e->server);
	if (server_start(&e->server, m->loop, &o, &err) == 0) {
		e->state.server = PLAN_SERVER_STARTING;
		m->node.starting++;
		return;
	}
	e->exited_ms = table_now_ms(e);
	e->state.failures++;
	table_fail(e, -EIO, err.msg);
}

/* ---- creating ---- */

static ssize_t table_write_record(struct task *t)
{
	struct table_entry *e = container_of(t, struct table_entry, task);

	return record_write(&e->record, e->token, &e->work_err);
}

static void table_on_written(struct task *t)
{
	struct table_entry *e = container_of(t, struct table_entry, task);

	e->working = false;
	secret_wipe(e->token, strlen(e->token));
	free(e->token);
	e->token = NULL;
	table_wake(e->table);
	if (e->state.phase != PLAN_PREPARING)
		return;
	e->state.phase = PLAN_CREATING;
	if (t->status)
		table_fail(e, -EIO, e->work_err.msg);
	else
		table_start_server(e);
}

void table_create(struct csi_mountpoints *m, const char *key,
		  const struct csi_mountpoint_spec *spec)
{
	struct table_entry *e = table_add(m, key, spec->path, spec->options);

	e->state.phase = PLAN_PREPARING;
	e->record.tenant = spec->tenant ? mem_str(spec->tenant) : NULL;
	e->token = mem_str(spec->token);
	e->working = true;
	workpool_submit(m->pool, m->loop, &e->task, table_write_record,
			table_on_written);
}

/* ---- removing ---- */

/* The standby's server may still commit what is dirty.  The driver's has had
 * its time for that. */
void table_remove(struct table_entry *e)
{
	struct csi_mountpoints *m = e->table;

	e->state.phase = PLAN_REMOVING;
	e->state.failures = 0;
	e->state.peer_holds = e->announced = false;
	table_signal(e, m->node.is_driver ? SIGKILL : SIGTERM);
	table_hold(e, DESCRIPTORS_NONE);
	if (m->node.is_driver)
		mirror_send_drop(m, e->info.key);
	table_wake(m);
}

static ssize_t table_remove_record(struct task *t)
{
	struct table_entry *e = container_of(t, struct table_entry, task);

	return record_remove(&e->record, &e->work_err);
}

static void table_on_removed(struct task *t)
{
	struct table_entry *e = container_of(t, struct table_entry, task);

	e->working = false;
	e->removed = t->status == 0;
	e->exited_ms = table_now_ms(e);
	table_wake(e->table);
	if (e->removed) {
		log_info("mountpoint removed", ENTRY_FORMAT, ENTRY_ARGS(e));
		return;
	}
	e->err = e->work_err;
	if (e->state.failures++ == 0)
		log_warn("cannot remove a mountpoint; retrying",
			 ENTRY_FORMAT " why=\"%s\"", ENTRY_ARGS(e), e->err.msg);
}

/* Only the driver changes the directories. */
static void table_continue_removal(struct table_entry *e)
{
	struct csi_mountpoints *m = e->table;

	if (e->server || e->working || e->removed)
		return;
	if (!m->node.is_driver) {
		e->removed = true;
	} else if (e->state.failures == 0 ||
		   table_now_ms(e) - e->exited_ms >= REMOVE_RETRY_MS) {
		e->working = true;
		workpool_submit(m->pool, m->loop, &e->task, table_remove_record,
				table_on_removed);
	}
}

/* ---- one pass ---- */

/* A newer standby would leave state that the driver cannot take back. */
static bool table_version_fits(struct table_entry *e)
{
	const unsigned version = managed_read_version(e->record.dir);
	struct err err;

	if (!e->table->node.is_driver)
		return version == handover_version();
	if (handover_version_check(version, NULL) == 0)
		return true;
	err_set(&err, -EPROTO,
		"it has handover version %u, and this driver has %u; go back "
		"to the previous image, or delete the pods that use it",
		version, handover_version());
	table_fail(e, err.code, err.msg);
	return false;
}

static void table_observe(struct table_entry *e)
{
	struct plan_mountpoint *s = &e->state;
	const uint64_t now_ms = table_now_ms(e);

	s->broken = descriptors_are_broken(&e->held);
	s->overdue =
		s->phase == PLAN_STOPPING && now_ms - e->stop_ms >= STOP_MS;
	if (e->server)
		return;
	s->served = record_is_served(&e->record);
	if (s->served)
		e->served_ms = now_ms;
	s->fits = table_version_fits(e);
	s->idle_ms = now_ms - e->exited_ms;
	s->unserved_ms = now_ms - e->served_ms;
}

static void table_report_lost(const struct table_entry *e)
{
	if (!e->table->node.is_driver)
		return;
	metric_add(METRIC_csi_lost, 1);
	log_error("mountpoint lost", ENTRY_FORMAT " why=\"%s\" fix=\"%s\"",
		  ENTRY_ARGS(e),
		  e->state.broken ? "its FUSE connection was aborted"
				  : "no standby held it when the driver ended",
		  "recreate the pods that use it");
}

static void table_act(struct table_entry *e)
{
	if (e->state.phase == PLAN_ACTIVE || e->state.phase == PLAN_STOPPING)
		table_observe(e);
	switch (plan_next(&e->table->node, &e->state)) {
	case PLAN_WAIT:
		break;
	case PLAN_START:
		table_start_server(e);
		break;
	case PLAN_TERMINATE:
		table_signal(e, SIGTERM);
		break;
	case PLAN_REMOVE_LOST:
		table_report_lost(e);
		table_remove(e);
		break;
	case PLAN_REMOVE:
		table_remove(e);
		break;
	}
	if (e->state.phase == PLAN_REMOVING)
		table_continue_removal(e);
}

void table_advance(struct csi_mountpoints *m)
{
	struct table_entry *e;
	size_t kept = 0;

	m->node.starting = 0;
	for (size_t i = 0; i < m->n; i++)
		if (m->entries[i]->state.server == PLAN_SERVER_STARTING)
			m->node.starting++;
	for (size_t i = 0; i < m->n; i++)
		table_act(m->entries[i]);
	for (size_t i = 0; i < m->n; i++) {
		e = m->entries[i];
		if (!e->removed) {
			m->entries[kept++] = e;
			continue;
		}
		record_close(&e->record);
		free(e);
	}
	m->n = kept;
}
