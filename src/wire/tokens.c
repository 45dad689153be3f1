/*
 * Validates the fields of join tokens and identities.
 *
 * The command-line tool calls this to explain what is wrong, and the namespace
 * calls it to reject invalid records.
 */

#include "wire/tokens.h"

#include "base/path.h"
#include "wire/messages.h"

bool subject_name_ok(schema_str name)
{
	for (size_t i = 0; i < name.len; i++)
		if ((unsigned char)name.ptr[i] < ' ' ||
		    (unsigned char)name.ptr[i] > '~')
			return false;
	return name.len <= SUBJECT_NAME_MAX;
}

bool subject_is_scoped(const struct subject_info *s)
{
	return s->paths.n || s->read_only;
}

bool subject_is_read_only(const struct subject_info *s)
{
	return s->read_only && !s->writable;
}

bool subject_path_is_read_only(const struct subject_info *s, size_t i)
{
	return s->read_only && !(i < TOKEN_PATHS_MAX && (s->writable >> i & 1));
}

const char *subject_role_name(const struct subject_info *s)
{
	if (s->gateway)
		return "gateway";
	return s->provisioner ? "provisioner" : principal_role_name(s->role);
}

const char *subject_validate_token(const struct subject_info *s)
{
	size_t bytes = 0;

	if (s->role != PRINCIPAL_WORKER &&
	    (s->role != PRINCIPAL_CLIENT || s->gateway))
		return "the role of a token must be worker, gateway, client or "
		       "provisioner";
	if (s->gateway && subject_is_scoped(s))
		return "a gateway serves all users and paths, so its token "
		       "cannot have paths or be read-only; limit its users "
		       "with rights and file modes";
	if (s->role == PRINCIPAL_WORKER && subject_is_scoped(s))
		return "a worker serves all paths, so only a client's token "
		       "can have paths or be read-only";
	if (s->provisioner && (!s->paths.n || s->read_only))
		return "a provisioner's token needs the path below which it "
		       "creates volumes, and cannot be read-only";
	if (!subject_name_ok(s->name))
		return "a name can have at most 128 printable ASCII characters";
	if (s->paths.n > TOKEN_PATHS_MAX)
		return "a token can have at most 32 paths";
	if (s->writable &&
	    (!s->read_only || (uint64_t)s->writable >> s->paths.n))
		return "the writable paths must be among those of a read-only "
		       "token";
	for (size_t i = 0; i < s->paths.n; i++) {
		if (!path_ok(s->paths.at[i].ptr, s->paths.at[i].len))
			return "a token's paths must begin with / and must not "
			       "contain . or ..";
		bytes += s->paths.at[i].len;
	}
	if (bytes > TOKEN_PATHS_BYTES)
		return "a token's paths can have at most 4096 bytes together";
	return NULL;
}
