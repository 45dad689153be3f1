/* Tests which mounted image may serve a version. */

#include "lib/test.h"

#include "ufs/local/local_image.h"

/* The upper half says which stamps are comparable. */
#define STAMP(kind, image) ((uint64_t)(kind) << 32 | (image))

static void a_version_stays_with_the_image_that_has_served_it(void **)
{
	const uint64_t firsts[] = { STAMP(1, 1), STAMP(3, 7) };
	const uint64_t wanted = STAMP(1, 1);

	for (size_t i = 0; i < ARRAY_SIZE(firsts); i++) {
		struct local_images all;

		local_images_init(&all, NULL, false);
		assert_true(local_image_serves(&all, firsts[i], wanted));
		assert_false(local_image_serves(&all, STAMP(1, 2), wanted));
		assert_false(local_image_serves(&all, STAMP(5, 2), wanted));
		assert_false(local_image_serves(&all, 0, wanted));
		assert_true(local_image_serves(&all, firsts[i], wanted));
		local_images_close(&all);
	}
}

TEST_MAIN(TEST(a_version_stays_with_the_image_that_has_served_it))
