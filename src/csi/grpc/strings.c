#include "csi/grpc/strings.h"

#include <string.h>

static bool grpc_read_varint(const uint8_t **at, const uint8_t *end,
			     uint64_t *value)
{
	*value = 0;
	for (unsigned shift = 0; shift < 64 && *at < end; shift += 7) {
		const uint8_t byte = *(*at)++;

		*value |= (uint64_t)(byte & 0x7f) << shift;
		if (!(byte & 0x80))
			return true;
	}
	return false;
}

/* Reads what follows a field's tag, up to its `len` bytes of payload. */
static bool grpc_read_length(const uint8_t **at, const uint8_t *end,
			     uint64_t tag, uint64_t *len)
{
	uint64_t ignored;

	switch (tag & 7) {
	case PROTOBUF_C_WIRE_TYPE_VARINT:
		*len = 0;
		return grpc_read_varint(at, end, &ignored);
	case PROTOBUF_C_WIRE_TYPE_64BIT:
		*len = 8;
		return true;
	case PROTOBUF_C_WIRE_TYPE_32BIT:
		*len = 4;
		return true;
	case PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED:
		return grpc_read_varint(at, end, len);
	default:
		return false;
	}
}

/* The recursion is as deep as the schema, in which no message contains itself.
 */
const char *grpc_find_nul(const ProtobufCMessageDescriptor *type,
			  const uint8_t *data, size_t len)
{
	const uint8_t *const end = data + len;
	const ProtobufCFieldDescriptor *field;
	uint64_t tag, n;

	for (; grpc_read_varint(&data, end, &tag) &&
	       grpc_read_length(&data, end, tag, &n) &&
	       n <= (uint64_t)(end - data);
	     data += n) {
		field = protobuf_c_message_descriptor_get_field(
			type, (unsigned)(tag >> 3));
		if (!field)
			continue;
		if (field->type == PROTOBUF_C_TYPE_STRING && memchr(data, 0, n))
			return field->name;
		if (field->type == PROTOBUF_C_TYPE_MESSAGE &&
		    grpc_find_nul(field->descriptor, data, n))
			return field->name;
	}
	return NULL;
}
