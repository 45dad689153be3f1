/* Tests the parser for Azure's List Blobs responses, valid and damaged. */
#include "lib/test.h"

#include <errno.h>
#include <string.h>

#include "ufs/azure/azure_listing.h"

#define PAGE(items)                                                       \
	"<EnumerationResults><Blobs>" items "</Blobs><NextMarker>2!&amp;" \
	"</NextMarker></EnumerationResults>"
#define SIZE(n) \
	"<Properties><Content-Length>" n "</Content-Length></Properties>"

/* clang-format off */
static const char page[] = "\xef\xbb\xbf" PAGE(
	"<Blob><Name>z %41</Name><Properties><Etag>0x1</Etag>"
	"<Last-Modified>Thu, 01 Jan 1970 00:01:00 GMT</Last-Modified>"
	"<Content-Length>5000000000</Content-Length></Properties>"
	"<Metadata><Name>other</Name></Metadata></Blob>"
	"<BlobPrefix><Name Encoded=\"true\">p+%EF%BF%BF%2F</Name></BlobPrefix>"
	"<Blob><Name Encoded=\"true\">a%00b</Name></Blob>"
	"<Blob><Name>a</Name>" SIZE("0")
	"<Metadata><Hdi_isfolder>True</Hdi_isfolder></Metadata></Blob>"
	"<Blob><Name>b</Name><Properties><ResourceType>directory</ResourceType>"
	"</Properties></Blob>"
	"<Blob><Name>c</Name>" SIZE("-1") "</Blob>"
	"<Blob><Name>d</Name>" SIZE("99999999999999999999") "</Blob>");
/* clang-format on */

static void a_page_is_read_and_sorted(void **)
{
	struct keys_listing l = { 0 };

	assert_int_equal(azure_listing_read(&l, page, strlen(page), NULL), 0);
	assert_int_equal(l.n_objects, 5);
	assert_true(l.objects[0].directory && l.objects[1].directory);
	assert_false(l.objects[2].sized || l.objects[3].sized);
	assert_string_equal(l.objects[4].key, "z %41");
	assert_string_equal(l.objects[4].etag, "0x1");
	assert_int_equal(l.objects[4].size, 5000000000);
	assert_int_equal(l.objects[4].mtime_s, 60);
	assert_string_equal(l.prefixes[0], "p+\xef\xbf\xbf/");
	assert_int_equal(l.n_nuls, 1);
	assert_true(l.truncated);
	assert_string_equal(l.next, "2!&");
	keys_listing_close(&l);
}

static void invalid_pages_are_rejected(void **)
{
	static const char *const bad[] = {
		"<html><Blobs/></html>",
		"<EnumerationResults><Containers/></EnumerationResults>",
		PAGE("<Blob/>"),
		PAGE("<BlobPrefix/>"),
	};
	struct keys_listing l = { 0 };
	size_t i;

	for (i = 0; i < ARRAY_SIZE(bad); i++)
		assert_int_equal(
			azure_listing_read(&l, bad[i], strlen(bad[i]), NULL),
			-EIO);
	for (i = 0; i < strlen(page); i++)
		assert_int_equal(azure_listing_read(&l, page, i, NULL), -EIO);
	keys_listing_close(&l);
}

TEST_MAIN(TEST(a_page_is_read_and_sorted), TEST(invalid_pages_are_rejected))
