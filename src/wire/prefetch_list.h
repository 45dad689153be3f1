/*
 * The control file through which `acached fs prefetch` gives a mountpoint the
 * list of files to prefetch.
 */
#pragma once

#define PREFETCH_CONTROL ".acached/prefetch" /* relative to the mountpoint */

/* A line with only this byte ends the list.  The mountpoint closes its end of
 * the pipe when the files have been read. */
#define PREFETCH_END '\x04'
