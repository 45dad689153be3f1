/* Implements slot_use.h. */
#include "cli/run/slots/slot_use.h"

bool slot_use_writes_to(const struct slot_use *job, uint64_t identity)
{
	for (unsigned i = 0; i < job->n; i++)
		if (job->storages[i].writable &&
		    job->storages[i].identity == identity)
			return true;
	return false;
}

bool slot_use_wrote_to(const struct slot_use *earlier,
		       const struct slot_use *job, bool any_server)
{
	for (unsigned i = 0; i < earlier->n; i++) {
		const struct slot_storage *s = &earlier->storages[i];

		for (unsigned k = 0; s->writable && k < job->n; k++)
			if (any_server
				    ? s->uri == job->storages[k].uri
				    : s->identity == job->storages[k].identity)
				return true;
	}
	return false;
}

enum slot_overlap slot_use_overlap(const struct slot_use *earlier,
				   const struct slot_use *job)
{
	unsigned writable = 0, named = 0;

	for (unsigned i = 0; i < earlier->n; i++) {
		const struct slot_storage *s = &earlier->storages[i];

		writable += s->writable;
		named += s->writable && slot_use_writes_to(job, s->identity);
	}
	if (named == writable)
		return OVERLAP_ALL;
	return named ? OVERLAP_SOME : OVERLAP_NONE;
}

void slot_use_subtract(struct slot_use *earlier, const struct slot_use *job)
{
	for (unsigned i = 0; i < earlier->n; i++)
		if (slot_use_writes_to(job, earlier->storages[i].identity))
			earlier->storages[i].writable = false;
}
