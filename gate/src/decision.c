#include "decision.h"
#include <fnmatch.h>
#include "opening.h"
#include "owner.h"
#include "records.h"

// These are the rules of `isExemptFromGate` in lib/api/src/policy/gate-exemptions.ts.
static bool is_exempt(const struct container *container, const struct list *list)
{
	if (container->is_static || list->is_namespace_exempt)
		return true;
	return container->is_on_host_network && !(container->policy[0] != '\0' && has_agent_answered());
}

// The list names the agent's pods only in the pattern for their links, `POD_NAMESPACE_gate-ID.log`.
static bool is_in_agent_pod(const struct container *container, const struct list *list)
{
	char link[3 * NAME_SIZE];
	snprintf(link, sizeof link, "%s_%s_gate-.log", container->pod, container->namespace);
	return fnmatch(list->gate_logs, link, 0) == 0;
}

// Returns why a container that may be protected passes although no agent has answered for it, or NULL if it
// must wait.
static const char *find_reason_to_pass(const struct container *container, const struct list *list)
{
	const char *opening = find_opening(list);
	if (list->state != LIST_VALID)
		return opening;
	if (is_exempt(container, list))
		return "exempt";
	if (list->verdict == VERDICT_UNKNOWN)
		return "undecided";
	if (opening != NULL)
		return opening;
	if (container->is_of_daemon_set && is_agent_pod_stuck(list))
		return "daemon-set";
	return start_time_limit();
}

bool must_wait(const struct call *call)
{
	const struct container *container = &call->container;
	bool is_start = call->method == METHOD_START;
	if (!container->is_static)
		note_pod_from_api_server();
	if (is_marked(is_start ? "start" : "create", container))
		return false;

	struct list list = read_list(container);
	if (is_start && is_in_agent_pod(container, &list))
		note_agent_pod_started();
	bool has_policy = container->policy[0] != '\0' || container->has_cluster_policy;
	bool may_be_protected = list.state == LIST_VALID ? list.verdict != VERDICT_PASS : has_policy;
	if (!may_be_protected)
		return false;
	const char *reason = find_reason_to_pass(container, &list);
	if (is_start && reason != NULL)
		record_passed(container, reason);
	return reason == NULL;
}
