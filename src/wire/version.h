/*
 * The version numbers of the RPC protocol and of journal entries.
 *
 * Masters, workers and mountpoints of two consecutive versions work together,
 * so a cluster can be upgraded or rolled back one process at a time.  Two peers
 * use the highest protocol version that both support, and a master writes only
 * entries that all masters can read.
 */
#pragma once

/* Tests build with CPPFLAGS=-DNEXT_VERSION=1 to simulate the next version. */
#ifndef NEXT_VERSION
#define NEXT_VERSION 0
#endif

/* The newest and the oldest protocol version that this build supports. */
#define RPC_VERSION        (2 + NEXT_VERSION)
#define RPC_OLDEST_VERSION 2

/* The oldest release whose processes work with this one's, and the last one of
 * an older protocol version. */
#define OLDEST_RELEASE  "0.10.0"
#define REFUSED_RELEASE "0.9.0"

/* The version of ordinary journal entries (master/journal/entry.h). */
#define ENTRY_VERSION 2
