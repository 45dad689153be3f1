/* Encodes and decodes the Raft messages of wire/quorum.h. */

#include "wire/quorum.h"

SCHEMA_STRUCT_DEFINE(log_entry, LOG_ENTRY)
SCHEMA_ARRAY_DEFINE(log_entry)

#define QUORUM_DEFINE(number, name, FIELDS) SCHEMA_STRUCT_DEFINE(name, FIELDS)
QUORUM_MESSAGES(QUORUM_DEFINE)

void schema_put_quorum_message(msgpack_packer *out,
			       const schema_quorum_message *m)
{
	const schema_u32 number = m->type;

	msgpack_pack_array(out, 4);
	schema_put_u32(out, &number);
	schema_put_u32(out, &m->version);
	schema_put_u64(out, &m->term);
	switch (m->type) {
#define QUORUM_PUT(number, name, FIELDS)          \
	case QUORUM_##name:                       \
		schema_put_##name(out, &m->name); \
		break;
		QUORUM_MESSAGES(QUORUM_PUT)
	}
}

int schema_get_quorum_message(struct schema_cursor *from,
			      schema_quorum_message *m)
{
	struct schema_cursor c;
	schema_u32 number = 0;
	int rv = schema_enter(from, &c);

	*m = (struct quorum_message){ 0 };
	if (!rv)
		rv = schema_get_u32(&c, &number);
	if (!rv)
		rv = schema_get_u32(&c, &m->version);
	if (!rv)
		rv = schema_get_u64(&c, &m->term);
	if (rv) {
		*c.bad = "beginning";
		return rv;
	}
	m->type = (enum quorum_type)number;
	switch (m->type) {
#define QUORUM_GET(number, name, FIELDS) \
	case QUORUM_##name:              \
		return schema_get_##name(&c, &m->name);
		QUORUM_MESSAGES(QUORUM_GET)
	}
	*c.bad = "type";
	return ERR_BAD_MESSAGE;
}

SCHEMA_MESSAGE_DEFINE(quorum_message)
