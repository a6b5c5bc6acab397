// SPDX-License-Identifier: Apache-2.0
#include "object.h"

#include <cerrno>
#include <fcntl.h>

#include "arguments.h"
#include "failure.h"
#include "handle.h"
#include "program.h"
#include "task.h"

namespace enforcer
{

static uint32_t named_number(const std::string &option, const std::string &name, const Napi::Value &value)
{
	return number_argument(value, (option + "['" + name + "']").c_str());
}

static std::vector<std::string> names_argument(const Napi::Value &value, const std::string &option)
{
	std::vector<std::string> names;

	if (!value.IsArray())
		throw Napi::TypeError::New(value.Env(), option + " must be an array of strings");
	for (uint32_t i = 0; i < value.As<Napi::Array>().Length(); i++)
		names.push_back(string_argument(value.As<Napi::Array>().Get(i), option.c_str()));
	return names;
}

static LoadRequest load_request(const Napi::CallbackInfo &info)
{
	LoadRequest request;
	request.path = string_argument(info[0], "objectPath");
	if (!info[1].IsObject())
		throw Napi::TypeError::New(info.Env(), "options must be an object");
	const Napi::Object options = info[1].As<Napi::Object>();
	request.programs = names_argument(options.Get("programs"), "options.programs");
	if (const Napi::Value omitted = options.Get("omittedMaps"); !omitted.IsUndefined())
		request.omitted_maps = names_argument(omitted, "options.omittedMaps");
	each_property(options.Get("constants"), "options.constants",
		      [&](const std::string &name, const Napi::Value &value) {
			      request.constants.push_back(constant_argument(name, value));
		      });
	each_property(options.Get("maxEntries"), "options.maxEntries",
		      [&](const std::string &name, const Napi::Value &value) {
			      request.max_entries.emplace_back(
				  name, named_number("options.maxEntries", name, value));
		      });
	each_property(options.Get("keySizes"), "options.keySizes",
		      [&](const std::string &name, const Napi::Value &value) {
			      request.key_sizes.emplace_back(name,
							     named_number("options.keySizes", name, value));
		      });
	each_property(options.Get("reuseMaps"), "options.reuseMaps",
		      [&](const std::string &name, const Napi::Value &value) {
			      /* a copy keeps the descriptor open while a worker loads */
			      request.reused_maps.emplace_back(
				  name, std::make_shared<Map>(*open_map(value, "load")));
		      });
	return request;
}

/* The maps that the program declares, without the omitted ones and those that libbpf makes for globals. */
static std::vector<bpf_map *> declared_maps(const Object &object)
{
	std::vector<bpf_map *> maps;
	bpf_map *map = nullptr;

	bpf_object__for_each_map(map, object.object)
	{
		if (!bpf_map__is_internal(map) && bpf_map__autocreate(map))
			maps.push_back(map);
	}
	return maps;
}

static Napi::Array maps_of(Napi::Env env, const Object &object)
{
	Napi::Array maps = Napi::Array::New(env);

	for (const bpf_map *map : declared_maps(object)) {
		const std::string name = bpf_map__name(map);
		Fd fd(fcntl(bpf_map__fd(map), F_DUPFD_CLOEXEC, 3));
		if (!fd.valid())
			fail(errno, "load", "map '" + name + "'");
		maps.Set(maps.Length(), map_to_javascript(env, describe_map(std::move(fd), name, "load")));
	}
	return maps;
}

static Napi::Array programs_of(Napi::Env env, const std::shared_ptr<Object> &object)
{
	Napi::Array programs = Napi::Array::New(env);
	bpf_program *program = nullptr;

	bpf_object__for_each_program(program, object->object)
	{
		if (bpf_program__fd(program) >= 0)
			programs.Set(programs.Length(), program_to_javascript(env, object, program));
	}
	return programs;
}

static Napi::Value object_to_javascript(Napi::Env env, const std::shared_ptr<Object> &object)
{
	Napi::Object result = Napi::Object::New(env);
	result.Set("maps", maps_of(env, *object));
	result.Set("programs", programs_of(env, object));
	result.Set("handle", wrap(env, object));
	return result;
}

/* (objectPath, options) -> {handle, maps, programs} */
static Napi::Value load(const Napi::CallbackInfo &info)
{
	return object_to_javascript(info.Env(), load_object(load_request(info)));
}

static Napi::Value load_async(const Napi::CallbackInfo &info)
{
	return Task<std::shared_ptr<Object>>::start(
	    info.Env(), [request = load_request(info)] { return load_object(request); },
	    object_to_javascript);
}

/* (objectPath, options) -> [{name, type, keySize, valueSize, maxEntries, flags}] */
static Napi::Value read_map_definitions(const Napi::CallbackInfo &info)
{
	const auto object = open_object(load_request(info));
	Napi::Array definitions = Napi::Array::New(info.Env());

	for (const bpf_map *map : declared_maps(*object)) {
		Napi::Object definition = Napi::Object::New(info.Env());
		definition.Set("name", bpf_map__name(map));
		definition.Set("type", static_cast<uint32_t>(bpf_map__type(map)));
		definition.Set("keySize", bpf_map__key_size(map));
		definition.Set("valueSize", bpf_map__value_size(map));
		definition.Set("maxEntries", bpf_map__max_entries(map));
		definition.Set("flags", bpf_map__map_flags(map));
		definitions.Set(definitions.Length(), definition);
	}
	return definitions;
}

static Napi::Value close_object(const Napi::CallbackInfo &info)
{
	unwrap<Object>(info[0])->close();
	return info.Env().Undefined();
}

void export_object(Napi::Env env, Napi::Object exports)
{
	exports.Set("load", Napi::Function::New<guarded<load>>(env));
	exports.Set("loadAsync", Napi::Function::New<guarded<load_async>>(env));
	exports.Set("readMapDefinitions", Napi::Function::New<guarded<read_map_definitions>>(env));
	exports.Set("objectClose", Napi::Function::New<guarded<close_object>>(env));
}

} // namespace enforcer
