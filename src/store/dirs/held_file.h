/*
 * Keeps a file with unsynced data open.
 *
 * The kernel records a failed write-back in the file's inode, and reports it at
 * the next sync.  If the file is closed meanwhile, memory pressure can evict
 * the inode.  That sync then succeeds, although the data is lost.
 *
 * Held files take at most an eighth of the process's descriptors.  Only one
 * thread may use a struct at a time.
 */
#pragma once

/* Initialize it to zeros. */
struct held_file {
	bool held;
	int fd;
};

/* Holds the file that `fd` refers to, unless `h` holds it already.  Returns
 * false if there is no descriptor for it. */
bool held_file_hold(struct held_file *h, int fd);
/* Does nothing if `h` holds no file. */
void held_file_release(struct held_file *h);
