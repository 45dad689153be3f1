#include "wire/messages.h"

const struct principal principal_admin = { .role = PRINCIPAL_ADMIN };

const char *principal_role_name(enum principal_role role)
{
	switch (role) {
	case PRINCIPAL_ADMIN:
		return "admin";
	case PRINCIPAL_WORKER:
		return "worker";
	case PRINCIPAL_CLIENT:
		return "client";
	case PRINCIPAL_USER:
		return "user";
	case PRINCIPAL_ENROLLING:
		return "enrolling";
	}
	return "unknown";
}

void principal_put_hashed(msgpack_packer *out, const struct principal *m)
{
	msgpack_pack_array(out, 0 PRINCIPAL_HASHED(SCHEMA_COUNT));
	PRINCIPAL_HASHED(SCHEMA_PUT)
}

bool principal_is_restricted(const struct principal *p)
{
	return p->role != PRINCIPAL_ADMIN && p->role != PRINCIPAL_WORKER;
}
