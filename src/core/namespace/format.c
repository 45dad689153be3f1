/* Queries about the namespace's checkpoint format (format.h). */

#include "core/namespace/format.h"

#include "core/namespace/persist/written.h"

uint32_t namespace_format(const struct namespace *ns)
{
	return ns->image->version;
}

bool namespace_has_format(const struct namespace *ns, uint32_t format)
{
	return namespace_format(ns) >= format;
}

bool namespace_began_upgraded(const struct namespace *ns)
{
	return namespace_has_format(ns, FORMAT_0_3) &&
	       writing_of(ns)->upgraded.was_empty;
}

bool namespace_began_with_0_4(const struct namespace *ns)
{
	return namespace_has_format(ns, FORMAT_0_4) &&
	       writing_of(ns)->upgraded.first_format >= FORMAT_0_4;
}
