/* Seeds of a simulation, each in a process of its own, two at a time. */

#pragma once

#include <stdint.h>

/*
 * The main of a simulation, whose `run` fails by fail():
 *
 *   test_NAME             SIM_SEEDS (40) seeds, as TAP
 *   test_NAME --seed N    one seed, with what it logs
 *   test_NAME --first N --seeds M
 *
 * Of a simulation whose seeds take `cost` times as long so many fewer are run.
 */
int seeds_main(int argc, char **argv, void (*run)(uint64_t seed),
	       unsigned cost);

/* Runs `n` seeds from `first`, `all` of them or up to the first that fails;
 * how many failed, *bad the least of those.  `say` is told of each, unless
 * NULL; without it they run in silence. */
unsigned seeds_run(void (*run)(uint64_t seed), uint64_t first, uint64_t n,
		   bool all, uint64_t *bad, void (*say)(uint64_t seed));

/* Runs chosen seeds, which have found faults that few others reach. */
bool seeds_any_fails(void (*run)(uint64_t seed), const uint64_t *seeds,
		     unsigned n);

/* The main of a test that plants bugs in what is simulated: names[0] is that of
 * none, with which nothing may fail; each other must be found within `enough`
 * seeds.  `plant` is called before each. */
int seeds_planted(void (*run)(uint64_t seed), const char *const *names,
		  unsigned n, uint64_t enough, void (*plant)(unsigned bug));
