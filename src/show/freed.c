/* Implements freed.h. */

#include "show/freed.h"

json_t *freed_json(const struct free_reply *r)
{
	json_t *workers = json_array();

	for (size_t i = 0; i < r->absent_workers.n; i++)
		json_array_append_new(workers,
				      json_integer(r->absent_workers.at[i]));
	return json_pack(
		"{s:o, s:o, s:o, s:o, s:o, s:o}", "files",
		text_json_number(r->files), "bytes", text_json_number(r->bytes),
		"unpersisted_files", text_json_number(r->unpersisted_files),
		"unpersisted_bytes", text_json_number(r->unpersisted_bytes),
		"absent_files", text_json_number(r->absent_files),
		"absent_workers", workers);
}
