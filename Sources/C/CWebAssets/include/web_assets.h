#pragma once

#include <stddef.h>

/// A file of the web page.
struct web_asset {
    /// Relative to Sources/Services/WebPage/Assets.
    const char *_Nonnull path;
    const unsigned char *_Nonnull bytes;
    size_t count;
};

/// Returns the file at `index`, or null after the last file.
const struct web_asset *_Nullable web_asset_at(size_t index);
