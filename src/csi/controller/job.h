/*
 * One call of the Controller service: a sequence of operations on the cluster,
 * with the token in the call's secrets.
 *
 * A job keeps no state outside the namespace.  It ends shortly before the
 * call's deadline, so that the caller learns the cause and can retry.
 */
#pragma once

#include "client/operations.h"
#include "csi/common/driver.h"
#include "csi/controller/naming.h"

enum volume_presence {
	VOLUME_MISSING,
	VOLUME_FOREIGN, /* the path exists, but lacks this volume's marker */
	VOLUME_PROVISIONED,
};

struct found_volume {
	enum volume_presence presence;
	/* The rest is valid for VOLUME_PROVISIONED. */
	uint64_t directory; /* its id in the namespace */
	uint64_t quota;     /* of the directory itself; 0: none */
	bool delete_data;
	char marker[VOLUME_MARKER_SIZE];
};

struct controller_job;

/* Each of these starts another operation, or ends the job. */
typedef void (*controller_step_fn)(struct controller_job *j, int code,
				   const void *reply);
typedef void (*controller_found_fn)(struct controller_job *j);

/* The first member of a zeroed allocation, which is freed when the job ends. */
struct controller_job {
	struct grpc_call *call;
	const void *request; /* of `call` */
	char id[VOLUME_PATH_SIZE];
	bool checks_storage; /* before it reports VOLUME_MISSING */
	struct found_volume volume;

	/* private */
	struct loop *loop;
	struct csi_token_client *client;
	struct cluster_call operation;
	controller_step_fn step;
	controller_found_fn found;
	struct timer deadline;
	uint64_t deadline_ms;
};

/* Set `call`, `request` and a valid `id` first.  Sets j->volume and calls
 * `found`, or fails the job.  The token must cover the volume's directory. */
void controller_job_start(struct controller_job *j, const struct csi_driver *d,
			  Csi__Pair *const *secrets, size_t n_secrets,
			  controller_found_fn found);
/* Looks the volume up again, and calls `found` once more. */
void controller_job_find(struct controller_job *j);

/* After the job's deadline, `step` gets -ECANCELED. */
void controller_job_run(struct controller_job *j,
			struct client_operation operation,
			controller_step_fn step);
/* The message of the last operation, which has failed with `code`. */
const char *controller_job_cause(const struct controller_job *j, int code);

static inline struct client_at controller_at_path(const char *path)
{
	return (struct client_at){ 1, path };
}

/* Unlike a path, this cannot mean a directory that has replaced ours. */
static inline struct client_at controller_at_directory(uint64_t directory)
{
	return (struct client_at){ directory, "" };
}

/* Sets the quota of `path`, or removes it if `bytes` is 0. */
struct client_operation controller_set_quota(const char *path, uint64_t bytes);

/* ---- ending a job: these answer the call, and free the job ---- */

void controller_job_reply(struct controller_job *j,
			  const ProtobufCMessage *response);
/* The message begins with the volume's ID. */
void controller_job_fail(struct controller_job *j, enum grpc_code code,
			 const char *fmt, ...) ATTR_PRINTF(3, 4);
/* For a failed operation: "cannot `action`", and the cause. */
void controller_job_fail_to(struct controller_job *j, const char *action,
			    int code);

/* The status for the error code of an operation. */
enum grpc_code controller_status_of(int code);
