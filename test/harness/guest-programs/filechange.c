/*
 * filechange WAY TARGET SOURCE: changes the file at TARGET in one way, mostly to the content of SOURCE. Both
 * files have the same size, in whole pages. Prints the errno's name if the file system refuses.
 */
#include "exec-report.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#define PAGE_BYTES 4096

/* The argument of EXT4_IOC_MOVE_EXT. */
struct ext4_move {
	uint32_t reserved, donor;
	uint64_t first_block, first_donor_block, blocks, moved_blocks;
};

/* The argument of XFS_IOC_SWAPEXT. Of the target's attributes, the kernel compares only two times. */
struct xfs_swap {
	int64_t version, target, source, offset, bytes;
	char unused[72];
	struct timespec modified, changed;
	char further[48];
};

struct files {
	const char *target_path, *source_path;
	int target, source;
	struct stat before;
};

/* Each of these returns nonzero on failure. */

static int write_content(const struct files *files)
{
	char *content = mmap(NULL, files->before.st_size, PROT_READ, MAP_PRIVATE, files->source, 0);

	return content == MAP_FAILED || write(files->target, content, files->before.st_size) < 0;
}

static int write_backdated(const struct files *files)
{
	const struct timespec times[] = {files->before.st_atim, files->before.st_mtim};

	return write_content(files) || futimens(files->target, times);
}

static int write_mapped(const struct files *files)
{
	size_t bytes = files->before.st_size;
	char *content = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, files->target, 0);

	/* After a read, tmpfs has made the page writable, and never learns of the write. */
	return content == MAP_FAILED || *(volatile char *)content == 0 ||
	       read(files->source, content, bytes) < 0;
}

/* The donor gets the blocks of the file on which the call is made. They may then read as zeros. */
static int move_ext4_blocks(const struct files *files)
{
	struct ext4_move move = {.donor = files->target, .blocks = files->before.st_size / PAGE_BYTES};

	return ioctl(files->source, _IOWR('f', 15, struct ext4_move), &move);
}

static int swap_xfs_blocks(const struct files *files)
{
	struct xfs_swap swap = {
	    .target = files->target,
	    .source = files->source,
	    .bytes = files->before.st_size,
	    .modified = files->before.st_mtim,
	    .changed = files->before.st_ctim,
	};

	return ioctl(files->target, _IOWR('X', 109, struct xfs_swap), &swap);
}

static int change(const char *way, const struct files *files)
{
	off_t bytes = files->before.st_size;

	if (!strcmp(way, "write"))
		return write_content(files);
	if (!strcmp(way, "backdate"))
		return write_backdated(files);
	if (!strcmp(way, "mapping"))
		return write_mapped(files);
	if (!strcmp(way, "truncate"))
		return ftruncate(files->target, bytes - PAGE_BYTES);
	if (!strcmp(way, "hole"))
		return fallocate(files->target, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
				 bytes - PAGE_BYTES, PAGE_BYTES);
	if (!strcmp(way, "sendfile"))
		return sendfile(files->target, files->source, NULL, bytes) < 0;
	if (!strcmp(way, "copy-range"))
		return copy_file_range(files->source, NULL, files->target, NULL, bytes, 0) < 0;
	if (!strcmp(way, "clone"))
		return ioctl(files->target, FICLONE, files->source);
	if (!strcmp(way, "rename"))
		return rename(files->source_path, files->target_path);
	if (!strcmp(way, "exchange"))
		return renameat2(AT_FDCWD, files->source_path, AT_FDCWD, files->target_path, RENAME_EXCHANGE);
	if (!strcmp(way, "link"))
		return unlink(files->target_path) || link(files->source_path, files->target_path);
	if (!strcmp(way, "ext4-move"))
		return move_ext4_blocks(files);
	if (!strcmp(way, "xfs-swap"))
		return swap_xfs_blocks(files);
	cannot_attempt(way);
}

/* Writes the file to its blocks and drops its pages, so that the next reader gets the blocks. */
static int evict(int fd)
{
	return fd < 0 || fsync(fd) || posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
}

int main(int count, char **arguments)
{
	if (count != 4)
		return REPORT_USAGE;

	struct files files = {
	    .target_path = arguments[2],
	    .source_path = arguments[3],
	    .target = open(arguments[2], O_RDWR),
	    .source = open(arguments[3], O_RDWR),
	};

	if (evict(files.target) || evict(files.source) || fstat(files.target, &files.before))
		cannot_attempt(files.target_path);
	if (change(arguments[1], &files)) {
		puts(errno_name(errno));
		return REPORT_FAILED;
	}
	return evict(files.target) ? REPORT_FAILED : REPORT_RAN;
}
