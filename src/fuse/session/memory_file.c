/* Maps regions of the shared memory that survives a restart of the fuse
 * process. */
#include "fuse/session/memory_file.h"

#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

void *memory_file_map(int memory, off_t offset, size_t len)
{
	const off_t end = offset + (off_t)len;
	struct stat st;
	void *at;

	if (fstat(memory, &st) || (st.st_size < end && ftruncate(memory, end)))
		return NULL;
	at = mmap(NULL, len, PROT_READ | PROT_WRITE, MAP_SHARED, memory,
		  offset);
	if (at == MAP_FAILED)
		return NULL;
	(void)madvise(at, len, MADV_DONTDUMP);
	return at;
}
