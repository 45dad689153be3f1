/* Applies the POSIX permission checks for the user `nobody` to raw FUSE
 * requests, for -o root_squash. */
#include "fuse/common/squash_rules.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "core/access_bits.h"
#include "core/ownership.h"
#include "fuse/session/opcodes.h"

struct rights squash_rights(const struct attr *a, schema_bytes acl)
{
	static const struct access_user nobody = { .uid = NOBODY,
						   .gid = NOBODY };
	struct rights r = { a->mode, a->uid, a->gid, 0 };

	/* The user has one group, so rights granted singly also
	 * hold together. */
	for (unsigned bit = X_OK; bit <= R_OK; bit <<= 1)
		if (access_is_granted(&nobody, a, acl, bit))
			r.granted |= bit;
	return r;
}

static unsigned rename_subjects(const struct fuse_in_header *request,
				struct subject *out)
{
	const struct fuse_rename_in *in = (const void *)(request + 1);
	const char *from =
		(const char *)in + (request->opcode == FUSE_RENAME
					    ? sizeof(struct fuse_rename_in)
					    : sizeof(struct fuse_rename2_in));

	out[1] = (struct subject){ request->nodeid, from };
	out[2] = (struct subject){ in->newdir, NULL };
	out[3] = (struct subject){ in->newdir, from + strlen(from) + 1 };
	return 4;
}

/* A descriptor that is open for writing may change the size and mtime. */
static bool only_resizes_open_file(const struct fuse_setattr_in *in)
{
	return (in->valid & FATTR_FH) && (in->valid & FATTR_SIZE) &&
	       !(in->valid & (FATTR_MODE | FATTR_UID | FATTR_GID));
}

static const char *xattr_name(const struct fuse_in_header *request)
{
	const char *body = (const char *)(request + 1);

	if (request->opcode == FUSE_SETXATTR)
		return body + FUSE_COMPAT_SETXATTR_IN_SIZE;
	if (request->opcode == FUSE_GETXATTR)
		return body + sizeof(struct fuse_getxattr_in);
	return body;
}

static bool is_users_xattr(const struct fuse_in_header *request)
{
	return strncmp(xattr_name(request), "user.", 5) == 0;
}

unsigned squash_subjects(const struct fuse_in_header *request,
			 struct subject out[SUBJECTS_MAX])
{
	const void *body = request + 1;

	out[0] = (struct subject){ request->nodeid, NULL };
	switch (request->opcode) {
	case FUSE_UNLINK:
	case FUSE_RMDIR:
		out[1] = (struct subject){ request->nodeid, body };
		return 2;
	case FUSE_RENAME:
	case FUSE_RENAME2:
		return rename_subjects(request, out);
	case FUSE_SETATTR:
		return !only_resizes_open_file(body);
	case FUSE_GETXATTR:
		return is_users_xattr(request);
	case FUSE_LOOKUP:
	case FUSE_OPEN:
	case FUSE_OPENDIR:
	case FUSE_CREATE:
	case FUSE_TMPFILE:
	case FUSE_MKNOD:
	case FUSE_MKDIR:
	case FUSE_SYMLINK:
	case FUSE_LINK:
	case FUSE_SETXATTR:
	case FUSE_REMOVEXATTR:
		return 1;
	default:
		return 0;
	}
}

static int needs(const struct rights *r, unsigned wanted)
{
	return (r->granted & wanted) == wanted ? 0 : EACCES;
}

static int needs_owner(const struct rights *r)
{
	return r->uid == NOBODY ? 0 : EPERM;
}

static int check_open(const struct fuse_open_in *in, const struct rights *file)
{
	const unsigned mode = in->flags & O_ACCMODE;
	unsigned wanted = mode == O_WRONLY ? 0 : R_OK;

	if (in->flags & OPEN_TO_EXECUTE)
		wanted = X_OK;
	if (mode != O_RDONLY || (in->flags & O_TRUNC))
		wanted |= W_OK;
	return needs(file, wanted);
}

/* Checks that `entry`, if it exists, may be removed from `dir`.  `moves`: it is
 * renamed into another directory. */
static int check_removal(const struct rights *dir, const struct rights *entry,
			 bool moves)
{
	if (needs(dir, W_OK | X_OK))
		return EACCES;
	if (entry->mode &&
	    !ownership_may_unlink(NOBODY, OWNERSHIP_OF(dir), entry->uid))
		return EPERM;
	return moves && S_ISDIR(entry->mode) ? needs(entry, W_OK) : 0;
}

static int check_rename(const struct fuse_in_header *request,
			const struct rights *of)
{
	const struct fuse_rename2_in *in = (const void *)(request + 1);
	const bool moves = in->newdir != request->nodeid;
	const bool both = request->opcode == FUSE_RENAME2 &&
			  (in->flags & RENAME_EXCHANGE);
	const int refusal = check_removal(&of[0], &of[1], moves);

	return refusal ? refusal : check_removal(&of[2], &of[3], moves && both);
}

static int check_setattr(struct fuse_setattr_in *in, const struct rights *r)
{
	const bool sets_time =
		((in->valid & FATTR_ATIME) && !(in->valid & FATTR_ATIME_NOW)) ||
		((in->valid & FATTR_MTIME) && !(in->valid & FATTR_MTIME_NOW));
	struct ownership wanted = { in->mode,
				    in->valid & FATTR_UID ? in->uid : r->uid,
				    in->valid & FATTR_GID ? in->gid : r->gid };
	const enum ownership_verdict verdict = ownership_check_change(
		NOBODY, wanted.gid == NOBODY, OWNERSHIP_OF(r), &wanted);

	if (only_resizes_open_file(in))
		return 0;
	if (in->valid & FATTR_SIZE)
		return needs(r, W_OK);
	if (verdict != OWNERSHIP_NOT_OWNER) {
		in->mode = wanted.mode;
		return verdict == OWNERSHIP_ALLOWED ? 0 : EPERM;
	}
	if (sets_time || (in->valid & (FATTR_MODE | FATTR_UID | FATTR_GID)))
		return EPERM;
	return in->valid & (FATTR_ATIME | FATTR_MTIME) ? needs(r, W_OK) : 0;
}

static int check_new_file(uint32_t *mode, const struct rights *dir)
{
	*mode = ownership_mode_of_new_file(*mode, OWNERSHIP_OF(dir),
					   dir->gid == NOBODY);
	return needs(dir, W_OK | X_OK);
}

static int check_request(struct fuse_in_header *request,
			 const struct rights *of)
{
	void *body = request + 1;

	switch (request->opcode) {
	case FUSE_LOOKUP:
		return needs(of, X_OK);
	case FUSE_OPENDIR:
	case FUSE_GETXATTR:
		return needs(of, R_OK);
	case FUSE_OPEN:
		return check_open(body, of);
	case FUSE_UNLINK:
	case FUSE_RMDIR:
		return check_removal(&of[0], &of[1], false);
	case FUSE_RENAME:
	case FUSE_RENAME2:
		return check_rename(request, of);
	case FUSE_SETATTR:
		return check_setattr(body, of);
	case FUSE_SETXATTR:
	case FUSE_REMOVEXATTR:
		if (!is_users_xattr(request))
			return needs_owner(of);
		if (!ownership_may_set_user_xattr(NOBODY, OWNERSHIP_OF(of)))
			return EPERM;
		return needs(of, W_OK);
	case FUSE_CREATE:
		return check_new_file(&((struct fuse_create_in *)body)->mode,
				      of);
	case FUSE_MKNOD:
		return check_new_file(&((struct fuse_mknod_in *)body)->mode,
				      of);
	default: /* The request creates some other kind of entry. */
		return needs(of, W_OK | X_OK);
	}
}

int squash_check(struct fuse_in_header *request, const struct rights *of)
{
	const int refusal = check_request(request, of);

	if (!refusal)
		request->uid = request->gid = NOBODY;
	return refusal;
}

bool squash_is_change(const struct fuse_in_header *request)
{
	const struct fuse_open_in *in = (const void *)(request + 1);

	return request->opcode == FUSE_OPEN ? in->flags & (O_ACCMODE | O_TRUNC)
					    : opcode_is_write(request);
}

int squash_check_change(const struct fuse_in_header *request,
			const struct rights *of)
{
	struct fuse_in_header *copy = mem_copy(request, request->len);
	int refusal;

	if (copy->opcode == FUSE_SETATTR)
		((struct fuse_setattr_in *)(copy + 1))->valid &=
			~(uint32_t)(FATTR_UID | FATTR_GID);
	refusal = check_request(copy, of);
	free(copy);
	return refusal;
}

void squash_drop_privileges(struct fuse_in_header *request)
{
	union {
		struct fuse_write_in write;
		struct fuse_setattr_in setattr;
		struct fuse_open_in open;
	} *in = (void *)(request + 1);

	if (request->opcode == FUSE_WRITE &&
	    !(in->write.write_flags & FUSE_WRITE_CACHE))
		in->write.write_flags |= FUSE_WRITE_KILL_SUIDGID;
	if (request->opcode == FUSE_SETATTR && (in->setattr.valid & FATTR_SIZE))
		in->setattr.valid |= FATTR_KILL_SUIDGID;
	if (request->opcode == FUSE_OPEN && (in->open.flags & O_TRUNC))
		in->open.open_flags |= FUSE_OPEN_KILL_SUIDGID;
	if (request->opcode == FUSE_FALLOCATE)
		request->uid = NOBODY;
}
