#include "csi/common/driver.h"

#include <string.h>

const char *csi_pair_find(Csi__Pair *const *pairs, size_t n, const char *key)
{
	while (n-- > 0)
		if (strcmp(pairs[n]->key, key) == 0)
			return pairs[n]->value;
	return NULL;
}
