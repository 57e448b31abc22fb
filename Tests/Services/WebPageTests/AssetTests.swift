import Foundation
import Prerequisites
import Testing

@Suite("Web page: embedded files")
struct AssetTests {
    @Test("Every file is served as it is on disk, and all together have less than 250 kB")
    func filesAreEmbedded() async throws {
        let folder = URL(filePath: projectPath("Sources/Services/WebPage/Assets"))
        let names = try FileManager.default.subpathsOfDirectory(atPath: folder.path)
            .filter { $0.contains(#/\.(html|css|js|svg)$/#) }
        let site = TestSite()
        var total = 0
        for name in names {
            let bytes = Array(try Data(contentsOf: folder.appending(path: name)))
            let isServed = await site.send("GET", "/\(name)").body == bytes
            #expect(isServed, "add \(name) to web_assets.c")
            total += bytes.count
        }
        #expect((1..<250_000).contains(total))
    }
}
