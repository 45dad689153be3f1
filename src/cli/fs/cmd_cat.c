/* acached fs cat, head, tail. */

#include <errno.h>
#include <string.h>

#include "cli/commands.h"
#include "cli/fs/content.h"
#include "cli/text.h"

#define END_BYTES 1024 /* of head and tail, if no other number is given */

static int on_bytes(void *arg, const void *buf, size_t n)
{
	const struct content *c = arg;

	if (fwrite(buf, 1, n, c->cli->out) != n)
		return err_set(&c->cli->err, -errno, "%s: cannot write: %m",
			       c->path);
	return 0;
}

static int print_part(void *, struct content *c)
{
	return content_read_part(c, on_bytes, c);
}

static int print_files(struct cli *cli, struct content_part part, int argc,
		       char **argv)
{
	if (cli->json)
		return cli_misuse(cli, "--json cannot be used with commands "
				       "that print the contents of files");
	return content_each(cli, argc, argv, part, print_part, NULL);
}

int cmd_cat(struct cli *cli, int argc, char **argv)
{
	const struct content_part all = { .which = CONTENT_ALL };

	return print_files(cli, all, argc, argv);
}

static int print_end(struct cli *cli, struct content_part part, int argc,
		     char **argv)
{
	const char *bytes = cli_flag_value(cli, 'c');

	if (bytes && text_parse_size(bytes, &part.bytes))
		return cli_misuse(cli,
				  "--bytes %s: expected a number, optionally "
				  "followed by K, M, G or T",
				  bytes);
	return print_files(cli, part, argc, argv);
}

int cmd_head(struct cli *cli, int argc, char **argv)
{
	const struct content_part head = { CONTENT_HEAD, END_BYTES };

	return print_end(cli, head, argc, argv);
}

int cmd_tail(struct cli *cli, int argc, char **argv)
{
	const struct content_part tail = { CONTENT_TAIL, END_BYTES };

	return print_end(cli, tail, argc, argv);
}
