/*
 * Serves DeleteVolume.  A directory without the volume's marker is left alone.
 *
 * With deleteData, the directory is removed in one change of the namespace, and
 * the masters delete its files from the storage in the background.
 *
 * Otherwise nothing that holds data is removed, not even from the cache, since
 * a program on a host may still be writing there.  The files are persisted, and
 * the directory is removed if it is empty.  If it is not, it loses its quota
 * and then its marker, and so becomes an ordinary directory.
 *
 * Persisting may outlast the call.  It goes on meanwhile, and the sidecar
 * retries.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "csi/controller/job.h"
#include "csi/controller/methods.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

struct delete_job {
	struct controller_job job;
	uint64_t entries, bytes; /* left to persist */
};

/* ---- the steps, from the last to the first ---- */

/* Call after each step.  If it has failed, starts over or ends the job. */
static bool delete_goes_on(struct controller_job *j, int code,
			   const char *action)
{
	if (code == -ENOENT || code == -ESTALE || code == -ENODATA)
		controller_job_find(j);
	else if (code)
		controller_job_fail_to(j, action, code);
	return code == 0;
}

/* The volume is gone even if its cached files are pinned, or are many. */
static void delete_on_freed(struct controller_job *j, int, const void *)
{
	controller_job_reply(j, NULL);
}

static void delete_on_unmarked(struct controller_job *j, int code, const void *)
{
	if (!delete_goes_on(j, code,
			    "remove the volume mark from its directory"))
		return;
	log_info("volume deleted, and its files kept", "volume=\"%s\"", j->id);
	controller_job_run(j, client_free_cached(j->id, false),
			   delete_on_freed);
}

static void delete_on_quota(struct controller_job *j, int code, const void *)
{
	const struct xattr marker = {
		.name = { VOLUME_MARKER_NAME, strlen(VOLUME_MARKER_NAME) },
	};

	if (delete_goes_on(j, code, "remove its quota"))
		controller_job_run(
			j,
			client_set_xattr(
				controller_at_directory(j->volume.directory),
				marker, XATTR_REMOVE),
			delete_on_unmarked);
}

static void delete_on_removed(struct controller_job *j, int code, const void *)
{
	if (!j->volume.delete_data && (code == -ENOTEMPTY || code == -EBUSY)) {
		controller_job_run(j, controller_set_quota(j->id, 0),
				   delete_on_quota);
	} else if (delete_goes_on(j, code, "remove its directory")) {
		log_info("volume deleted", "volume=\"%s\"", j->id);
		controller_job_reply(j, NULL);
	}
}

static void delete_remove(struct controller_job *j)
{
	controller_job_run(
		j,
		client_remove(controller_at_directory(j->volume.directory),
			      j->volume.delete_data ? REMOVE_ALL
						    : REMOVE_DIRECTORY),
		delete_on_removed);
}

static void delete_on_stat(struct controller_job *j, int code,
			   const void *reply)
{
	const struct stat_reply *r = reply;

	if (!delete_goes_on(j, code, "look up its directory"))
		return;
	if (r->unpersisted_files)
		controller_job_fail(
			j, GRPC_FAILED_PRECONDITION,
			"%" PRIu64 " of its files are only in the cache, %s: "
			"copy them elsewhere if you need them, and remove them",
			r->unpersisted_files,
			r->uri.len ? "and `acached fs persist` shows why"
				   : "because it is outside all mounts");
	else
		delete_remove(j);
}

static void delete_on_persisted(struct controller_job *j, int code,
				const void *reply);

static void delete_persist(struct controller_job *j, uint64_t since)
{
	controller_job_run(
		j,
		client_persist(controller_at_directory(j->volume.directory),
			       true, since),
		delete_on_persisted);
}

static void delete_on_persisted(struct controller_job *j, int code,
				const void *reply)
{
	struct delete_job *d = container_of(j, struct delete_job, job);
	const struct persist_reply *r = reply;

	if (code == -ECANCELED && d->entries) {
		controller_job_fail(
			j, GRPC_UNAVAILABLE,
			"%" PRIu64 " entries with %" PRIu64
			" bytes are still being persisted: try again",
			d->entries, d->bytes);
		return;
	}
	if (!delete_goes_on(j, code, "persist its files"))
		return;
	d->entries = r->entries;
	d->bytes = r->bytes;
	if (r->done)
		controller_job_run(j, client_stat(j->id, false),
				   delete_on_stat);
	else if (r->trouble)
		controller_job_fail(
			j, GRPC_UNAVAILABLE, "cannot persist its files: %.*s",
			(int)r->why.len, r->why.len ? r->why.ptr : "");
	else
		delete_persist(j, r->since);
}

static void delete_on_found(struct controller_job *j)
{
	if (j->volume.presence == VOLUME_FOREIGN)
		log_info("the path is not a provisioned volume, and is kept",
			 "volume=\"%s\"", j->id);
	if (j->volume.presence != VOLUME_PROVISIONED)
		controller_job_reply(j, NULL);
	else if (j->volume.delete_data)
		delete_remove(j);
	else
		delete_persist(j, 0);
}

void controller_delete_volume(void *driver, struct grpc_call *call,
			      const void *request)
{
	const Csi__DeleteVolumeRequest *r = request;
	struct delete_job *d;

	if (!*r->volume_id) {
		grpc_fail(call, GRPC_INVALID_ARGUMENT,
			  "the request needs a volume ID");
		return;
	}
	if (!volume_id_is_valid(r->volume_id)) {
		grpc_reply(call, NULL);
		return;
	}
	d = mem_alloc(sizeof(*d));
	d->job.call = call;
	d->job.request = r;
	snprintf(d->job.id, sizeof(d->job.id), "%s", r->volume_id);
	controller_job_start(&d->job, driver, r->secrets, r->n_secrets,
			     delete_on_found);
}
