#include "installation.h"
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>
#include "paths.h"
#include "records.h"
#include "system.h"

// A runtime does not start if its plugin directory has an executable whose name is not that of a plugin. It
// ignores subdirectories, so the copy is made in one. Whenever the power fails, the runtime finds a whole
// file or none.
#define STAGING_DIRECTORY PLUGIN_DIRECTORY "/.runtime-enforcer"
#define STAGED_FILE STAGING_DIRECTORY "/gate"
#define OWN_PROGRAM "/proc/self/exe"
#define CHECK_INTERVAL_S 60

static bool is_installed(void)
{
	FILE *own = fopen(OWN_PROGRAM, "re");
	FILE *copy = fopen(PLUGIN_FILE, "re");
	struct stat facts;
	bool is_equal =
	    own != NULL && copy != NULL && stat(PLUGIN_FILE, &facts) == 0 && (facts.st_mode & S_IXUSR);
	for (size_t size = 1; is_equal && size > 0;) {
		char expected[4096], found[4096];
		size = fread(expected, 1, sizeof expected, own);
		is_equal = fread(found, 1, sizeof found, copy) == size && memcmp(expected, found, size) == 0;
	}
	if (own != NULL)
		fclose(own);
	if (copy != NULL)
		fclose(copy);
	return is_equal;
}

static bool make_directory(const char *path)
{
	return mkdir(path, 0755) == 0 || errno == EEXIST;
}

// Returns false, with `errno` set, if a step fails. The descriptors are left open, because the process ends
// afterwards.
static bool install(void)
{
	if (!make_directory(NRI_DIRECTORY) || !make_directory(PLUGIN_DIRECTORY) ||
	    !make_directory(STAGING_DIRECTORY))
		return false;
	unlink(STAGED_FILE);
	int own = open(OWN_PROGRAM, O_RDONLY);
	int copy = own < 0 ? -1 : open(STAGED_FILE, O_WRONLY | O_CREAT | O_EXCL, 0700);
	ssize_t count = -1;
	while (copy >= 0 && (count = sendfile(copy, own, NULL, 1 << 20)) > 0) {
	}
	// The kernel refuses to execute a file that is open for writing, so close the copy before it gets its
	// name.
	return count == 0 && fsync(copy) == 0 && close(copy) == 0 && rename(STAGED_FILE, PLUGIN_FILE) == 0 &&
	       fsync(open(PLUGIN_DIRECTORY, O_RDONLY | O_DIRECTORY)) == 0;
}

static void remove_staging_directory(void)
{
	unlink(STAGED_FILE);
	rmdir(STAGING_DIRECTORY);
}

// The copy is made in a child process, because a slow disk must not delay the answers to the runtime.
static void install_in_background(void)
{
	if (fork() != 0)
		return;
	// An inherited connection would stay open after the parent has died, and the runtime would wait for
	// answers.
	closefrom(STDERR_FILENO + 1);
	alarm(CHECK_INTERVAL_S - 1);
	const char *error = is_installed() || install() ? NULL : strerror(errno);
	if (error == NULL && access(PLUGIN_FILE, X_OK) != 0)
		error = "/opt does not allow programs (noexec)";
	remove_staging_directory();
	record_installation(error == NULL ? "installed" : "failed", error);
	_exit(0);
}

bool is_host_file_unwanted(const struct list *list)
{
	return list->state == LIST_MISSING || (list->state == LIST_VALID && !list->is_on_host);
}

void maintain_host_file(const struct list *list, bool is_in_owner_pod)
{
	static long next_check_s;
	if (is_host_file_unwanted(list)) {
		unlink(PLUGIN_FILE);
		remove_staging_directory();
		next_check_s = 0;
		if (is_in_owner_pod && list->state == LIST_VALID)
			record_installation("off", NULL);
	} else if (is_in_owner_pod && list->state == LIST_VALID && seconds_since_boot() >= next_check_s) {
		next_check_s = seconds_since_boot() + CHECK_INTERVAL_S;
		install_in_background();
	}
}
