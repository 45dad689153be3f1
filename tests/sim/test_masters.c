/*
 * Runs the quorum simulation (masters.h) with three and with five masters.
 */

#include "sim/masters.h"
#include "sim/seeds.h"

int main(int argc, char **argv)
{
	return seeds_main(argc, argv, masters_run, 4);
}
