/* The table of formats, and of the features that need each (format.h). */

#include "wire/format.h"

#include <string.h>

/* A leader takes the steps up to FORMAT_SERVED before it serves. */
static const struct format_step steps[] = {
	{ .format = FORMAT_0_3,
	  .record = JOURNAL_upgrade,
	  .old_release = "0.2.0" },
	{ .format = FORMAT_0_4,
	  .record = JOURNAL_finalize,
	  .old_release = "0.3.0" },
	{ .format = FORMAT_0_5,
	  .record = JOURNAL_finalize_0_5,
	  .old_release = "0.4.0" },
	{ .format = FORMAT_0_6,
	  .record = JOURNAL_finalize_0_6,
	  .old_release = "0.5.0" },
	{ .format = FORMAT_0_7,
	  .record = JOURNAL_finalize_0_7,
	  .old_release = "0.6.0" },
	{ .format = FORMAT_0_9,
	  .record = JOURNAL_finalize_0_9,
	  .old_release = "0.8.0" },
	{ .format = FORMAT_0_10,
	  .record = JOURNAL_finalize_0_10,
	  .old_release = "0.9.0" },
};

const struct format_step *format_last_step(uint32_t format)
{
	for (size_t i = ARRAY_SIZE(steps); i-- > 0;)
		if (steps[i].format <= format)
			return &steps[i];
	return NULL;
}

const struct format_step *format_next_step(uint32_t format)
{
	for (size_t i = 0; i < ARRAY_SIZE(steps); i++)
		if (steps[i].format > format)
			return &steps[i];
	return NULL;
}

const struct format_step *format_missing_step(uint32_t format,
					      enum journal_type needs)
{
	for (size_t i = ARRAY_SIZE(steps); i-- > 0 && steps[i].format > format;)
		if (steps[i].record <= needs)
			return &steps[i];
	return NULL;
}

/* All records of FINALIZE_RECORD have one layout in the union. */
struct journal_record format_step_record(const struct format_step *step,
					 schema_str reason)
{
	struct journal_record r = { .type = step->record };

	if (r.type == JOURNAL_upgrade)
		r.upgrade.reason = reason;
	else
		r.finalize.reason = reason;
	return r;
}

/* In the formats before FORMAT_0_3, many types of record raised the format. */
schema_str format_reason(const struct journal_record *r)
{
	const char *name = journal_type_name(r->type);

	if (r->type == JOURNAL_upgrade)
		return r->upgrade.reason;
	for (size_t i = 0; i < ARRAY_SIZE(steps); i++)
		if (steps[i].record == r->type)
			return r->finalize.reason;
	return (schema_str){ name, strlen(name) };
}
