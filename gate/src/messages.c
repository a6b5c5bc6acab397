#include "messages.h"
#include <ctype.h>
#include <string.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include "paths.h"

#define POLICY_LABEL "runtimeenforcer.kubewarden.io/policy"
#define MODE_LABEL "runtimeenforcer.kubewarden.io/mode"
#define COPY_ANNOTATION "runtimeenforcer.kubewarden.io/managed-policy"
#define DAEMON_SET_LABEL "pod-template-generation"
// The kubelet sets this annotation on the node, so a tenant cannot forge it.
#define SOURCE_ANNOTATION "kubernetes.io/config.source"

enum { REQUEST_SERVICE = 1, REQUEST_METHOD = 2, REQUEST_PAYLOAD = 3 };
enum { RESPONSE_STATUS = 1, RESPONSE_PAYLOAD = 2 };
enum { STATUS_CODE = 1, STATUS_MESSAGE = 2 };
enum { REGISTRATION_NAME = 1, REGISTRATION_INDEX = 2 };
enum { CONFIGURE_RUNTIME_NAME = 2, CONFIGURE_RESPONSE_EVENTS = 2 };
enum { SYNCHRONIZE_MORE = 3, SYNCHRONIZE_RESPONSE_MORE = 2 };
enum { CALL_POD = 1, CALL_CONTAINER = 2 };
enum { CHANGE_EVENT = 1, CHANGE_POD = 2, CHANGE_CONTAINER = 3 };
enum { POD_NAME = 2, POD_UID = 3, POD_NAMESPACE = 4, POD_LABELS = 5, POD_ANNOTATIONS = 6, POD_LINUX = 8 };
enum { CONTAINER_ID = 1, CONTAINER_NAME = 3, CONTAINER_LINUX = 11, CONTAINER_PID = 12 };
enum { LINUX_POD_NAMESPACES = 5, LINUX_CONTAINER_NAMESPACES = 1, NAMESPACE_TYPE = 1 };
enum { ENTRY_KEY = 1, ENTRY_VALUE = 2 };
enum { EVENT_CREATE_CONTAINER = 4, EVENT_START_CONTAINER = 6 };
enum { CODE_FAILED_PRECONDITION = 9 };

// Moves the stream to the value of the next field with this number and type.
static bool seek_field(pb_istream_t *stream, uint32_t number, pb_wire_type_t wanted)
{
	pb_wire_type_t type;
	uint32_t tag;
	bool is_end;
	while (pb_decode_tag(stream, &type, &tag, &is_end)) {
		if (tag == number && type == wanted)
			return true;
		if (!pb_skip_field(stream, type))
			break;
	}
	return false;
}

// Finds the next string or message with this field number, and moves `rest` behind it. Nothing is copied.
static bool next_bytes(struct bytes *rest, uint32_t number, struct bytes *value)
{
	pb_istream_t stream = pb_istream_from_buffer(rest->data, rest->size);
	uint32_t size;
	if (!seek_field(&stream, number, PB_WT_STRING) || !pb_decode_varint32(&stream, &size) ||
	    size > stream.bytes_left)
		return false;
	*value = (struct bytes){rest->data + (rest->size - stream.bytes_left), size};
	*rest = (struct bytes){value->data + size, stream.bytes_left - size};
	return true;
}

static struct bytes get_bytes(struct bytes message, uint32_t number)
{
	struct bytes value = {0};
	next_bytes(&message, number, &value);
	return value;
}

static uint32_t get_number(struct bytes message, uint32_t number)
{
	pb_istream_t stream = pb_istream_from_buffer(message.data, message.size);
	uint32_t value;
	return seek_field(&stream, number, PB_WT_VARINT) && pb_decode_varint32(&stream, &value) ? value : 0;
}

static bool starts_with(struct bytes text, const char *prefix)
{
	return text.size >= strlen(prefix) && memcmp(text.data, prefix, strlen(prefix)) == 0;
}

static bool equals(struct bytes text, const char *other)
{
	return text.size == strlen(other) && starts_with(text, other);
}

// Looks a key up in a field of the type map<string, string>.
static struct bytes get_entry(struct bytes message, uint32_t number, const char *key)
{
	for (struct bytes entry; next_bytes(&message, number, &entry);) {
		if (equals(get_bytes(entry, ENTRY_KEY), key))
			return get_bytes(entry, ENTRY_VALUE);
	}
	return (struct bytes){0};
}

static void copy_name(char name[NAME_SIZE], struct bytes text)
{
	size_t size = text.size < NAME_SIZE ? text.size : NAME_SIZE - 1;
	for (size_t i = 0; i < size; i++) {
		uint8_t byte = text.data[i];
		name[i] = isalnum(byte) || byte == '.' || byte == '_' || byte == '-' ? byte : '?';
	}
	name[size] = '\0';
}

// Whether the message lists Linux namespaces, but no network namespace.
static bool lacks_network_namespace(struct bytes message, uint32_t number)
{
	bool has_any = false;
	for (struct bytes namespace; next_bytes(&message, number, &namespace); has_any = true) {
		if (starts_with(get_bytes(namespace, NAMESPACE_TYPE), "net"))
			return false;
	}
	return has_any;
}

static void decode_container(struct bytes pod, struct bytes container, struct container *out)
{
	copy_name(out->id, get_bytes(container, CONTAINER_ID));
	copy_name(out->name, get_bytes(container, CONTAINER_NAME));
	copy_name(out->pod, get_bytes(pod, POD_NAME));
	copy_name(out->pod_uid, get_bytes(pod, POD_UID));
	copy_name(out->namespace, get_bytes(pod, POD_NAMESPACE));
	copy_name(out->policy, get_entry(pod, POD_LABELS, POLICY_LABEL));
	out->asks_for_monitor = equals(get_entry(pod, POD_LABELS, MODE_LABEL), "monitor");
	out->is_of_daemon_set = get_entry(pod, POD_LABELS, DAEMON_SET_LABEL).size > 0;
	out->has_cluster_policy = get_entry(pod, POD_ANNOTATIONS, COPY_ANNOTATION).size > 0;
	struct bytes source = get_entry(pod, POD_ANNOTATIONS, SOURCE_ANNOTATION);
	out->is_static = source.size > 0 && !equals(source, "api");
	// containerd lists the namespaces of the pod, and CRI-O those of the container.
	out->is_on_host_network =
	    lacks_network_namespace(get_bytes(pod, POD_LINUX), LINUX_POD_NAMESPACES) ||
	    lacks_network_namespace(get_bytes(container, CONTAINER_LINUX), LINUX_CONTAINER_NAMESPACES);
	out->pid = get_number(container, CONTAINER_PID);
}

void decode_call(struct bytes request, struct call *call)
{
	struct bytes method = get_bytes(request, REQUEST_METHOD);
	struct bytes payload = get_bytes(request, REQUEST_PAYLOAD);
	*call = (struct call){.method = METHOD_OTHER};
	if (equals(method, "Configure")) {
		call->method = METHOD_CONFIGURE;
		call->is_crio = equals(get_bytes(payload, CONFIGURE_RUNTIME_NAME), "cri-o");
	} else if (equals(method, "Synchronize")) {
		call->method = METHOD_SYNCHRONIZE;
		call->has_more = get_number(payload, SYNCHRONIZE_MORE) != 0;
	} else if (equals(method, "CreateContainer") || equals(method, "StartContainer")) {
		call->method = equals(method, "CreateContainer") ? METHOD_CREATE : METHOD_START;
		decode_container(get_bytes(payload, CALL_POD), get_bytes(payload, CALL_CONTAINER),
				 &call->container);
	} else if (equals(method, "StateChange") &&
		   get_number(payload, CHANGE_EVENT) == EVENT_START_CONTAINER) {
		// This is how runtimes before NRI 0.12 report a start.
		call->method = METHOD_START;
		decode_container(get_bytes(payload, CHANGE_POD), get_bytes(payload, CHANGE_CONTAINER),
				 &call->container);
	}
}

// The following functions append a field to a message. Every message of the gate is far smaller than its
// buffer.

static void put_bytes(struct message *out, uint32_t number, const void *data, size_t size)
{
	pb_ostream_t stream = pb_ostream_from_buffer(out->data + out->size, sizeof out->data - out->size);
	if (pb_encode_tag(&stream, PB_WT_STRING, number) && pb_encode_string(&stream, data, size))
		out->size += stream.bytes_written;
}

static void put_text(struct message *out, uint32_t number, const char *text)
{
	put_bytes(out, number, text, strlen(text));
}

static void put_number(struct message *out, uint32_t number, uint32_t value)
{
	pb_ostream_t stream = pb_ostream_from_buffer(out->data + out->size, sizeof out->data - out->size);
	if (pb_encode_tag(&stream, PB_WT_VARINT, number) && pb_encode_varint(&stream, value))
		out->size += stream.bytes_written;
}

void encode_registration(struct message *out)
{
	struct message payload = {0};
	put_text(&payload, REGISTRATION_NAME, PLUGIN_NAME);
	put_text(&payload, REGISTRATION_INDEX, PLUGIN_INDEX);
	out->size = 0;
	put_text(out, REQUEST_SERVICE, "nri.pkg.api.v1alpha1.Runtime");
	put_text(out, REQUEST_METHOD, "RegisterPlugin");
	put_bytes(out, REQUEST_PAYLOAD, payload.data, payload.size);
}

void encode_acceptance(const struct call *call, struct message *out)
{
	struct message payload = {0};
	// The answer to Configure has no failure policy. If the gate hangs or dies, the runtime then drops
	// the gate and starts the container, whereas `fail_request` would stop every container of the node.
	if (call->method == METHOD_CONFIGURE)
		put_number(&payload, CONFIGURE_RESPONSE_EVENTS,
			   1 << (EVENT_CREATE_CONTAINER - 1) | 1 << (EVENT_START_CONTAINER - 1));
	if (call->has_more)
		put_number(&payload, SYNCHRONIZE_RESPONSE_MORE, true);
	out->size = 0;
	put_bytes(out, RESPONSE_PAYLOAD, payload.data, payload.size);
}

void encode_refusal(const char *text, struct message *out)
{
	struct message status = {0};
	put_number(&status, STATUS_CODE, CODE_FAILED_PRECONDITION);
	put_text(&status, STATUS_MESSAGE, text);
	out->size = 0;
	put_bytes(out, RESPONSE_STATUS, status.data, status.size);
}
