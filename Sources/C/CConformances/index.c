// Swift's runtime scans every conformance in the program for each new pair of type and protocol.
// This index handles the plain cases and leaves all others to the runtime.
// The layouts are part of Swift's stable ABI (include/swift/ABI/Metadata.h and MetadataValues.h).

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

// The first three fields are relative pointers.
struct conformance {
    int32_t protocol, type, witnesses;
    uint32_t flags;
};

struct descriptor {
    uint32_t flags;
    int32_t parent, name, accessor, fields;
    // Only classes have this field.
    int32_t superclass;
};

struct type {
    uintptr_t kind;
    union {
        const struct descriptor *value_descriptor;
        // NULL until the runtime has initialized the class.
        const struct type *superclass;
    };
    uint32_t class_layout[6];
    const struct descriptor *class_descriptor;
};

enum {
    KIND_CLASS = 0,
    KIND_STRUCT = 0x200,
    KIND_OPTIONAL = 0x202,
    // A type that is imported from C has a descriptor in every module that uses it.
    DESCRIPTOR_IS_UNIQUE = 0x40,
    TYPE_IS_INDIRECT = 1 << 3,
    IS_RETROACTIVE = 1 << 6,
    HAS_GENERIC_WITNESSES = 3 << 16,
    HAS_CONDITIONS = 0xFF << 8,
    // Any other flag, such as the one for actor isolation, needs the runtime's scan.
    KNOWN_FLAGS = TYPE_IS_INDIRECT | IS_RETROACTIVE | HAS_GENERIC_WITNESSES | HAS_CONDITIONS,
};

extern const int32_t __start_swift5_protocol_conformances[], __stop_swift5_protocol_conformances[];
__attribute__((swiftcall)) const void *swift_getWitnessTable(
    const struct conformance *, const struct type *, const void *arguments);
// Checks the conditions of a conformance. This function is internal to the runtime, so it is NULL
// if a toolchain lacks it. It writes to `isolation` if a condition is isolated to an actor.
__attribute__((weak)) const void *conditional_witnesses(
    const struct conformance *, const struct type *, const void **isolation)
    __asm__("_ZNK5swift35TargetProtocolConformanceDescriptorINS_9InProcessEE15getWitnessTable"
            "EPKNS_14TargetMetadataIS1_EERNS_27ConformanceExecutionContextE");

// Open addressing. A slot holds a record's position in the section plus one, or 0 if it is free.
static uint32_t *slots;
static size_t slot_count;

static const void *resolve(const int32_t *field, int32_t offset, bool is_indirect) {
    const void *target = (const char *)field + offset;
    return is_indirect ? *(const void *const *)target : target;
}

static const struct conformance *record(size_t position) {
    const int32_t *field = __start_swift5_protocol_conformances + position;
    return resolve(field, *field, false);
}

static const void *protocol_of(const struct conformance *entry) {
    return resolve(&entry->protocol, entry->protocol & ~1, entry->protocol & 1);
}

static const void *descriptor_of(const struct conformance *entry) {
    return resolve(&entry->type, entry->type, entry->flags & TYPE_IS_INDIRECT);
}

// Returns the slot of the pair, or the free slot where it belongs.
static uint32_t *find(const void *descriptor, const void *protocol) {
    uint64_t hash = ((uintptr_t)descriptor * 31 + (uintptr_t)protocol) * 0x9E3779B97F4A7C15u;
    for (size_t slot = (hash >> 32) * slot_count >> 32;; slot = (slot + 1) % slot_count) {
        if (slots[slot] == 0) return slots + slot;
        const struct conformance *entry = record(slots[slot] - 1);
        if (descriptor_of(entry) == descriptor && protocol_of(entry) == protocol) return slots + slot;
    }
}

static void build(void) {
    size_t count = __stop_swift5_protocol_conformances - __start_swift5_protocol_conformances;
    slot_count = 2 * count;
    slots = calloc(slot_count, sizeof *slots);
    for (size_t position = 0; slots != NULL && position < count; position++) {
        uint32_t *slot = find(descriptor_of(record(position)), protocol_of(record(position)));
        if (*slot == 0) *slot = position + 1;
    }
}

static bool instantiate(
    const struct conformance *entry, const struct type *type, const void **witnesses) {
    if (entry->flags & ~KNOWN_FLAGS) return false;
    if (!(entry->flags & HAS_CONDITIONS)) {
        *witnesses = swift_getWitnessTable(entry, type, NULL);
        return true;
    }
    if (conditional_witnesses == NULL) return false;
    const void *isolation[8] = {0};
    *witnesses = conditional_witnesses(entry, type, isolation);
    return isolation[0] == NULL;
}

// Returns whether the index can decide. `witnesses` is then NULL if the type does not conform.
static bool look_up(const struct type *type, const void *protocol, const void **witnesses) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, build);
    bool is_class = type->kind == KIND_CLASS;
    if (!is_class && (type->kind < KIND_STRUCT || type->kind > KIND_OPTIONAL)) return false;
    const struct descriptor *descriptor = is_class ? type->class_descriptor : type->value_descriptor;
    if (slots == NULL || !(descriptor->flags & DESCRIPTOR_IS_UNIQUE)) return false;
    uint32_t slot = *find(descriptor, protocol);
    if (slot == 0 && is_class && descriptor->superclass != 0) {
        return type->superclass != NULL && look_up(type->superclass, protocol, witnesses);
    }
    *witnesses = NULL;
    return slot == 0 || instantiate(record(slot - 1), type, witnesses);
}

__attribute__((weak))
const void *__real_swift_conformsToProtocolWithExecutionContext(const void *, const void *, void *);

const void *__wrap_swift_conformsToProtocolWithExecutionContext(
    const void *type, const void *protocol, void *context) {
    const void *witnesses;
    if (look_up(type, protocol, &witnesses)) return witnesses;
    return __real_swift_conformsToProtocolWithExecutionContext(type, protocol, context);
}

__attribute__((weak))
const void *__real_swift_conformsToProtocolCommon(const void *, const void *);

const void *__wrap_swift_conformsToProtocolCommon(const void *type, const void *protocol) {
    const void *witnesses;
    if (look_up(type, protocol, &witnesses)) return witnesses;
    return __real_swift_conformsToProtocolCommon(type, protocol);
}

__attribute__((weak))
const void *__real_swift_conformsToProtocol(const void *, const void *);

const void *__wrap_swift_conformsToProtocol(const void *type, const void *protocol) {
    const void *witnesses;
    if (look_up(type, protocol, &witnesses)) return witnesses;
    return __real_swift_conformsToProtocol(type, protocol);
}
