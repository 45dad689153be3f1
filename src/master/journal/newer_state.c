/* Implements newer_state.h. */

#include "master/journal/newer_state.h"

#include <errno.h>
#include <stdlib.h>

#include "core/namespace/format.h"
#include "master/journal/entry.h"
#include "master/journal/image_file.h"
#include "master/journal/raft_files.h"

static bool newer_state_on_entry(void *owner, const void *entry, size_t len)
{
	struct err *found = owner;

	if (!entry_is_too_new(entry, len, found))
		found->code = 0;
	return !found->code;
}

int newer_state_check_log(const char *dir, struct err *err)
{
	struct err found = { 0 }, ignored;

	if (raft_files_read(dir, newer_state_on_entry, &found, &ignored) ||
	    !found.code)
		return 0;
	return err_set(err, found.code, "%s: %s", dir, found.msg);
}

int newer_state_check_checkpoint(int fd, uint64_t index, struct err *err)
{
	struct err why = { 0 };
	void *start;
	ssize_t rv = image_file_read_start(fd, index, &start, &why);

	if (rv > 0)
		rv = namespace_check_format(start, (size_t)rv, &why);
	free(start);
	if (rv != -EPROTONOSUPPORT)
		return 0;
	return err_set(err, -EPROTONOSUPPORT, "%s", why.msg);
}
