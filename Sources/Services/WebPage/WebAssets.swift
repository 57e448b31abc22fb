import CWebAssets
import HTTPAPI

/// The files in Assets, which CWebAssets embeds in the executable.
enum WebAssets {
    private static let contentTypes: [String: String] = [
        "html": "text/html; charset=utf-8", "css": "text/css; charset=utf-8",
        "js": "text/javascript; charset=utf-8", "svg": "image/svg+xml",
    ]

    /// Returns the file for a request target, or `nil` if there is none.
    static func response(for target: String) -> APIResponse? {
        let path = target.prefix { $0 != "?" }
        let name = path == "/" ? "index.html" : String(path.dropFirst())
        var index = 0
        while let asset = web_asset_at(index)?.pointee {
            index += 1
            guard String(cString: asset.path) == name,
                let type = contentTypes.first(where: { name.hasSuffix(".\($0.key)") })
            else { continue }
            let bytes = UnsafeBufferPointer(start: asset.bytes, count: asset.count)
            var response = APIResponse(status: 200, body: Array(bytes))
            response.contentType = type.value
            return response
        }
        return nil
    }
}
