#include "owner.h"
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include "paths.h"
#include "system.h"

// The marks are a ring of lines of equal size, such as `start CONTAINER_ID`, padded with spaces. The runtime
// calls the gate directly after the agent, so the ring needs to hold only the latest few.
#define MARK_SIZE 128
#define MARKS_SIZE (32 * MARK_SIZE)
#define RECORD_SIZE 2048

bool is_marked(const char *step, const struct container *container)
{
	char marks[MARKS_SIZE + 1];
	char wanted[2 * NAME_SIZE];
	size_t size = read_file(MARKS_FILE, marks, sizeof marks);
	size_t length = snprintf(wanted, sizeof wanted, "%s %s ", step, container->id);
	for (size_t at = 0; length <= MARK_SIZE && at + MARK_SIZE <= size; at += MARK_SIZE) {
		if (memcmp(marks + at, wanted, length) == 0)
			return true;
	}
	return false;
}

bool has_agent_answered(void)
{
	// The ring starts out as zeros, and an agent writes its first mark when it connects.
	char first[2];
	read_file(MARKS_FILE, first, sizeof first);
	return first[0] != '\0';
}

// Reads the JSON record in the lock file. Returns false if no agent has owned the node since the boot, and in
// the moment in which a new owner replaces the record.
static bool read_record(char record[RECORD_SIZE])
{
	size_t size = read_file(OWNER_FILE, record, RECORD_SIZE);
	return size > 0 && record[size - 1] == '}';
}

bool are_marks_impossible(void)
{
	char record[RECORD_SIZE];
	char marks[MARKS_SIZE + 1];
	struct statvfs space;
	if (statvfs(GATE_DIRECTORY, &space) != 0)
		return true;
	// A file system without a limit reports a total of 0.
	if ((space.f_blocks > 0 && space.f_bfree == 0) || (space.f_files > 0 && space.f_ffree == 0))
		return true;
	return read_record(record) && read_file(MARKS_FILE, marks, sizeof marks) != MARKS_SIZE;
}

bool is_owner_in_pod(const char *namespace, const char *name)
{
	char record[RECORD_SIZE];
	char field[3 * NAME_SIZE];
	snprintf(field, sizeof field, "\"pod\":\"%s/%s\"", namespace, name);
	return read_record(record) && strstr(record, field) != NULL;
}
