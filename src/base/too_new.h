/* State that a newer release has written is not damaged.  A process that finds
 * some fails with -EPROTONOSUPPORT, and leaves it as it is. */

#pragma once

/* The cause and the fix, with which such an error message ends. */
#define FORMAT_TOO_NEW                                                      \
	"a newer release than acached " PACKAGE_VERSION " has written it; " \
	"install that release or a later one"
