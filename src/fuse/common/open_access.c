/* Reads a caller's groups and capabilities from /proc, and applies the
 * permission rules of open(2) to them. */
#include "fuse/common/open_access.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "core/ownership.h"
#include "runtime/system/proc_refusals.h"

/* ---- reading /proc ---- */

/* The fourth number of a line "Uid:" or "Gid:" is the one for file systems. */
static bool has_fs_id(char *numbers, uint32_t id)
{
	unsigned long last = 0;

	for (unsigned i = 0; i < 4; i++)
		last = strtoul(numbers, &numbers, 10);
	return last == id;
}

static void take_groups(struct access_user *who, const char *numbers)
{
	uint32_t *groups = mem_array(strlen(numbers) / 2 + 1, sizeof(*groups));
	char *end;

	for (;; numbers = end) {
		groups[who->n_groups] = (uint32_t)strtoul(numbers, &end, 10);
		if (end == numbers)
			break;
		who->n_groups++;
	}
	who->groups = groups;
}

/* If the thread has other IDs than the request, the request was made with other
 * credentials, as by overlayfs.  Capabilities in another user namespace apply
 * only to some files. */
void caller_init(struct caller *c, pid_t thread, uid_t uid, gid_t gid)
{
	char path[40], *line = NULL;
	unsigned matches = 0;
	size_t size = 0;
	FILE *f;

	*c = (struct caller){ .who = { .uid = uid, .gid = gid } };
	snprintf(path, sizeof(path), "/proc/%d/status", (int)thread);
	f = thread ? fopen(path, "re") : NULL;
	if (!f)
		return;
	while (getline(&line, &size, f) > 0) {
		if (!strncmp(line, "Uid:", 4)) {
			matches += has_fs_id(line + 4, uid);
		} else if (!strncmp(line, "Gid:", 4)) {
			matches += has_fs_id(line + 4, gid);
		} else if (matches == 2 && !strncmp(line, "Groups:", 7)) {
			take_groups(&c->who, line + 7);
			c->groups_known = true;
		} else if (matches == 2 && !strncmp(line, "CapEff:", 7)) {
			c->capabilities = strtoull(line + 7, NULL, 16);
			c->capabilities_known =
				!c->capabilities ||
				proc_shares_namespace(thread, "user");
		}
	}
	if (!c->capabilities_known)
		c->capabilities = 0;
	free(line);
	fclose(f);
}

void caller_close(struct caller *c)
{
	free((void *)(uintptr_t)c->who.groups);
}

int caller_protection_level(void)
{
	FILE *f = fopen("/proc/sys/fs/protected_regular", "re");
	const int digit = f ? fgetc(f) : EOF;

	if (f)
		fclose(f);
	return digit >= '0' && digit <= '9' ? digit - '0' : -1;
}

/* ---- deciding ---- */

static bool is_capable(const struct caller *c, unsigned capability)
{
	return c->capabilities >> capability & 1;
}

/* For a caller with unknown groups: whether access is granted both with and
 * without membership.  A further group can only reduce the rights
 * of "other". */
static bool is_granted_in_any_group(const struct caller *c,
				    const struct attr *file, schema_bytes acl,
				    unsigned wanted)
{
	struct attr least = *file;

	least.mode &= ~(uint32_t)S_IRWXO | (acl.len ? 0 : file->mode >> 3);
	return access_is_granted(&c->who, &least, acl, wanted);
}

enum verdict caller_may_open(const struct caller *c, const struct attr *file,
			     schema_bytes acl, int flags)
{
	const int access = flags & O_ACCMODE;
	const unsigned wanted =
		(access != O_WRONLY ? R_OK : 0) |
		(access != O_RDONLY || (flags & O_TRUNC) ? W_OK : 0);

	if (!(file->mode & S_IRWXG)) /* Linux ignores the ACL then. */
		acl = (schema_bytes){ 0 };
	if (is_capable(c, CAP_DAC_OVERRIDE) ||
	    (wanted == R_OK && is_capable(c, CAP_DAC_READ_SEARCH)) ||
	    (c->groups_known ? access_is_granted(&c->who, file, acl, wanted)
			     : is_granted_in_any_group(c, file, acl, wanted)))
		return VERDICT_ALLOWED;
	return c->groups_known && c->capabilities_known ? VERDICT_DENIED
							: VERDICT_UNKNOWN;
}

uint32_t caller_mode_after_truncation(const struct caller *c,
				      const struct attr *file)
{
	bool member = c->who.gid == file->gid;

	if (is_capable(c, CAP_FSETID))
		return file->mode;
	for (size_t i = 0; i < c->who.n_groups; i++)
		member |= c->who.groups[i] == file->gid;
	return ownership_mode_after_write(file->mode, member);
}

enum verdict caller_may_reuse(const struct caller *c, const struct attr *file,
			      const struct attr *dir, int level)
{
	const uint32_t shared = level == 1 ? S_IWOTH : S_IWOTH | S_IWGRP;

	if (!level || !(dir->mode & S_ISVTX) || !(dir->mode & shared) ||
	    file->uid == dir->uid || file->uid == c->who.uid)
		return VERDICT_ALLOWED;
	return level < 0 ? VERDICT_UNKNOWN : VERDICT_DENIED;
}

const struct xattr *xattr_find(const struct xattrs_reply *all, const char *name)
{
	const struct xattr *x = all->xattrs.at;
	size_t i;

	for (i = 0; i < all->xattrs.n; i++)
		if (x[i].name.len == strlen(name) &&
		    memcmp(x[i].name.ptr, name, x[i].name.len) == 0)
			return &x[i];
	return NULL;
}
