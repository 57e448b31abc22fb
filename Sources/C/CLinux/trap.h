#pragma once

// Writes the crash record, followed by the CLINUX_CRASH_TEXT bytes of description. It is safe in a
// signal handler.
void clinux_write_trap(const char *description);
