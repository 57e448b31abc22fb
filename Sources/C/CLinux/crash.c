// Logs where the process crashed.
//
// 1. At start-up, note the build ID and the address range of each loaded file.
// 2. On a fatal signal, unwind the stack of the thread that received it.
// 3. Write one line to the crash record and to standard error, and die of the signal.
//
// The line has no registers or memory, which can hold keys. Its addresses are offsets into files,
// so it does not reveal the address layout either. The handler allocates nothing, because the crash
// may have left the heap locked.
#define _GNU_SOURCE
#include "include/CLinux.h"
#include "trap.h"

#include <link.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <ucontext.h>
#include <unistd.h>
#include <unwind.h>

enum {
    // A build with shared libraries loads about 25 files.
    FILE_LIMIT = 64,
    // A stack in the JSON decoder can be more than 50 frames deep.
    FRAME_LIMIT = 80,
    // The DWARF number of the frame pointer.
#if defined(__x86_64__)
    FRAME_POINTER_REGISTER = 6,
#else
    FRAME_POINTER_REGISTER = 29,
#endif
    // The kernel's signal frame takes up to 12 kB, and the unwinder a few more.
    SIGNAL_STACK_SIZE = 65536,
    // How long a crash waits for a full pipe, in milliseconds.
    LOG_TIMEOUT = 1000,
};

static const struct {
    int number;
    const char *name;
} fatal_signals[] = {
    {SIGILL, "SIGILL"}, {SIGTRAP, "SIGTRAP"}, {SIGABRT, "SIGABRT"},
    {SIGFPE, "SIGFPE"}, {SIGBUS, "SIGBUS"},   {SIGSEGV, "SIGSEGV"},
};

#define COUNT(array) (sizeof array / sizeof *array)

// Text that is truncated when it is full.
struct text {
    char bytes[CLINUX_CRASH_TEXT];
    size_t length;
};

struct file {
    // Empty for the executable.
    const char *name;
    uintptr_t bias, start, end;
};

static struct file files[FILE_LIMIT];
static size_t file_count;
static struct text build_id;
static _Atomic(const char *) subject = "edgevpn-swift";
static atomic_bool uses_json, uses_journal;

static _Atomic pid_t crashed_thread;
static int crash_signal;
static uintptr_t frames[FRAME_LIMIT];
static size_t frame_count;

static void append(struct text *text, const char *string) {
    while (*string && text->length < sizeof text->bytes - 1) text->bytes[text->length++] = *string++;
}

static void append_number(struct text *text, uint64_t value, unsigned base, size_t width) {
    char digits[24] = {0};
    size_t start = sizeof digits - 1;
    for (size_t count = 0; value > 0 || count < width; count++, value /= base) {
        digits[--start] = "0123456789abcdef"[value % base];
    }
    append(text, digits + start);
}

// Leaves out the characters that JSON or a terminal would interpret.
static void append_name(struct text *text, const char *name) {
    for (; *name; name++) {
        if (*name > ' ' && *name <= '~' && !strchr("\"\\", *name)) append(text, (char[]){*name, 0});
    }
}

// RFC 3339 in UTC. gmtime_r(3) takes a lock.
static void append_time(struct text *text) {
    struct timespec now = {0};
    clock_gettime(CLOCK_REALTIME, &now);
    uint64_t seconds = now.tv_sec, day = seconds / 86400, year = 1970, month = 0;
    for (;;) {
        static const unsigned lengths[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
        bool is_leap_year = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
        unsigned length = lengths[month] + (month == 1 && is_leap_year);
        if (day < length) break;
        day -= length;
        month = (month + 1) % 12;
        year += month == 0;
    }
    const struct {
        uint64_t value, width;
        const char *suffix;
    } fields[] = {
        {year, 4, "-"},
        {month + 1, 2, "-"},
        {day + 1, 2, "T"},
        {seconds / 3600 % 24, 2, ":"},
        {seconds / 60 % 60, 2, ":"},
        {seconds % 60, 2, "."},
        {now.tv_nsec / 1000000, 3, "Z"},
    };
    for (size_t index = 0; index < COUNT(fields); index++) {
        append_number(text, fields[index].value, 10, fields[index].width);
        append(text, fields[index].suffix);
    }
}

static size_t aligned(size_t size, size_t alignment) {
    return (size + alignment - 1) / alignment * alignment;
}

// Searches a PT_NOTE segment (elf(5)).
static void read_build_id(const unsigned char *notes, size_t size, size_t alignment) {
    for (size_t offset = 0; offset + sizeof(ElfW(Nhdr)) <= size;) {
        const ElfW(Nhdr) *note = (const void *)(notes + offset);
        size_t value = aligned(offset + sizeof *note + note->n_namesz, alignment);
        if (note->n_type == NT_GNU_BUILD_ID && strcmp((const char *)(note + 1), "GNU") == 0) {
            for (size_t index = 0; index < note->n_descsz; index++) {
                append_number(&build_id, notes[value + index], 16, 2);
            }
        }
        offset = aligned(value + note->n_descsz, alignment);
    }
}

// The executable comes first (dl_iterate_phdr(3)).
static int add_file(struct dl_phdr_info *info, size_t size, void *unused) {
    bool is_executable = file_count == 0;
    const char *slash = strrchr(info->dlpi_name, '/');
    struct file file = {
        .name = is_executable ? "" : slash ? slash + 1 : info->dlpi_name,
        .bias = info->dlpi_addr,
        .start = UINTPTR_MAX,
    };
    for (size_t index = 0; index < info->dlpi_phnum; index++) {
        const ElfW(Phdr) *segment = &info->dlpi_phdr[index];
        uintptr_t start = file.bias + segment->p_vaddr;
        if (segment->p_type == PT_LOAD) {
            if (start < file.start) file.start = start;
            file.end = start + segment->p_memsz;
        } else if (segment->p_type == PT_NOTE && is_executable) {
            read_build_id((const void *)start, segment->p_memsz, segment->p_align == 8 ? 8 : 4);
        }
    }
    files[file_count++] = file;
    return file_count == FILE_LIMIT;
}

struct unwinding {
    bool is_past_handler;
    // That of the last frame, or 0 at the end of the stack.
    uintptr_t frame_pointer;
};

static _Unwind_Reason_Code add_frame(struct _Unwind_Context *context, void *argument) {
    struct unwinding *state = argument;
    int was_interrupted = 0;
    uintptr_t address = _Unwind_GetIPInfo(context, &was_interrupted);
    if (was_interrupted) state->is_past_handler = true;
    if (!state->is_past_handler) return _URC_NO_REASON;
    if (address == 0 && !was_interrupted) {
        state->frame_pointer = 0;
        return _URC_END_OF_STACK;
    }
    // After a call that never returns, the return address is already in the next function.
    frames[frame_count++] = was_interrupted ? address : address - 1;
    state->frame_pointer = _Unwind_GetGR(context, FRAME_POINTER_REGISTER);
    return frame_count == FRAME_LIMIT ? _URC_END_OF_STACK : _URC_NO_REASON;
}

// C libraries have unwind tables but no frame pointers. Functions that the Swift compiler generates
// have only frame pointers, so the backtrace follows those from where the tables end.
static void record_backtrace(void) {
    struct unwinding state = {0};
    _Unwind_Backtrace(add_frame, &state);
    // A frame pointer addresses the caller's frame pointer, followed by the return address.
    for (uintptr_t pointer = state.frame_pointer, previous = 0;
         pointer > previous && frame_count < FRAME_LIMIT;) {
        const volatile uintptr_t *saved = (const uintptr_t *)pointer;
        uintptr_t address = saved[1];
        frames[frame_count++] = address - 1;
        // The next read can fault, and the nested handler must see this frame.
        atomic_signal_fence(memory_order_seq_cst);
        previous = pointer;
        pointer = saved[0];
    }
}

static void append_frame(struct text *text, uintptr_t address) {
    for (size_t index = 0; index < file_count; index++) {
        if (address < files[index].start || address >= files[index].end) continue;
        append_name(text, files[index].name);
        append(text, "+0x");
        return append_number(text, address - files[index].bias, 16, 1);
    }
    append(text, "?");
}

// .scripts/symbolize reads this format.
static void append_message(struct text *text) {
    char thread[17] = {0};
    prctl(PR_GET_NAME, thread);
    append(text, subject);
    append(text, " crashed: ");
    for (size_t index = 0; index < COUNT(fatal_signals); index++) {
        if (fatal_signals[index].number == crash_signal) append(text, fatal_signals[index].name);
    }
    append(text, " in thread ");
    append_name(text, thread);
    append(text, ", build ID ");
    append(text, build_id.length > 0 ? build_id.bytes : "unknown");
    append(text, ", backtrace");
    // Leave room for the time, the level and the end of the line.
    for (size_t index = 0; index < frame_count && text->length + 384 < sizeof text->bytes; index++) {
        append(text, " ");
        append_frame(text, frames[index]);
    }
}

static void report(void) {
    static struct text time, message, record, line;
    append_time(&time);
    append_message(&message);

    append(&record, time.bytes);
    append(&record, " ");
    append(&record, message.bytes);
    clinux_write_trap(record.bytes);

    // The formats are those of LogRecord.
    if (uses_journal) append(&line, "<2>");
    if (uses_json) {
        append(&line, "{\"time\":\"");
        append(&line, time.bytes);
        append(&line, "\",\"level\":\"critical\",\"message\":\"");
    } else {
        append(&line, "critical: ");
    }
    append(&line, message.bytes);
    append(&line, uses_json ? "\"}\n" : "\n");
    struct pollfd log = {.fd = STDERR_FILENO, .events = POLLOUT};
    if (poll(&log, 1, LOG_TIMEOUT) == 1 && log.revents == POLLOUT) {
        ssize_t ignored = write(STDERR_FILENO, line.bytes, line.length);
        (void)ignored;
    }
}

// After a call through a bad pointer, there is no code to unwind. Continues from the caller, whose
// address the call has just saved.
static void return_from_bad_call(const siginfo_t *info, mcontext_t *machine) {
#if defined(__x86_64__)
    uintptr_t address = machine->gregs[REG_RIP];
#else
    uintptr_t address = machine->pc;
#endif
    if (info->si_signo != SIGSEGV || info->si_code <= 0 || (uintptr_t)info->si_addr != address) return;
    frames[frame_count++] = address;
#if defined(__x86_64__)
    machine->gregs[REG_RIP] = *(greg_t *)machine->gregs[REG_RSP] - 1;
    machine->gregs[REG_RSP] += sizeof(greg_t);
#else
    machine->pc = machine->regs[30] - 1;
#endif
}

static void handle_fatal_signal(int number, siginfo_t *info, void *context) {
    static bool is_reported;
    pid_t thread = (pid_t)syscall(SYS_gettid), first = 0;
    if (atomic_compare_exchange_strong(&crashed_thread, &first, thread)) {
        crash_signal = number;
        // On a damaged stack the unwinder faults, and the nested call reports the frames so far.
        return_from_bad_call(info, &((ucontext_t *)context)->uc_mcontext);
        record_backtrace();
    } else if (first != thread) {
        // The first thread ends the process when it has reported.
        poll(NULL, 0, 2 * LOG_TIMEOUT);
        is_reported = true;
    }
    if (!is_reported) {
        is_reported = true;
        report();
    }
    signal(crash_signal, SIG_DFL);
    raise(crash_signal);
    // The kernel does not deliver this signal to the first process of a container.
    _exit(128 + crash_signal);
}

void clinux_log_crashes(void) {
    if (file_count == 0) dl_iterate_phdr(add_file, NULL);
    clinux_begin_crash_logging();
    struct sigaction action = {
        .sa_sigaction = handle_fatal_signal, .sa_flags = SA_SIGINFO | SA_NODEFER | SA_ONSTACK};
    for (size_t index = 0; index < COUNT(fatal_signals); index++) {
        sigaction(fatal_signals[index].number, &action, NULL);
    }
}

void clinux_set_crash_subject(const char *name) {
    subject = name;
}

void clinux_set_crash_format(bool is_json, bool is_journal) {
    uses_json = is_json;
    uses_journal = is_journal;
}

void *clinux_begin_crash_logging(void) {
    stack_t stack = {.ss_sp = malloc(SIGNAL_STACK_SIZE), .ss_size = SIGNAL_STACK_SIZE};
    if (stack.ss_sp) sigaltstack(&stack, NULL);
    // If a thread raises a signal that it blocks, the kernel skips the handler.
    sigset_t fatal;
    sigemptyset(&fatal);
    for (size_t index = 0; index < COUNT(fatal_signals); index++) {
        sigaddset(&fatal, fatal_signals[index].number);
    }
    pthread_sigmask(SIG_UNBLOCK, &fatal, NULL);
    return stack.ss_sp;
}

void clinux_end_crash_logging(void *signal_stack) {
    sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
    free(signal_stack);
}
