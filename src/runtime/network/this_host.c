/* Implements this_host.h. */
#include "runtime/network/this_host.h"

#include <stdio.h>
#include <unistd.h>

#include "runtime/config/config.h"

void this_host_name(const struct config *config, char out[THIS_HOST_SIZE])
{
	if (config && config->host_name && config->host_name[0])
		snprintf(out, THIS_HOST_SIZE, "%s", config->host_name);
	else if (gethostname(out, THIS_HOST_SIZE) < 0)
		snprintf(out, THIS_HOST_SIZE, "localhost");
}

void this_host_load_name(const char *config_file, char out[THIS_HOST_SIZE])
{
	struct config config;

	if (config_load(&config, config_file, NULL, NULL)) {
		this_host_name(NULL, out);
		return;
	}
	this_host_name(&config, out);
	config_close(&config);
}
