/*
 * Periodically aborts abandoned S3 multipart uploads.
 *
 * Every S3 gateway scans all uploads four times per expiry period, and at least
 * every ten minutes.  The modification time of an upload's directory is the
 * time of its latest part.  A failed removal is retried in the next scan.
 */
#include "api/s3/expiry.h"

#include <sys/stat.h>
#include <time.h>

#include "api/s3/scan.h"
#include "base/time_ns.h"

#define LOG_MODULE "api"
#include "runtime/report/log.h"

enum { PAUSE_MIN_MS = 250, PAUSE_MAX_MS = 600000 };

static struct upload_expiry {
	uint64_t after_ms;
	struct timer pause;
	struct s3_scan scan;
	size_t next; /* index into scan.found */
	struct cluster_call removal;
} expiry;

static void on_pause_over(struct timer *t)
{
	s3_scan_uploads(&container_of(t, struct upload_expiry, pause)->scan);
}

static void expiry_pause(struct upload_expiry *e)
{
	uint64_t ms = e->after_ms / 4;

	if (ms < PAUSE_MIN_MS)
		ms = PAUSE_MIN_MS;
	if (ms > PAUSE_MAX_MS)
		ms = PAUSE_MAX_MS;
	s3_scan_close(&e->scan);
	e->next = 0;
	loop_timer_start(e->scan.api->loop, &e->pause, ms, on_pause_over);
}

static bool has_expired(const struct upload_expiry *e,
			const struct attr *upload)
{
	const int64_t idle_ms = (int64_t)time(NULL) * 1000 -
				time_ns_in(upload->mtime_ns, TIME_NS_MS);

	return S_ISDIR(upload->mode) && idle_ms > 0 &&
	       (uint64_t)idle_ms >= e->after_ms;
}

static void on_removed(struct cluster_call *call, int code, const void *reply);

static void expiry_continue(void *owner, int)
{
	struct upload_expiry *e = owner;

	while (e->next < e->scan.n_found &&
	       !has_expired(e, &e->scan.found[e->next].attr))
		e->next++;
	if (e->next == e->scan.n_found) {
		expiry_pause(e);
		return;
	}
	e->removal = (struct cluster_call){ 0 };
	client_run(e->scan.api->client, &e->removal,
		   client_remove(
			   (struct client_at){ 1, e->scan.found[e->next].path },
			   REMOVE_ALL),
		   on_removed);
}

static void on_removed(struct cluster_call *call, int code, const void *)
{
	struct upload_expiry *e =
		container_of(call, struct upload_expiry, removal);

	if (!code)
		log_info("abandoned upload aborted", "path=\"%s\"",
			 e->scan.found[e->next].path);
	e->next++;
	expiry_continue(e, 0);
}

void s3_expiry_start(struct api *api)
{
	struct upload_expiry *e = &expiry;

	e->after_ms = api->env->config->api_upload_expiry;
	e->scan = (struct s3_scan){ .api = api,
				    .owner = e,
				    .done = expiry_continue };
	if (e->after_ms)
		expiry_pause(e);
}
