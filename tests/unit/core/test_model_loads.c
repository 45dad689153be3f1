/* Which bytes of a model are requested ahead of the programs that load it. */

#include "lib/test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "core/policy/model_loads.h"

#define MIB   (UINT64_C(1) << 20)
#define USUAL "model-%05d-of-00016.safetensors"

enum { DIR = 7, SHARDS_MAX = 16, MIB_MAX = 5000, JOB = 100 };

static struct model_loads loads;

/* Shards have their number as id, from 1 on.  Sizes are in MiB. */
static struct model_state {
	const char *format;
	int shards;
	unsigned size;
	uint64_t now_ms;
	struct {
		bool is_read, is_requested;
	} mib[SHARDS_MAX + 1][MIB_MAX];
	unsigned used, unread, requested, requests;
	unsigned missed[SHARDS_MAX + 1]; /* read without a request */
} m;

static const char *name_of(int shard)
{
	static char name[80];
	const char *number = strchr(m.format, '%');

	snprintf(name, sizeof(name), "%.*s%0*d%s", (int)(number - m.format),
		 m.format, (int)strtol(number + 1, NULL, 10), shard,
		 strchr(number, 'd') + 1);
	return name;
}

static struct model_file file_of(int shard)
{
	return (struct model_file){ (uint64_t)shard, m.size * MIB };
}

static bool find(struct model_loads *all ATTR_UNUSED, uint64_t dir,
		 const char *name, struct model_file *file)
{
	assert_int_equal(dir, DIR);
	for (int shard = 1; shard <= m.shards; shard++) {
		*file = file_of(shard);
		if (strcmp(name, name_of(shard)) == 0)
			return true;
	}
	return false;
}

/* Checks the bounds that hold for every job. */
static void request(struct model_loads *all ATTR_UNUSED, uint64_t id,
		    uint64_t from, uint64_t to)
{
	assert_true(from < to && to <= m.size * MIB);
	for (uint64_t i = from / MIB; i < to / MIB; i++) {
		assert_false(m.mib[id][i].is_requested);
		m.mib[id][i].is_requested = true;
		m.unread += !m.mib[id][i].is_read;
		m.requested++;
	}
	m.requests++;
	assert_true(m.used >= 2 * (m.size - (m.size + 63) / 64));
	assert_true(m.unread <= m.used / 5);
}

static void model(const char *format, int shards, unsigned size)
{
	model_loads_close(&loads);
	model_loads_init(&loads);
	memset(&m, 0, sizeof(m));
	m.format = format;
	m.shards = shards;
	m.size = size;
}

static int setup(void **state ATTR_UNUSED)
{
	loads = (struct model_loads){ .find = find, .request = request };
	model_loads_init(&loads);
	model(USUAL, 8, 512);
	return 0;
}

static int teardown(void **state ATTR_UNUSED)
{
	model_loads_close(&loads);
	return 0;
}

static void open_as(uint64_t process, int shard, const char *name)
{
	model_loads_note_open(&loads,
			      (struct model_reader){ process, m.now_ms }, DIR,
			      name, file_of(shard));
}

static void read_range(uint64_t process, int shard, unsigned from, unsigned len)
{
	open_as(process, shard, name_of(shard));
	for (unsigned i = from; i < least(from + len, m.size); i++) {
		if (!m.mib[shard][i].is_read) {
			m.used++;
			m.unread -= m.mib[shard][i].is_requested;
			m.missed[shard] += !m.mib[shard][i].is_requested;
		}
		m.mib[shard][i].is_read = true;
		model_loads_note_read(
			&loads, (struct model_reader){ process, m.now_ms },
			(uint64_t)shard, i * MIB, (i + 1) * MIB);
	}
}

/* Reads the tensors in a random order. */
static void load_tensors(uint64_t process, int shard, unsigned tensor)
{
	const unsigned n = (m.size + tensor - 1) / tensor;
	static unsigned order[MIB_MAX];

	for (unsigned i = 0, j; i < n; i++) {
		j = (unsigned)rand() % (i + 1);
		order[i] = order[j];
		order[j] = i;
	}
	for (unsigned i = 0; i < n; i++)
		read_range(process, shard, order[i] * tensor, tensor);
}

static void load(uint64_t process, int shard)
{
	load_tensors(process, shard, 16);
}

static void requests_begin_after_two_shards(void **state ATTR_UNUSED)
{
	load(JOB, 1);
	read_range(JOB, 2, 0, 500);
	assert_int_equal(m.requested, 0);
	read_range(JOB, 2, 500, 12);
	assert_in_range(m.unread, 1024 / 5 - 16, 1024 / 5);
	assert_true(m.mib[3][0].is_requested);
	for (int shard = 3; shard <= 8; shard++)
		load(JOB, shard);
	assert_in_range(m.missed[7] + m.missed[8], 0, 2 * 20);
	assert_int_equal(m.unread, 0);
	assert_in_range(m.requests, 6, 6 * (512 / 16 + 2));
}

/* request() checks the waste of a job that stops at any point. */
static void generated_loads_are_requested_ahead(void **state ATTR_UNUSED)
{
	static const char *const formats[] = { USUAL, "consolidated.%02d.pth",
					       "v2-Q4-%05d-of-00016.gguf",
					       "7b-part%d.pt" };
	static const unsigned sizes[] = { 17, 64, 250, 512, 1030, 4999 };

	for (unsigned seed = 0; seed < 120; seed++) {
		unsigned tensor;

		srand(seed);
		model(formats[rand() % 4], 10 + rand() % 7, sizes[seed % 6]);
		tensor = 1U << rand() % 7;
		for (int shard = 1; shard <= m.shards; shard++) {
			load_tensors(JOB, shard, tensor);
			assert_true(m.unread * MIB <= MODEL_AHEAD_MAX);
		}
		assert_int_equal(m.unread, 0);
		assert_true(m.missed[m.shards] <= 4 + excess(m.size, 496));
	}
}

/* Repeated, skipped and interleaved shards, by request()'s bounds. */
static void generated_disorder_wastes_little(void **state ATTR_UNUSED)
{
	unsigned requested = 0;

	for (unsigned seed = 0; seed < 200; seed++) {
		srand(seed);
		model(USUAL, 16, 17 + (unsigned)rand() % 300);
		for (int i = 0; i < 30; i++)
			read_range(JOB, 1 + rand() % 16,
				   rand() % 3 ? 0 : (unsigned)rand() % m.size,
				   (unsigned)rand() % (2 * m.size));
		requested += m.requested;
	}
	assert_true(requested > 0);
}

/* Samples may be named like weights.  Their neighbours belong to other ranks.
 */
static void a_shuffle_requests_only_after_a_coincidence(
	void **state ATTR_UNUSED)
{
	for (unsigned seed = 0; seed < 200; seed++) {
		int shard = -1;

		srand(seed);
		model("sample%d.pt", 16, 32);
		for (int i = 0; i < 16; i++) {
			const int next = 1 + rand() % 16;

			if (next == shard + 1 || m.mib[next][0].is_read)
				continue;
			shard = next;
			load(JOB, shard);
		}
		assert_int_equal(m.requested, 0);
	}
}

static void requests_end_with_the_order(void **state ATTR_UNUSED)
{
	model(USUAL, 16, 64);
	load(JOB, 1);
	load(JOB, 2);
	load(JOB, 9);
	m.requested = 0;
	load(JOB, 12);
	assert_int_equal(m.requested, 0);
	load(JOB, 13);
	assert_true(m.mib[14][0].is_requested);
}

static void shards_out_of_order_request_nothing(void **state ATTR_UNUSED)
{
	for (int shard = 1; shard <= 8; shard += 2)
		load(JOB, shard);
	assert_int_equal(m.requested, 0);
	model(USUAL, 8, 512);
	for (int shard = 8; shard; shard--)
		load(JOB, shard);
	assert_int_equal(m.requested, 0);
}

static void headers_and_repeated_slices_request_nothing(
	void **state ATTR_UNUSED)
{
	for (int shard = 1; shard <= 8; shard++)
		read_range(JOB, shard, 0, 1);
	for (unsigned i = 0; i < 3 * 8 * 256; i++)
		read_range(JOB, 1 + (int)(i / 256 % 8), i % 256 * 2, 1);
	assert_int_equal(m.requested, 0);
}

static void each_process_needs_two_shards_of_its_own(void **state ATTR_UNUSED)
{
	for (int shard = 1; shard <= 4; shard++)
		load(JOB + (unsigned)shard, shard);
	for (unsigned i = 0; i < 3 * 512; i++)
		read_range(JOB + i % 2, 5 + (int)(i / 512), i % 512, 1);
	assert_int_equal(m.requested, 0);
}

static void another_model_needs_its_own_evidence(void **state ATTR_UNUSED)
{
	open_as(JOB, 1, "draft-00001-of-00016.safetensors");
	load(JOB, 1);
	load(JOB, 2);
	assert_int_equal(m.requested, 0);
	load(JOB, 3);
	assert_true(m.mib[4][0].is_requested);
}

static void a_shard_stays_incomplete_until_its_first_read(
	void **state ATTR_UNUSED)
{
	model(USUAL, 16, 64);
	for (int shard = 1; shard <= 12; shard++)
		load(JOB, shard);
	assert_true(m.mib[13][59].is_requested && m.mib[14][0].is_requested);
	assert_false(m.mib[13][63].is_requested || m.mib[15][0].is_requested);
	read_range(JOB, 13, 0, 4);
	assert_true(m.mib[13][63].is_requested);
}

static void processes_are_forgotten(void **state ATTR_UNUSED)
{
	load(JOB, 1);
	m.now_ms += MODEL_FORGET_MS;
	load(JOB, 2);
	for (unsigned i = 1; i < 100000; i++) {
		open_as(i < 50000 ? JOB + i : 1, (int)i, name_of((int)i));
		assert_true(loads.memory < MODEL_MEMORY_MAX + 1000);
	}
	load(JOB, 3);
	assert_int_equal(m.requested, 0);
}

static void odd_names_request_nothing(void **state ATTR_UNUSED)
{
	static const char *const names[] = {
		"",
		"model.safetensors",
		"-of-.pt",
		"m-12345678901234567890.pt",
		"m-999999999.pt",
	};

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		for (int shard = 1; shard <= 3; shard++) {
			open_as(i, shard, names[i]);
			model_loads_note_read(&loads,
					      (struct model_reader){ i, 0 },
					      (uint64_t)shard, 0, UINT64_MAX);
		}
	}
	assert_int_equal(m.requested, 0);
}

/* As after a rename or a link, the name after the second leads to an earlier
 * shard. */
static void a_file_with_two_names_makes_no_circle(void **state ATTR_UNUSED)
{
	model(USUAL, 3, 64);
	open_as(JOB, 1, name_of(1));
	open_as(JOB, 3, name_of(0));
	for (int i = 0; i < 3; i++)
		load(JOB, (i + 2) % 3 + 1);
	assert_int_equal(m.unread, 0);
}

TEST_MAIN(TEST_WITH(requests_begin_after_two_shards),
	  TEST_WITH(generated_loads_are_requested_ahead),
	  TEST_WITH(generated_disorder_wastes_little),
	  TEST_WITH(a_shuffle_requests_only_after_a_coincidence),
	  TEST_WITH(requests_end_with_the_order),
	  TEST_WITH(shards_out_of_order_request_nothing),
	  TEST_WITH(headers_and_repeated_slices_request_nothing),
	  TEST_WITH(each_process_needs_two_shards_of_its_own),
	  TEST_WITH(another_model_needs_its_own_evidence),
	  TEST_WITH(a_shard_stays_incomplete_until_its_first_read),
	  TEST_WITH(processes_are_forgotten),
	  TEST_WITH(odd_names_request_nothing),
	  TEST_WITH(a_file_with_two_names_makes_no_circle))
