/*
 * Debian's options, with larger windows: 64 KiB would fill 17 Mbit/s of a path with a round trip of 30 ms.
 * For the program that has lwIP inside; a shared library has its own.
 */
#include_next <lwipopts.h>

#undef TCP_WND
#define TCP_WND 0x40000
#undef TCP_RCV_SCALE
#define TCP_RCV_SCALE 3
/* Only its sockets use it, and it has to fit into 16 bits. */
#define TCP_SNDLOWAT 0x4000
