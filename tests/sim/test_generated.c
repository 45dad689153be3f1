/* Runs the seeds of the generated programs (generated.c). */

#include <inttypes.h>
#include <stdio.h>

#include "base/defs.h"
#include "sim/generated.h"
#include "sim/seeds.h"

/* These seeds have found faults that few others reach. */
static bool rare_seeds_fail(void)
{
	static const uint64_t seeds[] = { 41,   74,   104,  117,  562,
					  722,  979,  1719, 2289, 5192,
					  5284, 6212, 6459, 9242, 9589 };
	uint64_t bad = 0;

	for (size_t i = 0; i < ARRAY_SIZE(seeds); i++)
		if (seeds_run(generated_run, seeds[i], 1, true, &bad, NULL))
			printf("# seed %" PRIu64 " failed\n", bad);
	return bad;
}

int main(int argc, char **argv)
{
	return seeds_main(argc, argv, generated_run, 4) ||
	       (argc == 1 && rare_seeds_fail());
}
