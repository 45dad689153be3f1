/*
 * Starts the load job for a volume with the attribute `preload`.
 *
 * It runs in the background, with the volume's token, and only logs a failure.
 * All nodes that preload a path with one token at about the same time start one
 * job together.
 */
#pragma once

#include "csi/common/driver.h"

/* The strings are copied. */
void preload_start(const struct csi_driver *d, const char *token,
		   const char *path);
