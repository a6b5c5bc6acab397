# The addon: C++ over libbpf and Node-API. Needs g++, libbpf-dev and `npm ci` (for the Node-API headers).
#   make         build/enforcer_native.node
#   make tests   also the small BPF objects that the addon's own tests load

CXX ?= g++
CLANG ?= clang
STRIP ?= llvm-strip
NODE_MODULES ?= ../../node_modules
ARCH := $(shell uname -m | sed 's/x86_64/x86/;s/aarch64/arm64/')
CXXFLAGS := -std=c++23 -O2 -fPIC -fvisibility=hidden -pthread -Wall -Wextra -Werror \
	-DNAPI_VERSION=9 -DNODE_ADDON_API_CPP_EXCEPTIONS -DNODE_ADDON_API_DISABLE_DEPRECATED -DNODE_API_SWALLOW_UNTHROWABLE_EXCEPTIONS -DBUILDING_NODE_EXTENSION \
	-isystem $(NODE_MODULES)/node-addon-api -isystem $(NODE_MODULES)/node-api-headers/include
# The compiler may be newer than the libstdc++ of the images and hosts, so the addon has a private copy.
LDFLAGS += -static-libstdc++ -Wl,--exclude-libs,ALL,--gc-sections,--strip-debug
BPF_CFLAGS := -O2 -g -Wall -Wextra -Werror -target bpf -mcpu=v3 -D__TARGET_ARCH_$(ARCH) \
	-I/usr/include/$(shell uname -m)-linux-gnu -fdebug-compilation-dir=.

OBJECTS := $(patsubst src/%.cc,build/%.o,$(wildcard src/*.cc))
TEST_OBJECTS := $(patsubst test/%.bpf.c,build/test/%.bpf.o,$(wildcard test/*.bpf.c))

all: build/enforcer_native.node
tests: all $(TEST_OBJECTS)

build/enforcer_native.node: $(OBJECTS)
	$(CXX) -shared -pthread $(LDFLAGS) $^ -o $@.tmp -lbpf && mv $@.tmp $@

build/%.o: src/%.cc $(wildcard src/*.h) Makefile
	@mkdir -p build
	$(CXX) $(CXXFLAGS) -c $< -o $@

build/test/%.bpf.o: test/%.bpf.c Makefile
	@mkdir -p build/test
	$(CLANG) $(BPF_CFLAGS) -c $< -o $@.tmp && $(STRIP) -g $@.tmp && mv $@.tmp $@

clean:
	rm -rf build

.PHONY: all tests clean
