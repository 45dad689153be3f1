/* Implements launcher_command.h. */
#include "cli/run/meeting/launcher_command.h"

#include <ctype.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/run/meeting/launcher.h"

enum { SCRIPT_MAX = 65536, HOST_FILE_MAX = 1 << 20 };

#define NODE_COUNT \
	"@(--|*.)@(nnodes|@(n|num|number?of)[-_]@(nodes|machines|hosts))"
#define NODE_COUNT_PHRASE "a count of nodes in the command"
#define RAY_START         "?(*[ \t/(\"'])ray+([ \t])start[ \t]*"
#define HOST_LIST         "@(-H|?(-)-host?(s|list))"
#define HOST_FILE         "?(-)-@(host|machine)file"
#define MPI_HOST_FILE     "@(-f|*default?hostfile|" HOST_FILE ")"

/* The first rows are those of enum launcher_program.  All but `phrase` and
 * `verb` are patterns. */
static const struct program {
	const char *phrase;
	const char *name;
	const char *verb;     /* may follow the name */
	const char *switches; /* the options that take no value */
	const char *nodes;    /* in a script, precedes the number of nodes */
} programs[] = {
	{ "a torchrun command",
	  "@(torchrun|*/torchrun|?(-m)torch.distributed.@(run|launch))", "",
	  "@(-m|--@(module|standalone|no?python|run?path|use?env|"
	  "virtual?local?rank))",
	  "--nn?(o?(d?(e?(s))))" },
	{ "an Accelerate command",
	  "@(?(*/)accelerate?(-launch)|"
	  "?(-m)accelerate.commands.@(launch|accelerate_cli))",
	  "launch",
	  "@(-[mq]|--@(module|quiet|debug|cpu|multi?gpu|tpu|no?python|"
	  "same?network|?(dynamo?|fp8?|tpu?)use?*|enable?cpu?affinity|"
	  "?(no?)tpu?cluster|downcast?bf16))",
	  "--num[-_]machines" },
	{ "a Lightning command", "?(*/)fabric", "run", "", "--num[-_]nodes" },
	{ "an mpirun command", "?(*/)@(mpirun|mpiexec|orterun)?(.*)", "", "",
	  HOST_FILE },
	{ "a DeepSpeed command",
	  "@(?(*/)@(deepspeed?(.pt)|ds)|?(-m)deepspeed.launcher.runner)", "",
	  "@(-q|--@(quiet|module|no_*|force_multi|save_pid|elastic_training|"
	  "bind_cores_to_rank))",
	  "@(--num_nodes|" HOST_FILE ")" },
	{ "`ray start --address`", "?(*/)ray", "start", "", nullptr },
	{ "a command with NODE_RANK", "NODE_RANK", "", "",
	  "@(WORLD_SIZE|*num[-_]nodes)" },
	{ NODE_COUNT_PHRASE, "*", "", "", NODE_COUNT },
};

static bool command_matches(const char *pattern, const char *word)
{
	return fnmatch(pattern, word, FNM_EXTMATCH) == 0;
}

struct launcher_command launcher_command_find(enum launcher_program program,
					      char *const *command)
{
	const struct program *p = &programs[program];
	struct launcher_command c = { .program = program };

	for (; command && *command && !c.args; command++) {
		if (!command_matches(p->name, *command))
			continue;
		if (!*p->verb || command_matches("*[-.]launch", *command))
			c.args = command + 1;
		else if (command[1] && strcmp(command[1], p->verb) == 0)
			c.args = command + 2;
	}
	return c;
}

/* ---- options ---- */

/* Each program accepts underscores.  Only torchrun and DeepSpeed accept
 * abbreviations, and they refuse ambiguous ones.  A name such as "H" is that of
 * a short option. */
static bool command_is_option(const struct launcher_command *c,
			      const char *word, const char *name)
{
	const size_t len = strcspn(word, "=");

	if (!name[1])
		return len == 2 && word[1] == *name;
	if (len < 4 || strncmp(word, "--", 2) != 0)
		return false;
	for (size_t i = 2; i < len; i++)
		if ((word[i] == '_' ? '-' : word[i]) != name[i - 2])
			return false;
	return c->program == PROGRAM_TORCHRUN ||
	       c->program == PROGRAM_DEEPSPEED || !name[len - 2];
}

/* Returns NULL unless the option is given.  A switch has the value "". */
static const char *command_argument(const struct launcher_command *c,
				    const char *name)
{
	char *const *args = c->args;
	const char *found = NULL;

	while (args && *args && strcmp(*args, "--") != 0) {
		const char *word = *args++, *value = strchr(word, '=');

		/* Only fabric takes options after the script's name. */
		if (*word != '-' && c->program == PROGRAM_FABRIC)
			continue;
		if (*word != '-')
			break;
		if (value)
			value++;
		else if (*args && **args != '-' &&
			 !command_matches(programs[c->program].switches, word))
			value = *args++;
		if (command_is_option(c, word, name))
			found = value ? value : "";
	}
	return found;
}

bool launcher_command_has(const struct launcher_command *c, const char *name)
{
	return command_argument(c, name);
}

static const char *torchrun_variable(const char *name)
{
	char variable[32];

	snprintf(variable, sizeof(variable), "PET_%s", name);
	for (char *c = variable; *c; c++)
		*c = *c == '-' ? '_' : (char)toupper((unsigned char)*c);
	return getenv(variable);
}

static void accelerate_default_file(char path[PATH_MAX])
{
	const char *home = launcher_variable("HOME"), *below = "";
	const char *top = getenv("HF_HOME");

	if (!top) {
		top = getenv("XDG_CACHE_HOME");
		below = "/huggingface";
	}
	if (!top)
		top = "~/.cache";
	snprintf(path, PATH_MAX, "%s%s%s/accelerate/default_config.yaml",
		 *top == '~' ? home : "", top + (*top == '~'), below);
}

/* Reads "NAME: VALUE" from YAML or JSON.  A NULL `file` is the default one. */
static const char *accelerate_setting(const char *file, const char *name,
				      char out[LAUNCHER_VALUE_SIZE])
{
	char *text = mem_alloc(SCRIPT_MAX), *rest = text, *line, *entry;
	char path[PATH_MAX], key[32];
	bool found = false;

	accelerate_default_file(path);
	launcher_read(file ? file : path, text, SCRIPT_MAX);
	while (!found && (line = strsep(&rest, "\n"))) {
		line[strcspn(line, "#")] = '\0';
		while (!found && (entry = strsep(&line, ",{}"))) {
			entry += strspn(entry, " \t\"'");
			if (sscanf(entry, "%31[a-z_]%*[: \t\"']%255[^ \t\r\"']",
				   key, out) != 2)
				continue;
			for (char *c = key; (c = strchr(c, '_'));)
				*c = '-';
			found = strcmp(key, name) == 0;
		}
	}
	free(text);
	return found && strcmp(out, "null") != 0 ? out : NULL;
}

const char *launcher_command_option(struct launcher_command *c,
				    const char *name, const char *fallback)
{
	const char *found = command_argument(c, name);

	if (!found && c->program == PROGRAM_TORCHRUN)
		found = torchrun_variable(name);
	if (!found && c->program == PROGRAM_ACCELERATE && c->args) {
		const char *file = command_argument(c, "config-file");

		if (file || !command_argument(c, "cpu"))
			found = accelerate_setting(file, name, c->value);
	}
	return found && *found ? found : fallback;
}

/* ---- hosts ---- */

/* Takes entries such as "a:8" or "a slots=8".  Modifies the text. */
static bool hosts_are_several(char *text, const char *separators)
{
	const char *first = NULL;
	char *host;

	while ((host = strsep(&text, separators))) {
		host += strspn(host, " \t");
		host[strcspn(host, ": \t\r#")] = '\0';
		if (*host && first && strcmp(host, first) != 0)
			return true;
		if (*host)
			first = host;
	}
	return false;
}

static bool hosts_in_file_are_several(const char *path)
{
	char *text = mem_alloc(SCRIPT_MAX);
	bool several;

	launcher_read(path, text, SCRIPT_MAX);
	several = hosts_are_several(text, "\n");
	free(text);
	return several;
}

/* Kubeflow gives mpirun its hosts in this way. */
static bool hosts_by_default_are_several(void)
{
	static const char *const variables[] = {
		"OMPI_MCA_orte_default_hostfile", /* Open MPI 4 */
		"PRTE_MCA_prte_default_hostfile", /* Open MPI 5 */
		"HYDRA_HOST_FILE",                /* MPICH */
		"I_MPI_HYDRA_HOST_FILE",
	};

	for (size_t i = 0; i < ARRAY_SIZE(variables); i++)
		if (hosts_in_file_are_several(launcher_variable(variables[i])))
			return true;
	return false;
}

/* Whether a filter such as "a@b:0,2" names the host, followed by one of `ends`.
 */
static bool deepspeed_filter_has(const char *filter, const char *host,
				 const char *ends)
{
	const size_t len = strlen(host);

	for (const char *at = filter; (at = strstr(at, host)); at++)
		if ((at == filter || at[-1] == '@') && strchr(ends, at[len]))
			return true;
	return false;
}

static const char *deepspeed_option(struct launcher_command *c,
				    const char *name, const char *letter,
				    const char *fallback)
{
	return launcher_command_option(
		c, name, launcher_command_option(c, letter, fallback));
}

/* A host whose slots are excluded one by one still counts. */
unsigned launcher_command_count_hosts(struct launcher_command *c)
{
	const char *included = deepspeed_option(c, "include", "i", NULL);
	const char *excluded = deepspeed_option(c, "exclude", "e", "");
	char *text = mem_alloc(HOST_FILE_MAX), *rest = text, *line, host[256];
	unsigned n = 0;

	launcher_read(deepspeed_option(c, "hostfile", "H", "/job/hostfile"),
		      text, HOST_FILE_MAX);
	while ((line = strsep(&rest, "\n")))
		n += sscanf(line, "%255s", host) == 1 && *host != '#' &&
		     (!included ||
		      deepspeed_filter_has(included, host, "@:")) &&
		     !deepspeed_filter_has(excluded, host, "@");
	free(text);
	return n;
}

/* Returns the value in "NAME=VALUE" or "NAME VALUE", or NULL. */
static const char *command_value(char *const *args, const char *pattern)
{
	const size_t len = strcspn(*args, "=");
	char name[64];

	snprintf(name, sizeof(name), "%.*s", (int)len, *args);
	if (!command_matches(pattern, name))
		return NULL;
	return (*args)[len] ? *args + len + 1 : args[1];
}

/* mpirun's options end at the program.  None takes more than two values. */
bool launcher_command_names_hosts(char *const *args)
{
	char *hosts = mem_str("");
	bool several = false, uses_default = args && *args;
	unsigned values = 0;

	for (; args && *args && !several; args++) {
		const char *list = command_value(args, HOST_LIST);
		const char *file = command_value(args, MPI_HOST_FILE);
		char *earlier = hosts;

		if (**args == '-')
			values = strchr(*args, '=')                       ? 0
				 : command_matches("-*@(mca|env)", *args) ? 2
									  : 1;
		else if (!values--)
			break;
		uses_default = uses_default && !list && !file;
		several = file && hosts_in_file_are_several(file);
		hosts = mem_printf("%s,%s", earlier, list ? list : "");
		free(earlier);
	}
	several = several || hosts_are_several(hosts, ",") ||
		  (uses_default && hosts_by_default_are_several());
	free(hosts);
	return several;
}

/* ---- guesses ---- */

/* A variable counts as several nodes unless its value or default is 1. */
static bool script_is_several(const char *value, const char *script)
{
	char name[64], pattern[96];

	if (sscanf(value, "%*[${]%63[A-Za-z0-9_]", name) != 1)
		return !command_matches("1?(:1)", value);
	if (*launcher_variable(name))
		return strcmp(launcher_variable(name), "1") != 0;
	snprintf(pattern, sizeof(pattern), "*%s@(=|:-|:=)?(\")1[!0-9:]*", name);
	return !command_matches(pattern, script);
}

static bool script_starts_nodes(const char *script, const struct program *p)
{
	char *copy = mem_str(script), *text = copy, *line, *word;
	bool has_program = false, has_nodes = false, has_count = false;
	const char *last = "", *file = NULL;
	char count[LAUNCHER_VALUE_SIZE];

	while ((line = strsep(&text, "\n"))) {
		while ((word = strsep(&line, " \t\r;&|()'\"=\\")) &&
		       *word != '#') {
			if (!*word)
				continue;
			has_program |= command_matches(p->name, last) &&
				       (!*p->verb || !strcmp(word, p->verb) ||
					command_matches("*[-.]launch", last));
			if (command_matches(p->nodes, last)) {
				has_count = true;
				has_nodes |= script_is_several(word, script);
			}
			if (command_matches("--config[-_]file", last))
				file = word;
			last = word;
		}
	}
	if (has_program && !has_count && p == &programs[PROGRAM_ACCELERATE] &&
	    accelerate_setting(file, "num-machines", count))
		has_nodes = strtol(count, NULL, 10) > 1;
	free(copy);
	return has_program && has_nodes;
}

/* Only the options of `ray start` itself count, since a job of one node also
 * has `ray job submit --address`. */
static bool script_starts_ray_worker(const char *script)
{
	char *copy = mem_str(script), *text = copy, *line, *command;
	bool found = false;

	for (char *at = copy; (at = strstr(at, "\\\n"));)
		at[0] = at[1] = ' ';
	while (!found && (line = strsep(&text, "\n"))) {
		if (line[strspn(line, " \t")] == '#')
			continue;
		while (!found && (command = strsep(&line, ";&|")))
			found = strstr(command, "--address") &&
				!strstr(command, "--head") &&
				command_matches(RAY_START, command);
	}
	free(copy);
	return found;
}

/* KubeRay puts the command of each pod into that variable. */
static bool command_starts_ray_worker(char *const *command)
{
	const struct launcher_command c =
		launcher_command_find(PROGRAM_RAY, command);

	return (launcher_command_has(&c, "address") &&
		!launcher_command_has(&c, "head")) ||
	       script_starts_ray_worker(
		       launcher_variable("KUBERAY_GEN_RAY_START_CMD"));
}

static const char *script_launcher(const char *script)
{
	if (script_starts_ray_worker(script))
		return programs[PROGRAM_RAY].phrase;
	for (size_t i = 0; i < ARRAY_SIZE(programs); i++)
		if (programs[i].nodes &&
		    script_starts_nodes(script, &programs[i]))
			return programs[i].phrase;
	return NULL;
}

/* Python files are not searched, since many describe their usage in a string.
 */
static const char *command_guess_from_scripts(char *const *command)
{
	char *text = mem_alloc(SCRIPT_MAX);
	const char *found = NULL;

	for (unsigned i = 0; command && command[i] && !found; i++) {
		char first_line[64];

		found = script_launcher(command[i]);
		if (found || (i && !command_matches("*.?(ba)sh", command[i])))
			continue;
		launcher_read(command[i], text, SCRIPT_MAX);
		if (i || (sscanf(text, "#!%63[^\n]", first_line) == 1 &&
			  !strstr(first_line, "python")))
			found = script_launcher(text);
	}
	free(text);
	return found;
}

const char *launcher_command_guess(char *const *command)
{
	const char *found = command_guess_from_scripts(command);

	if (!found && command_starts_ray_worker(command))
		found = programs[PROGRAM_RAY].phrase;
	/* mpirun, as the command or as its parent, has shown what it starts. */
	if (!found && !launcher_command_find(PROGRAM_MPIRUN, command).args &&
	    !getenv("OMPI_COMM_WORLD_SIZE") && !getenv("PMI_SIZE") &&
	    hosts_by_default_are_several())
		found = "the default host file of mpirun";
	for (; command && *command && !found; command++) {
		const char *count = command_value(command, NODE_COUNT);
		const char *file = command_value(command, HOST_FILE);

		if (count && (strtol(count, NULL, 10) > 1 ||
			      command_matches("[01]:!(1)", count)))
			found = NODE_COUNT_PHRASE;
		else if (file && hosts_in_file_are_several(file))
			found = "a file of hosts in the command";
	}
	return found;
}
