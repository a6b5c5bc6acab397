#include "records.h"
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include "paths.h"
#include "system.h"

// The file has a limit, because after an uninstallation no agent collects the records.
#define PASSED_SIZE_MAX (1 << 20)

// The size of the file is the count. A sparse file needs no room, so this can work even if the disk is full.
static void count_lost_record(void)
{
	int fd = open(PASSED_LOST_FILE, O_WRONLY | O_CREAT, 0600);
	if (fd < 0)
		return;
	if (ftruncate(fd, lseek(fd, 0, SEEK_END) + 1) != 0)
		perror("cannot count a container that started unchecked");
	close(fd);
}

static bool append_record(const char *line, ssize_t length)
{
	int fd = open(PASSED_FILE, O_WRONLY | O_CREAT | O_APPEND, 0600);
	if (fd < 0)
		return false;
	off_t size = lseek(fd, 0, SEEK_END);
	bool is_written = size + length <= PASSED_SIZE_MAX && write(fd, line, length) == length;
	// A part of a line would spoil the next record too.
	if (!is_written && ftruncate(fd, size) != 0)
		perror("cannot remove an incomplete record");
	close(fd);
	return is_written;
}

void record_passed(const struct container *container, const char *reason)
{
	char line[8 * NAME_SIZE];
	int length =
	    snprintf(line, sizeof line,
		     "{\"version\":1,\"time\":%ld,\"reason\":\"%s\",\"namespace\":\"%s\",\"pod\":\"%s\","
		     "\"podUid\":\"%s\",\"container\":\"%s\",\"containerId\":\"%s\",\"policy\":\"%s\"}\n",
		     (long)time(NULL), reason, container->namespace, container->pod, container->pod_uid,
		     container->name, container->id, container->policy);
	fprintf(stderr, "a container starts although no agent has answered for it: %s", line);
	if (!append_record(line, length))
		count_lost_record();
}

// Replaces the file if its text differs, and otherwise only renews its modification time.
static void publish(const char *path, const char *text)
{
	char current[256];
	read_file(path, current, sizeof current);
	if (strcmp(current, text) == 0)
		utimensat(AT_FDCWD, path, NULL, 0);
	else if (replace_file(path, text))
		fprintf(stderr, "/%s: %s", path, text);
}

void record_state(bool is_launched, const char *opening)
{
	char line[128];
	snprintf(line, sizeof line, "{\"version\":1,\"role\":\"%s\",\"open\":\"%s\"}\n",
		 is_launched ? "host" : "pod", opening != NULL ? opening : "");
	publish(STATE_FILE, line);
}

void record_installation(const char *state, const char *error)
{
	char line[192];
	snprintf(line, sizeof line, "{\"version\":1,\"state\":\"%s\",\"error\":\"%s\"}\n", state,
		 error != NULL ? error : "");
	publish(INSTALLATION_FILE, line);
}
