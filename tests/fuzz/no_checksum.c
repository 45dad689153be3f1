/*
 * Makes every CRC32C zero in a program linked with --wrap=crc32c.  A changed
 * record then passes its checksum and reaches the parser behind it, unless the
 * change is in the checksum itself.
 */

#include <stddef.h>
#include <stdint.h>

#include "base/defs.h"

uint32_t __wrap_crc32c(uint32_t crc, const void *buf, size_t len);

uint32_t __wrap_crc32c(uint32_t, const void *buf, size_t len)
{
	/* Let a sanitizer see a range that the real function would overrun. */
	if (len)
		(void)((const volatile char *)buf)[len - 1];
	return 0;
}
