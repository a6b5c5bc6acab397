#include "succession.h"
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <unistd.h>
#include "paths.h"
#include "system.h"

// The message is one byte with the descriptor attached. Gates of different releases exchange it, so it must
// not change.
enum { RUNTIME_CRIO = 'c', RUNTIME_OTHER = 'o' };

#define QUEUE_LENGTH 64
// How long a leaving gate waits for the next gate to open its own queue.
#define TAKEOVER_WAIT_MS 5000

union attachment {
	struct cmsghdr header;
	char space[CMSG_SPACE(sizeof(int))];
};

// While a gate replaces the socket, no other gate must conclude that the node has no queue. Closing the
// result releases the lock.
static int lock_queue(void)
{
	int lock = open(GATE_DIRECTORY, O_RDONLY | O_DIRECTORY);
	flock(lock, LOCK_EX);
	return lock;
}

static int replace_queue(void)
{
	struct sockaddr_un address = to_socket_address(SUCCESSION_SOCKET);
	int queue = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
	unlink(SUCCESSION_SOCKET);
	if (queue >= 0 && (bind(queue, (struct sockaddr *)&address, sizeof address) != 0 ||
			   listen(queue, QUEUE_LENGTH) != 0)) {
		close(queue);
		return -1;
	}
	return queue;
}

int join_queue(void)
{
	return connect_to(SUCCESSION_SOCKET);
}

int open_queue(void)
{
	int lock = lock_queue();
	int queue = replace_queue();
	close(lock);
	return queue;
}

int join_or_open_queue(int *queue)
{
	int lock = lock_queue();
	int place = join_queue();
	if (place < 0)
		*queue = replace_queue();
	close(lock);
	return place;
}

static struct msghdr describe_message(struct iovec *content, union attachment *attachment)
{
	return (struct msghdr){
	    .msg_iov = content,
	    .msg_iovlen = 1,
	    .msg_control = attachment,
	    .msg_controllen = sizeof *attachment,
	};
}

bool pass_connection(int queue, const struct plugin *plugin)
{
	// The next gate can continue only at the beginning of a frame, and expects the handshake to be over.
	if (!plugin->is_synchronized || plugin->connection.unread > 0)
		return false;
	char runtime = plugin->is_crio ? RUNTIME_CRIO : RUNTIME_OTHER;
	struct iovec content = {&runtime, 1};
	union attachment attachment = {
	    .header = {.cmsg_len = CMSG_LEN(sizeof(int)), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS}};
	memcpy(CMSG_DATA(&attachment.header), &plugin->connection.fd, sizeof(int));
	struct msghdr message = describe_message(&content, &attachment);
	// A gate that has exited keeps its place in the queue, and sending to it fails.
	for (int next; (next = accept(queue, NULL, NULL)) >= 0;) {
		bool is_sent = sendmsg(next, &message, MSG_NOSIGNAL) == 1;
		// If this queue closed before the next one is open, a third gate would register with the
		// runtime.
		if (is_sent)
			wait_readable(next, TAKEOVER_WAIT_MS);
		close(next);
		if (is_sent)
			return true;
	}
	return false;
}

bool take_connection(int place, struct plugin *plugin)
{
	char runtime;
	struct iovec content = {&runtime, 1};
	union attachment attachment = {0};
	struct msghdr message = describe_message(&content, &attachment);
	if (recvmsg(place, &message, 0) != 1 || attachment.header.cmsg_type != SCM_RIGHTS)
		return false;
	*plugin = (struct plugin){.is_crio = runtime == RUNTIME_CRIO, .is_synchronized = true};
	memcpy(&plugin->connection.fd, CMSG_DATA(&attachment.header), sizeof(int));
	return true;
}
