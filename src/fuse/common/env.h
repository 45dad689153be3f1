/*
 * The environment of every module of a mountpoint: the event loop, the client,
 * the descriptors from the supervisor, and the mount's settings.
 *
 * It never changes after startup, and has no pointers to the modules.  Any
 * thread may read it, but `client` and `receivers` belong to `loop`.
 */
#pragma once

#include "client/client.h"
#include "core/mount_group.h"
#include "fuse/common/modules.h"

/* The longest read that is copied to the kernel on the loop, in bytes. */
enum { FS_HOT = 256 << 10 };

struct attr;

struct fs_settings {
	const char *path;       /* of the namespace, shown as the root */
	const char *mountpoint; /* NULL: it has no control file */
	uint64_t ttl_ms;        /* of names and attributes in the kernel */
	uint64_t passthrough;   /* from this size on; 0: never */
	bool aligned_direct;    /* O_DIRECT may use passthrough too */
	bool is_volume;         /* of Kubernetes pods */

	bool writable;    /* -o writable */
	bool async_close; /* commits are deferred (write/deferred.h) */
	bool root_squash; /* root acts as nobody */
	bool acl;         /* the kernel checks ACLs */
	/* Permissions that the root withholds from a group and from others. */
	struct fs_closed {
		uint32_t mode, gid;
	} closed;
	/* The master applies the umask, unless there is a default ACL. */
	bool defers_umask;
	struct mount_group mount_group;
	/* Of all that is written here; WRITE_INHERITED: as the master plans. */
	enum write_type write_type;
	uint64_t commit_interval_ms; /* of background commits; 0: none */
};

struct fs_env {
	struct loop *loop;
	struct client *client;
	struct workpool *disk; /* for reads of granted files */
	struct receivers *receivers;
	int memory;             /* the session's memory file */
	int device;             /* its descriptor of /dev/fuse */
	uint64_t lease_session; /* the same after a restart */
	struct fs_settings o;
};

/* Completes an asynchronous step.  A negative `result` is an error code. */
typedef void (*fs_done_fn)(void *arg, int result);

static inline const struct fs_env *env_of(fuse_req_t req)
{
	return modules_of(req)->env;
}

/* The mode by which the kernel is to judge the entry. */
uint32_t fs_shown_mode(const struct fs_settings *o, const struct attr *a);

/* The handler for INIT, which selects the features of FUSE. */
void fs_negotiate(void *session, struct fuse_conn_info *conn);
