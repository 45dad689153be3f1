/* The options of file:// storages. */
#pragma once

/* The name of the only file in the root that can be opened.  The root may then
 * contain acached's own directories and mountpoints, as the directory of a
 * job's manifest often does. */
#define LOCAL_ONLY_OPTION "file.only"
