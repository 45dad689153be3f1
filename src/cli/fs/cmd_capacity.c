/* `fs getCapacityBytes` and `fs getUsedBytes` sum up what the workers have, `fs
 * masterInfo` names the masters. */

#include <string.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/text.h"

/* Of all workers that are live. */
struct room {
	uint64_t capacity, used;
};

static int on_workers(void *arg, const void *reply)
{
	const struct workers_reply *r = reply;
	struct room *room = arg;
	size_t i;

	for (i = 0; i < r->workers.n; i++) {
		if (!r->workers.at[i].live)
			continue;
		room->capacity += r->workers.at[i].capacity;
		room->used += r->workers.at[i].used;
	}
	return 0;
}

static int ask_room(struct cli *cli, struct room *room)
{
	return cli_call(cli, client_workers(), on_workers, room);
}

static int print_bytes(struct cli *cli, const char *what, const char *key,
		       uint64_t bytes)
{
	if (cli->json)
		return cli_print_json(
			cli, json_pack("{s:o}", key, text_json_number(bytes)));
	fprintf(cli->out, "%s: %llu\n", what, (unsigned long long)bytes);
	return CLI_DONE;
}

int cmd_capacity(struct cli *cli, int, char **)
{
	struct room room = { 0 };

	if (ask_room(cli, &room))
		return cli_failed(cli);
	return print_bytes(cli, "Capacity Bytes", "capacity", room.capacity);
}

int cmd_used(struct cli *cli, int, char **)
{
	struct room room = { 0 };

	if (ask_room(cli, &room))
		return cli_failed(cli);
	return print_bytes(cli, "Used Bytes", "used", room.used);
}
