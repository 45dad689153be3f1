/* Serves the calls of workers that spill a file, that is, upload it to the
 * storage while it is still being written (wire/drafts.h). */

#include <errno.h>

#include "core/namespace/changes/spill.h"
#include "master/leftovers/leftovers.h"
#include "master/serve/serve.h"
#include "wire/acl_flags.h"

void serve_spill_place(void *role, struct rpc_call *call, const void *request)
{
	const struct spill_place_request *req = request;
	const struct term *t = role;
	const struct namespace *ns = journal_namespace(t->o.journal);
	char path[SPILL_PATH_BYTES];
	struct inode_view file, dir;
	ssize_t rv;

	rv = namespace_get_ino(ns, req->ino, &file);
	if (!rv)
		rv = spill_choose_dir(ns, &file, &dir);
	if (!rv)
		rv = namespace_ufs_path(ns, dir.id, path, sizeof(path));
	if (rv < 0) {
		rpc_fail(call, (int)rv, "%s",
			 rv == -ESTALE  ? "the file was removed"
			 : rv == -EROFS ? "the file is not on a writable mount"
					: err_text((int)rv));
		return;
	}
	rpc_reply(call, &(struct spill_place_reply){
				.mount = file.mount,
				.dir = dir.ino,
				.path = { path, (size_t)rv },
				.mode = mode_without_acl(file.mode, file.flags),
				.uid = file.uid,
				.gid = file.gid,
			});
}

void serve_spill_state(void *role, struct rpc_call *call, const void *request)
{
	const struct spill_state_request *req = request;
	const struct term *t = role;
	const struct namespace *ns = journal_namespace(t->o.journal);
	struct spill_state_reply reply = { .path = req->object.path };
	char path[SPILL_PATH_BYTES];
	ssize_t len;

	len = spill_path(ns, &req->object, path);
	if (len > 0)
		reply.path = (schema_bytes){ path, (size_t)len };
	/* `path` is not valid until a pending move of its directory has
	 * finished. */
	reply.moving = spill_is_moving(ns, &req->object) ||
		       spill_dir_is_moving(ns, &req->object);
	/* That also delays the worker's clean-up, which must not reach the
	 * storage of another job.  The request does not tell the mount. */
	reply.moving |=
		t->o.leftovers && leftovers_stay_anywhere(t->o.leftovers, ns);
	rpc_reply(call, &reply);
}
