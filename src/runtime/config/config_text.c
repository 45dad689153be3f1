#include <stdlib.h>
#include <string.h>

#include "base/utf8.h"
#include "runtime/config/config.h"

/* The words of `text` in lines of at most 80 columns, each after `indent`. */
static void wrap(FILE *out, const char *indent, const char *text)
{
	const size_t width = 80 - strlen(indent);
	size_t used = 0, len;

	while (*text) {
		len = strcspn(text, " ");
		if (used && used + 1 + len > width) {
			fputc('\n', out);
			used = 0;
		}
		fprintf(out, "%s%.*s", used ? " " : indent, (int)len, text);
		used += len + (used > 0);
		text += len + (text[len] == ' ');
	}
	fputc('\n', out);
}

void config_explain(const struct config *c, FILE *out, bool explain)
{
	const struct config_doc *d;
	const struct config_source *s;
	char *env, *value, *where;
	int i;

	for (i = 0; i < CONFIG_N_KEYS; i++) {
		d = &config_docs[i];
		s = &c->sources[i];
		value = utf8_for_terminal(s->text, strlen(s->text));
		where = utf8_for_terminal(s->where, strlen(s->where));
		fprintf(out, "%s: %s\t# %s\n", d->name, value, where);
		free(value);
		free(where);
		if (!explain)
			continue;
		env = config_env_name(d->name);
		wrap(out, "    ", d->help);
		fprintf(out, "    accepts: %s\n    default: %s\n    also: %s\n",
			d->accepts, *d->dflt ? d->dflt : "(empty)", env);
		free(env);
	}
}

void config_help(FILE *out)
{
	const struct config_doc *d;

	for (d = config_docs; d < config_docs + CONFIG_N_KEYS; d++) {
		fprintf(out, "  %s%s%s\n", d->name, *d->dflt ? "=" : "",
			d->dflt);
		wrap(out, "        ", d->help);
	}
}

void config_sample(FILE *out)
{
	const struct config_doc *d;

	fputs("# Sample acached.conf: all keys and their defaults.  acached "
	      "reads\n"
	      "# " CONFIG_FILE ", or the file given with --config.  A setup\n"
	      "# on a single host needs no file.  Keys may also be nested:\n"
	      "#\n"
	      "#     worker:\n"
	      "#       dirs:\n"
	      "#         - path: /ssd0/acached\n"
	      "#           capacity: 500G\n",
	      out);
	for (d = config_docs; d < config_docs + CONFIG_N_KEYS; d++) {
		fputc('\n', out);
		wrap(out, "# ", d->help);
		fprintf(out, "# accepts: %s\n#%s:%s%s\n", d->accepts, d->name,
			*d->dflt ? " " : "", d->dflt);
	}
}

/* roff reads a dash as a hyphen, and a dot or quote that begins a line as a
 * request. */
static void roff(FILE *out, const char *text)
{
	fputs("\\&", out);
	for (; *text; text++) {
		if (*text == '-' || *text == '\\')
			fputc('\\', out);
		fputc(*text, out);
	}
}

void config_man(FILE *out)
{
	const struct config_doc *d;
	char *env;

	for (d = config_docs; d < config_docs + CONFIG_N_KEYS; d++) {
		env = config_env_name(d->name);
		fputs(".TP\n.B ", out);
		roff(out, d->name);
		fputc('\n', out);
		roff(out, d->help);
		fputs("\n.br\nAccepts: ", out);
		roff(out, d->accepts);
		fputs("\n.br\nDefault: ", out);
		roff(out, *d->dflt ? d->dflt : "empty");
		fprintf(out, "\n.br\nEnvironment: %s\n", env);
		free(env);
	}
}
