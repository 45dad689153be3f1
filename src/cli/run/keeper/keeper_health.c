/*
 * Tells the job's owner what is wrong, since the cluster is gone before anybody
 * can ask it.  The master's node shows each reason and warning of the leader's
 * report once, whatever its kind.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/doctor/doctor.h"
#include "cli/run/keeper/keeper.h"
#include "cli/run/run_memory.h"
#include "cli/text.h"
#include "launch/supervisor.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/log_job.h"
#include "runtime/system/clock.h"
#include "ufs/driver.h"

#define POLL_MS 2000
/* While the job runs, the keeper must not neglect its tasks. */
#define POLL_WAIT_MS 500
#define LAST_WAIT_MS timeout_scaled(5000)

#define METADATA_OPTION "s3.metadata"

/* ---- the leader's findings ---- */

/* The details of these faults are in the logs.  So are those of some warnings,
 * which have no kind other than their text. */
static bool keeper_finding_needs_logs(const char *kind, schema_str fix)
{
	return !fix.len || !strcmp(kind, "checkpoints_failing") ||
	       !strcmp(kind, "cache_dir_failed");
}

static void keeper_show_finding(struct keeper *k, schema_str kind,
				schema_str what, schema_str fix)
{
	char *key = mem_strn(kind.ptr, kind.len);
	char *cause = mem_strn(what.ptr, what.len);
	char *text = mem_printf("%s%s%.*s", cause, fix.len ? "; " : "",
				(int)fix.len, fix.ptr);

	key[strcspn(key, ";")] = '\0'; /* The fix may vary. */
	if (log_watch_finding(&k->log_watch, key, cause)) {
		if (keeper_finding_needs_logs(key, fix))
			cli_warn(&k->cli, "%s%s; the logs are in %s/log",
				 TEXT_PATH(text), log_watch_advice(text),
				 k->plan->state_dir);
		else
			cli_warn(&k->cli, "%s%s", TEXT_PATH(text),
				 log_watch_advice(text));
	}
	free(text);
	free(cause);
	free(key);
}

static int keeper_on_report(void *keeper, const void *reply)
{
	const schema_str lost = text_str("worker_lost");
	const struct report_reply *r = reply;
	struct keeper *k = keeper;
	unsigned live = 0;

	for (size_t i = 0; i < r->workers.n; i++)
		live += r->workers.at[i].live;
	for (size_t i = 0; i < r->reasons.n; i++) {
		const struct health_reason *f = &r->reasons.at[i];

		/* The other nodes of earlier jobs are no loss to this one. */
		if (live < k->launcher->nodes ||
		    !schema_str_same(&f->fault, &lost))
			keeper_show_finding(k, f->fault, f->text, f->fix);
	}
	for (size_t i = 0; i < r->warnings.n; i++)
		keeper_show_finding(k, r->warnings.at[i], r->warnings.at[i],
				    text_str(""));
	return 0;
}

static void keeper_ask_health(struct keeper *k, uint64_t wait_ms)
{
	const struct err before = k->cli.err;
	struct finding misses = { 0 };

	if (!k->plan->is_master)
		return;
	run_memory_check(k);
	cli_wait(&k->cli, 0); /* The loop's clock has stood still. */
	if (!cli_call_within(&k->cli, wait_ms, client_report(),
			     keeper_on_report, k))
		(void)cli_call_within(&k->cli, wait_ms, client_mount_reads(),
				      doctor_misses_on_reply, &misses);
	if (misses.level != GOOD)
		keeper_show_finding(k, text_str("misses"),
				    text_str(misses.what),
				    text_str(misses.fix));
	k->cli.err = before;
	k->health_ms = clock_now_ms();
}

void keeper_poll_health(struct keeper *k)
{
	if (clock_now_ms() >= k->health_ms + POLL_MS)
		keeper_ask_health(k, POLL_WAIT_MS);
}

/* ---- notices ---- */

/* Returns NULL if the storage keeps the modes and times of files. */
static const char *keeper_attrs_advice(const struct keeper *k, unsigned storage)
{
	const struct run_words *options = &k->settings.ufs_options[storage];
	const struct ufs_ops *driver =
		ufs_driver_for(k->o->storages[storage].ufs);
	bool keeps = false;

	if (driver == &ufs_azure || driver == &ufs_gcs)
		return "no option keeps them there, so set them in each run, "
		       "or "
		       "put such files into an archive";
	for (unsigned i = 0; i < options->n; i++) {
		const struct run_words line = { .at = options->at + i, .n = 1 };

		if (settings_has_option(&line, METADATA_OPTION))
			keeps = !strstr(options->at[i], "none");
	}
	if (keeps || driver != &ufs_s3)
		return NULL;
	return "--option " METADATA_OPTION "=rclone in each run keeps those of "
	       "files, and costs a HEAD request for each listed file and a "
	       "copy "
	       "for each later change";
}

static void keeper_take_notice(struct keeper *k, enum keeper_notice kind,
			       const char *text)
{
	if (k->notices[kind][0] || !text || !text[0])
		return;
	snprintf(k->notices[kind], sizeof(k->notices[kind]), "%s", text);
	if (k->plan->is_master)
		cli_warn(&k->cli, "%s", TEXT_PATH(text));
}

static void keeper_note_attrs(struct keeper *k, unsigned storage)
{
	const char *advice = keeper_attrs_advice(k, storage);
	char *text;

	if (!advice || !k->o->storages[storage].writable)
		return;
	text = mem_printf("the job has set a mode or time in %.200s that the "
			  "storage does not keep, so the next run will not see "
			  "it; %s",
			  k->o->storages[storage].mountpoint, advice);
	keeper_take_notice(k, NOTICE_ATTRS, text);
	free(text);
}

void keeper_find_notice(struct keeper *k, unsigned storage, const char *line)
{
	char *notice = log_watch_field(line, LOG_JOB_NOTICE);

	if (!notice)
		return;
	if (!strcmp(notice, LOG_JOB_NOTICE_ATTRS))
		keeper_note_attrs(k, storage);
	if (!strcmp(notice, LOG_JOB_NOTICE_LINK) &&
	    ufs_driver_for(k->o->storages[storage].ufs) == &ufs_local) {
		char *text = log_watch_field(line, "error");

		keeper_take_notice(k, NOTICE_LINK, text);
		free(text);
	}
	free(notice);
}

static void keeper_on_notices(void *keeper, char **texts, unsigned n)
{
	for (unsigned i = 0; i < n; i++) {
		char *both = mem_str(texts[i]), *rest = both;

		keeper_take_notice(keeper, NOTICE_ATTRS, strsep(&rest, "\f"));
		keeper_take_notice(keeper, NOTICE_LINK, rest);
		free(both);
	}
}

void keeper_show_findings(struct keeper *k)
{
	char both[sizeof(k->notices)];
	struct err err;

	snprintf(both, sizeof(both), "%s\f%s", k->notices[NOTICE_ATTRS],
		 k->notices[NOTICE_LINK]);
	/* The barriers report a dead node. */
	if (meeting_gather(k->meeting, both, keeper_on_notices, k, &err) !=
	    -ECANCELED)
		keeper_ask_health(k, keeper_check_servers(k) ? POLL_WAIT_MS
							     : LAST_WAIT_MS);
}
