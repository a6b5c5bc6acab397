#include "opening.h"
#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>
#include "owner.h"
#include "paths.h"
#include "system.h"

// How long the gate stays closed after the last pod of the agent has gone, because a replacement may be on
// its way. A pod takes up to 60 s to stop and the kubelet up to 60 s to clean up, so an uninstallation opens
// the gate within three minutes.
#define REPLACEMENT_WAIT_S 45
#define POD_CHECK_INTERVAL_S 5
// How long the gate expects the agent's pod after a boot, counted from the first pod that the kubelet has got
// from the API server.
#define BOOT_WAIT_S 120
// How long after the gate's first refusal the agent's pod counts as stuck.
#define STUCK_AFTER_S 120

static const char CANNOT_MARK[] = "cannot-mark";

static bool is_agent_pod_gone;

// The kubelet keeps a link to the log of each container until it removes the container, also across a reboot.
// So the links show an uninstallation, even if no agent has seen it.
static bool has_log_link(const char *pattern)
{
	DIR *directory = opendir(CONTAINER_LOG_DIRECTORY);
	if (directory == NULL)
		return false;
	struct dirent *entry;
	while ((entry = readdir(directory)) != NULL && fnmatch(pattern, entry->d_name, 0) != 0) {
	}
	closedir(directory);
	return entry != NULL;
}

// Writes the current time into the file, unless the file exists. Returns false if that fails.
static bool start_timer(const char *path)
{
	char now_s[24];
	snprintf(now_s, sizeof now_s, "%ld\n", seconds_since_boot());
	return file_exists(path) || replace_file(path, now_s);
}

static bool has_timer_run_for(const char *path, long limit_s)
{
	char start_s[16];
	return read_file(path, start_s, sizeof start_s) > 0 && seconds_since_boot() - atol(start_s) > limit_s;
}

void note_pod_from_api_server(void)
{
	static bool is_noted;
	is_noted = is_noted || start_timer(FIRST_POD_FILE);
}

// A loss of power can take the link of a container that has just started. So after a boot, a missing link
// shows an uninstallation only once the kubelet has had time to start the agent's pod.
static bool may_pod_still_come(void)
{
	return !has_agent_answered() && !file_exists(POD_GONE_FILE) &&
	       !has_timer_run_for(FIRST_POD_FILE, BOOT_WAIT_S);
}

// Spares the following boots the wait for a pod that will not come.
static void remember_pod_gone(void)
{
	int fd = open(POD_GONE_FILE, O_WRONLY | O_CREAT | O_EXCL, 0600);
	if (fd < 0)
		return;
	fsync(fd);
	close(fd);
}

bool look_for_agent_pod(const struct list *list)
{
	static long next_check_s;
	static long expected_until_s;
	long now_s = seconds_since_boot();
	if (list->state != LIST_VALID || now_s < next_check_s)
		return now_s < expected_until_s;
	if (has_log_link(list->gate_logs)) {
		expected_until_s = now_s + REPLACEMENT_WAIT_S;
		unlink(POD_GONE_FILE);
	}
	is_agent_pod_gone = now_s >= expected_until_s && !may_pod_still_come();
	if (is_agent_pod_gone)
		remember_pod_gone();
	next_check_s = is_agent_pod_gone ? now_s : now_s + POD_CHECK_INTERVAL_S;
	return now_s < expected_until_s;
}

void hold_gates_open(void)
{
	flock(open(FAIL_OPEN_LOCK, O_RDONLY | O_CREAT, 0600), LOCK_SH);
}

static bool are_gates_held_open(void)
{
	int fd = open(FAIL_OPEN_LOCK, O_RDONLY);
	if (fd < 0)
		return false;
	bool is_held = flock(fd, LOCK_EX | LOCK_NB) != 0;
	close(fd);
	return is_held;
}

const char *start_time_limit(void)
{
	return start_timer(FIRST_REFUSAL_FILE) ? NULL : CANNOT_MARK;
}

static bool is_time_limit_over(const struct list *list)
{
	return list->max_wait_s > 0 && has_timer_run_for(FIRST_REFUSAL_FILE, list->max_wait_s);
}

time_t find_end_of_time_limit(const struct list *list)
{
	// The file's time gives the same result at each call, so the kubelet can merge the Events of its
	// retries.
	struct stat facts;
	if (list->max_wait_s == 0 || stat(FIRST_REFUSAL_FILE, &facts) != 0)
		return 0;
	// Both the file's time and the limit are counted in whole seconds, which can cost two more.
	return facts.st_mtime + list->max_wait_s + 2;
}

void note_agent_pod_started(void)
{
	start_timer(POD_STARTED_FILE);
}

bool is_agent_pod_stuck(const struct list *list)
{
	return list->max_wait_s > 0 && !has_agent_answered() && !file_exists(POD_STARTED_FILE) &&
	       has_timer_run_for(FIRST_REFUSAL_FILE, STUCK_AFTER_S);
}

const char *find_opening(const struct list *list)
{
	if (file_exists(RELEASED_FILE))
		return "released";
	if (file_exists(OVERRIDDEN_FILE))
		return "overridden";
	if (list->is_fail_open || are_gates_held_open())
		return "fail-open";
	if (list->state != LIST_VALID)
		return "no-list";
	if (are_marks_impossible())
		return CANNOT_MARK;
	if (is_agent_pod_gone)
		return "no-agent-pod";
	return is_time_limit_over(list) ? "limit" : NULL;
}
