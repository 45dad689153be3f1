#include "wire/journal.h"

#include <string.h>

#include "base/snapshot_mount.h"
#include "wire/mount_modes.h"

SCHEMA_STRUCT_DEFINE(journal_stamp, JOURNAL_STAMP)
SCHEMA_STRUCT_DEFINE(found, FOUND_ENTRY)
SCHEMA_ARRAY_DEFINE(found)
SCHEMA_STRUCT_DEFINE(persist_note, PERSIST_NOTE)
SCHEMA_ARRAY_DEFINE(persist_note)

#define RECORD_DEFINE(number, name, FIELDS) \
	SCHEMA_STRUCT_DEFINE(name##_record, FIELDS)
JOURNAL_RECORDS(RECORD_DEFINE)

/* Omits an empty `expected`, which nearly all records have. */
static void put_stamp(msgpack_packer *out, const struct journal_stamp *stamp)
{
	if (stamp->expected.n) {
		schema_put_journal_stamp(out, stamp);
		return;
	}
	msgpack_pack_array(out, 3);
	schema_put_u64(out, &stamp->time_ms);
	schema_put_u64(out, &stamp->client);
	schema_put_u64(out, &stamp->sequence);
}

void schema_put_journal_record(msgpack_packer *out,
			       const schema_journal_record *r)
{
	const schema_u32 number = r->type;

	msgpack_pack_array(out, 3);
	schema_put_u32(out, &number);
	put_stamp(out, &r->stamp);
	switch (r->type) {
#define RECORD_PUT(number, name, FIELDS)                   \
	case JOURNAL_##name:                               \
		schema_put_##name##_record(out, &r->name); \
		break;
		JOURNAL_RECORDS(RECORD_PUT)
	}
}

int schema_get_journal_record(struct schema_cursor *from,
			      schema_journal_record *r)
{
	struct schema_cursor c;
	schema_u32 number;
	int rv = schema_enter(from, &c);

	*r = (struct journal_record){ 0 };
	if (!rv) {
		*c.bad = "type";
		rv = schema_get_u32(&c, &number);
	}
	if (!rv)
		rv = schema_get_journal_stamp(&c, &r->stamp);
	if (rv)
		return rv;
	r->type = (enum journal_type)number;
	switch (r->type) {
#define RECORD_GET(number, name, FIELDS) \
	case JOURNAL_##name:             \
		return schema_get_##name##_record(&c, &r->name);
		JOURNAL_RECORDS(RECORD_GET)
	}
	*c.bad = "type";
	return ERR_BAD_MESSAGE;
}

SCHEMA_MESSAGE_DEFINE(journal_record)

static bool option_is_true(const schema_mount_option_array *options,
			   const char *name)
{
	const schema_str key = { name, strlen(name) };
	const schema_str yes = { "true", 4 };
	bool is_true = false;

	for (size_t i = 0; i < options->n; i++)
		if (schema_str_same(&options->at[i].key, &key))
			is_true = schema_str_same(&options->at[i].value, &yes);
	return is_true;
}

bool options_take_writes(const schema_mount_option_array *options)
{
	return option_is_true(options, WRITABLE_OPTION);
}

bool options_allow_scratch(const schema_mount_option_array *options)
{
	return option_is_true(options, SCRATCH_OPTION);
}

bool options_store_links(const schema_mount_option_array *options)
{
	return option_is_true(options, LINKS_OPTION);
}

static bool options_limit_reads(const schema_mount_option_array *options)
{
	const schema_str bytes = { READ_BANDWIDTH_OPTION,
				   strlen(READ_BANDWIDTH_OPTION) };
	const schema_str reads = { READ_RATE_OPTION, strlen(READ_RATE_OPTION) };

	for (size_t i = 0; i < options->n; i++)
		if (schema_str_same(&options->at[i].key, &bytes) ||
		    schema_str_same(&options->at[i].key, &reads))
			return true;
	return false;
}

static bool options_set_modes(const schema_mount_option_array *options)
{
	for (size_t i = 0; i < options->n; i++)
		if (mount_modes_has_key(&options->at[i].key))
			return true;
	return false;
}

static bool uses_writing(const struct journal_record *r)
{
	if (r->type == JOURNAL_mount)
		return options_take_writes(&r->mount.options);
	if (r->type == JOURNAL_create)
		return r->create.type || r->create.umask || r->create.writing ||
		       r->create.target.len;
	return (r->type == JOURNAL_remove && r->remove.only) ||
	       (r->type == JOURNAL_rename && r->rename.exchange) ||
	       (r->type == JOURNAL_rule && (r->rule.given & GIVEN_WRITE_TYPE));
}

static bool uses_conditions(const struct journal_record *r)
{
	return (r->type == JOURNAL_create && r->create.exclusive) ||
	       (r->type == JOURNAL_rename &&
		(r->rename.only || r->rename.undo));
}

/* `cache_only` and `force` make no difference until a mount takes writes. */
enum journal_type journal_record_needs(const struct journal_record *r)
{
	for (size_t i = 0; r->type == JOURNAL_persist && i < r->persist.ends.n;
	     i++)
		if (r->persist.ends.at[i].result == PERSIST_OP_VANISHED)
			return JOURNAL_finalize_0_10;
	if (r->type == JOURNAL_rule && r->rule.rules.partial)
		return JOURNAL_finalize_0_10;
	if (r->type == JOURNAL_mount &&
	    (options_set_modes(&r->mount.options) ||
	     options_allow_scratch(&r->mount.options)))
		return JOURNAL_finalize_0_9;
	if (r->type == JOURNAL_learn && r->learn.sampled_ns)
		return JOURNAL_finalize_0_7;
	if ((r->type == JOURNAL_forget && r->forget.uncompared) ||
	    (r->type == JOURNAL_recover && r->recover.paths.n))
		return JOURNAL_finalize_0_6;
	if (r->type == JOURNAL_mount && options_limit_reads(&r->mount.options))
		return JOURNAL_finalize_0_6;
	if ((r->type == JOURNAL_mount &&
	     options_store_links(&r->mount.options)) ||
	    (r->type == JOURNAL_persist && r->persist.notes.n) ||
	    (r->type == JOURNAL_learn && r->learn.marker_ns))
		return JOURNAL_finalize_0_5;
	for (size_t i = 0; r->type == JOURNAL_persist && i < r->persist.ends.n;
	     i++)
		if (r->persist.ends.at[i].result == PERSIST_OP_REFUSED)
			return JOURNAL_finalize;
	if (r->type == JOURNAL_join_token &&
	    (r->join_token.subject.writable || r->join_token.subject.gateway))
		return JOURNAL_finalize;
	if (r->type == JOURNAL_mount &&
	    uri_is_snapshot(r->mount.uri.ptr, r->mount.uri.len))
		return JOURNAL_finalize;
	if (r->type == JOURNAL_worker && r->worker.forget)
		return JOURNAL_finalize;
	if (r->type == JOURNAL_job && (r->job.list_parts || r->job.list_paths))
		return JOURNAL_job_paths;
	if (r->type == JOURNAL_persist && r->persist.orphaned.n)
		return JOURNAL_finalize;
	if (r->type == JOURNAL_restage && r->restage.op)
		return JOURNAL_finalize;
	if (r->stamp.expected.n || (r->type == JOURNAL_job && r->job.owner.len))
		return JOURNAL_upgrade;
	if (uses_conditions(r))
		return JOURNAL_upgrade;
	if (r->type == JOURNAL_commit && r->commit.flags)
		return JOURNAL_upgrade;
	if ((r->type == JOURNAL_create && r->create.unchecked) ||
	    (r->type == JOURNAL_rename && r->rename.unchecked) ||
	    (r->type == JOURNAL_learn && r->learn.moving))
		return JOURNAL_upgrade;
	if (r->type == JOURNAL_commit && r->commit.spilled.path.len)
		return JOURNAL_upgrade;
	return uses_writing(r) ? JOURNAL_settle : r->type;
}

const char *journal_type_name(unsigned number)
{
	switch (number) {
#define RECORD_NAME(number, name, FIELDS) \
	case number:                      \
		return #name;
		JOURNAL_RECORDS(RECORD_NAME)
	}
	return "?";
}
