#include "worker/keeping.h"

#include "base/defs.h"

void keeping_note(struct worker *w ATTR_UNUSED, uint64_t draft ATTR_UNUSED)
{
}
