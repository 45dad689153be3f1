/* Tests that block reports which arrive together take several loop iterations.
 */

#include "lib/test.h"

#include "lib/sim.h"
#include "lib/sim_net.h"
#include "master/workers/report_pacer.h"
#include "rpc/client.h"
#include "rpc/method.h"

#define LARGE 6

static struct loop *loop;
static struct report_pacer pacer;
static struct task turn_end;
static size_t in_this_turn, most_in_a_turn;
static uint32_t served[LARGE + 1];
static unsigned n_served, n_answered, n_waiting;

static void on_turn_end(struct task *)
{
	in_this_turn = 0;
}

/* `number` stands for the number of files. */
static void serve_holds(void *, struct rpc_call *call, const void *request)
{
	const struct holds_request *req = request;
	const struct paced_report report = { call, request, serve_holds,
					     req->worker, req->number };

	if (report_pacer_defers(&pacer, report))
		return;
	if (!in_this_turn)
		loop_post(loop, &turn_end, on_turn_end);
	in_this_turn += report.files;
	if (in_this_turn > most_in_a_turn)
		most_in_a_turn = in_this_turn;
	served[n_served++] = req->worker;
	rpc_reply(call, &(struct holds_reply){ 0 });
}

static void on_waiting(void *, uint32_t)
{
	n_waiting++;
}

static void on_answered(struct rpc_pending *, int code, const void *)
{
	n_answered += !code;
}

static void large_reports_take_turns(void **)
{
	static const rpc_handler handlers[] = { [MASTER_CALL_holds] =
							serve_holds };
	static const uint8_t key[32] = "the key of a simulated cluster";
	const struct rpc_identity me = { .role = RPC_WORKER, .key = key };
	const struct rpc_service service = {
		.name = "master",
		.methods = rpc_master_methods,
		.handlers = handlers,
		.n_methods = ARRAY_SIZE(handlers),
	};
	struct sim_net *net = sim_net_new(1);
	struct rpc_pending pending[LARGE + 1];
	struct rpc_server *server;
	struct rpc_client *client;
	struct err err;

	loop = sim_new();
	sim_net_join(net, loop);
	report_pacer_init(&pacer, loop, on_waiting, NULL);
	server = rpc_server_new(loop, &service, &me);
	assert_int_equal(rpc_server_listen(server, "master:1", NULL, &err), 0);
	client = rpc_client_new(loop, "master:1", &me);
	for (uint32_t i = 0; i <= LARGE; i++) {
		const struct holds_request req = {
			.worker = i,
			.number = i < LARGE ? REPORT_FILES_PER_TURN : 1,
		};

		pending[i] = (struct rpc_pending){ .fd = -1 };
		rpc_call(client, RPC_MASTER_METHOD(holds), &pending[i], &req,
			 on_answered);
	}
	sim_run(loop, 1000);
	assert_int_equal(n_answered, LARGE + 1);
	assert_true(most_in_a_turn <= 2 * REPORT_FILES_PER_TURN + 1);
	assert_true(n_waiting > 0);
	/* The small report has overtaken those that waited. */
	assert_int_equal(served[LARGE], LARGE - 1);

	report_pacer_stop(&pacer);
	rpc_client_close(client);
	rpc_server_close(server);
	sim_run(loop, 100);
	sim_net_leave(net, loop);
	sim_net_free(net);
	sim_free(loop);
}

TEST_MAIN(TEST(large_reports_take_turns))
