// Debian's options with larger windows: 64 KiB would limit a path with a 30 ms RTT to 17 Mbit/s.
// Applies only when lwIP is linked statically; the shared library has its own options.
#include_next <lwipopts.h>

#undef TCP_WND
#define TCP_WND 0x400000
#undef TCP_RCV_SCALE
#define TCP_RCV_SCALE 7
// Only lwIP's socket API uses this value, but it must fit in 16 bits.
#define TCP_SNDLOWAT 0x4000
// Without it, a sender repairs one lost segment of such a window in each round trip.
#define LWIP_TCP_SACK_OUT 1
