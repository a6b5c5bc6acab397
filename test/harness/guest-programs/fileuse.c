/*
 * fileuse MODE PATH COUNT: uses a file without executing it. Exits with REPORT_DENIED on EPERM.
 *
 * open       opens it                       read       maps it as readable
 * exec       maps it as executable          protect    maps it as readable, then makes it executable
 * implied    like read, in a task whose readable memory is executable
 * memfd      maps a memory file of that name as executable
 * memfd-late the same, but readable at first
 * jit        maps it shared and executable   jit-late   maps it shared, then makes it executable
 * anonymous  makes private and shared anonymous memory executable
 * huge       does that with private huge pages   huge-memfd is like memfd, with huge pages
 * race       executes it in a loop, while a child overwrites it with /usr/bin/forbidden after COUNT
 * microseconds
 */
#include "exec-report.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/personality.h>
#include <sys/sendfile.h>
#include <sys/wait.h>
#include <unistd.h>

#define PAGE_BYTES 4096
#define HUGE_PAGE_BYTES (2 << 20)
#define EXECUTABLE (PROT_READ | PROT_EXEC)
/* Without a reservation, the mapping succeeds although the machine has no huge pages. */
#define HUGE_PAGES (MAP_PRIVATE | MAP_HUGETLB | MAP_NORESERVE)

/* Maps with `first`, then changes the protection to `second` unless that is 0. Nonzero on failure. */
static int map(int fd, int flags, int first, int second)
{
	size_t bytes = flags & MAP_HUGETLB ? HUGE_PAGE_BYTES : PAGE_BYTES;
	void *memory = mmap(NULL, bytes, first, flags, fd, 0);

	return memory == MAP_FAILED || (second && mprotect(memory, bytes, second)) || munmap(memory, bytes);
}

static int use(const char *mode, const char *path, int fd)
{
	if (!strcmp(mode, "open"))
		return close(open(path, O_RDONLY));
	if (!strcmp(mode, "read") || !strcmp(mode, "implied"))
		return map(fd, MAP_PRIVATE, PROT_READ, 0);
	if (!strcmp(mode, "exec") || !strcmp(mode, "memfd"))
		return map(fd, MAP_PRIVATE, EXECUTABLE, 0);
	if (!strcmp(mode, "jit"))
		return map(fd, MAP_SHARED, EXECUTABLE, 0);
	if (!strcmp(mode, "jit-late"))
		return map(fd, MAP_SHARED, PROT_NONE, EXECUTABLE);
	if (!strcmp(mode, "protect") || !strcmp(mode, "memfd-late"))
		return map(fd, MAP_PRIVATE, PROT_READ, EXECUTABLE);
	if (!strcmp(mode, "anonymous"))
		return map(-1, MAP_PRIVATE | MAP_ANONYMOUS, EXECUTABLE, EXECUTABLE) ||
		       map(-1, MAP_SHARED | MAP_ANONYMOUS, PROT_READ, EXECUTABLE);
	if (!strcmp(mode, "huge"))
		return map(-1, HUGE_PAGES | MAP_ANONYMOUS, EXECUTABLE, 0) ||
		       map(-1, HUGE_PAGES | MAP_ANONYMOUS, PROT_READ, EXECUTABLE);
	if (!strcmp(mode, "huge-memfd"))
		return map(memfd_create(path, MFD_HUGETLB), HUGE_PAGES, EXECUTABLE, 0);
	cannot_attempt(mode);
}

static int race(const char *path, long delay_us)
{
	pid_t writer = fork();
	int target, status = 0;

	if (writer == 0) {
		usleep(delay_us);
		while ((target = open(path, O_WRONLY | O_TRUNC)) < 0 && errno == ETXTBSY)
			;
		_exit(sendfile(target, open("/usr/bin/forbidden", O_RDONLY), NULL, 1 << 20) <= 0);
	}
	while (waitpid(writer, &status, WNOHANG) == 0) {
		pid_t runner = fork();

		if (runner == 0)
			_exit(execl(path, path, NULL));
		waitpid(runner, NULL, 0);
	}
	if (writer < 0 || status)
		cannot_attempt("overwrite");
	execl(path, path, NULL);
	return report_exec_failure();
}

int main(int count, char **arguments)
{
	if (count != 4)
		return REPORT_USAGE;

	const char *mode = arguments[1], *path = arguments[2];
	long number = number_argument("COUNT", arguments[3], 0, 1000000);

	if (!strcmp(mode, "race"))
		return race(path, number);

	int is_memory = !strncmp(mode, "memfd", 5) || !strncmp(mode, "jit", 3) || !strncmp(mode, "huge", 4);
	int fd = is_memory ? memfd_create(path, 0) : open(path, O_RDONLY);

	if (fd < 0 || (!strcmp(mode, "implied") && personality(READ_IMPLIES_EXEC) < 0))
		cannot_attempt(path);
	while (number--)
		if (use(mode, path, fd))
			return errno == EPERM ? REPORT_DENIED : REPORT_FAILED;
	return REPORT_RAN;
}
