# The simulations; tests/sim/test_cluster --seed N replays a seed.
SIM_LIBS = libtest.a $(WORKER_LIBS) libmaster.a $(MASTER_LIBS) $(CLIENT_LIBS)
SIM_WRAP = -Wl,--wrap=secret_random
seeds_sources =
seeds_sources += %D%/random.c %D%/random.h
seeds_sources += %D%/seeds.c %D%/seeds.h

# One master, workers and clients.
sim_sources = $(seeds_sources)
sim_sources += %D%/actor.c
sim_sources += %D%/cluster.c
sim_sources += %D%/faults.c
sim_sources += %D%/final.c
sim_sources += %D%/model.c
sim_sources += %D%/sim.h
sim_sources += %D%/worker.c

check_PROGRAMS += %D%/test_cluster
%C%_test_cluster_SOURCES = %D%/test_cluster.c $(sim_sources)
%C%_test_cluster_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)
%C%_test_cluster_LDFLAGS = $(AM_LDFLAGS) $(SIM_WRAP)
%C%_test_cluster_LDADD = $(SIM_LIBS)

check_PROGRAMS += %D%/test_planted
%C%_test_planted_SOURCES = %D%/test_planted.c $(sim_sources)
%C%_test_planted_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)
%C%_test_planted_LDFLAGS = $(AM_LDFLAGS) $(SIM_WRAP) -Wl,--wrap=ufs_version_equal \
	-Wl,--wrap=fetch_find -Wl,--wrap=dedup_find
%C%_test_planted_LDADD = $(SIM_LIBS)

# The same with clients that write.
check_PROGRAMS += %D%/test_writing
%C%_test_writing_SOURCES = %D%/test_writing.c %D%/author.c %D%/writing.h \
	%D%/worker.c $(seeds_sources)
%C%_test_writing_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)
%C%_test_writing_LDFLAGS = $(AM_LDFLAGS) $(SIM_WRAP)
%C%_test_writing_LDADD = $(SIM_LIBS)

# The same with jobs that rotate checkpoints.
site_sources = %D%/site.c %D%/site.h %D%/site_host.c %D%/worker.c $(seeds_sources)
site_sources += %D%/step_invariants.c $(PERSIST_TRACE_SOURCES)
SITE_WRAP = $(SIM_WRAP) -Wl,--wrap=steps_update -Wl,--wrap=steps_applied \
	$(PERSIST_TRACE_WRAP)
check_PROGRAMS += %D%/test_rotation
%C%_test_rotation_SOURCES = %D%/test_rotation.c %D%/rotation.h \
	%D%/rotation_job.c $(site_sources)
%C%_test_rotation_LDFLAGS = $(AM_LDFLAGS) $(SITE_WRAP)
%C%_test_rotation_LDADD = $(SIM_LIBS)

# The same with generated programs, and the test of their checker.
generated_sources = %D%/generated.c %D%/generated.h %D%/program.c %D%/program.h \
	%D%/second_writer.c %D%/second_writer.h \
	%D%/states.c %D%/states.h $(site_sources)
check_PROGRAMS += %D%/test_generated
%C%_test_generated_SOURCES = %D%/test_generated.c $(generated_sources)
%C%_test_generated_LDFLAGS = $(AM_LDFLAGS) $(SITE_WRAP)
%C%_test_generated_LDADD = $(SIM_LIBS)

check_PROGRAMS += %D%/test_generated_planted
%C%_test_generated_planted_SOURCES = %D%/test_generated_planted.c $(generated_sources)
%C%_test_generated_planted_LDFLAGS = $(AM_LDFLAGS) $(SITE_WRAP) \
	-Wl,--wrap=persist_ops_expected -Wl,--wrap=steps_add_op -Wl,--wrap=order_add
%C%_test_generated_planted_LDADD = $(SIM_LIBS)

check_PROGRAMS += %D%/test_states
%C%_test_states_SOURCES = %D%/test_states.c %D%/states.c %D%/states.h
%C%_test_states_LDADD = $(SIM_LIBS) $(CMOCKA_LIBS)

# The same without a master for 14 minutes.
check_PROGRAMS += %D%/test_outage
%C%_test_outage_SOURCES = %D%/test_outage.c $(site_sources)
%C%_test_outage_LDFLAGS = $(AM_LDFLAGS) $(SITE_WRAP)
%C%_test_outage_LDADD = $(SIM_LIBS)

# Several masters.
masters_sources = $(seeds_sources)
masters_sources += %D%/call_cost.c %D%/call_cost.h
masters_sources += %D%/membership.c
masters_sources += %D%/masters.c %D%/masters.h
masters_sources += %D%/masters_faults.c
masters_sources += %D%/invariants.c
masters_sources += %D%/mount_client.c
MASTERS_WRAP = $(SIM_WRAP) -Wl,--wrap=journal_receive -Wl,--wrap=namespace_apply \
	-Wl,--wrap=term_answer

check_PROGRAMS += %D%/test_masters
%C%_test_masters_SOURCES = %D%/test_masters.c $(masters_sources)
%C%_test_masters_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS) $(RAFT_CFLAGS)
%C%_test_masters_LDFLAGS = $(AM_LDFLAGS) $(MASTERS_WRAP)
%C%_test_masters_LDADD = $(SIM_LIBS)

check_PROGRAMS += %D%/test_progress
%C%_test_progress_SOURCES = %D%/test_progress.c %D%/call_cost.c %D%/call_cost.h \
	$(seeds_sources)
%C%_test_progress_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS) $(RAFT_CFLAGS)
%C%_test_progress_LDFLAGS = $(AM_LDFLAGS) $(SIM_WRAP) -Wl,--wrap=term_answer
%C%_test_progress_LDADD = $(SIM_LIBS)

check_PROGRAMS += %D%/test_masters_planted
%C%_test_masters_planted_SOURCES = %D%/test_masters_planted.c $(masters_sources)
%C%_test_masters_planted_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS) $(RAFT_CFLAGS)
%C%_test_masters_planted_LDFLAGS = $(AM_LDFLAGS) $(MASTERS_WRAP) \
	-Wl,--wrap=dedup_find -Wl,--wrap=peers_followed_ms
%C%_test_masters_planted_LDADD = $(SIM_LIBS)
