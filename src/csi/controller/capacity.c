/* Implements capacity.h. */
#include "csi/controller/capacity.h"

#include <errno.h>
#include <inttypes.h>

int controller_capacity_choose(const Csi__CapacityRange *range, uint64_t *quota,
			       struct err *err)
{
	const int64_t required = range ? range->required_bytes : 0;
	const int64_t limit = range ? range->limit_bytes : 0;

	if (required < 0 || limit < 0 || (limit && limit < required))
		return err_set(err, -EINVAL,
			       "the capacity range from %" PRId64 " to %" PRId64
			       " bytes is invalid: request a size that is not "
			       "negative, and not above the limit",
			       required, limit);
	*quota = (uint64_t)(required ? required : limit);
	return 0;
}

bool controller_capacity_fits(const Csi__CapacityRange *range, uint64_t quota)
{
	return !range || (quota >= (uint64_t)range->required_bytes &&
			  (!range->limit_bytes ||
			   (quota && quota <= (uint64_t)range->limit_bytes)));
}
