/*
 * Serves CreateVolume.
 *
 * The directory is created under a temporary name, gets its marker and its
 * quota, and is then renamed without replacing anything.  So a volume appears
 * complete or not at all, and an existing directory is never adopted.
 *
 * Equal calls share the temporary directory, so a retry completes the work of
 * one that was killed.  A call that is overtaken by another one starts over.
 * The answer always comes from what is found at the final path.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "csi/common/volume.h"
#include "csi/controller/capacity.h"
#include "csi/controller/job.h"
#include "csi/controller/methods.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

#define KUBERNETES_PREFIX "csi.storage.k8s.io/"

enum {
	CREATE_ATTEMPTS_MAX = 20,
	PARENT_MODE = S_IFDIR | 0755,
	VOLUME_MODE = S_IFDIR | 0777, /* for pods of any user */
};

struct create_job {
	struct controller_job job;
	char parent[VOLUME_PATH_SIZE], temporary[VOLUME_PATH_SIZE];
	char marker[VOLUME_MARKER_SIZE];
	uint64_t quota;
	uint64_t directory; /* the id of the temporary directory */
	unsigned attempts;
	struct err failure; /* kept while the temporary directory is removed */

	/* The volume's attributes: `path`, and parameters of the request. */
	Csi__Pair path;
	size_t n_context;
	Csi__Pair *context[];
};

static struct create_job *create_job_of(struct controller_job *j)
{
	return container_of(j, struct create_job, job);
}

/* ---- the request ---- */

static int create_take_id(struct create_job *c,
			  const Csi__CreateVolumeRequest *r, struct err *err)
{
	const char *text =
		csi_pair_find(r->parameters, r->n_parameters, "path");
	char *parent;
	int rv;

	if (!text)
		return err_set(err, -EINVAL,
			       "path is missing: give the directory in which "
			       "volumes are created, such as /volumes");
	rv = csi_volume_path(text, &parent, err);
	if (rv)
		return rv;
	rv = volume_id_make(c->job.id, parent, r->name, err);
	snprintf(c->parent, sizeof(c->parent), "%s", parent);
	free(parent);
	return rv;
}

static void create_take_context(struct create_job *c,
				const Csi__CreateVolumeRequest *r)
{
	static char path_key[] = "path";

	csi__pair__init(&c->path);
	c->path.key = path_key;
	c->path.value = c->job.id;
	c->context[c->n_context++] = &c->path;
	for (size_t i = 0; i < r->n_parameters; i++) {
		const char *key = r->parameters[i]->key;

		if (strcmp(key, "path") != 0 &&
		    strcmp(key, "deleteData") != 0 &&
		    strncmp(key, KUBERNETES_PREFIX,
			    strlen(KUBERNETES_PREFIX)) != 0)
			c->context[c->n_context++] = r->parameters[i];
	}
}

static int create_take_parameters(struct create_job *c,
				  const Csi__CreateVolumeRequest *r,
				  struct err *err)
{
	const char *text =
		csi_pair_find(r->parameters, r->n_parameters, "deleteData");
	bool delete_data = false;
	struct csi_volume volume;
	char *request;

	create_take_context(c, r);
	if (create_take_id(c, r, err) ||
	    (text && csi_volume_bool("deleteData", text, &delete_data, err)) ||
	    csi_volume_parse(&volume, c->context, c->n_context, NULL, err))
		return err_wrap(
			err, -EINVAL,
			"the parameters of the StorageClass (deleteData "
			"and the volume's attributes)");
	request = mem_printf("%s\n%d\n%s", volume.options, volume.preload,
			     r->name);
	volume_marker_make(c->marker, c->job.id, delete_data, request);
	free(request);
	csi_volume_close(&volume);
	return 0;
}

static int create_take_request(struct create_job *c,
			       const Csi__CreateVolumeRequest *r,
			       struct err *err)
{
	struct csi_volume volume;

	if (!*r->name || !r->n_volume_capabilities)
		return err_set(
			err, -EINVAL,
			"the request needs a name and a volume capability");
	if (r->volume_content_source || r->n_mutable_parameters)
		return err_set(err, -EINVAL,
			       "acached has no snapshots, clones or volume "
			       "attributes classes: remove dataSource and "
			       "volumeAttributesClassName from the claim");
	if (controller_capacity_choose(r->capacity_range, &c->quota, err) ||
	    create_take_parameters(c, r, err))
		return -EINVAL;
	for (size_t i = 0; i < r->n_volume_capabilities; i++) {
		if (csi_volume_parse(&volume, c->context, c->n_context,
				     r->volume_capabilities[i], err))
			return -EINVAL;
		csi_volume_close(&volume);
	}
	volume_temporary_path(c->temporary, c->job.id, c->marker, c->quota);
	return 0;
}

/* ---- the answer ---- */

static void create_reply(struct create_job *c)
{
	Csi__CreateVolumeResponse response = CSI__CREATE_VOLUME_RESPONSE__INIT;
	Csi__Volume volume = CSI__VOLUME__INIT;

	volume.volume_id = c->job.id;
	volume.capacity_bytes = (int64_t)c->job.volume.quota;
	volume.volume_context = c->context;
	volume.n_volume_context = c->n_context;
	response.volume = &volume;
	controller_job_reply(&c->job, &response.base);
}

/* It does not matter whether there was a temporary directory to remove. */
static void create_answer(struct controller_job *j, int, const void *)
{
	const Csi__CreateVolumeRequest *r = j->request;
	struct create_job *c = create_job_of(j);

	if (c->failure.code)
		controller_job_fail(j, controller_status_of(c->failure.code),
				    "%s", c->failure.msg);
	else if (j->volume.presence == VOLUME_FOREIGN)
		controller_job_fail(j, GRPC_ALREADY_EXISTS,
				    "the path exists, but is not a provisioned "
				    "volume: remove it, or use it as a static "
				    "volume");
	else if (strcmp(j->volume.marker, c->marker) != 0)
		controller_job_fail(j, GRPC_ALREADY_EXISTS,
				    "it exists with other parameters: delete "
				    "it, or use another name");
	else if (!controller_capacity_fits(r->capacity_range, j->volume.quota))
		controller_job_fail(j, GRPC_ALREADY_EXISTS,
				    "it exists with a size of %" PRIu64
				    " bytes: expand it, or use another name",
				    j->volume.quota);
	else
		create_reply(c);
}

static void create_clean_up(struct create_job *c)
{
	controller_job_run(&c->job,
			   client_remove(controller_at_path(c->temporary),
					 REMOVE_DIRECTORY),
			   create_answer);
}

/* ---- the steps, from the last to the first ---- */

/* Call after each step.  If it has failed, starts over or ends the job. */
static bool create_goes_on(struct create_job *c, int code, const char *action)
{
	if (code == -ENOENT || code == -ESTALE || code == -EEXIST ||
	    code == -EAGAIN) {
		controller_job_find(&c->job);
	} else if (code) {
		err_set(&c->failure, code, "cannot %s: %s", action,
			controller_job_cause(&c->job, code));
		create_clean_up(c);
	}
	return code == 0;
}

static void create_on_renamed(struct controller_job *j, int code, const void *)
{
	struct create_job *c = create_job_of(j);

	if (!create_goes_on(c, code, "rename its temporary directory"))
		return;
	log_info("volume created", "volume=\"%s\" quota=%" PRIu64, j->id,
		 c->quota);
	controller_job_find(j);
}

static void create_on_quota(struct controller_job *j, int code, const void *)
{
	struct create_job *c = create_job_of(j);

	if (create_goes_on(c, code, "set its quota"))
		controller_job_run(
			j,
			client_rename(controller_at_directory(c->directory),
				      controller_at_path(j->id),
				      CLIENT_RENAME_KEEP),
			create_on_renamed);
}

static void create_on_marked(struct controller_job *j, int code, const void *)
{
	struct create_job *c = create_job_of(j);

	if (create_goes_on(c, code, "mark its directory as a volume"))
		controller_job_run(j,
				   controller_set_quota(c->temporary, c->quota),
				   create_on_quota);
}

static void create_on_checked(struct controller_job *j, int code, const void *)
{
	struct create_job *c = create_job_of(j);
	const struct xattr marker = {
		{ VOLUME_MARKER_NAME, strlen(VOLUME_MARKER_NAME) },
		{ c->marker, strlen(c->marker) },
	};

	if (create_goes_on(c, code,
			   "check that the storage has no such directory"))
		controller_job_run(
			j,
			client_set_xattr(controller_at_directory(c->directory),
					 marker, XATTR_ALWAYS),
			create_on_marked);
}

/* While the storage is down, the leader reports the volume as missing if an old
 * listing lacks it.  The new directory is then unchecked, or its check fails.
 */
static void create_on_directory(struct controller_job *j, int code,
				const void *reply)
{
	const struct create_reply *r = reply;
	struct create_job *c = create_job_of(j);

	if (!create_goes_on(c, code, "create its directory"))
		return;
	c->directory = r->attr.id;
	if (r->attr.flags & ATTR_UNCHECKED) {
		err_set(&c->failure, -EIO,
			"the storage is down, and may have such a directory: "
			"`acached admin doctor` shows the cause");
		create_clean_up(c);
	} else {
		controller_job_run(j, client_check(c->temporary),
				   create_on_checked);
	}
}

static struct client_operation create_directory(const char *path, uint32_t mode)
{
	return client_create(
		&(struct client_create){ .at = controller_at_path(path),
					 .mode = mode,
					 .parents = true });
}

static void create_on_parent(struct controller_job *j, int code, const void *)
{
	struct create_job *c = create_job_of(j);

	if (create_goes_on(c, code == -EEXIST ? -ENOTDIR : code,
			   "create its parent directory"))
		controller_job_run(j,
				   create_directory(c->temporary, VOLUME_MODE),
				   create_on_directory);
}

static void create_on_found(struct controller_job *j)
{
	struct create_job *c = create_job_of(j);

	if (j->volume.presence != VOLUME_MISSING) {
		create_clean_up(c);
	} else if (++c->attempts > CREATE_ATTEMPTS_MAX) {
		err_set(&c->failure, -EAGAIN,
			"other programs keep changing its directory: try "
			"again");
		create_clean_up(c);
	} else {
		controller_job_run(j, create_directory(c->parent, PARENT_MODE),
				   create_on_parent);
	}
}

void controller_create_volume(void *driver, struct grpc_call *call,
			      const void *request)
{
	const Csi__CreateVolumeRequest *r = request;
	struct create_job *c = mem_alloc(
		sizeof(*c) + (r->n_parameters + 1) * sizeof(Csi__Pair *));
	struct err err = { 0 };

	if (create_take_request(c, r, &err)) {
		grpc_fail(call, GRPC_INVALID_ARGUMENT, "%s", err.msg);
		free(c);
		return;
	}
	c->job.call = call;
	c->job.request = r;
	c->job.checks_storage = true;
	controller_job_start(&c->job, driver, r->secrets, r->n_secrets,
			     create_on_found);
}
