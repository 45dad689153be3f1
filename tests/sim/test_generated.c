/* Runs the seeds of the generated programs (generated.c). */

#include "base/defs.h"
#include "sim/generated.h"
#include "sim/seeds.h"

int main(int argc, char **argv)
{
	static const uint64_t rare[] = { 41,   74,   104,  117,  562,
					 722,  979,  1719, 2289, 5192,
					 5284, 6212, 6459, 9242, 9589 };

	return seeds_main(argc, argv, generated_run, 4) ||
	       (argc == 1 &&
		seeds_any_fails(generated_run, rare, ARRAY_SIZE(rare)));
}
