// BoringSSL is the only C++ in the build, and most of its compile time goes to these headers. As a
// module, they are parsed once instead of once for each of its 250 files.
#include <algorithm>
#include <array>
#include <atomic>
#include <iterator>
#include <memory>
#include <string_view>
#include <type_traits>
#include <utility>

#include <CCryptoBoringSSL.h>
