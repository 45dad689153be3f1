/* Holds the version numbers alone, so that the tests can build the next version
 * by compiling this file with -DNEXT_VERSION=1. */
#include "launch/handover/version.h"

#include <errno.h>

#include "wire/version.h"

#define HANDOVER_VERSION (1 + NEXT_VERSION)
#define OLDEST_VERSION   1

unsigned handover_version(void)
{
	return HANDOVER_VERSION;
}

int handover_version_check(unsigned version, struct err *err)
{
	if (version >= OLDEST_VERSION && version <= HANDOVER_VERSION)
		return 0;
	return err_set(err, -EPROTO,
		       "acached " PACKAGE_VERSION
		       " cannot take over handover state of version %u (it "
		       "accepts %d to %d); stop the node and start it again to "
		       "change to this release",
		       version, OLDEST_VERSION, HANDOVER_VERSION);
}
