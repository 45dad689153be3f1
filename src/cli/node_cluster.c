/* Implements node_cluster.h. */

#include "cli/node_cluster.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/text.h"
#include "launch/find.h"
#include "runtime/loop/timeout.h"
#include "security/login.h"

#define WAIT_MS timeout_scaled(3000)

static int node_cluster_on_settings(void *arg, const void *reply)
{
	const schema_key_setting_array *all =
		&((const struct settings_reply *)reply)->settings;
	const schema_str masters = text_str("master.addresses");
	const schema_str key_file = text_str("cluster.key-file");
	struct node_cluster *c = arg;

	for (size_t i = 0; i < all->n; i++) {
		const struct key_setting *k = &all->at[i];
		char **to = schema_str_same(&k->name, &masters) ? &c->masters
			    : schema_str_same(&k->name, &key_file)
				    ? &c->key_file
				    : NULL;

		if (to && !*to && k->value.len)
			*to = mem_strn(k->value.ptr, k->value.len);
	}
	return 0;
}

bool node_cluster_ask_at(struct cli *cli, const char *address,
			 struct node_cluster *out)
{
	return cli_call_at(cli, address, WAIT_MS, client_settings(),
			   node_cluster_on_settings, out) == 0;
}

bool node_cluster_ask(struct cli *cli, const struct node_role *role,
		      struct node_cluster *out)
{
	char *address = mem_printf("unix:%s/sock", role->folder);
	const bool answered = node_cluster_ask_at(cli, address, out);

	free(address);
	return answered;
}

void node_cluster_close(struct node_cluster *c)
{
	free(c->masters);
	free(c->key_file);
}

bool node_cluster_has_local_master(const struct local_node *node)
{
	for (size_t i = 0; i < node->n; i++)
		if (node->roles[i].runs &&
		    strcmp(node->roles[i].name, "master") == 0)
			return true;
	return false;
}

char *node_cluster_select(struct cli *cli, const struct local_node *node,
			  const struct node_cluster *c)
{
	/* If this fails, cli_connect() looks in the usual places. */
	free(cli->key_file);
	cli->key_file = c->key_file ? mem_str(c->key_file)
				    : mem_printf("%s/cluster.key", node->dir);
	cli_need_key(cli);
	if (!c->masters)
		return mem_printf("unix:%s/master/sock", node->dir);
	if (node_cluster_has_local_master(node))
		return mem_printf("unix:%s/master/sock,%s", node->dir,
				  c->masters);
	return mem_str(c->masters);
}

/* The tokens of the CSI driver's mountpoints belong to volumes, not to the
 * node. */
bool node_cluster_connect_as(struct cli *cli, const struct node_role *role)
{
	struct login *login =
		role->runs && !role->csi ? login_borrow(role->folder) : NULL;
	const char *named = cli->master;
	struct node_cluster c = { 0 };

	assert(!cli->login && !cli->client);
	if (!login)
		return false;
	node_cluster_ask(cli, role, &c);
	cli->login = login;
	cli->master = c.masters ? c.masters : login->masters;
	if (!cli->master[0] || cli_connect(cli)) {
		login_free(login);
		cli->login = NULL;
	}
	cli->master = named;
	node_cluster_close(&c);
	return cli->client != NULL;
}

/* Whether nothing selects a cluster except the state directory `dir`.  The
 * socket of a killed master may still be there. */
static bool node_cluster_is_only_hint(const struct cli *cli, const char *dir)
{
	const struct find_hints hints = { .masters = cli->master,
					  .state_dir = cli->state_dir,
					  .config_file = cli->config_file };
	char *own = mem_printf("unix:%s/master/sock", dir);
	struct found_cluster found;
	const int rv = find_cluster(&hints, &found, NULL);
	const bool only = rv ? rv == -ENOENT : strcmp(found.masters, own) == 0;

	if (!rv)
		found_cluster_close(&found);
	free(own);
	return only && !cli->master;
}

int node_cluster_connect(struct cli *cli)
{
	char *dir = cli_state_dir(cli), *masters = NULL;
	struct node_cluster c = { 0 };
	struct local_node node;
	int rv;

	if (node_read(&node, dir, NULL) == 0 && !cli->client &&
	    !node_cluster_has_local_master(&node) &&
	    node_cluster_is_only_hint(cli, dir))
		for (size_t i = 0; i < node.n; i++)
			if (node.roles[i].runs &&
			    node_cluster_ask(cli, &node.roles[i], &c))
				break;
	if (c.masters)
		cli->master = masters = node_cluster_select(cli, &node, &c);
	rv = cli_connect(cli);
	if (masters)
		cli->master = NULL;
	if (!cli->login && !cli->master && !cli->token_file)
		for (size_t i = 0; rv && i < node.n; i++)
			if (node_cluster_connect_as(cli, &node.roles[i]))
				rv = 0;
	free(masters);
	node_cluster_close(&c);
	node_close(&node);
	free(dir);
	return rv;
}
