/*
 * Fuzzes the configuration.  Each input is read as a file, and as the argument
 * of --set.  A refusal must have a message.
 */

#include <assert.h>
#include <stdlib.h>

#include "base/mem.h"
#include "fuzz/fuzz.h"
#include "fuzz/scratch.h"
#include "runtime/config/config.h"
#include "runtime/report/log.h"

static void try_config(const char *file, const char *const *sets)
{
	struct err err = { 0 };
	struct config c;

	if (config_load(&c, file, sets, &err))
		assert(err.code < 0 && err.msg[0]);
	else
		config_close(&c);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *set = mem_strn((const char *)data, size);

	log_set_level(LOG_LEVEL_NONE);
	try_config(scratch_write("acached.conf", data, size), NULL);
	try_config("/dev/null", (const char *const[]){ set, NULL });
	free(set);
	return 0;
}

void fuzz_seeds(fuzz_seed_fn give)
{
	GIVE_TEXT(give, "file",
		  "log: {level: debug}\nworker:\n  capacity: &c 1.5GiB\n"
		  "  dirs:\n  - /a:10%\n  - {path: /b, capacity: *c}\n"
		  "master.addresses: [a:1, \"[::1]:2\"]\n");
	GIVE_TEXT(give, "dirs", "worker.dirs=/a:1G:ssd,/b:50%");
	GIVE_TEXT(give, "duration", "api.upload-expiry=1.5h");
	GIVE_TEXT(give, "memory", "memory.limit=64GB");
	GIVE_TEXT(give, "listener", "api.s3=[::1]:80");
	GIVE_TEXT(give, "domain", "api.s3-domain=s3.example.com");
}
