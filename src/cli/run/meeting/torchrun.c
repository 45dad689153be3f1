/* Implements torchrun.h. */
#include "cli/run/meeting/torchrun.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/run/meeting/launcher.h"

#define PROGRAMS "@(torchrun|*/torchrun|?(-m)torch.distributed.@(run|launch))"
/* The options that take no value. */
#define SWITCHES                                                               \
	"@(-m|--@(module|standalone|no?python|run?path|use?env|virtual?local?" \
	"rank))"

enum { SCRIPT_MAX = 65536 };

static bool torchrun_matches(const char *pattern, const char *word)
{
	return fnmatch(pattern, word, FNM_EXTMATCH) == 0;
}

char *const *torchrun_arguments(char *const *command)
{
	for (; command && *command; command++)
		if (torchrun_matches(PROGRAMS, *command))
			return command + 1;
	return NULL;
}

/* torchrun accepts underscores and abbreviations, and refuses ambiguous ones.
 */
static bool torchrun_is_option(const char *word, const char *name)
{
	const size_t len = strcspn(word, "=");

	if (len < 4 || strncmp(word, "--", 2) != 0)
		return false;
	for (size_t i = 2; i < len; i++)
		if ((word[i] == '_' ? '-' : word[i]) != name[i - 2])
			return false;
	return true;
}

const char *torchrun_option(char *const *args, const char *name,
			    const char *fallback)
{
	const char *found;
	char variable[32];

	snprintf(variable, sizeof(variable), "PET_%s", name);
	for (char *c = variable; *c; c++)
		*c = *c == '-' ? '_' : (char)toupper((unsigned char)*c);
	found = getenv(variable);
	/* The options after the script's name are the script's. */
	while (args && *args && **args == '-' && strcmp(*args, "--") != 0) {
		const char *word = *args++, *value = strchr(word, '=');

		if (value)
			value++;
		else if (*args && **args != '-' &&
			 !torchrun_matches(SWITCHES, word))
			value = *args++;
		if (torchrun_is_option(word, name))
			found = value;
	}
	return found && *found ? found : fallback;
}

/* A variable counts as several nodes unless its value or default is 1. */
static bool torchrun_is_several(const char *value, const char *script)
{
	char name[64], pattern[96];

	if (sscanf(value, "%*[${]%63[A-Za-z0-9_]", name) != 1)
		return !torchrun_matches("1?(:1)", value);
	if (*launcher_variable(name))
		return strcmp(launcher_variable(name), "1") != 0;
	snprintf(pattern, sizeof(pattern), "*%s@(=|:-|:=)?(\")1[!0-9:]*", name);
	return !torchrun_matches(pattern, script);
}

static bool torchrun_is_in_text(const char *script)
{
	char *copy = mem_str(script), *text = copy, *line, *word;
	bool has_program = false, has_nodes = false, is_value = false;

	while ((line = strsep(&text, "\n"))) {
		while ((word = strsep(&line, " \t\r;&|()'\"=\\")) &&
		       *word != '#') {
			if (!*word)
				continue;
			has_program |= torchrun_matches(PROGRAMS, word);
			has_nodes |=
				is_value && torchrun_is_several(word, script);
			is_value = torchrun_is_option(word, "nnodes");
		}
	}
	free(copy);
	return has_program && has_nodes;
}

/* Python files are not searched, since many describe their usage in a string.
 */
bool torchrun_is_in_script(char *const *command)
{
	char *text = mem_alloc(SCRIPT_MAX);
	bool found = false;

	for (unsigned i = 0; command && command[i] && !found; i++) {
		char first_line[64];

		found = torchrun_is_in_text(command[i]);
		if (i && !torchrun_matches("*.?(ba)sh", command[i]))
			continue;
		launcher_read(command[i], text, SCRIPT_MAX);
		if (i || (sscanf(text, "#!%63[^\n]", first_line) == 1 &&
			  !strstr(first_line, "python")))
			found |= torchrun_is_in_text(text);
	}
	free(text);
	return found;
}
