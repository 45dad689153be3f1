/* Implements timeout.h. */
#include "runtime/loop/timeout.h"

#include <assert.h>
#include <stdatomic.h>

static atomic_uint process_scale = 1;

unsigned timeout_scale(void)
{
	return atomic_load_explicit(&process_scale, memory_order_relaxed);
}

void timeout_set_scale(unsigned scale)
{
	assert(scale >= 1 && scale <= TIMEOUT_SCALE_MAX);
	atomic_store_explicit(&process_scale, scale, memory_order_relaxed);
}

unsigned timeout_scaled(unsigned ms)
{
	return ms * timeout_scale();
}
