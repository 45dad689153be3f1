/*
 * The worker set that the leader publishes, and its epochs.  For workers.c
 * only; epochs.c also implements the functions of workers.h that concern it.
 */
#pragma once

#include "master/workers/workers.h"

/* The weight of a worker that now has `capacity`, and had the weight `before`
 * (0: none). */
uint64_t epochs_steady_weight(uint64_t before, uint64_t capacity);

/* Publishes the worker's present state in a new epoch.  `restarting`: it is not
 * live, but expected back. */
void epochs_publish(struct known_worker *k, bool restarting);
/* Stops expecting the worker back, if it is restarting. */
void epochs_end_restart(struct workers *w, uint32_t id);
/* Does the same for the workers whose time has run out. */
void epochs_expire_restarts(struct workers *w);
