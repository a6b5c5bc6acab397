#include "plugin.h"
#include "crio.h"
#include "decision.h"
#include "opening.h"
#include "records.h"

// The kubectl plugin reads this text and the time after it (lib/api/src/resources/container-event.ts).
#define REFUSAL                                                                                              \
	"the container was prevented from starting by runtime-enforcer: it has a policy in protect mode, "   \
	"and waits for the agent of Runtime Enforcer, which is not answering on this node"

static void refuse(struct message *answer)
{
	char text[sizeof REFUSAL + 64] = REFUSAL;
	struct list list = read_list(NULL);
	time_t end = find_end_of_time_limit(&list);
	if (end != 0)
		strftime(text, sizeof text, REFUSAL "; the gate opens at %FT%TZ at the latest", gmtime(&end));
	encode_refusal(text, answer);
}

bool answer_call(struct plugin *plugin)
{
	struct call call;
	uint32_t stream;
	enum reception reception = receive_call(&plugin->connection, &call, &stream);
	if (reception != RECEIVED_CALL)
		return reception == RECEIVED_NOTHING;

	if (call.method == METHOD_CONFIGURE)
		plugin->is_crio = call.is_crio;
	if (call.method == METHOD_SYNCHRONIZE)
		plugin->is_synchronized = !call.has_more;

	// Before NRI 0.7, the runtime sends no list of containers to a plugin that it has launched.
	bool is_about_container = call.method == METHOD_CREATE || call.method == METHOD_START;
	plugin->is_synchronized |= is_about_container;

	struct message answer;
	if (is_about_container && must_wait(&call)) {
		if (call.method == METHOD_START && plugin->is_crio && !kill_first_process(&call.container))
			record_passed(&call.container, "not-stopped");
		refuse(&answer);
	} else {
		encode_acceptance(&call, &answer);
	}
	return send_answer(&plugin->connection, stream, &answer);
}
