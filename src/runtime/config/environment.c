/* Strips stray whitespace and quotes from the environment variables that
 * acached reads. */

#include "runtime/config/environment.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/config/textfile.h"

extern char **environ;

static bool is_ours(const char *variable)
{
	static const char *const prefixes[] = { "ACACHED_", "AWS_",
						"AZURE_",   "COS_",
						"GOOGLE_",  "HADOOP_",
						"OBS_",     "OSS_" };
	size_t i;

	for (i = 0; i < ARRAY_SIZE(prefixes); i++)
		if (strncmp(variable, prefixes[i], strlen(prefixes[i])) == 0)
			return true;
	return false;
}

void environment_clean(void)
{
	char **e, *copy, *value, *clean;

	for (e = environ; e && *e; e++) {
		if (!is_ours(*e) || !strchr(*e, '='))
			continue;
		copy = mem_str(*e);
		value = strchr(copy, '=') + 1;
		clean = textfile_unquote(value);
		if (strcmp(clean, strchr(*e, '=') + 1) == 0) {
			free(copy);
			continue;
		}
		memmove(value, clean, strlen(clean) + 1);
		*e = copy; /* The environment now owns the copy. */
	}
}
